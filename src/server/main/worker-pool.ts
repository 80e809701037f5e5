/**
 * Starts and ends worker threads as the setting `workers` says. It runs on the acceptor. See docs/internals/worker-pool.md.
 *
 * Invariant 1: one change runs at a time, so a thread that is about to end does not return to service.
 * Invariant 2: all workers have their rings to a new worker before it starts.
 */
import { createRingMemory } from '../../../native-free-shm/ring.ts';
import { FIRST_WORKER, LOADING_BITS } from '../../storage/shard/shared-memory.ts';
import type { SocketPassage } from '../net/socket-passage.ts';
import { startWorkerThread, type WorkerLink } from '../threads/supervisor.ts';
import type { Rings, SocketSource, ThreadStart } from '../threads/thread-messages.ts';
import { wantedWorkers } from '../threads/worker-count.ts';
import type { Acceptor } from './acceptor.ts';

const RING_BYTES = 1 << 20;

/** What is the same in the first message of all workers. */
type CommonStart = Omit<ThreadStart, 'thread' | 'worker' | 'sockets' | 'rings'>;

export class WorkerPool {
  private readonly acceptor: Acceptor;
  private readonly sockets: SocketPassage;
  private readonly connectionsOf: (worker: number) => number;
  private common: CommonStart | null = null;
  /** The rings between all workers that ever ran. A thread that gets the number of an ended one takes over its rings. */
  private rings: Rings = [];
  private lastChange: Promise<unknown> = Promise.resolve();
  private changes = 0;

  /** `connectionsOf` includes connections that are on their way to the worker. */
  constructor(acceptor: Acceptor, sockets: SocketPassage, connectionsOf: (worker: number) => number) {
    this.acceptor = acceptor;
    this.sockets = sockets;
    this.connectionsOf = connectionsOf;
  }

  /** Gives the first workers their memory. Returns when they serve. */
  async begin(links: readonly WorkerLink[], common: CommonStart): Promise<void> {
    this.common = common;
    this.growRings(links.length);
    const prepare = () => links.map((_, worker) => this.sockets.prepare(worker));
    const sources = this.acceptor.startup.step('Workers cannot get connections', prepare);
    await Promise.all(links.map((link, worker) => this.start(worker, sources[worker], link)));
  }

  /** Returns null when the wanted workers are in service, or why they are not. It does not wait for threads to end. */
  follow(): Promise<string | null> {
    const { wanted } = this;
    if (this.changes === 0 && wanted === this.acceptor.access.owners.inService) return Promise.resolve(null);
    return this.inTurn(() => this.resize(wanted));
  }

  /**
   * Follows the setting, and ends surplus threads. Called ten times a second. This also covers a CONFIG SET inside EXEC, which cannot wait
   * for the acceptor.
   */
  tick(): void {
    const { host, access, shutdown } = this.acceptor;
    if (this.changes > 0 || shutdown.hasBegun) return;
    if (this.wanted !== access.owners.inService) return host.watch(this.follow());
    for (const worker of access.owners.running())
      if (this.mayEnd(worker)) host.watch(this.inTurn(() => this.end(worker)));
  }

  private get wanted(): number {
    const { settings, memory } = this.acceptor;
    return wantedWorkers(settings.number('workers'), memory.shared.maxWorkers);
  }

  private inTurn<T>(change: () => Promise<T>): Promise<T> {
    this.changes++;
    return (this.lastChange = this.lastChange.then(change).finally(() => this.changes--));
  }

  private async resize(workers: number): Promise<string | null> {
    const { access, balancer, log, settings, shutdown } = this.acceptor;
    const before = access.owners.inService;
    if (workers === before) return null;
    const errorText = (await this.startMissing(workers)) ?? (shutdown.hasBegun ? 'the server is shutting down' : null);
    if (errorText === null) {
      balancer.resize(workers);
      log.line('notice', `Workers in service: ${workers}, before: ${before}`);
    } else {
      settings.change(() => (this.wanted === workers ? new Map([['workers', before]]) : null));
      log.line('warning', `The number of workers stays ${before}: ${errorText}`);
    }
    return errorText;
  }

  /** Returns null, or why a thread did not start. */
  private async startMissing(workers: number): Promise<string | null> {
    const { access, supervisor, memory } = this.acceptor;
    // Inside EXEC, CONFIG SET cannot refuse such a number.
    if (workers > memory.shared.maxWorkers) return `max-workers is ${memory.shared.maxWorkers}`;
    if (workers > this.rings.length) {
      this.growRings(workers);
      supervisor.broadcast({ kind: 'add-rings', rings: this.rings });
      await supervisor.nextOfAll('rings-added');
    }
    const missing = [...Array(workers).keys()].filter((worker) => !access.owners.isRunning(worker));
    const starts = await Promise.allSettled(
      missing.map(async (worker) => this.start(worker, this.sockets.prepare(worker), startWorkerThread(worker))),
    );
    const failure = starts.find((start) => start.status === 'rejected');
    return failure === undefined ? null : `a thread did not start: ${String(failure.reason).split(/[\r\n]/)[0]}`;
  }

  private growRings(length: number): void {
    const ring = (from: number, to: number) =>
      from === to ? null : (this.rings[from]?.[to] ?? createRingMemory(RING_BYTES));
    this.rings = Array.from({ length }, (_, from) => Array.from({ length }, (_, to) => ring(from, to)));
  }

  private async start(worker: number, sockets: SocketSource, link: WorkerLink): Promise<void> {
    const { supervisor, access } = this.acceptor;
    const specific = { thread: FIRST_WORKER + worker, worker, sockets, rings: this.rings };
    await supervisor.start(link, { ...this.common!, ...specific });
    // A thread that runs but can get no connections must not stay in the process.
    await this.sockets.open(worker).catch((error) => this.acceptor.shutdown.die(`worker ${worker}: ${error}`));
    access.owners.setRunning(worker, true);
  }

  private mayEnd(worker: number): boolean {
    const { access, shutdown, featureParts } = this.acceptor;
    if (worker < access.owners.inService || this.connectionsOf(worker) > 0 || !this.sockets.letsThreadsEnd)
      return false;
    if (featureParts.some((part) => part.mayEndWorkers?.() === false)) return false;
    return (access.stateBits() & LOADING_BITS) === 0 && !shutdown.hasBegun;
  }

  /** Ends the thread, unless it has work left: then a later tick tries again. */
  private async end(worker: number): Promise<void> {
    const { supervisor, access, log } = this.acceptor;
    // A worker that answers has seen the new owners, and forwards no more commands to this one.
    supervisor.broadcast({ kind: 'check-ring', to: worker });
    const answers = await supervisor.nextOfAll('ring-checked');
    if (!answers.every(({ isEmpty }) => isEmpty) || !this.mayEnd(worker)) return;
    if (!(await supervisor.retire(worker))) return;
    access.owners.setRunning(worker, false);
    log.line('notice', `Worker ${worker} has ended`);
  }
}
