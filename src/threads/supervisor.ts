/** Starts the workers, exchanges messages with them, and ends the process when any thread dies. Used by the acceptor. */
import { Worker } from 'node:worker_threads';
import type { FromWorker, SocketMessage, ThreadStart, ToWorker } from '../messages/thread-messages.ts';
import { moduleUrl } from './module-url.ts';
import { stackOf } from './source-places.ts';

type Kind = FromWorker['kind'];
type Of<K extends Kind> = Extract<FromWorker, { kind: K }>;

export interface SupervisorParts {
  /** A message that `next` does not wait for. */
  onMessage: (message: FromWorker) => void;
  /** A thread died unexpectedly. Must end the process. */
  onDeath: (text: string) => void;
  sendSocket: (thread: WorkerLink, worker: number, message: SocketMessage) => void;
}

/** Scripts may nest 20,000 calls, as in Redis. Only what is used takes memory. */
const STACK_MB = 32;

/** A worker as the acceptor sees it: a thread, or a part of the acceptor's own (src/embedded/local-worker.ts). */
export interface WorkerLink {
  /** It runs in the acceptor's thread, and takes messages as they are. */
  readonly isLocal?: true;
  postMessage(message: ThreadStart | ToWorker, transfer?: ArrayBuffer[]): void;
  on(event: 'message', listener: (message: FromWorker) => void): unknown;
  on(event: 'error', listener: (error: unknown) => void): unknown;
  on(event: 'exit', listener: (code: number) => void): unknown;
}

interface Expected {
  matches: (message: FromWorker, worker: number) => boolean;
  resolve: (message: FromWorker) => void;
}

/** Starts the workers' threads. They load their modules while the acceptor loads its own, and wait for their memory (`give`). */
export function startWorkerThreads(workers: number): Worker[] {
  const file = moduleUrl('../../workers/shard', import.meta.url, import.meta.filename);
  return Array.from(
    { length: workers },
    (_, worker) =>
      new Worker(file, {
        name: `skein-worker-${worker}`,
        trackUnmanagedFds: false, // one thread may close a file that another opened
        resourceLimits: { stackSizeMb: STACK_MB },
      }),
  );
}

export class Supervisor {
  readonly workers: readonly WorkerLink[];
  private readonly parts: SupervisorParts;
  private readonly expected = new Set<Expected>();
  private journalMayEnd = false;

  constructor(workers: readonly WorkerLink[], parts: SupervisorParts) {
    this.workers = workers;
    this.parts = parts;
    for (const [i, worker] of workers.entries()) {
      worker.on('message', (message: FromWorker) => this.dispatch(message, i));
      this.watch(worker, `worker ${i}`, () => false);
    }
  }

  /** Sends a worker the memory to start with; it answers `ready`. */
  give(start: ThreadStart): void {
    this.workers[start.worker].postMessage(start);
  }

  /** Watches a journal thread, which may end with code 0 after `expectJournalEnd`. */
  watchJournal(worker: Worker, name: string): void {
    this.watch(worker, name, () => this.journalMayEnd);
  }

  /** Reports the death of a thread at any time, even during a shutdown: workers run until the process ends. */
  private watch(worker: WorkerLink, name: string, mayEnd: () => boolean): void {
    worker.on('error', (error: unknown) => this.parts.onDeath(`${name} failed: ${stackOf(error)}`));
    worker.on('exit', (code) => {
      if (code !== 0 || !mayEnd()) this.parts.onDeath(`${name} ended with code ${code}`);
    });
  }

  expectJournalEnd(): void {
    this.journalMayEnd = true;
  }

  /** `handles`: those of open connections in the message. */
  send(worker: number, message: ToWorker, handles?: object[]): void {
    if ('socket' in message) this.parts.sendSocket(this.workers[worker], worker, message);
    else this.workers[worker].postMessage(message, handles as ArrayBuffer[] | undefined);
  }

  broadcast(message: ToWorker): void {
    for (let worker = 0; worker < this.workers.length; worker++) this.send(worker, message);
  }

  /** Waits for the next message of a kind from one worker. */
  next<K extends Kind>(worker: number, kind: K, condition: (message: Of<K>) => boolean = () => true): Promise<Of<K>> {
    return new Promise((resolve) => {
      this.expected.add({
        matches: (message, from) => from === worker && message.kind === kind && condition(message as Of<K>),
        resolve: (message) => resolve(message as Of<K>),
      });
    });
  }

  /** Waits for a message of a kind from every worker. */
  async nextOfAll(kind: Kind): Promise<void> {
    await Promise.all(this.workers.map((_, worker) => this.next(worker, kind)));
  }

  private dispatch(message: FromWorker, worker: number): void {
    for (const one of this.expected) {
      if (!one.matches(message, worker)) continue;
      this.expected.delete(one);
      one.resolve(message);
      return;
    }
    this.parts.onMessage(message);
  }
}
