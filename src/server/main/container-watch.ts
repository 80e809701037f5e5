/**
 * Keeps the process within the memory limit of its container. It measures the process's memory, and derives two bounds
 * for the data size. Workers check these bounds before each write, as they check maxmemory, which also stops a burst of
 * writes between two measurements.
 *
 *   0 ──────── needed: resident, without free pages ────────► soft ────────► hard ────────► limit
 *                                                          evict, or OOM     OOM          the kernel kills the process
 *
 * Invariant 1: deleting a key lowers no bound. The hole (free block) that the key leaves in a page counts as available
 *              memory until the allocator takes new pages despite the hole. Otherwise each eviction would trigger
 *              another.
 * Invariant 2: while the process stays above the soft mark, at most a quarter of the data is evicted for that reason,
 *              because the cause may be memory that eviction cannot free.
 * Invariant 3: free pages stay resident only below the soft mark. They can store new data, but buffers, heaps and the
 *              kernel cannot use them.
 * Invariant 4: the memory of a snapshot causes no eviction, which could not free it, and no OOM error. Instead, writes
 *              wait for the snapshot before it takes the process to the hard mark.
 * Invariant 5: neither does the change stream that a slow reader retains. Instead, the reader is disconnected. But a
 *              cache without maxmemory takes all the room there is, so its keys must make way for the stream.
 */

import { reserveBytes } from '../../config/sizing-rule.ts';
import { MIN_SNAPSHOT_BYTES } from '../../config/snapshot-bound.ts';
import type { ContainerLimit, DataBounds } from '../../engine/stats/container-limit.ts';
import { humanBytes } from '../../engine/stats/human-bytes.ts';
import type { Log } from '../../engine/stats/log.ts';
import type { Machine } from '../../env/machine.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';

const MIB = 2 ** 20;
const KEPT_SHARE = 0.75;
/**
 * The share of the reserve that a snapshot and the retained stream may use together. The hard mark, at one half, leaves
 * room for the data to grow.
 */
const TRANSIENT_RESERVE_SHARE = 0.4;
/**
 * Above the hard mark, this many bytes may still be written between two measurements, as long as they fit into the
 * holes left by deleted keys.
 */
const TRIAL_BYTES = MIB;
/**
 * With less headroom than this below the soft mark, memory is measured more often, because the buffers of a burst could
 * exhaust the headroom within the normal interval.
 */
const NEAR_BYTES = 256 * MIB;
const INTERVAL_MS = { near: 20, far: 100, unlimited: 1000 } as const;
/** The interval at which the limit is read again, because it can be changed while the container runs. */
const READ_LIMIT_MS = 5000;
const WARN_AGAIN_MS = 60_000;

export interface ProcessUse {
  /** The resident set size, excluding the free pages that the allocator can reuse. */
  readonly neededBytes: number;
  /** The size of the pages that are resident but free. */
  readonly reusableBytes: number;
  /** The part of `neededBytes` that a running snapshot retains. */
  readonly snapshotBytes: number;
  /** The size of the pages that contain data, including the holes in them, without the blocks that snapshots hold. */
  readonly pageBytes: number;
  /** See MemoryBudget.dataBytes. */
  readonly dataBytes: number;
}

/** Measures the memory usage of this process. Acquires no latch. */
export function measureMemory(access: ShardAccess, machine: Machine): ProcessUse {
  const reusableBytes = access.pools.reduce((sum, pool) => sum + pool.sizes().readyBytes, 0);
  const heldBytes = access.snapshots.reduce((sum, snapshot) => sum + snapshot.heldBytes(), 0);
  return {
    neededBytes: machine.residentBytes() - reusableBytes,
    reusableBytes,
    snapshotBytes: access.snapshotMemory.usedBytes(),
    pageBytes: access.spaces.reduce(
      (sum, { arena, index }) => sum + arena.usedPageBytes() + index!.arena.usedPageBytes(),
      -heldBytes,
    ),
    dataBytes: access.liveBytes() - heldBytes,
  };
}

export interface ContainerWatchDeps {
  readonly shared: ContainerLimit;
  readonly log: Pick<Log, 'line'>;
  /** See Host.memoryLimit. */
  readLimit(): number;
  measure(): ProcessUse;
  /** See StreamLog.retainedBytes. */
  streamBytes(): number;
  /** See FreePages.returnNow. */
  returnPages(bytes: number): void;
  /** See SnapshotMemoryGauge.lowerBound. */
  limitSnapshot(bytes: number): void;
  /** Returns the setting maxmemory. */
  maxmemory(): number;
  /** Returns false if the policy is noeviction. */
  evicts(): boolean;
}

/** Enforces the container's memory limit. The acceptor calls `tick` as a periodic task. */
export class ContainerWatch {
  /** True if the process is close to the limit. No memory should then be preallocated. */
  isNear = false;
  private readonly deps: ContainerWatchDeps;
  private limitBytes = 0;
  private nextReadMs = 0;
  private nextWarningMs = 0;
  /** The value of maxmemory that was last compared with the limit. */
  private checkedMaxmemory = 0;
  private lastPageBytes = 0;
  /** The size of the holes that count as unusable, because new data did not fit into them (invariant 1). */
  private lostBytes = 0;
  /** The size of the pages allocated above the hard mark since all holes were last declared unusable. */
  private trialGrowth = 0;
  /** Eviction never shrinks the data below this size (invariant 2). */
  private keptBytes = 0;

  constructor(deps: ContainerWatchDeps) {
    this.deps = deps;
  }

  /** The time until the next call of `tick`. */
  get everyMs(): number {
    if (this.limitBytes === 0) return INTERVAL_MS.unlimited;
    return this.isNear ? INTERVAL_MS.near : INTERVAL_MS.far;
  }

  /** Measures the process's memory and publishes the data size bounds to the workers. `nowMs` is the monotonic time. */
  tick(nowMs: number): void {
    if (nowMs >= this.nextReadMs) this.refreshLimit(nowMs);
    const { limitBytes, deps } = this;
    if (limitBytes === 0) return;
    const reserve = reserveBytes(limitBytes);
    const soft = limitBytes - reserve;
    const use = deps.measure();
    const fillsContainer = deps.maxmemory() === 0 && deps.evicts();
    const streamBytes = fillsContainer ? 0 : deps.streamBytes();
    const lastingBytes = use.neededBytes - use.snapshotBytes - streamBytes;
    const transientRoomBytes = soft + reserve * TRANSIENT_RESERVE_SHARE - lastingBytes;
    // A snapshot makes way for the stream, down to its minimum: writes only wait for it, whereas a reader starts over.
    deps.limitSnapshot(Math.max(transientRoomBytes - streamBytes, MIN_SNAPSHOT_BYTES));
    const streamRoomBytes = Math.max(transientRoomBytes - Math.min(use.snapshotBytes, MIN_SNAPSHOT_BYTES), 0);
    deps.shared.streamRoomBytes = fillsContainer ? Number.POSITIVE_INFINITY : streamRoomBytes;
    deps.shared.set(limitBytes, use.neededBytes, this.boundsFor(use, soft - lastingBytes, limitBytes - reserve / 2));
    const excessBytes = Math.min(use.neededBytes + use.reusableBytes - soft, use.reusableBytes);
    if (excessBytes > 0) deps.returnPages(excessBytes);
    this.isNear = soft - use.neededBytes < NEAR_BYTES;
    this.checkMaxmemory(soft - (lastingBytes - use.pageBytes));
    if (lastingBytes > soft - MIB) this.warnOfLimit(use, nowMs);
  }

  private refreshLimit(nowMs: number): void {
    const { readLimit, log, shared } = this.deps;
    this.nextReadMs = nowMs + READ_LIMIT_MS;
    const bytes = readLimit();
    if (bytes === this.limitBytes) return;
    this.limitBytes = bytes;
    this.checkedMaxmemory = 0;
    log.line('notice', `The memory limit of the container is ${bytes === 0 ? 'lifted' : humanBytes(bytes)}`);
    if (bytes !== 0) return;
    shared.clear();
    this.isNear = false;
  }

  private boundsFor(use: ProcessUse, softRoomBytes: number, hard: number): DataBounds {
    const { neededBytes, pageBytes, dataBytes } = use;
    const holeBytes = Math.max(0, pageBytes - dataBytes);
    const grownBytes = Math.max(0, pageBytes - this.lastPageBytes);
    this.lastPageBytes = pageBytes;
    // Above the hard mark, allocating TRIAL_BYTES of new pages shows that the holes are unusable.
    this.trialGrowth = neededBytes > hard ? this.trialGrowth + grownBytes : 0;
    const isAllLost = this.trialGrowth >= TRIAL_BYTES;
    if (isAllLost) this.trialGrowth = 0;
    this.lostBytes = isAllLost ? holeBytes : Math.min(holeBytes, this.lostBytes + grownBytes);
    const usableBytes = holeBytes - this.lostBytes;
    const trialBytes = usableBytes >= TRIAL_BYTES ? TRIAL_BYTES : Number.NEGATIVE_INFINITY;
    // Also initialize `keptBytes` if the process is already above the soft mark at its first measurement.
    if (softRoomBytes >= 0 || this.keptBytes === 0) this.keptBytes = dataBytes * KEPT_SHARE;
    return {
      evictAbove: Math.max(dataBytes + usableBytes + softRoomBytes, this.keptBytes),
      refuseAbove: dataBytes + Math.max(hard - neededBytes, trialBytes),
    };
  }

  /**
   * Logs a warning, once per value of maxmemory, if maxmemory exceeds the `availableBytes` that the container leaves
   * for data.
   */
  private checkMaxmemory(availableBytes: number): void {
    const maxmemory = this.deps.maxmemory();
    if (maxmemory === this.checkedMaxmemory) return;
    this.checkedMaxmemory = maxmemory;
    if (maxmemory === 0 || maxmemory <= availableBytes) return;
    this.deps.log.line(
      'warning',
      `maxmemory ${humanBytes(maxmemory)} does not fit into the container's memory limit of ${humanBytes(this.limitBytes)}, ` +
        `which leaves about ${humanBytes(Math.max(0, Math.floor(availableBytes)))} for data. Lower maxmemory, or raise the limit.`,
    );
  }

  private warnOfLimit({ neededBytes, dataBytes }: ProcessUse, nowMs: number): void {
    if (nowMs < this.nextWarningMs) return;
    this.nextWarningMs = nowMs + WARN_AGAIN_MS;
    this.deps.log.line(
      'warning',
      `Memory is near the container's limit of ${humanBytes(this.limitBytes)}: the process needs ${humanBytes(neededBytes)}, ` +
        `${humanBytes(dataBytes)} of it for data. Writes now evict keys according to maxmemory-policy, or fail with OOM.`,
    );
  }
}
