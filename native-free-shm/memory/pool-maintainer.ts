/**
 * Controls how many free pages of a pool are resident: prefaults pages ahead of growing data, and releases pages that
 * have been unused for a while to the OS. One thread that serves no clients does this work in short steps.
 */
import type { DiscardPages, PagePool } from './page-pool.ts';

const MIB = 2 ** 20;
/** Bytes to prefault per step: one huge page. */
const PREFAULT_STEP_BYTES = 2 * MIB;
/**
 * Bytes to release to the OS per step. This takes less than a millisecond, during which page faults in other threads
 * may block.
 */
export const PURGE_STEP_BYTES = 8 * MIB;
const MAX_READY_BYTES = 32 * MIB;
/** Limit on prefaulted memory as a fraction of the memory in use, because prefaulted pages may never be needed. */
const MAX_READY_SHARE = 1 / 16;
/** The prefault target, as a multiple of the data's growth since the previous `plan`. */
const READY_FACTOR = 2;
/**
 * Minimum growth between two `plan` calls that triggers prefaulting. Slower growth causes only occasional page faults.
 */
const MIN_GROWTH_BYTES = MIB / 4;
/** Dirty pages are released to the OS after they have been unused for this long. */
const DECAY_MS = 2000;
/** Unused dirty memory that is never released, so that a small server does not fault in the same pages repeatedly. */
const KEPT_BYTES = 2 * MIB;

/** Prefaults and purges the pages of a pool. `plan` or `prepare` sets the goal, and `step` works towards it. */
export class PoolMaintainer {
  private readonly pool: PagePool;
  private readonly discarder: () => DiscardPages | null;
  private prefaultBytes = 0;
  private purgeBytes = 0;
  private lastUsedBytes = 0;
  private lastDecayMs = 0;

  /**
   * `discarder` is called whenever there are pages to release. It returns the function that releases them, or null if
   * the process cannot release pages to the OS.
   */
  constructor(pool: PagePool, discarder: () => DiscardPages | null) {
    this.pool = pool;
    this.discarder = discarder;
  }

  /** True if `step` has something to do. */
  get hasWork(): boolean {
    return this.prefaultBytes > 0 || this.purgeBytes > 0;
  }

  /**
   * Computes how much to prefault or purge in the next steps. Call it at regular intervals. `maxGrowthBytes` is how
   * much more the data is allowed to grow.
   */
  plan(uptimeMs: number, maxGrowthBytes: number): void {
    const { usedBytes } = this.pool.sizes();
    const growthBytes = usedBytes - this.lastUsedBytes;
    this.lastUsedBytes = usedBytes;
    if (growthBytes >= MIN_GROWTH_BYTES)
      this.prepare(Math.min(growthBytes * READY_FACTOR, usedBytes * MAX_READY_SHARE, MAX_READY_BYTES, maxGrowthBytes));
    if (uptimeMs - this.lastDecayMs < DECAY_MS) return;
    this.lastDecayMs = uptimeMs;
    this.purgeBytes = this.pool.unusedBytes() - KEPT_BYTES;
  }

  /** Sets the prefault target, so that `bytes` bytes of free pages become resident in the next steps. */
  prepare(bytes: number): void {
    this.prefaultBytes = bytes - this.pool.sizes().readyBytes;
  }

  /** Performs one prefault or purge step. Returns the number of bytes released to the OS. */
  step(): number {
    const { pool } = this;
    if (this.prefaultBytes > 0) {
      const bytes = pool.prefault(PREFAULT_STEP_BYTES);
      this.prefaultBytes = bytes === 0 ? 0 : this.prefaultBytes - bytes;
      this.purgeBytes = 0;
    } else if (this.purgeBytes > 0) {
      const discard = this.discarder();
      const bytes = discard === null ? 0 : pool.purge(Math.min(this.purgeBytes, PURGE_STEP_BYTES), discard);
      this.purgeBytes = bytes === 0 ? 0 : this.purgeBytes - bytes;
      return bytes;
    }
    return 0;
  }
}
