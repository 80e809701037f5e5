/*
 * ReaderFlags: lets threads that may be terminated at any time read latch-protected memory. Such a reader never
 * acquires a latch. Instead it raises a flag in its own cache line, so readers do not contend with each other, and a
 * thread that acquires a latch waits until all flags for that latch are lowered.
 *
 * Layout (Int32Array words, READER_FLAGS_WORDS in total):
 *
 *   word 0             the number of flags that have ever been in use; written by the thread that admits readers
 *   word 16 * (r + 1)  the flag of reader r: 0, or 1 + the number of the latch that it reads under; written by the
 *                      reader, except for bit 30, AWAITED, which a waiting latch holder sets
 *
 *   reader   raise the flag ──► is the latch free? ── yes ──► read ──► lower the flag
 *   holder   take the latch ──► is a flag raised? ── yes ──► wait until it is lowered
 *
 * Invariant 1: both sides first store and then load, with sequential consistency. So at least one of them sees the
 *              other.
 * Invariant 2: a reader that finds the latch held lowers its flag before it retries. So holders have priority, and
 *              there is no deadlock.
 * Invariant 3: a flag is lowered only by its reader, or by a thread that has proof that the reader has terminated.
 *              There is no timeout, because a merely slow reader would continue reading memory that is being modified.
 */
import { spinPause } from './spin-pause.ts';

export const MAX_READERS = 256;
const LINE_WORDS = 16;
export const READER_FLAGS_WORDS = (MAX_READERS + 1) * LINE_WORDS;

/** Passed instead of a latch number by a reader that reads under several latches. */
export const ALL_LATCHES = 0xffff;

const IN_USE = 0;
const AWAITED = 1 << 30;
/**
 * Spin iterations before a latch holder blocks on a reader's flag. They take a few microseconds, in which most reads
 * finish.
 */
const SPINS = 100;

/** One thread's view of the reader flags. A reader identifies its flag by the word index that `wordOf` returns. */
export class ReaderFlags {
  readonly words: Int32Array;

  constructor(memory: SharedArrayBuffer) {
    this.words = new Int32Array(memory);
  }

  /**
   * Returns the word index of a reader's flag. If the reader's thread dies, store 0 in that word and notify its
   * waiters.
   */
  wordOf(reader: number): number {
    return (reader + 1) * LINE_WORDS;
  }

  /**
   * Registers a reader, so that latch holders check its flag. Only one thread may call this, before the reader's first
   * read.
   */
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

  /**
   * Blocks until no reader is reading the memory that the latch with this number protects. The caller must have just
   * acquired that latch.
   */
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
