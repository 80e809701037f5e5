/*
 * Latch: one word that protects a shard. Its holder may read and write the shard's memory. While it has no holder, any
 * number of threads may *share* it, and only read. No thread blocks on it: a thread tries, spins for a moment, or
 * registers and is woken by the release. Only after `admitReaders` may a new holder have to wait, for reads of threads
 * that have no number.
 *
 * A sharer raises a flag on a cache line of its own, so sharers write nothing that another one reads:
 *
 *   sharer   raise the flag ──► is the word free? ── yes ──► read ──► lower the flag ──► wake the waiting set
 *   holder   take the word ──► do all flags fall within SHARERS_LEAVE_MS? ── no ──► release the word: the latch is busy
 *
 * Layout (Int32Array words, LATCH_WORDS per latch; `index` is the first word, a multiple of 16):
 *
 *   word 0  bits 0..5 thread number of the holder (1..63), 0 = free | bit 8 WAITERS     all threads, by compare-exchange
 *   word 1  waiting set, threads 0..31                                                  waiters: or; releaser: exchange 0
 *   word 2  waiting set, threads 32..63
 *   word 3  wanted: the thread with latch priority, if it wants this latch              that thread (latch-priority.ts)
 *   word 4  how often a thread gave up spinning for it, for statistics (wraps)              all threads, by add
 *   word 5  1 = threads without a latch may read the memory (reader-flags.ts)           a holder, once
 *   word 6  threads 0..31 that have shared it since the last holder                     sharers: or; a holder: store 0
 *   word 7  the same for threads 32..63
 *   word 8  1 = closed: threads that would share it take it instead                     holders
 *   9..15   unused, to fill the cache line
 *   16 * t  the flag of thread t: 0, or a new number each time that it shares           that thread
 *
 * Invariant 1: only the holder's release turns a held word into 0, by exchange: it sees every WAITERS bit set before
 *              it.
 * Invariant 2: a waiter joins the waiting set *before* it ensures that the held word has WAITERS. The release exchanges
 *              the word before it reads the set. So after enqueue() returned false, a later release (or the end of the
 *              priority) wakes the thread.
 * Invariant 3: WAITERS is never set on a free word.
 * Invariant 4: only the thread with priority takes a latch whose `wanted` it has seen set; the others join the waiting
 *              set, which the end of the priority wakes.
 * Invariant 5: a bit may stay in the waiting set after its thread got the latch another way: that causes a needless
 *              wake-up, never a lost one.
 * Invariant 6: the latch is not re-entrant and is never held across event loop iterations.
 * Invariant 7: a sharer stores its flag, then loads the word, and then finds its bit, which only it sets. A holder
 *              takes the word, and then loads the flags that the bits name. So at least one of them sees the other.
 * Invariant 8: a waiter joins the waiting set before it loads the flags, and a sharer lowers its flag before it loads
 *              the set. So a waiter that has met a flag is woken.
 * Invariant 9: slow sharers that overlap starve no holder. None enters while the latch is wanted, which is enough for
 *              those that can get priority. Any other attempt that fails for sharers *closes* the latch, until such an
 *              attempt succeeds.
 *
 * Atomic access to word 0 orders plain access to the protected memory: a release's exchange synchronises with the next
 * acquirer's compare-exchange that reads it.
 */

import { performance } from 'node:perf_hooks';
import type { Doorbell } from './doorbell.ts';
import type { Heartbeats } from './heartbeats.ts';
import { loadAfterWrite } from './memory-order.ts';
import { spinPause } from './spin-pause.ts';

export const MAX_THREAD = 63;
const LINE_WORDS = 16;
export const LATCH_WORDS = LINE_WORDS * (MAX_THREAD + 1);

const HOLDER_MASK = 0x3f;
const WAITERS = 0x100;
const WAITING = 1;
const WANTED = 3;
const WAITS = 4;
const HAS_READERS = 5;
const SHARERS = 6;
const CLOSED = 8;
/** Sharers that overlap never leave a latch free. So each attempt to hold it gives them this long to leave. */
const SHARERS_LEAVE_MS = 0.02;
/** Reads of the word between two reads of the clock: about 1 µs. */
const SPINS_PER_STEP = 16;
/** The number of attempts before enqueueAll rings its own doorbell, which lets the event loop run. */
const ENQUEUE_ATTEMPTS = 8;

/** One thread's access to the lock of a shard. It never blocks for another holder, and is not re-entrant. */
export class Latch {
  /** The number of failed first attempts of this thread, for statistics. It is not shared. */
  collisions = 0;
  /** The time for which this thread has spun for a holder or for sharers, for statistics. Its reader may reset it. */
  spunMs = 0;
  /** How often the latch has passed between two other threads while this one spun. Its reader may reset it. */
  lostRaces = 0;
  readonly me: number;
  private readonly words: Int32Array;
  private readonly index: number;
  private readonly doorbells: readonly Doorbell[];
  private readonly heartbeats: Heartbeats | null;
  private readonly awaitReaders: () => void;
  private readonly memory: { follow(): void } | null;
  private isSharing = false;
  /** The last value of this thread's flag. */
  private shares = 0;
  /** The sharer that this thread has last waited for in vain, and its flag at that time. */
  private slowSharer = 0;
  private slowFlag = 0;

  /**
   * `index` is the latch's first word, and `me` is this thread's number (1..63). `doorbells` is indexed by thread
   * number and has every thread that takes latches. With `heartbeats` no thread spins for a holder whose event loop
   * does not run. `awaitReaders` returns when no thread reads the memory without the latch. `memory` follows
   * its growth whenever this thread gets the latch.
   */
  constructor(
    words: Int32Array,
    index: number,
    me: number,
    doorbells: readonly Doorbell[],
    heartbeats: Heartbeats | null = null,
    awaitReaders: () => void = () => {},
    memory: { follow(): void } | null = null,
  ) {
    if (!(me >= 1 && me <= MAX_THREAD)) throw new RangeError(`thread number ${me} is not in 1..${MAX_THREAD}`);
    if (index < 0 || index + LATCH_WORDS > words.length) throw new RangeError(`no latch at word ${index}`);
    this.words = words;
    this.index = index;
    this.me = me;
    this.doorbells = doorbells;
    this.heartbeats = heartbeats;
    this.awaitReaders = awaitReaders;
    this.memory = memory;
  }

  /**
   * Tries once. Returns false if the latch is held, or wanted by the
   * thread with priority, or if its sharers do not leave at once. A caller that gets priority after some failures
   * sets `closes` to false, here and in the other methods.
   */
  tryAcquire(closes = true): boolean {
    const { words, index, me } = this;
    const wanted = words[index + WANTED];
    if ((wanted === 0 || wanted === me) && Atomics.compareExchange(words, index, 0, me) === 0)
      return this.taken(closes);
    this.collisions++;
    return false;
  }

  /**
   * Calls tryAcquire, then spins for up to about `maxMicros` µs. Gives up early if the holder's event loop does not
   * run.
   */
  acquireSpin(maxMicros: number, closes = true): boolean {
    return this.tryAcquire(closes) || (maxMicros > 0 && this.spin(maxMicros, false, closes));
  }

  /** Works like `tryAcquire` for a thread that will change nothing until its `release`. */
  tryShare(): boolean {
    const { words, index, me } = this;
    if (words[index] !== 0 || this.isSharing || this.wantedByOther()) return false;
    if (this.isClosed) return this.tryAcquire(false);
    const sharers = index + SHARERS + (me >>> 5);
    const bit = 1 << (me & 31);
    Atomics.store(words, index + me * LINE_WORDS, (this.shares = (this.shares & 0xfffffff) + 1));
    this.isSharing = true;
    while (Atomics.load(words, index) === 0) {
      if ((loadAfterWrite(words, sharers) & bit) !== 0) {
        this.memory?.follow();
        return true;
      }
      Atomics.or(words, sharers, bit);
    }
    this.stopSharing();
    return false;
  }

  /** Works like `acquireSpin` for a sharer. */
  shareSpin(maxMicros: number): boolean {
    return this.tryShare() || this.spin(maxMicros, true, false);
  }

  /**
   * Registers this thread in the waiting set and tries once more. Returns true if it got the latch. Otherwise the
   * thread is woken when it should try again. The wake-up may be needless, and another thread may be faster: then
   * enqueue again.
   */
  enqueue(closes = true): boolean {
    const { words, index, me } = this;
    const setIndex = index + WAITING + (me >>> 5);
    const bit = 1 << (me & 31);
    Atomics.or(words, setIndex, bit);
    for (;;) {
      const word = Atomics.load(words, index);
      if (word === 0) {
        const wanted = Atomics.load(words, index + WANTED);
        if (wanted !== 0 && wanted !== me) return false;
        if (Atomics.compareExchange(words, index, 0, me) === 0) {
          if (!this.taken(closes)) return false;
          Atomics.and(words, setIndex, ~bit);
          return true;
        }
      } else {
        if ((word & HOLDER_MASK) === me) throw new Error(`latch at word ${index}: thread ${me} already holds it`);
        if ((word & WAITERS) !== 0) return false;
        if (Atomics.compareExchange(words, index, word, word | WAITERS) === word) return false;
      }
    }
  }

  /**
   * Releases with one exchange, and wakes the waiting set if WAITERS was set. Throws if this thread is not the holder:
   * the process must end.
   */
  release(): void {
    if (this.isSharing) return this.stopSharing();
    const word = Atomics.exchange(this.words, this.index, 0);
    if (word !== this.me) this.releaseSlow(word);
  }

  private stopSharing(): void {
    this.isSharing = false;
    Atomics.store(this.words, this.index + this.me * LINE_WORDS, 0);
    this.wakeWaiting();
  }

  /** Returns the thread number of the holder or of a sharer, or 0 if the latch is free. It may change at any time. */
  holder(): number {
    return Atomics.load(this.words, this.index) & HOLDER_MASK || this.findSharer();
  }

  /** Returns a thread whose flag is raised, or 0. */
  private findSharer(): number {
    const { words, index } = this;
    for (let half = 0; half < 2; half++) {
      for (let set = Atomics.load(words, index + SHARERS + half); set !== 0; set &= set - 1) {
        const thread = (half << 5) | (31 - Math.clz32(set & -set));
        if (Atomics.load(words, index + thread * LINE_WORDS) !== 0) return thread;
      }
    }
    return 0;
  }

  /** True while nobody shares the latch, because a thread without priority has failed to get it. It is a hint. */
  get isClosed(): boolean {
    return this.words[this.index + CLOSED] !== 0;
  }

  /** Counts that this thread has to wait for the latch. */
  countWait(): void {
    Atomics.add(this.words, this.index + WAITS, 1);
  }

  /** Returns how often countWait was called, by all threads together. */
  waits(): number {
    return this.words[this.index + WAITS] >>> 0;
  }

  /** Returns true if this thread holds or shares the latch. */
  held(): boolean {
    return this.isSharing || (Atomics.load(this.words, this.index) & HOLDER_MASK) === this.me;
  }

  /** True while this thread holds the latch in shared mode. */
  get isShared(): boolean {
    return this.isSharing;
  }

  /** Returns true if another thread has priority for this latch. Costs one plain read. */
  wantedByOther(): boolean {
    const wanted = this.words[this.index + WANTED];
    return wanted !== 0 && wanted !== this.me;
  }

  /**
   * Tells the holder whether another thread waits for the latch or wants it. Costs two plain reads. Only a sharer
   * also sees threads that spin.
   */
  isSought(): boolean {
    return this.words[this.index] !== (this.isSharing ? 0 : this.me) || this.wantedByOther();
  }

  /** Makes other threads leave the latch to this one from now on. Only latch-priority.ts calls it, with priority. */
  want(): void {
    Atomics.store(this.words, this.index + WANTED, this.me);
  }

  /**
   * Undoes want(), for latch-priority.ts. Wakes the threads that left the latch: on release if this thread holds it
   * now, else immediately.
   */
  unwant(): void {
    const { words, index } = this;
    Atomics.store(words, index + WANTED, 0);
    if (this.held()) Atomics.or(words, index, WAITERS);
    else this.wakeWaiting();
  }

  /** Makes every later holder wait for readers. The caller must hold the latch. This is never undone. */
  admitReaders(): void {
    this.words[this.index + HAS_READERS] = 1;
  }

  /** Completes an acquisition, or gives the word back and returns false. Usually it only reads the latch's own line. */
  private taken(closes: boolean): boolean {
    const { words, index } = this;
    const wasShared = (loadAfterWrite(words, index + SHARERS) | loadAfterWrite(words, index + SHARERS + 1)) !== 0;
    if (wasShared && !this.outlastSharers()) {
      if (closes) words[index + CLOSED] = 1;
      // A sharer that is still there wakes the threads that have begun to wait meanwhile.
      if (Atomics.exchange(words, index, 0) !== this.me && this.findSharer() === 0) this.wakeWaiting();
      return false;
    }
    if (closes && this.isClosed) words[index + CLOSED] = 0;
    if (words[index + HAS_READERS] !== 0) this.awaitReaders();
    this.memory?.follow();
    return true;
  }

  /** Spins until all flags are down. It does not spin twice for the same slow read, however many commands wait. */
  private outlastSharers(): boolean {
    const { words, index } = this;
    let endMs = 0;
    let sharer = this.findSharer();
    for (let spins = 1; sharer !== 0; spins++, sharer = this.findSharer()) {
      const flag = words[index + sharer * LINE_WORDS];
      if (sharer === this.me || (sharer === this.slowSharer && flag === this.slowFlag)) break;
      spinPause();
      if (spins % SPINS_PER_STEP !== 0) continue;
      endMs ||= performance.now() + SHARERS_LEAVE_MS;
      if (performance.now() < endMs) continue;
      this.slowSharer = sharer;
      this.slowFlag = flag;
    }
    // The clock is not read for a wait of less than one step.
    if (endMs !== 0) this.countSpin(endMs - SHARERS_LEAVE_MS);
    if (sharer !== 0) return false;
    Atomics.store(words, index + SHARERS, 0);
    Atomics.store(words, index + SHARERS + 1, 0);
    return true;
  }

  private spin(maxMicros: number, shares: boolean, closes: boolean): boolean {
    const beganMs = performance.now();
    const hasEntered = this.spinUntil(beganMs + maxMicros / 1000, shares);
    this.countSpin(beganMs);
    return hasEntered && (shares || this.taken(closes));
  }

  private countSpin(beganMs: number): void {
    this.spunMs += performance.now() - beganMs;
  }

  /** Returns true if this thread shares the latch, or has taken its word. */
  private spinUntil(endMs: number, shares: boolean): boolean {
    const { words, index, me, heartbeats } = this;
    let lastHolder = words[index] & HOLDER_MASK;
    for (;;) {
      for (let n = 0; n < SPINS_PER_STEP; n++) {
        spinPause();
        if (Atomics.load(words, index) === 0) {
          if (this.wantedByOther()) return false;
          if (shares ? this.tryShare() : Atomics.compareExchange(words, index, 0, me) === 0) return true;
        }
      }
      const holder = Atomics.load(words, index) & HOLDER_MASK;
      if (holder === me) throw new Error(`latch at word ${index}: thread ${me} already holds it`);
      if (holder !== 0 && lastHolder !== 0 && holder !== lastHolder) this.lostRaces++;
      lastHolder = holder || lastHolder;
      if (heartbeats !== null && holder !== 0 && !heartbeats.fresh(holder, me)) return false;
      if (performance.now() >= endMs) return false;
    }
  }

  private releaseSlow(word: number): void {
    if ((word & HOLDER_MASK) !== this.me) {
      throw new Error(`latch at word ${this.index}: released by thread ${this.me}, held by ${word & HOLDER_MASK}`);
    }
    this.wakeWaiting();
  }

  /** Wakes the waiting set. It follows the atomic write that has made the latch available. */
  private wakeWaiting(): void {
    const { words, index, doorbells } = this;
    for (let half = 0; half < 2; half++) {
      if (loadAfterWrite(words, index + WAITING + half) === 0) continue;
      let set = Atomics.exchange(words, index + WAITING + half, 0);
      while (set !== 0) {
        const bit = 31 - Math.clz32(set);
        set &= ~(1 << bit);
        doorbells[(half << 5) | bit].ring();
      }
    }
  }
}

/**
 * Returns true if nobody holds the latch that begins at word `index`. It is for threads that never take it
 * (reader-flags.ts).
 */
export function isLatchFree(words: Int32Array, index: number): boolean {
  return Atomics.load(words, index) === 0;
}

/**
 * Takes the first `count` of `latches`, all or none. They must be distinct and in ascending order of their shards, so
 * that two spinning operations never wait for each other. Returns -1 when all are held, else the index of the latch
 * that stayed busy for `spinMicros`. The caller must request priority after some failures.
 */
export function acquireAllOrBusy(latches: readonly Latch[], count: number, spinMicros: number): number {
  for (let i = 0; i < count; i++) {
    if (latches[i].acquireSpin(spinMicros, false)) continue;
    for (let j = i - 1; j >= 0; j--) latches[j].release();
    return i;
  }
  return -1;
}

/**
 * Works like acquireAllOrBusy without spinning, but registers this thread with the busy latch. If it returns false,
 * none is held, and this thread is woken when it should call again. So an operation waits without latches.
 */
export function enqueueAll(latches: readonly Latch[], count: number, ownDoorbell: Doorbell): boolean {
  for (let attempt = 0; attempt < ENQUEUE_ATTEMPTS; attempt++) {
    const busy = acquireAllOrBusy(latches, count, 0);
    if (busy === -1) return true;
    if (!latches[busy].enqueue(false)) return false;
    // The latch has become free. Start again from the first, in ascending order.
    latches[busy].release();
  }
  ownDoorbell.ring();
  return false;
}

/** Releases the first `count` of `latches`. */
export function releaseAll(latches: readonly Latch[], count: number): void {
  for (let i = count - 1; i >= 0; i--) latches[i].release();
}
