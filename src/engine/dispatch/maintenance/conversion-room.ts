/** Decides how much memory the background conversion of compressed values may take (background-conversion.ts). */

import type { Growth } from '../../../storage/keyspace/compression/conversion-pass.ts';
import type { MemoryBudget, MemoryLimit } from '../memory/memory-budget.ts';

/** Values grow only while this share of a limit stays free, so that no write fails or evicts a key because of them. */
const FREE_SHARE = 1 / 16;

/** Returns true if `bytes` more would leave FREE_SHARE of a limit of `memory` free. */
export function hasSpareRoom(memory: MemoryBudget, limit: MemoryLimit, bytes: number): boolean {
  return !limit.isExceeded(bytes + FREE_SHARE * (limit.maxBytes || memory.container.limitBytes));
}

interface Request {
  readonly bytes: number;
  readonly mayEvict: boolean;
}

/** The memory for the passes over the strings or the lists of one shard. */
export class ConversionRoom implements Growth {
  private readonly memory: MemoryBudget;
  /**
   * What new dictionaries have saved. They make about as many strings longer as shorter, so those may use it even in a
   * full server, which could otherwise never free the old dictionaries.
   */
  private savedBytes = 0;
  /** By limit, the smallest request that it has refused in the last pass. */
  private readonly refused = new Map<MemoryLimit, Request>();

  constructor(memory: MemoryBudget) {
    this.memory = memory;
  }

  /** Forgets the earlier passes. */
  reset(): void {
    this.savedBytes = 0;
    this.refused.clear();
  }

  beginPass(): void {
    this.refused.clear();
  }

  /** True if the last pass was refused memory, and another one would be refused all of it again. */
  get isExhausted(): boolean {
    const { memory, refused } = this;
    // A change of the memory rules replaces their limits.
    const isCurrent = (limit: MemoryLimit): boolean =>
      limit === memory || memory.rules.limits.some((own) => own === limit);
    return (
      refused.size > 0 &&
      refused.entries().every(([limit, { bytes, mayEvict }]) => isCurrent(limit) && !this.fits(limit, bytes, mayEvict))
    );
  }

  allows(db: number, key: Buffer, bytes: number, mayEvict: boolean): boolean {
    const rule = this.memory.rules.limitOf(db, key, 0, key.length);
    return this.ask(this.memory, bytes, mayEvict) && (rule === undefined || this.ask(rule, bytes, mayEvict));
  }

  addSaved(bytes: number): void {
    this.savedBytes += bytes;
  }

  private ask(limit: MemoryLimit, bytes: number, mayEvict: boolean): boolean {
    if (this.fits(limit, bytes, mayEvict)) return true;
    const old = this.refused.get(limit);
    this.refused.set(limit, { bytes: Math.min(bytes, old?.bytes ?? bytes), mayEvict: mayEvict || !!old?.mayEvict });
    return false;
  }

  private fits(limit: MemoryLimit, bytes: number, mayEvict: boolean): boolean {
    if (mayEvict && limit.canEvict) return !limit.isExceeded();
    return bytes <= this.savedBytes ? !limit.isExceeded(bytes) : hasSpareRoom(this.memory, limit, bytes);
  }
}
