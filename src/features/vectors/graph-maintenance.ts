/** Schedules a worker's HNSW insertion and repair work for all shards, between the commands of its clients. */
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import type { WorkerPart } from '../../server/worker/worker-part.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { STATE } from '../../storage/shard/shared-memory.ts';
import { CACHE_STATE } from './cache/cache-state.ts';
import { HnswBuilder } from './hnsw-builder.ts';
import { TimeSlice } from './time-slice.ts';
import { VectorRows } from './vector-rows.ts';

const CHECK_MS = 100;
/**
 * A time slice lasts as long as the event loop has spent on other work since the last slice, clamped to these limits.
 * So latency stays low under light load, and graph building gets half of the time under heavy load.
 */
const SLICE_MS = { min: 0.15, max: 1 } as const;
/** After failing to get any latch for this long, the worker retries with a timer instead of immediately. */
const MAX_RETRY_MS = 2;
/**
 * One worker is requested per this many rows of backlog. Starting a thread takes a tenth of a second, and inserting
 * this many rows takes a second or more.
 */
const ROWS_PER_WORKER = 4096;

/**
 * Returns the WorkerPart that builds the graphs in one arena of each shard. `what` names the graphs' owners in the task
 * name.
 */
export function graphMaintenance(worker: WorkerThread, what: string, arenaOf: (ks: Keyspace) => Arena): WorkerPart {
  const maintenance = new GraphMaintenance(worker, worker.access.spaces.map(arenaOf));
  return {
    tasks: [{ name: `link the graphs of ${what}`, everyMs: CHECK_MS, run: () => maintenance.check() }],
    isIdle: () => maintenance.isIdle,
  };
}

class GraphMaintenance {
  private readonly worker: WorkerThread;
  private readonly arenas: readonly Arena[];
  private readonly builders = new Map<number, HnswBuilder>();
  /**
   * The shards that may have work. The worker stays with the first shard until the next check, so that its rows stay in
   * the CPU cache.
   */
  private shards: number[] = [];
  private checks: number;
  private isScheduled = false;
  private lastEndMs = 0;
  private lastEntryMs = 0;

  constructor(worker: WorkerThread, arenas: readonly Arena[]) {
    this.worker = worker;
    this.arenas = arenas;
    this.checks = worker.start.worker;
  }

  get isIdle(): boolean {
    return this.builders.values().every((builder) => !builder.isBusy);
  }

  check(): void {
    const { arenas, builders, worker } = this;
    if (builders.size === 0 && arenas.every(({ anchor }) => anchor === 0)) return;
    let backlog = 0;
    for (const shard of this.shards) backlog += builders.get(shard)?.backlog ?? 0;
    const workers = Math.ceil(backlog / ROWS_PER_WORKER);
    if (workers > worker.access.owners.inService) worker.control.send({ kind: 'workers-wanted', workers });
    for (const [shard, builder] of builders) if (arenas[shard].anchor === 0 && !builder.isBusy) builders.delete(shard);
    const first = this.checks++;
    this.shards = arenas
      .map((_, i) => (first + i) % arenas.length)
      .filter((shard) => arenas[shard].anchor !== 0 || builders.has(shard));
    if (!this.isScheduled) this.run();
  }

  private readonly run = (): void => {
    const { shards } = this;
    const { host } = this.worker;
    const { uptimeMs } = host.clock;
    const beganMs = uptimeMs();
    const endMs = beganMs + Math.min(SLICE_MS.max, Math.max(SLICE_MS.min, beganMs - this.lastEndMs));
    for (let left = shards.length; left > 0; left--) {
      const outcome = this.step(shards[0], endMs);
      if (outcome !== 'refused') this.lastEntryMs = beganMs;
      if (outcome === 'more') break;
      const shard = shards.shift()!;
      if (outcome === 'refused' && (this.builders.get(shard)?.backlog ?? 1) > 0) shards.push(shard);
    }
    this.lastEndMs = uptimeMs();
    this.isScheduled = shards.length > 0;
    if (!this.isScheduled) return;
    // Uses an unreferenced timer, because graph building must not keep an embedding program alive.
    if (host.isPrompt === true || beganMs - this.lastEntryMs > MAX_RETRY_MS) host.after(1, this.run).unref();
    else host.soon(this.run);
  };

  /**
   * Builds in a shard until `endMs`, or until another thread wants the latch. Skips a latch that is closed to sharers:
   * the thread that closed it does not register as a waiter, so builders that share the latch alternately would starve
   * that thread.
   */
  private step(shard: number, endMs: number): 'more' | 'done' | 'refused' {
    const { access, executor, host, start } = this.worker;
    const latch = access.latches[shard];
    if (latch.isClosed || !latch.shareSpin()) return 'refused';
    const isLoading = (access.stateBits() & STATE.loading) !== 0 || executor.ctx.placement?.isLoading(shard) === true;
    let builder = this.builders.get(shard);
    if (builder === undefined)
      this.builders.set(shard, (builder = new HnswBuilder(new VectorRows(this.arenas[shard]))));
    builder.hasSavedGraphs = (start.features.vectors?.[CACHE_STATE.files] ?? 0) > 0;
    const mustEnd = (): boolean => latch.isContended() || latch.isClosed || host.clock.uptimeMs() >= endMs;
    const beginsMore = start.worker < access.owners.inService;
    const hasMore = !isLoading && builder.step(new TimeSlice(SLICE_MS.max * 1000, mustEnd), beginsMore);
    latch.release();
    return hasMore ? 'more' : 'done';
  }
}
