/*
 * ReaderFlags: lets threads that may die at any moment read memory that latches protect. Such a reader never takes a
 * latch. It raises a flag on a cache line of its own, so readers do not slow each other down, and a thread that takes a
 * latch waits until the flags for it are down.
 *
 * Layout (Int32Array words, READER_FLAGS_WORDS in all):
 *
 *   word 0            the number of flags that have ever been in use                       the thread that admits readers
 *   word 16 * (r + 1) the flag of reader r: 0, or what it reads | bit 30 AWAITED           the reader; AWAITED: a latch's holder
 *
 *   reader   raise the flag ──► is the latch free? ── yes ──► read ──► lower the flag
 *   holder   take the latch ──► is a flag raised? ── yes ──► wait until it is lowered
 *
 * Invariant 1: both sides first store and then load, sequentially consistent. So at least one of them sees the other.
 * Invariant 2: a reader that finds the latch taken lowers its flag before it tries again. So holders have priority, and
 *              nobody waits in a circle.
 * Invariant 3: only the reader lowers its flag, or a thread that has proof of the reader's death. There is no timeout:
 *              a slow reader would go on in memory that changes.
 */
import { spinPause } from './spin-pause.ts';

export const MAX_READERS = 256;
const LINE_WORDS = 16;
export const READER_FLAGS_WORDS = (MAX_READERS + 1) * LINE_WORDS;

/** Stands for the number of a latch if a reader needs several. */
export const ALL_LATCHES = 0xffff;

const IN_USE = 0;
const AWAITED = 1 << 30;
/** Most reads end within these spins, which take some microseconds. */
const SPINS = 100;

/** One thread's view of the flags. A reader names its flag by the result of `wordOf`. */
export class ReaderFlags {
  readonly words: Int32Array;

  constructor(memory: SharedArrayBuffer) {
    this.words = new Int32Array(memory);
  }

  /** Returns the word of a reader's flag. After the reader's death, store 0 there and notify its waiters. */
  wordOf(reader: number): number {
    return (reader + 1) * LINE_WORDS;
  }

  /** Makes holders look at this reader's flag. One thread calls it, before the reader begins. */
  admit(reader: number): void {
    if (!(reader >= 0 && reader < MAX_READERS)) throw new RangeError(`there is no reader ${reader}`);
    if (reader >= this.words[IN_USE]) Atomics.store(this.words, IN_USE, reader + 1);
  }

  /**
   * Raises a flag for the latch with this number, or for ALL_LATCHES. The reader may read if it then finds these
   * latches free.
   */
  raise(word: number, latch: number): void {
    if ((Atomics.exchange(this.words, word, latch + 1) & AWAITED) !== 0) Atomics.notify(this.words, word);
  }

  lower(word: number): void {
    if ((Atomics.exchange(this.words, word, 0) & AWAITED) !== 0) Atomics.notify(this.words, word);
  }

  /** Blocks the thread, which has just taken the latch with this number, until no reader uses its memory. */
  awaitReaders(latch: number): void {
    const { words } = this;
    const last = Atomics.load(words, IN_USE) * LINE_WORDS;
    for (let word = LINE_WORDS; word <= last; word += LINE_WORDS)
      if (Atomics.load(words, word) !== 0) this.awaitFlag(word, latch);
  }

  private awaitFlag(word: number, latch: number): void {
    const { words } = this;
    for (let spins = 0; ; spins++) {
      const flag = Atomics.load(words, word);
      const read = (flag & ~AWAITED) - 1;
      if (read !== latch && read !== ALL_LATCHES) return;
      if (spins < SPINS) spinPause();
      else if (Atomics.compareExchange(words, word, flag, flag | AWAITED) === flag)
        Atomics.wait(words, word, flag | AWAITED);
    }
  }
}
