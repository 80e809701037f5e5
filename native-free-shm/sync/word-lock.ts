/**
 * A futex-style mutex in one shared word, for short critical sections (copying a few bytes) that ordinary commands do
 * not enter.
 *
 *   word   0 free | 1 held | 2 held, and another thread may be sleeping on it
 *
 * Invariant 1: the holder acquires no other lock or latch, and does not wait.
 */
import { spinPause } from './spin-pause.ts';

const FREE = 0;
const HELD = 1;
const AWAITED = 2;

/** A waiting thread tries again after this time, in case a wake-up was missed. */
const RETRY_MS = 1;

/** The number of spin attempts before the thread sleeps. Together they take about as long as one critical section. */
const SPINS = 200;

/**
 * Acquires the lock in words[index]. Use this instead of `underWordLock` in hot paths, to avoid creating a closure. The
 * critical section must not throw.
 */
export function lockWord(words: Int32Array, index: number): void {
  for (let spins = 0; spins < SPINS; spins++) {
    // Test before test-and-set: a failed compare-exchange would take the cache line away from the holder.
    const mayBeFree = spins === 0 || Atomics.load(words, index) === FREE;
    if (mayBeFree && Atomics.compareExchange(words, index, FREE, HELD) === FREE) return;
    spinPause();
  }
  while (Atomics.exchange(words, index, AWAITED) !== FREE) Atomics.wait(words, index, AWAITED, RETRY_MS);
}

/** Releases the lock. */
export function unlockWord(words: Int32Array, index: number): void {
  // Notify only if a thread may be sleeping, because a notify costs more than most critical sections.
  if (Atomics.exchange(words, index, FREE) === AWAITED) Atomics.notify(words, index, 1);
}

/** Runs `section` while this thread holds the lock in words[index]; returns its result. */
export function underWordLock<T>(words: Int32Array, index: number, section: () => T): T {
  lockWord(words, index);
  try {
    return section();
  } finally {
    unlockWord(words, index);
  }
}

/** Atomically sets words[index] to the maximum of its current value and `value`. */
export function raiseWord(words: Int32Array, index: number, value: number): void {
  while (true) {
    const seen = Atomics.load(words, index);
    if (seen >= value || Atomics.compareExchange(words, index, seen, value) === seen) return;
  }
}
