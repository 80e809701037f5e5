/**
 * Active defragmentation: decides when a shard gets a pass (src/storage/keyspace/defrag-pass.ts), and how much time
 * that may take.
 *
 * The *waste* of a shard is the bytes of its used pages that are in no live block. No pass removes all of it: each size
 * class has a slab that is being filled, and slabs that are almost full stay. So after a pass that gained little, the
 * waste is the shard's *floor*, and only what comes on top counts as fragmentation.
 */
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import type { SettingsStore } from '../../../config/settings-store.ts';
import { snapshotMemoryBound } from '../../../config/snapshot-bound.ts';
import { DefragPass } from '../../../storage/keyspace/defrag-pass.ts';
import type { ShardAccess } from '../../../storage/shard/shard-access.ts';
import { INTEREST, LOADING_BITS, SHARD, STATE } from '../../../storage/shard/shared-memory.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import { SPIN_MICROS } from '../command-latches.ts';

/** A tick begins no further step after this time. */
const TICK_MS = 1;
/** The max number of blocks per acquisition of the latch. They take some tens of microseconds. */
const MAX_BLOCKS_PER_STEP = 128;
/**
 * During a snapshot a move can take far longer: it changes a page of a table or heap, which is then copied as a whole.
 */
const MAX_CAPTURED_BLOCKS_PER_STEP = 16;
/** A pass has gained little if it has freed less than this share of the waste. */
const MIN_GAIN = 1 / 8;
/**
 * Snapshots keep the blocks that move. Beyond this share of snapshot-memory the passes wait, so that the rest is left
 * to the clients.
 */
const SNAPSHOT_SHARE = 1 / 4;
/** What one step can add to the memory of snapshots, roughly. */
const STEP_BYTES = 2 ** 20;
const STOP_BITS = LOADING_BITS | STATE.briefLoad | STATE.shuttingDown;

export interface ActiveDefragDeps {
  access: ShardAccess;
  settings: SettingsStore;
  /** This thread's counters, indexed by COUNTER. */
  counters: Float64Array;
  /** Returns true if this thread owns the shard. */
  owns: (shard: number) => boolean;
  /** Returns true if the shard alone is being filled, see Placement.isLoading. */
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
function maxBlocksPerStep(arena: Arena): number {
  return arena.capturing() ? MAX_CAPTURED_BLOCKS_PER_STEP : MAX_BLOCKS_PER_STEP;
}

/** Defragments the shards of one thread. A pass has no shared state: the next owner of a shard begins its own. */
export class ActiveDefrag {
  /** The share of this thread's time that the passes get now, in percent. It is 0 if there is nothing to do. */
  private effort = 0;
  private readonly deps: ActiveDefragDeps;
  /** The passes under way, by shard. The first one has the next step. */
  private readonly runs = new Map<number, Run>();
  private readonly floors: Float64Array;
  /**
   * The shards whose pass has met a snapshot for a file. That keeps the old blocks, so their floor holds only until it
   * ends.
   */
  private readonly captured = new Set<number>();
  private lastTickMs = 0;

  constructor(deps: ActiveDefragDeps) {
    this.deps = deps;
    this.floors = new Float64Array(deps.access.spaces.length);
  }

  /**
   * Returns the interval of ticks that gives the passes their share of the time, or `restingMs` if there is nothing to
   * do.
   */
  intervalMs(restingMs: number): number {
    return this.effort === 0 ? restingMs : (TICK_MS * 100) / this.effort;
  }

  /**
   * Begins the passes that are needed, and continues them for about a millisecond. Returns false if there are none. The
   * thread must hold no latch.
   */
  tick(): boolean {
    const { counters, uptimeMs } = this.deps;
    const beganMs = uptimeMs();
    const activeMs = this.effort === 0 ? 0 : beganMs - this.lastTickMs;
    this.lastTickMs = beganMs;
    this.plan();
    const hasWork = this.runs.size > 0;
    // A map's iterator also visits what is added again, so the shards take turns.
    let idleTurns = 0;
    for (const run of this.runs.values()) {
      if (idleTurns === this.runs.size || uptimeMs() - beganMs >= TICK_MS) break;
      this.runs.delete(run.shard);
      this.runs.set(run.shard, run);
      idleTurns = this.tryStep(run) ? 0 : idleTurns + 1;
    }
    this.effort = this.neededEffort();
    counters[COUNTER.defragEffort] = this.effort;
    counters[COUNTER.defragTotalMs] += activeMs;
    counters[COUNTER.defragCurrentMs] = this.effort === 0 ? 0 : counters[COUNTER.defragCurrentMs] + activeMs;
    return hasWork;
  }

  /** Returns the waste of a shard. Without the latch it is an estimate. */
  private wasteOf(shard: number): number {
    const { arena } = this.deps.access.spaces[shard];
    return Math.max(arena.usedPageBytes() - arena.liveBytes(), 0);
  }

  /** Begins and abandons passes. */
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
      // The slabs of values that are being freed become empty by themselves.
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
   * Returns the effort for the most fragmented shard whose pass can continue. It rises evenly between the thresholds,
   * as in Redis.
   */
  private neededEffort(): number {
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

  private mayMove(shard: number): boolean {
    const { access, settings, isLoading } = this.deps;
    if ((access.stateBits() & STOP_BITS) !== 0 || isLoading(shard)) return false;
    if (!access.spaces[shard].arena.capturing()) return true;
    let keptBytes = access.snapshotMemory.usedBytes() + STEP_BYTES;
    for (const { blocks } of access.versions) keptBytes += blocks.neededBytes;
    return keptBytes <= SNAPSHOT_SHARE * snapshotMemoryBound(settings, access.liveBytes());
  }

  /** Runs one step under the latch. Returns false if that is busy, or if the pass has to wait. */
  private tryStep(run: Run): boolean {
    const { latches, headers } = this.deps.access;
    const { shard } = run;
    if (!latches[shard].acquireSpin(SPIN_MICROS)) return false;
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
    // Waste that has come during the pass may be behind its cursor, so it is not part of the floor.
    this.floors[shard] = hasGained ? 0 : Math.min(run.wasteAtStart, this.wasteOf(shard));
  }
}
