/*
 * Heartbeats: per-thread counters that show whether each thread's event loop is running. Acquiring a latch writes
 * nothing here; latch-watch.ts instead compares successive beat counts of the latch's holder.
 *
 * Layout (Int32Array words, HEARTBEAT_WORDS per thread number = one cache line, written by that thread):
 *
 *   word 0  number of beats (wraps)
 *   word 1  low 31 bits of the thread's clock in ms at its last beat; 0 = no beat yet, or the thread is idle
 *   word 2  id of the thread's current task, for log lines; 0 = unknown. Each beat resets it to 0.
 *
 * Invariant 1: a thread beats at the start of every batch, and during a long batch whenever it reads its clock again.
 * Invariant 2: no latch is held across a beat, except by a single long-running operation.
 */

export const HEARTBEAT_WORDS = 16;

const TASK = 2;
const MS_MASK = 0x7fffffff;
/**
 * If a latch holder's last beat is older than this, the holder is descheduled or in a long operation, so spinning for
 * the latch is pointless.
 */
const FRESH_MS = 2;

/** Writes and reads the heartbeats of all threads, by thread number. */
export class Heartbeats {
  private readonly words: Int32Array;
  private readonly index: number;

  /** `words` has HEARTBEAT_WORDS for each thread number in use, from word `index` on. */
  constructor(words: Int32Array, index = 0) {
    this.words = words;
    this.index = index;
  }

  /** Returns a one-element view of the word that stores a thread's current task id. Only that thread may write it. */
  taskWord(thread: number): Int32Array {
    const at = this.index + thread * HEARTBEAT_WORDS + TASK;
    return this.words.subarray(at, at + 1);
  }

  /** Records a beat. Only thread `me` may call it. `nowMs` is the clock value that its batch has already read. */
  beat(me: number, nowMs: number): void {
    const at = this.index + me * HEARTBEAT_WORDS;
    this.words[at] = (this.words[at] + 1) | 0;
    // `nowMs` exceeds 32 bits, so reduce it modulo 2^31. Set the low bit, because 0 means idle.
    this.words[at + 1] = ((nowMs % 0x80000000) & MS_MASK) | 1;
    this.words[at + TASK] = 0;
  }

  /** Marks the thread as idle, so that `ageMs` reports 0 until its next beat. Only thread `me` may call it. */
  markIdle(me: number): void {
    this.words[this.index + me * HEARTBEAT_WORDS + 1] = 0;
  }

  /** Returns the number of beats of a thread: an int32 that wraps, so compare only for equality. */
  beats(thread: number): number {
    return Atomics.load(this.words, this.index + thread * HEARTBEAT_WORDS);
  }

  /**
   * Returns the milliseconds since the last beat of a thread at the clock value `nowMs`. Returns 0 if there was none,
   * if the thread is idle, or if the beat is later than `nowMs`.
   */
  ageMs(thread: number, nowMs: number): number {
    const last = Atomics.load(this.words, this.index + thread * HEARTBEAT_WORDS + 1);
    if (last === 0) return 0;
    const age = ((nowMs % 0x80000000) - last) & MS_MASK;
    return age > MS_MASK >>> 1 ? 0 : age;
  }

  /**
   * Returns true if thread `holder` has beaten recently enough that thread `me` should keep spinning for its latch.
   * Compares the two threads' last beat times instead of reading the clock.
   */
  fresh(holder: number, me: number): boolean {
    const holderBeatMs = this.words[this.index + holder * HEARTBEAT_WORDS + 1];
    const ownBeatMs = this.words[this.index + me * HEARTBEAT_WORDS + 1];
    if (holderBeatMs === 0 || ownBeatMs === 0) return true;
    const age = (ownBeatMs - holderBeatMs) & MS_MASK;
    return age <= FRESH_MS || age > MS_MASK >>> 1;
  }
}
