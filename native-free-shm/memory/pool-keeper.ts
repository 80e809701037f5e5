/**
 * Decides how many free pages of a pool are resident: some more than growing data is about to need, and none that have
 * not been needed for a while. One thread without clients does this work, in short steps.
 */
import type { DiscardPages, PagePool } from './page-pool.ts';

const MIB = 2 ** 20;
/** One step touches one huge page. */
const PREFAULT_STEP_BYTES = 2 * MIB;
/** Returning this much takes less than a millisecond, during which page faults of other threads can wait. */
export const PURGE_STEP_BYTES = 8 * MIB;
const MAX_READY_BYTES = 32 * MIB;
/** Ready pages may never be needed, so they add at most this share to the pages in use. */
const MAX_READY_SHARE = 1 / 16;
/** Pages are kept ready as a multiple of the growth since the last plan. */
const READY_FACTOR = 2;
/** Slower growth does not need help: it meets a page fault only now and then. */
const MIN_GROWTH_BYTES = MIB / 4;
/** Pages are returned when nobody has needed them for this long. */
const DECAY_MS = 2000;
/** This much stays, so that a small server does not fault the same pages in again and again. */
const KEPT_BYTES = 2 * MIB;

/** Prefaults and purges the pages of a pool. `plan` or `prepare` sets the goal, and `step` works towards it. */
export class PoolKeeper {
  private readonly pool: PagePool;
  private readonly discarder: () => DiscardPages | null;
  private prefaultBytes = 0;
  private purgeBytes = 0;
  private lastUsedBytes = 0;
  private lastDecayMs = 0;

  /** `discarder` is asked when there is something to return. It returns null if the process cannot do that. */
  constructor(pool: PagePool, discarder: () => DiscardPages | null) {
    this.pool = pool;
    this.discarder = discarder;
  }

  /** True if `step` has something to do. */
  get hasWork(): boolean {
    return this.prefaultBytes > 0 || this.purgeBytes > 0;
  }

  /** Plans the next steps; call it at equal intervals. The data can grow by at most `maxGrowthBytes` from now on. */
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

  /** Announces that `bytes` bytes will be needed soon. */
  prepare(bytes: number): void {
    this.prefaultBytes = bytes - this.pool.sizes().readyBytes;
  }

  /** Does one step, and returns the bytes that it has returned to the system. */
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
