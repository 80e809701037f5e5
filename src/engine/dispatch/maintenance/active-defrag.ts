/**
 * Active defragmentation: decides when to run a pass over a shard (src/storage/keyspace/defrag-pass.ts), and how much
 * CPU time the pass may use.
 *
 * A shard's *waste* is the number of bytes in its used pages that belong to no live block. No pass removes all waste,
 * because each size class has a partially filled slab, and almost full slabs are left alone. So after a pass that
 * gained little, the remaining waste becomes the shard's *floor*, and only waste above the floor counts as
 * fragmentation.
 */
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import type { SettingsStore } from '../../../config/settings-store.ts';
import { snapshotMemoryBound } from '../../../config/snapshot-bound.ts';
import { DefragPass } from '../../../storage/keyspace/defrag-pass.ts';
import type { ShardAccess } from '../../../storage/shard/shard-access.ts';
import { INTEREST, LOADING_BITS, SHARD, STATE } from '../../../storage/shard/shared-memory.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import { COUNTER } from '../../stats/server-counters.ts';

/** The time budget of a punctual tick. No new step starts after it has elapsed. */
const TICK_MS = 1;
/**
 * A tick that clients have delayed lasts longer, up to this limit, so that the passes still get their share of the
 * time.
 */
const MAX_TICK_MS = 25;
const MAX_CPU_PERCENT = 50;
/** A pass has gained little if it has freed less than this share of the waste. */
const MIN_GAIN = 1 / 8;
/**
 * Snapshots retain the old copies of moved blocks. Passes pause once snapshots use this fraction of snapshot-memory, to
 * leave the rest for client writes.
 */
const SNAPSHOT_SHARE = 1 / 4;
/** The waste, as a share of the data, above which other background work that makes holes waits for the pass. */
const BEHIND_SHARE = 1 / 3;
const STOP_BITS = LOADING_BITS | STATE.briefLoad | STATE.shuttingDown;

export interface ActiveDefragDeps {
  access: ShardAccess;
  settings: SettingsStore;
  /** This thread's counters, indexed by COUNTER. */
  counters: Float64Array;
  /** Returns true if this thread owns the shard. */
  owns: (shard: number) => boolean;
  /** Returns true if this individual shard is being loaded. See Placement.isLoading. */
  isLoading: (shard: number) => boolean;
  uptimeMs: () => number;
}

interface Run {
  readonly shard: number;
  readonly pass: DefragPass;
  readonly wasteAtStart: number;
  /** The highest fragmentation during the pass, in percent. */
  percent: number;
  freedBytes: number;
}

/** Returns the max number of blocks that the next step in this arena may visit. */
export function maxBlocksPerStep(arena: Arena): number {
  return arena.capturing() ? THRESHOLDS.defragCapturedBlocksPerStep : THRESHOLDS.defragBlocksPerStep;
}

/**
 * Defragments the shards that one thread owns. Pass state is thread-local, so a shard's next owner starts a new pass.
 */
export class ActiveDefrag {
  /** The share of this thread's time that the passes get now, in percent. It is 0 if there is nothing to do. */
  private cpuPercent = 0;
  private readonly deps: ActiveDefragDeps;
  /** The passes in progress, by shard. The first entry runs the next step. */
  private readonly runs = new Map<number, Run>();
  private readonly floors: Float64Array;
  /**
   * The shards whose pass overlapped a snapshot to a file. Such a snapshot retains the old blocks, so the floor of
   * these shards is reset when it ends.
   */
  private readonly captured = new Set<number>();
  private lastTickMs = 0;

  constructor(deps: ActiveDefragDeps) {
    this.deps = deps;
    this.floors = new Float64Array(deps.access.spaces.length);
  }

  /**
   * Returns the tick interval that gives the passes their share of CPU time, or `idleIntervalMs` if there is no work.
   */
  intervalMs(idleIntervalMs: number): number {
    return this.cpuPercent === 0 ? idleIntervalMs : (TICK_MS * 100) / this.cpuPercent;
  }

  /**
   * Begins the passes that are needed, and continues them for their share of the time since the last tick. Returns
   * false if there are none. The thread must hold no latch.
   */
  tick(): boolean {
    const { counters, uptimeMs } = this.deps;
    const beganMs = uptimeMs();
    const activeMs = this.cpuPercent === 0 ? 0 : beganMs - this.lastTickMs;
    this.lastTickMs = beganMs;
    const shareMs = (activeMs * Math.min(this.cpuPercent, MAX_CPU_PERCENT)) / 100;
    const budgetMs = Math.min(Math.max(shareMs, TICK_MS), MAX_TICK_MS);
    this.plan();
    const hasWork = this.runs.size > 0;
    // A Map iterator also visits reinserted entries, so deleting and reinserting each pass yields a round robin.
    let idleTurns = 0;
    for (const run of this.runs.values()) {
      if (idleTurns === this.runs.size || uptimeMs() - beganMs >= budgetMs) break;
      this.runs.delete(run.shard);
      this.runs.set(run.shard, run);
      idleTurns = this.tryStep(run) ? 0 : idleTurns + 1;
    }
    this.cpuPercent = this.neededCpuPercent();
    counters[COUNTER.defragEffort] = this.cpuPercent;
    counters[COUNTER.defragTotalMs] += activeMs;
    counters[COUNTER.defragCurrentMs] = this.cpuPercent === 0 ? 0 : counters[COUNTER.defragCurrentMs] + activeMs;
    return hasWork;
  }

  /** Returns the waste of a shard. Without the latch it is an estimate. */
  private wasteOf(shard: number): number {
    const { arena } = this.deps.access.spaces[shard];
    return Math.max(arena.usedPageBytes() - arena.liveBytes(), 0);
  }

  /** Starts passes for fragmented shards, and cancels those of shards that this thread no longer owns. */
  private plan(): void {
    const { access, settings, owns } = this.deps;
    const { runs, floors } = this;
    if (!settings.flag('activedefrag')) return runs.clear();
    const ignoredBytes = settings.number('active-defrag-ignore-bytes');
    const shards = access.spaces.length;
    let allWaste = 0;
    for (let shard = 0; shard < shards; shard++) allWaste += this.wasteOf(shard);
    for (let shard = 0; shard < shards; shard++) {
      const ks = access.spaces[shard];
      const waste = this.wasteOf(shard);
      const run = runs.get(shard);
      if (run === undefined && !access.snapshots[shard].inUse() && this.captured.delete(shard)) floors[shard] = 0;
      floors[shard] = Math.min(floors[shard], waste);
      const bytes = waste - floors[shard];
      const percent = (100 * bytes) / Math.max(ks.arena.liveBytes(), 1);
      if (!owns(shard)) runs.delete(shard);
      else if (run !== undefined) run.percent = Math.max(run.percent, percent);
      // Start no pass while deleted values are still being freed, because their slabs will become empty anyway.
      else if (allWaste >= ignoredBytes && bytes >= ignoredBytes / shards && !ks.hasDropped) this.begin(shard, percent);
    }
  }

  private begin(shard: number, percent: number): void {
    const { access, settings } = this.deps;
    if (percent < settings.number('active-defrag-threshold-lower')) return;
    const pass = new DefragPass(access.spaces[shard]);
    const wasteAtStart = this.wasteOf(shard);
    this.runs.set(shard, { shard, pass, wasteAtStart, percent, freedBytes: 0 });
  }

  /**
   * Returns the CPU percentage for the most fragmented shard whose pass can continue. As in Redis, it is interpolated
   * linearly between the lower and upper thresholds.
   */
  private neededCpuPercent(): number {
    let percent = -1;
    for (const run of this.runs.values()) if (this.mayMove(run.shard)) percent = Math.max(percent, run.percent);
    if (percent < 0) return 0;
    const { settings } = this.deps;
    const lower = settings.number('active-defrag-threshold-lower');
    const upper = settings.number('active-defrag-threshold-upper');
    const min = settings.number('active-defrag-cycle-min');
    const max = settings.number('active-defrag-cycle-max');
    const share = percent >= upper ? 1 : percent <= lower ? 0 : (percent - lower) / (upper - lower);
    return Math.min(Math.round(min + (max - min) * share), max);
  }

  /** Returns true if a pass over the shard is running, and has much left to do. */
  isBehind(shard: number): boolean {
    const liveBytes = this.deps.access.spaces[shard].arena.liveBytes();
    return this.runs.has(shard) && this.wasteOf(shard) - this.floors[shard] > BEHIND_SHARE * liveBytes;
  }

  /** Returns true if blocks of the shard may move now. Without the latch it is an estimate. */
  mayMove(shard: number): boolean {
    const { access, settings, isLoading } = this.deps;
    if ((access.stateBits() & STOP_BITS) !== 0 || isLoading(shard)) return false;
    if (access.headers[shard].i32[SHARD.copySourceLock] !== 0) return false;
    if (!access.spaces[shard].arena.capturing()) return true;
    let keptBytes = access.snapshotMemory.usedBytes() + THRESHOLDS.defragStepBytes;
    for (const { blocks } of access.versions) keptBytes += blocks.neededBytes;
    return keptBytes <= SNAPSHOT_SHARE * snapshotMemoryBound(settings, access.liveBytes());
  }

  /** Runs one step under the shard's latch. Returns false if the latch is busy or the pass has to wait. */
  private tryStep(run: Run): boolean {
    const { latches, headers } = this.deps.access;
    const { shard } = run;
    if (!latches[shard].acquireSpin()) return false;
    const mayMove = (headers[shard].i32[SHARD.interest] & INTEREST.settling) === 0 && this.mayMove(shard);
    if (mayMove) this.step(run);
    latches[shard].release();
    return mayMove;
  }

  private step(run: Run): void {
    const { access, settings, counters } = this.deps;
    const { shard, pass } = run;
    const { arena } = access.spaces[shard];
    const { mover, keyHits, keyMisses } = pass;
    const { hits, misses } = mover;
    const usedBytes = arena.usedPageBytes();
    const hasMore = pass.step(Math.min(settings.number('active-defrag-max-scan-fields'), maxBlocksPerStep(arena)));
    counters[COUNTER.defragHits] += mover.hits - hits;
    counters[COUNTER.defragMisses] += mover.misses - misses;
    counters[COUNTER.defragKeyHits] += pass.keyHits - keyHits;
    counters[COUNTER.defragKeyMisses] += pass.keyMisses - keyMisses;
    run.freedBytes += usedBytes - arena.usedPageBytes();
    if (access.snapshots[shard].inUse()) this.captured.add(shard);
    if (hasMore) return;
    this.runs.delete(shard);
    const hasGained = run.freedBytes >= MIN_GAIN * run.wasteAtStart;
    // Exclude waste that appeared during the pass from the floor, because the cursor may already have passed it.
    this.floors[shard] = hasGained ? 0 : Math.min(run.wasteAtStart, this.wasteOf(shard));
  }
}
