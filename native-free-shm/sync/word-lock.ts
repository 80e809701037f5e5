/**
 * A lock in one shared word, for short sections (copies of some bytes) that ordinary commands do not need.
 *
 *   word   0 free | 1 held | 2 held, and a thread may sleep
 *
 * Invariant 1: its holder takes no other lock or latch, and does not wait.
 */
import { spinPause } from './spin-pause.ts';

const FREE = 0;
const HELD = 1;
const AWAITED = 2;

/** A waiting thread tries again after this time, in case a wake-up was missed. */
const NAP_MS = 1;

/** The number of attempts before the thread sleeps. They take about as long as one section. */
const SPINS = 200;

/**
 * Takes the lock in words[index]. Use it for frequent sections, which should not create a closure. They must not throw.
 */
export function lockWord(words: Int32Array, index: number): void {
  for (let spins = 0; spins < SPINS; spins++) {
    // An exchange that fails would take the cache line from the holder.
    const mayBeFree = spins === 0 || Atomics.load(words, index) === FREE;
    if (mayBeFree && Atomics.compareExchange(words, index, FREE, HELD) === FREE) return;
    spinPause();
  }
  while (Atomics.exchange(words, index, AWAITED) !== FREE) Atomics.wait(words, index, AWAITED, NAP_MS);
}

/** Releases the lock. */
export function unlockWord(words: Int32Array, index: number): void {
  // A notify costs more than most sections.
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

/** Raises a word to at least `value`, without a lock. */
export function raiseWord(words: Int32Array, index: number, value: number): void {
  while (true) {
    const seen = Atomics.load(words, index);
    if (seen >= value || Atomics.compareExchange(words, index, seen, value) === seen) return;
  }
}
