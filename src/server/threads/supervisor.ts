/**
 * Starts the workers, exchanges messages with them, and terminates the process when any thread dies. Used by the
 * acceptor.
 */
import type { Transferable, Worker } from 'node:worker_threads';
import type { Threads } from '../../env/host.ts';
import { outOfMemoryLine, stackOf } from '../../env/thrown.ts';
import type { FromWorker, ThreadStart, ToWorker } from './thread-messages.ts';

type Kind = FromWorker['kind'];
type Of<K extends Kind> = Extract<FromWorker, { kind: K }>;

export interface SupervisorDeps {
  /** Called for each message that `next` does not wait for. */
  onMessage: (message: FromWorker) => void;
  /** Called if a thread has died unexpectedly. Must terminate the process. */
  onDeath: (text: string) => void;
}

/** The stack size of a worker, which lets scripts nest 20,000 calls, as in Redis. Only the part in use takes memory. */
const STACK_MB = 32;
/**
 * Limits V8's young generation, which would otherwise grow to 192 MB per thread. Commands allocate few objects, and
 * those are short-lived.
 */
const YOUNG_GENERATION_MB = 12;
export const WORKER_LIMITS = { stackSizeMb: STACK_MB, maxYoungGenerationSizeMb: YOUNG_GENERATION_MB };

/**
 * The acceptor's handle to a worker, which is either a worker thread or runs on the acceptor's own thread
 * (src/embedded/local-worker.ts).
 */
export interface WorkerLink {
  /** True if the worker runs on the acceptor's thread, so that messages are passed by reference instead of cloned. */
  readonly isLocal?: true;
  postMessage(message: ThreadStart | ToWorker, transfer?: Transferable[]): void;
  on(event: 'message', listener: (message: FromWorker) => void): unknown;
  on(event: 'error', listener: (error: unknown) => void): unknown;
  on(event: 'exit', listener: (code: number) => void): unknown;
}

interface RunningWorker {
  link: WorkerLink;
  /** Resolves when the worker has answered `stop`, or has retired. */
  stopped: Promise<unknown>;
  exited: Promise<unknown>;
}

interface Expected {
  worker: number;
  matches: (message: FromWorker) => boolean;
  /** Receives the expected message, or null if the worker has retired. */
  resolve: (message: FromWorker | null) => void;
}

/** Spawns a worker thread, which loads its modules and then waits for the shared memory (`Supervisor.start`). */
export function startWorkerThread(threads: Threads, worker: number): Worker {
  return threads.start('shard', {
    name: `skein-worker-${worker}`,
    trackUnmanagedFds: false, // One thread may close a file that another opened.
    resourceLimits: WORKER_LIMITS,
  });
}

/** Returns true if `count` more workers would leave memory for the thread that writes snapshots. */
export function hasMemoryForWorkers(threads: Threads, count: number): boolean {
  return count === 0 || threads.hasMemoryFor(count + 1, WORKER_LIMITS);
}

/**
 * The resource limits of the journal thread and the sync lanes. They run little code, for which V8 would otherwise
 * reserve 512 MB of address space each, and their objects are short-lived.
 */
export const JOURNAL_THREAD_LIMITS = { codeRangeSizeMb: 32, maxYoungGenerationSizeMb: 3 };
/** The resource limits of the background thread and its helpers, which are small for the same reasons. */
export const BACKGROUND_THREAD_LIMITS = { ...JOURNAL_THREAD_LIMITS };

/**
 * The acceptor's links to the running workers: sends them messages, awaits their answers, and reports the death of any
 * thread.
 */
export class Supervisor {
  /** The workers that are ready and have not retired, by number. */
  private readonly workers = new Map<number, RunningWorker>();
  private readonly deps: SupervisorDeps;
  private readonly expected = new Set<Expected>();
  private journalMayEnd = false;

  constructor(deps: SupervisorDeps) {
    this.deps = deps;
  }

  /**
   * Sends a worker its shared memory, and resolves when the worker is ready. Rejects if the thread fails before that,
   * in which case it has not accessed the data.
   */
  start(link: WorkerLink, start: ThreadStart): Promise<void> {
    const { worker } = start;
    const exited = new Promise((resolve) => link.on('exit', resolve));
    return new Promise((resolve, reject) => {
      link.on('error', reject);
      exited.then((code) => reject(new Error(`worker ${worker} ended with code ${code}`)));
      link.on('message', (message: FromWorker) => {
        if (message.kind !== 'ready') return this.dispatch(message, worker);
        this.workers.set(worker, { link, exited, stopped: this.nextOrNull(worker, 'stopped') });
        this.watch(link, `worker ${worker}`, () => this.workers.get(worker)?.link !== link);
        resolve();
      });
      link.postMessage(start);
    });
  }

  /**
   * Asks a worker to exit. Resolves with true once the thread has exited, or with false if the worker still has work.
   */
  async retire(worker: number): Promise<boolean> {
    const { link, exited } = this.workers.get(worker)!;
    link.postMessage({ kind: 'retire' });
    const { ends } = await this.next(worker, 'retired');
    if (ends) await exited;
    return ends;
  }

  /** Watches a journal thread, which may exit with code 0 after `expectJournalEnd`. */
  watchJournal(worker: Worker, name: string): void {
    this.watch(worker, name, () => this.journalMayEnd);
  }

  /**
   * Calls `onDeath` if the thread fails or exits, even during a shutdown. Only an exit with code 0 while `mayEnd`
   * returns true is tolerated.
   */
  watch(worker: WorkerLink, name: string, mayEnd: () => boolean): void {
    worker.on('error', (error: unknown) =>
      this.deps.onDeath(outOfMemoryLine(name, error) ?? `${name} failed: ${stackOf(error)}`),
    );
    worker.on('exit', (code) => {
      if (code !== 0 || !mayEnd()) this.deps.onDeath(`${name} ended with code ${code}`);
    });
  }

  expectJournalEnd(): void {
    this.journalMayEnd = true;
  }

  /**
   * Sends a message to a worker. `handles` are the socket handles to transfer with it. A message to a retired worker is
   * dropped, which can happen to the reply for a client that has disconnected.
   */
  send(worker: number, message: ToWorker, handles?: object[]): void {
    const link = this.workers.get(worker)?.link;
    if ('socket' in message) link!.postMessage(message, [message.socket]);
    else link?.postMessage(message, handles as Transferable[] | undefined);
  }

  broadcast(message: ToWorker): void {
    for (const worker of this.workers.keys()) this.send(worker, message);
  }

  /** Waits for the next message of a kind from one worker, which must not retire meanwhile. */
  async next<K extends Kind>(worker: number, kind: K, condition?: (message: Of<K>) => boolean): Promise<Of<K>> {
    const message = await this.nextOrNull(worker, kind, condition);
    if (message === null) throw new Error(`worker ${worker} retired without sending the expected message ${kind}`);
    return message;
  }

  /** Waits for a message of a kind from every worker, except for those that retire meanwhile. */
  async nextOfAll<K extends Kind>(kind: K): Promise<Of<K>[]> {
    const messages = await Promise.all(Array.from(this.workers.keys(), (worker) => this.nextOrNull(worker, kind)));
    return messages.filter((message) => message !== null);
  }

  /** Waits until every worker has answered `stop`. It may have done so earlier, for another request. */
  async allStopped(): Promise<void> {
    await Promise.all(Array.from(this.workers.values(), ({ stopped }) => stopped));
  }

  private nextOrNull<K extends Kind>(
    worker: number,
    kind: K,
    condition: (message: Of<K>) => boolean = () => true,
  ): Promise<Of<K> | null> {
    return new Promise((resolve) => {
      this.expected.add({
        worker,
        matches: (message) => message.kind === kind && condition(message as Of<K>),
        resolve: (message) => resolve(message as Of<K> | null),
      });
    });
  }

  private dispatch(message: FromWorker, worker: number): void {
    const waiter = [...this.expected].find((one) => one.worker === worker && one.matches(message));
    if (waiter === undefined) return this.deps.onMessage(message);
    this.expected.delete(waiter);
    waiter.resolve(message);
    // Unregister the retired worker synchronously, because its `exit` event may be emitted before any promise
    // continuation runs.
    if (message.kind === 'retired' && message.ends) this.forget(worker);
  }

  private forget(worker: number): void {
    this.workers.delete(worker);
    for (const one of this.expected) if (one.worker === worker && this.expected.delete(one)) one.resolve(null);
  }
}
