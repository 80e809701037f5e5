/**
 * Starts and terminates worker threads according to the load, within the limits of the settings and of the memory. Runs
 * on the acceptor. See docs/internals/worker-pool.md.
 *
 * Invariant 1: pool changes run one at a time, so a thread that is about to exit is never returned to service.
 * Invariant 2: all workers have opened their rings to a new worker before that worker starts.
 */
import { createRingMemory } from '../../../native-free-shm/sync/ring.ts';
import { COUNTER, SHORTAGES } from '../../engine/stats/server-counters.ts';
import { spreadShards } from '../../storage/shard/shard-owners.ts';
import { FIRST_WORKER, LOADING_BITS } from '../../storage/shard/shared-memory.ts';
import { hasMemoryForWorkers, startWorkerThread, type WorkerLink } from '../threads/supervisor.ts';
import type { Purpose } from '../threads/thread-budget.ts';
import type { Rings, ThreadStart } from '../threads/thread-messages.ts';
import { type WorkerRange, workerRange } from '../threads/worker-count.ts';
import type { Acceptor } from './acceptor.ts';
import { WorkerDemand } from './worker-demand.ts';

const RING_BYTES = 1 << 20;
/**
 * One worker is started per this many bytes of data to load, because loading them takes about as long as starting a
 * thread.
 */
const LOAD_BYTES_PER_WORKER = 16 << 20;
/** After a thread has failed to start, no thread is started in response to load for this long. */
const RETRY_AFTER_MS = 30_000;

/** The fields of ThreadStart that are identical for all workers. */
type CommonStart = Omit<ThreadStart, 'thread' | 'worker' | 'rings'>;

/**
 * Manages the worker threads. `begin` adopts the initial workers; `tick`, `applySettings`, `askFor` and `prepareLoad`
 * resize the pool.
 */
export class WorkerPool {
  private readonly acceptor: Acceptor;
  private readonly connectionsOf: (worker: number) => number;
  private common: CommonStart | null = null;
  /**
   * The rings between all workers that have ever run. A new thread that reuses a worker number inherits that number's
   * rings.
   */
  private rings: Rings = [];
  private lastChange: Promise<unknown> = Promise.resolve();
  private changes = 0;
  /** The workers whose threads are being started. */
  private starting: readonly number[] = [];
  private readonly demand = new WorkerDemand();
  /** The uptime from which threads may again be started in response to load. */
  private retryMs = 0;

  /** `connectionsOf` returns a worker's number of connections, including those in transit to it. */
  constructor(acceptor: Acceptor, connectionsOf: (worker: number) => number) {
    this.acceptor = acceptor;
    this.connectionsOf = connectionsOf;
  }

  /** Sends the initial workers their shared memory. Resolves when they are ready to serve. */
  async begin(links: readonly WorkerLink[], common: CommonStart): Promise<void> {
    this.common = common;
    this.growRings(links.length);
    this.acceptor.threadBudget.add('worker', links.length - 1);
    await Promise.all(links.map((link, worker) => this.start(worker, link)));
  }

  get range(): WorkerRange {
    const { settings, memory, host } = this.acceptor;
    return workerRange(settings, memory.shared.maxWorkers, host.machine.cores);
  }

  /**
   * Resizes the pool to the range that the settings allow. Resolves with null on success, or with an error message.
   * Does not wait for surplus threads to exit.
   */
  applySettings(): Promise<string | null> {
    const { idle, max } = this.range;
    const { owners } = this.acceptor.access;
    const allowed = (): number => Math.min(Math.max(owners.inService, this.affordable(idle)), max);
    if (this.changes === 0 && allowed() === owners.inService) return Promise.resolve(null);
    return this.enqueueChange(() => this.resize(allowed()));
  }

  /** Requests a total of `workers` workers. Returns true if additional workers will enter service. */
  askFor(workers: number, purpose: Purpose = {}): boolean {
    const { access, shutdown } = this.acceptor;
    const { inService } = access.owners;
    if (workers <= inService || shutdown.hasBegun) return false;
    const wanted = this.recordNeed(workers, purpose);
    if (wanted > inService && this.changes === 0) this.changeTo(wanted);
    return wanted > inService;
  }

  /**
   * Starts additional workers to load the data files in parallel. `bytes` returns the total file size. If the threads
   * cannot start, the workers already in service load everything.
   */
  async prepareLoad(bytes: () => number): Promise<void> {
    const { owners } = this.acceptor.access;
    const useful = Math.min(this.range.max, owners.ofShard.length);
    if (useful <= owners.inService) return;
    const fileBytes = bytes();
    const wanted = this.recordNeed(Math.min(Math.ceil(fileBytes / LOAD_BYTES_PER_WORKER), useful), { fileBytes });
    if (wanted > owners.inService) await this.enqueueChange(() => this.resize(Math.min(wanted, this.range.max)));
  }

  /** Resizes the pool to match the load and the settings, and terminates surplus threads. Called ten times a second. */
  tick(): void {
    const { host, access, shutdown, router, threadBudget, counters, memory } = this.acceptor;
    const wanted = this.recordNeed(Math.max(router.wanted, this.workersToKeep()));
    const shortage = threadBudget.shortage('worker', this.idleMs);
    counters.own(memory.shared.maxWorkers)[COUNTER.workerShortage] = SHORTAGES.indexOf(shortage);
    if (this.changes > 0 || shutdown.hasBegun) return;
    if (wanted !== access.owners.inService) return this.changeTo(wanted);
    for (const worker of access.owners.running())
      if (this.mayEnd(worker)) host.watch(this.enqueueChange(() => this.end(worker)));
  }

  /** Runs DEBUG MOVE-SHARD. Returns the RESP reply. */
  moveShard(shard: number, worker: number): string {
    const { inService, ofShard } = this.acceptor.access.owners;
    if (shard < 0 || shard >= ofShard.length) return `-ERR there is no shard ${shard}\r\n`;
    if (worker < 0 || worker >= inService) return `-ERR worker ${worker} is not in service\r\n`;
    this.changeOwners(ofShard.with(shard, worker), inService);
    return '+OK\r\n';
  }

  private changeOwners(owners: ArrayLike<number>, inService: number): void {
    const { access, host, listeners } = this.acceptor;
    access.owners.change(owners, inService);
    host.watch(listeners.publishOwners());
    // Wake the workers: one in idle mode computed its sleep time from the expiry times in the shards that it owned
    // before.
    access.wakeWorkers();
  }

  /** Returns how many workers must stay in service regardless of their load reports. */
  private workersToKeep(): number {
    const { access, newConnections } = this.acceptor;
    const { owners } = access;
    // Keep all workers while loading or while one is stuck, because such a worker reports no load.
    const keepsAll =
      (access.stateBits() & LOADING_BITS) !== 0 || owners.running().some((worker) => newConnections.isStuck(worker));
    return keepsAll ? owners.inService : Math.min(newConnections.workersForFixed(), owners.inService);
  }

  /** Records that `workers` workers are needed now. Returns the number that should be in service. */
  private recordNeed(workers: number, purpose: Purpose = {}): number {
    const { host, access } = this.acceptor;
    const { min, max, idle } = this.range;
    const nowMs = host.clock.uptimeMs();
    this.demand.record(Math.max(workers, idle), nowMs, this.idleMs);
    this.demand.limitTo(nowMs < this.retryMs ? Math.min(Math.max(access.owners.inService, min), max) : max);
    this.demand.limitTo(this.affordable(this.demand.count, purpose));
    return this.demand.count;
  }

  private get idleMs(): number {
    return this.acceptor.settings.number('worker-idle-time') * 1000;
  }

  /** Returns how many of a total of `workers` the memory allows. The minimum of the settings is always allowed. */
  private affordable(workers: number, purpose: Purpose = {}): number {
    const { min } = this.range;
    if (workers <= min) return workers;
    const missing = this.missingOf(workers);
    return Math.max(min, missing[this.acceptor.threadBudget.allows('worker', missing.length, purpose)] ?? workers);
  }

  /** Returns those of the first `workers` workers that have no thread. */
  private missingOf(workers: number): number[] {
    const { owners } = this.acceptor.access;
    return [...Array(workers).keys()].filter((worker) => !owners.isRunning(worker) && !this.starting.includes(worker));
  }

  private changeTo(workers: number): void {
    const { host, newConnections } = this.acceptor;
    host.watch(this.enqueueChange(() => this.resize(workers)).then(() => newConnections.releaseHeld()));
  }

  private enqueueChange<T>(change: () => Promise<T>): Promise<T> {
    this.changes++;
    return (this.lastChange = this.lastChange.then(change).finally(() => this.changes--));
  }

  private async resize(workers: number): Promise<string | null> {
    const { host, access, log, settings, shutdown } = this.acceptor;
    const before = access.owners.inService;
    if (workers === before) return null;
    const errorText = (await this.startMissing(workers)) ?? (shutdown.hasBegun ? 'the server is shutting down' : null);
    if (errorText === null) {
      this.changeOwners(spreadShards([...access.owners.ofShard], workers), workers);
      log.line('notice', `Workers in service: ${workers}, before: ${before}`);
    } else {
      this.retryMs = host.clock.uptimeMs() + RETRY_AFTER_MS;
      settings.change(() => (this.range.min === workers ? new Map([[this.range.minSetting, before]]) : null));
      log.line('warning', `Cannot change the number of workers, keeping ${before}: ${errorText}`);
    }
    return errorText;
  }

  /**
   * Starts the threads that are missing for a total of `workers`. Resolves with null on success, or with an error
   * message.
   */
  private async startMissing(workers: number): Promise<string | null> {
    const { access, memory, threadBudget } = this.acceptor;
    // CONFIG SET normally rejects a value above max-workers, but cannot do so inside EXEC.
    if (workers > memory.shared.maxWorkers) return `max-workers is ${memory.shared.maxWorkers}`;
    const missing = (this.starting = this.missingOf(workers));
    threadBudget.add('worker', missing.length);
    const errorText = await this.startThreads(missing, workers);
    threadBudget.remove('worker', missing.filter((worker) => !access.owners.isRunning(worker)).length);
    this.starting = [];
    return errorText;
  }

  private async startThreads(missing: readonly number[], workers: number): Promise<string | null> {
    const { supervisor } = this.acceptor;
    if (workers > this.rings.length) {
      this.growRings(workers);
      supervisor.broadcast({ kind: 'add-rings', rings: this.rings });
      await supervisor.nextOfAll('rings-added');
    }
    if (!hasMemoryForWorkers(this.acceptor.host.threads, missing.length))
      return 'the system has no memory for another thread';
    const starts = await Promise.allSettled(
      missing.map(async (worker) => this.start(worker, startWorkerThread(this.acceptor.host.threads, worker))),
    );
    const failure = starts.find((start) => start.status === 'rejected');
    return failure === undefined ? null : `a thread did not start: ${String(failure.reason).split(/[\r\n]/)[0]}`;
  }

  private growRings(length: number): void {
    const ring = (from: number, to: number) =>
      from === to ? null : (this.rings[from]?.[to] ?? createRingMemory(RING_BYTES));
    this.rings = Array.from({ length }, (_, from) => Array.from({ length }, (_, to) => ring(from, to)));
  }

  private async start(worker: number, link: WorkerLink): Promise<void> {
    const { supervisor, access } = this.acceptor;
    const specific = { thread: FIRST_WORKER + worker, worker, rings: this.rings };
    await supervisor.start(link, { ...this.common!, ...specific });
    access.owners.setRunning(worker, true);
  }

  private mayEnd(worker: number): boolean {
    const { access, shutdown, featureParts } = this.acceptor;
    if (worker < access.owners.inService || this.connectionsOf(worker) > 0) return false;
    if (featureParts.some((part) => part.mayEndWorkers?.() === false)) return false;
    return (access.stateBits() & LOADING_BITS) === 0 && !shutdown.hasBegun;
  }

  /** Terminates a worker thread. If the worker still has work, does nothing, and a later `tick` retries. */
  private async end(worker: number): Promise<void> {
    const { supervisor, access, log, threadBudget } = this.acceptor;
    // A worker that responds to `check-ring` has seen the new shard owners, so it sends no more runs to the
    // retiring worker.
    supervisor.broadcast({ kind: 'check-ring', to: worker });
    const answers = await supervisor.nextOfAll('ring-checked');
    if (!answers.every(({ isEmpty }) => isEmpty) || !this.mayEnd(worker)) return;
    if (!(await supervisor.retire(worker))) return;
    access.owners.setRunning(worker, false);
    threadBudget.remove('worker', 1);
    log.line('notice', `Worker ${worker} has ended`);
  }
}
