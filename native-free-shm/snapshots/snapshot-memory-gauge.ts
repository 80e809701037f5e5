/**
 * Counts the memory that all snapshots of the process use (copy-on-write-store.ts), and compares it with a bound.
 *
 *   words   Int32: | granules in use | bound in granules, 0 = none | times the bound was reached | granules that waiting writes need |
 *           a granule is 16 bytes
 *
 * Any thread adds atomically; the thread that takes the snapshot sets the bound.
 *
 * Invariant 1: no thread waits here: a running operation may exceed the bound. `onFull` delays the operations after it.
 */
export const SNAPSHOT_GAUGE_WORDS = 16;

const USED = 0;
const BOUND = 1;
const TIMES = 2;
const REQUESTED = 3;
const GRANULE_BYTES = 16;

/** Counts the memory of all snapshots in granules of 16 bytes, and calls `onFull` when it grows beyond the bound. */
export class SnapshotMemoryGauge {
  private readonly words: Int32Array;
  private readonly at: number;
  /**
   * Called under a latch whenever memory is added beyond the bound. Returns true if the condition is new, which
   * increments `timesFull`.
   */
  private readonly onFull: () => boolean;

  /** Uses SNAPSHOT_GAUGE_WORDS words of `words` from `at` on. */
  constructor(words: Int32Array, at: number, onFull: () => boolean) {
    this.words = words;
    this.at = at;
    this.onFull = onFull;
  }

  /** Adds granules, or removes them if the number is negative. */
  add(granules: number): void {
    const { words, at } = this;
    const used = Atomics.add(words, at + USED, granules) + granules;
    const bound = words[at + BOUND];
    if (granules > 0 && bound !== 0 && used > bound && this.onFull()) Atomics.add(words, at + TIMES, 1);
  }

  /**
   * Registers the granules that a pending write needs, if they would exceed the bound: counts them as requested, calls
   * `onFull` and returns true. Returns false, and does nothing, if they fit.
   */
  request(granules: number): boolean {
    const { words, at } = this;
    const bound = words[at + BOUND];
    if (bound === 0 || Atomics.load(words, at + USED) + granules <= bound) return false;
    Atomics.add(words, at + REQUESTED, granules);
    if (this.onFull()) Atomics.add(words, at + TIMES, 1);
    return true;
  }

  /** Cancels a request for which `request` returned true. */
  withdraw(granules: number): void {
    Atomics.sub(this.words, this.at + REQUESTED, granules);
  }

  setBound(bytes: number): void {
    Atomics.store(this.words, this.at + BOUND, Math.min(Math.ceil(bytes / GRANULE_BYTES), 2 ** 31 - 1));
  }

  /** Lowers the bound to `bytes` if a higher bound is set. Any thread may call it. */
  lowerBound(bytes: number): void {
    const bound = Atomics.load(this.words, this.at + BOUND);
    const granules = Math.max(granulesOf(bytes), 1);
    if (bound > granules) Atomics.compareExchange(this.words, this.at + BOUND, bound, granules);
  }

  /** Returns true if less than three quarters of the bound is in use or requested, or if there is no bound. */
  hasCapacity(): boolean {
    const bound = Atomics.load(this.words, this.at + BOUND);
    const needed = Atomics.load(this.words, this.at + USED) + Atomics.load(this.words, this.at + REQUESTED);
    return bound === 0 || needed < bound * 0.75;
  }

  usedBytes(): number {
    return Atomics.load(this.words, this.at + USED) * GRANULE_BYTES;
  }

  boundBytes(): number {
    return Atomics.load(this.words, this.at + BOUND) * GRANULE_BYTES;
  }

  timesFull(): number {
    return Atomics.load(this.words, this.at + TIMES);
  }
}

/** Returns the number of granules that `bytes` need, rounded up. */
export function granulesOf(bytes: number): number {
  return Math.ceil(bytes / GRANULE_BYTES);
}
