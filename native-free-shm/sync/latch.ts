/*
 * Latch: the readers-writer lock of a shard. The exclusive *holder* may read and write the shard's memory. While there
 * is no holder, any number of *sharers* may hold the latch in shared mode, and only read. No thread blocks on a latch:
 * a thread tries once, spins briefly, or registers as a waiter and is woken by the release. The exception is that after
 * `admitReaders`, a new holder may block until reads by threads without a thread number (reader-flags.ts) have
 * finished.
 *
 * Each sharer sets a flag in its own cache line, so sharers do not contend with each other:
 *
 *   sharer   set the flag ──► is the word free? ── yes ──► read ──► clear the flag ──► wake the waiting set
 *   holder   take the word ──► all flags cleared in time? ── no ──► release the word: the latch is busy
 *
 * Short operations can instead queue for the latch with *tickets*, which are served in FIFO order (latch-queue.ts). The
 * thread whose ticket is served has the rights of a holder. A thread without a ticket can follow the queue: it enters
 * its number as the holder, which stops further tickets, and holds the latch once the last ticket has ended.
 *
 * An operation with a last stage *passes* the latch on before it ends its ticket. The next ticket may then use the
 * latch early, if its operation has a last stage too. For all other threads, the ticket counts until it ends.
 *
 * Layout (Int32Array words, LATCH_WORDS per latch; `index` is the first word, a multiple of 16):
 *
 *   word 0  0 = free. Bits 0..5 holder's thread number (1..63) | bit 8 WAITERS |   all threads, by compare-exchange
 *           bit 9 STALLED | bits 10..15 tickets that have passed the latch on |
 *           bits 16..21 number of tickets | 24..29 served ticket
 *   word 1  waiting set, threads 0..31                                             waiters: or; releaser: exchange 0
 *   word 2  waiting set, threads 32..63
 *   word 3  wanted: the thread with latch priority, if it wants this latch         that thread (latch-priority.ts)
 *   word 4  how often a thread gave up spinning, for statistics (wraps)            all threads, by add
 *   word 5  1 = threads may read the memory without the latch (reader-flags.ts)    a holder, once
 *   word 6  threads 0..31 that have shared the latch since the last holder         sharers: or; a holder: store 0
 *   word 7  the same for threads 32..63
 *   word 8  1 = closed: would-be sharers acquire the latch exclusively instead     holders
 *   9..15   unused, to fill the cache line
 *   16 * t  the flag of thread t: 0, or a new number for each shared acquisition   that thread
 *   + 1     1 + the ticket of thread t, or 0; only `holder` reads it               that thread
 *
 * Invariant 1: only the release of the holder or of the last ticket resets the word to 0, atomically, so it sees every
 *              WAITERS bit set before the release.
 * Invariant 2: a waiter joins the waiting set *before* it ensures that WAITERS is set in the held word. The release
 *              exchanges the word before it reads the set. So after enqueue() returns false, a later release (or the
 *              end of the priority) wakes the thread.
 * Invariant 3: WAITERS is never set on a free word.
 * Invariant 4: a thread that sees `wanted` set acquires the latch only if it has priority. Other threads join the
 *              waiting set, which is woken when the priority ends.
 * Invariant 5: a bit may stay in the waiting set after its thread has acquired the latch by another path. That causes a
 *              spurious wake-up, never a lost one.
 * Invariant 6: the latch is not re-entrant and is never held across event loop iterations.
 * Invariant 7: a sharer stores its flag, loads the word, and then verifies that its bit in words 6..7 is set; only the
 *              sharer sets that bit. A holder takes the word and then loads the flags of the threads whose bits are
 *              set. So at least one of the two sees the other.
 * Invariant 8: a waiter joins the waiting set before it loads the flags, and a sharer clears its flag before it loads
 *              the set. So a waiter that has seen a flag set is woken.
 * Invariant 9: overlapping slow sharers cannot starve exclusive acquirers. No sharer enters while the latch is wanted,
 *              which suffices for acquirers that can request priority. Any other acquirer that fails because of sharers
 *              *closes* the latch to sharing, until such an acquirer succeeds.
 * Invariant 10: tickets are issued only while the queue is *open*: there is no holder, the latch is not wanted, and
 *              neither WAITERS nor STALLED is set. So the queue ends once another thread waits for it, and a thread
 *              that follows it is next. A thread that gives up on the queue sets STALLED until its last ticket ends.
 * Invariant 11: the thread that takes the first ticket waits for the sharers before another ticket is issued. So while
 *              there are tickets, only their threads use the memory.
 * Invariant 12: the tickets that have passed the latch on are the first of the queue, and they end in order.
 *
 * Atomic access to word 0 orders plain access to the protected memory: a release's exchange synchronises with the next
 * acquirer's compare-exchange that reads it.
 */

import type { Doorbell } from './doorbell.ts';
import type { Heartbeats } from './heartbeats.ts';
import { loadAfterWrite } from './memory-order.ts';
import type { SpinLimits } from './spin-limits.ts';
import { spinPause } from './spin-pause.ts';

export const MAX_THREAD = 63;
const LINE_WORDS = 16;
export const LATCH_WORDS = LINE_WORDS * (MAX_THREAD + 1);

const HOLDER_MASK = 0x3f;
const WAITERS = 0x100;
const STALLED = 0x200;
/** The bits that close the queue. */
const CLOSING_BITS = 0x33f;
/** Tickets count modulo 64, which suffices because a thread has at most one. */
const TICKET_MASK = 0x3f;
const PASSED_SHIFT = 10;
const ONE_PASSED = 1 << 10;
const PASSED = 0x3f << 10;
const COUNT_SHIFT = 16;
const ONE_TICKET = 1 << 16;
const TICKETS = 0x3f << 16;
const SERVED_SHIFT = 24;
const SERVED = 0x3f << 24;
const NO_TICKET = -1;
const WAITING = 1;
const WANTED = 3;
const WAITS = 4;
const HAS_READERS = 5;
const SHARERS = 6;
const CLOSED = 8;
/** The number of spin iterations between two clock reads. */
export const SPINS_PER_STEP = 16;
/** The number of attempts after which enqueueAll rings its own doorbell and returns, so that the event loop can run. */
const ENQUEUE_ATTEMPTS = 8;

/** One thread's access to the latch of a shard. It never blocks for another holder, and is not re-entrant. */
export class Latch {
  /** The number of failed first attempts of this thread, for statistics. It is not shared. */
  collisions = 0;
  /**
   * The time that this thread has spent spinning on a holder or on sharers, for statistics. The consumer may reset it.
   */
  spunMs = 0;
  readonly me: number;
  private readonly words: Int32Array;
  private readonly index: number;
  private readonly doorbells: readonly Doorbell[];
  private readonly heartbeats: Heartbeats | null;
  private readonly awaitReaders: () => void;
  private readonly memory: { follow(): void } | null;
  private readonly spinLimits: SpinLimits;
  private isSharing = false;
  private ticket = NO_TICKET;
  /** True from `useTicket` until `release`. */
  private isUsingTicket = false;
  /** True from `useTicket` until `endTicket` if `release` only passes the latch on. */
  private keepsTicket = false;
  /** The last known number of tickets before this thread's ticket. */
  private ahead = 0;
  /** The value that this thread stored in its flag for its latest shared acquisition. */
  private shares = 0;
  /** The sharer for which this thread's last wait timed out, and the value of that sharer's flag at the time. */
  private slowSharer = 0;
  private slowFlag = 0;

  /**
   * `index` is the latch's first word, and `me` is this thread's number (1..63). `doorbells` is indexed by thread
   * number and must include every thread that acquires latches. If `heartbeats` is given, the thread stops spinning
   * when the holder's event loop is not running. `awaitReaders` must block until no thread is reading the memory
   * without the latch. `memory.follow` is called on every acquisition, to pick up newly opened segments.
   */
  constructor(
    words: Int32Array,
    index: number,
    me: number,
    doorbells: readonly Doorbell[],
    spinLimits: SpinLimits,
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
    this.spinLimits = spinLimits;
  }

  /**
   * Tries once to acquire the latch exclusively. Returns false if it is held, if the thread with priority wants it, or
   * if its sharers do not finish in time. With `closes`, the thread follows a queue of tickets, and after a failure
   * closes the latch to new sharers (invariant 9). A caller that requests priority after repeated failures passes
   * false, here and in the other methods.
   */
  tryAcquire(closes = true): boolean {
    const { words, index, me } = this;
    const wanted = words[index + WANTED];
    if ((wanted === 0 || wanted === me) && Atomics.compareExchange(words, index, 0, me) === 0)
      return this.taken(closes);
    this.collisions++;
    return closes && this.followQueue() && this.taken(closes);
  }

  /**
   * Calls tryAcquire, then follows a queue of tickets, or spins for a holder for as long as SpinLimits allows. Gives up
   * early if the holder's event loop does not run.
   */
  acquireSpin(closes = true): boolean {
    return this.tryAcquire(closes) || this.spin(false, closes);
  }

  /**
   * Tries once to acquire the latch in shared mode, or exclusively if it is closed to sharers. Returns false if it is
   * busy. The caller must not modify the shard before `release`.
   */
  tryShare(): boolean {
    const { words, index, me } = this;
    if (words[index] !== 0 || this.isSharing || this.wantedByOther()) return false;
    if (this.isClosed) return this.tryAcquire(false);
    const sharers = index + SHARERS + (me >>> 5);
    const bit = 1 << (me & 31);
    this.raiseFlag();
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

  private raiseFlag(): void {
    Atomics.store(this.words, this.index + this.me * LINE_WORDS, (this.shares = (this.shares & 0xfffffff) + 1));
    this.isSharing = true;
  }

  /** Calls tryShare, then waits like `acquireSpin`. */
  shareSpin(): boolean {
    return this.tryShare() || this.spin(true, false);
  }

  /** Turns this thread from the holder into a sharer, unless the latch is closed to sharers. */
  private downgrade(): void {
    const { words, index, me } = this;
    if (this.isClosed) return;
    this.raiseFlag();
    Atomics.or(words, index + SHARERS + (me >>> 5), 1 << (me & 31));
    // Waiting threads are woken when the flag is cleared.
    Atomics.store(words, index, 0);
  }

  /**
   * Registers this thread in the waiting set and tries once more. Returns true if it acquired the latch. Otherwise the
   * thread's doorbell is rung when it should retry. The wake-up may be spurious, or another thread may win the latch
   * first; in that case call enqueue again.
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
   * Releases the latch in any mode, and wakes any waiting threads. Throws if this thread is neither the holder nor a
   * sharer, which is fatal: the process must exit.
   */
  release(): void {
    if (this.isSharing) return this.stopSharing();
    if (this.isUsingTicket) return this.keepsTicket ? this.passOn() : this.endTicket();
    const word = Atomics.exchange(this.words, this.index, 0);
    if (word !== this.me) this.releaseSlow(word);
  }

  private stopSharing(): void {
    this.isSharing = false;
    Atomics.store(this.words, this.index + this.me * LINE_WORDS, 0);
    this.wakeWaiting();
  }

  /**
   * Returns the thread number of the holder, of the served ticket or of a sharer, or 0 if the latch is free. It may
   * change at any time.
   */
  holder(): number {
    const { words, index } = this;
    const word = Atomics.load(words, index);
    if ((word & TICKETS) === 0) return word & HOLDER_MASK || this.findSharer();
    for (let thread = 1; thread <= MAX_THREAD; thread++)
      if (words[index + thread * LINE_WORDS + 1] === (word >> SERVED_SHIFT) + 1) return thread;
    return 0;
  }

  /** Returns the thread number of any current sharer, or 0 if there is none. */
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

  /**
   * True while shared mode is disabled, because sharers made an exclusive acquirer without priority fail (invariant 9).
   * The read is not atomic, so the result is only a hint.
   */
  get isClosed(): boolean {
    return this.words[this.index + CLOSED] !== 0;
  }

  /** Increments the shared statistics counter of how often a thread had to wait for this latch. */
  countWait(): void {
    Atomics.add(this.words, this.index + WAITS, 1);
  }

  /** Returns how often countWait was called, by all threads together. */
  waits(): number {
    return this.words[this.index + WAITS] >>> 0;
  }

  /** Returns true if this thread holds or shares the latch, or has a ticket. */
  held(): boolean {
    return this.isSharing || this.hasTicket || (Atomics.load(this.words, this.index) & HOLDER_MASK) === this.me;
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
   * Returns true if another thread is waiting for the latch or wants it with priority. The caller must hold or share
   * the latch. Costs two plain reads. Threads that are only spinning are visible to a sharer, but not to an exclusive
   * holder. Later tickets do not count.
   */
  isContended(): boolean {
    const word = this.words[this.index];
    if (this.isUsingTicket) return (word & (WAITERS | STALLED)) !== 0 || this.wantedByOther();
    return word !== (this.isSharing ? 0 : this.me) || this.wantedByOther();
  }

  /**
   * Marks the latch as wanted by this thread, so that other threads stop acquiring it. Called only by
   * latch-priority.ts, while this thread has priority.
   */
  want(): void {
    Atomics.store(this.words, this.index + WANTED, this.me);
  }

  /**
   * Undoes want(), for latch-priority.ts. The threads that were kept waiting are woken on release if this thread now
   * holds the latch, and otherwise immediately.
   */
  unwant(): void {
    const { words, index } = this;
    Atomics.store(words, index + WANTED, 0);
    if (this.held() && !this.isSharing) Atomics.or(words, index, WAITERS);
    else this.wakeWaiting();
  }

  /**
   * Enables reads without the latch (reader-flags.ts): every later holder first waits for such reads to finish. The
   * caller must hold the latch. This cannot be undone.
   */
  admitReaders(): void {
    this.words[this.index + HAS_READERS] = 1;
  }

  /**
   * Completes an exclusive acquisition after the latch word has been taken. If the sharers do not finish in time,
   * releases the word and returns false. Usually reads only the latch's own cache line.
   */
  private taken(closes: boolean): boolean {
    const { words, index } = this;
    if (this.staysShared()) {
      if (closes) words[index + CLOSED] = 1;
      // Wake threads that began waiting meanwhile, unless a sharer remains, which will wake them when it finishes.
      if (Atomics.exchange(words, index, 0) !== this.me && this.findSharer() === 0) this.wakeWaiting();
      return false;
    }
    if (closes && this.isClosed) words[index + CLOSED] = 0;
    if (words[index + HAS_READERS] !== 0) this.awaitReaders();
    this.memory?.follow();
    return true;
  }

  /** Waits for the sharers, if there may be any. Returns true if they do not finish in time. */
  private staysShared(): boolean {
    return this.wasShared && !this.waitForSharers();
  }

  /** True if there may be sharers. Valid only directly after this thread has taken the latch word. */
  private get wasShared(): boolean {
    const { words, index } = this;
    return (loadAfterWrite(words, index + SHARERS) | loadAfterWrite(words, index + SHARERS + 1)) !== 0;
  }

  /**
   * Spins until all sharers have finished, because overlapping sharers might never leave the latch free. Returns false
   * if that takes too long. Fails immediately for a read that has already caused a timeout, so that many waiting
   * commands do not each spin for it.
   */
  private waitForSharers(): boolean {
    const { words, index } = this;
    let beganMs = 0;
    let sharer = this.findSharer();
    for (let spins = 1; sharer !== 0; spins++, sharer = this.findSharer()) {
      const flag = words[index + sharer * LINE_WORDS];
      if (sharer === this.me || (sharer === this.slowSharer && flag === this.slowFlag)) break;
      spinPause();
      if (spins % SPINS_PER_STEP !== 0) continue;
      beganMs ||= this.spinLimits.nowMs();
      if (this.spinLimits.nowMs() < beganMs + this.spinLimits.holderMs) continue;
      this.slowSharer = sharer;
      this.slowFlag = flag;
    }
    // A wait of fewer than SPINS_PER_STEP iterations never read the clock, and is not counted.
    if (beganMs !== 0) this.countSpin(beganMs);
    if (sharer !== 0) return false;
    Atomics.store(words, index + SHARERS, 0);
    Atomics.store(words, index + SHARERS + 1, 0);
    return true;
  }

  /** Waits for the holder or the queue, and acquires the latch. Returns false if the latch stays busy. */
  private spin(shares: boolean, closes: boolean): boolean {
    const { words, index, me } = this;
    const endMs = this.spinLimits.nowMs() + this.spinLimits.holderMs;
    while (this.spinUntilOpen(endMs)) {
      if (this.followQueue()) {
        if (!this.taken(closes)) return false;
        if (shares) this.downgrade();
        return true;
      }
      if (shares ? this.tryShare() : Atomics.compareExchange(words, index, 0, me) === 0)
        return shares || this.taken(closes);
      if (this.spinLimits.nowMs() >= endMs) break;
    }
    return false;
  }

  /**
   * Spins until the latch is free or its queue is open. Returns false if the latch is wanted, its queue is stalled, or
   * a holder keeps it until `endMs`.
   */
  private spinUntilOpen(endMs: number): boolean {
    const { words, index, me, heartbeats } = this;
    const beganMs = this.spinLimits.nowMs();
    let holderEndMs = endMs;
    let hasDrained = false;
    let word = Atomics.load(words, index);
    for (let spins = 1; (word & CLOSING_BITS) !== 0; spins++, word = Atomics.load(words, index)) {
      spinPause();
      if (spins % SPINS_PER_STEP !== 0) continue;
      const holder = word & HOLDER_MASK;
      if (holder === me) throw new Error(`latch at word ${index}: thread ${me} already holds it`);
      if (this.wantedByOther()) break;
      if ((word & TICKETS) !== 0 && !hasDrained) {
        hasDrained = this.awaitLastTicket();
        holderEndMs = this.spinLimits.nowMs() + this.spinLimits.holderMs;
        if (!hasDrained) break;
      } else if (this.spinLimits.nowMs() >= holderEndMs || (holder !== 0 && heartbeats?.fresh(holder, me) === false))
        break;
    }
    this.countSpin(beganMs);
    return (word & CLOSING_BITS) === 0 && !this.wantedByOther();
  }

  private countSpin(beganMs: number): void {
    this.spunMs += this.spinLimits.nowMs() - beganMs;
  }

  // ---- following the queue

  /**
   * Takes the latch word behind the tickets of an open queue, and waits for them. After a result of true, the caller
   * must call `taken`. Returns false if there is no open queue, or if it does not advance.
   */
  private followQueue(): boolean {
    const { words, index, me } = this;
    if (this.hasTicket) throw new Error(`latch at word ${index}: thread ${me} already has a ticket`);
    let word: number;
    for (let spins = 1; ; spins++) {
      word = Atomics.load(words, index);
      if ((word & TICKETS) === 0 || (word & (HOLDER_MASK | STALLED)) !== 0 || this.wantedByOther()) return false;
      if (Atomics.compareExchange(words, index, word, word | me) === word) break;
      // A stream of tickets could change the word before every attempt.
      if (spins % SPINS_PER_STEP === 0) return false;
    }
    const beganMs = this.spinLimits.nowMs();
    this.awaitLastTicket();
    this.countSpin(beganMs);
    do {
      word = Atomics.load(words, index);
      if ((word & TICKETS) === 0) return true;
    } while (Atomics.compareExchange(words, index, word, word & ~HOLDER_MASK) !== word);
    return false;
  }

  /**
   * Spins while a closed queue has tickets and advances. Returns false if the queue is stalled, which includes that it
   * has not advanced for as long as SpinLimits allows.
   */
  private awaitLastTicket(): boolean {
    const { words, index } = this;
    let fewest = Number.POSITIVE_INFINITY;
    let endMs = 0;
    for (let spins = 0; ; spins++) {
      const word = Atomics.load(words, index);
      if ((word & STALLED) !== 0) return false;
      if ((word & TICKETS) === 0 || (word & CLOSING_BITS) === 0) return true;
      spinPause();
      if (spins % SPINS_PER_STEP !== 0) continue;
      if ((word & TICKETS) < fewest) endMs = this.spinLimits.nowMs() + this.spinLimits.queueSpinMs;
      else if (this.spinLimits.nowMs() >= endMs) this.stallQueue();
      fewest = Math.min(fewest, word & TICKETS);
    }
  }

  // ---- tickets. Only LatchQueue takes and uses them

  get hasTicket(): boolean {
    return this.ticket !== NO_TICKET;
  }

  /** True if some thread has a ticket. The read is not atomic, so the result is only a hint. */
  get isQueued(): boolean {
    return (this.words[this.index] & TICKETS) !== 0;
  }

  /** Waits like `acquireSpin` until a ticket could be taken. Returns false if the latch stays unavailable. */
  awaitOpenQueue(): boolean {
    if ((this.words[this.index] & CLOSING_BITS) === 0) return !this.wantedByOther();
    this.collisions++;
    return this.spinUntilOpen(this.spinLimits.nowMs() + this.spinLimits.holderMs);
  }

  /** Takes the next ticket, under the lock of LatchQueue. Returns false if the latch stays unavailable or shared. */
  takeTicket(): boolean {
    const { words, index } = this;
    let word: number;
    do {
      if (!this.awaitOpenQueue()) return false;
      word = words[index] & ~CLOSING_BITS;
    } while (Atomics.compareExchange(words, index, word, word + ONE_TICKET) !== word);
    this.ahead = (word & TICKETS) >> COUNT_SHIFT;
    this.setTicket(((word >> SERVED_SHIFT) + this.ahead) & TICKET_MASK);
    if (word !== 0) return true;
    if (this.staysShared()) {
      this.endTicket();
      return false;
    }
    if (words[index + HAS_READERS] !== 0) this.awaitReaders();
    return true;
  }

  private setTicket(ticket: number): void {
    this.ticket = ticket;
    this.words[this.index + this.me * LINE_WORDS + 1] = ticket + 1;
  }

  /** Returns the number of tickets before this thread's ticket: 0 if it is served. */
  ticketsAhead(): number {
    if (this.ahead === 0) return 0;
    return (this.ahead = (this.ticket - (Atomics.load(this.words, this.index) >> SERVED_SHIFT)) & TICKET_MASK);
  }

  /** Works like `ticketsAhead` without the tickets that have passed the latch on. This thread must not have done so. */
  usersAhead(): number {
    if (this.ahead === 0) return 0;
    const word = Atomics.load(this.words, this.index);
    this.ahead = (this.ticket - (word >> SERVED_SHIFT)) & TICKET_MASK;
    return this.ahead - ((word & PASSED) >> PASSED_SHIFT);
  }

  /**
   * Begins to use the latch once the ticket is served. `release` ends the ticket. With `keepsTicket`, it suffices that
   * no users are ahead, `release` passes the latch on, and `endTicket` must follow once the ticket is served.
   */
  useTicket(keepsTicket = false): void {
    this.isUsingTicket = true;
    this.keepsTicket = keepsTicket;
    this.memory?.follow();
  }

  private passOn(): void {
    this.isUsingTicket = false;
    Atomics.add(this.words, this.index, ONE_PASSED);
  }

  /** Ends the served ticket. The next ticket is served, or else the thread that follows the queue holds the latch. */
  endTicket(): void {
    const { words, index } = this;
    const served = ((this.ticket + 1) & TICKET_MASK) << SERVED_SHIFT;
    const ended = this.keepsTicket ? ONE_TICKET + ONE_PASSED : ONE_TICKET;
    this.isUsingTicket = this.keepsTicket = false;
    this.setTicket(NO_TICKET);
    for (let word = words[index]; ;) {
      let next = ((word & ~SERVED) - ended) | served;
      if ((next & TICKETS) === 0) next = (word & HOLDER_MASK) === 0 ? 0 : word & (HOLDER_MASK | WAITERS);
      const seen = Atomics.compareExchange(words, index, word, next);
      if (seen === word) return next === 0 && (word & WAITERS) !== 0 ? this.wakeWaiting() : undefined;
      word = seen;
    }
  }

  /** Gives up an unused ticket. Returns false, and keeps it, if there are tickets before and after it. */
  cancelTicket(): boolean {
    const { words, index } = this;
    for (;;) {
      const word = Atomics.load(words, index);
      const ahead = (this.ticket - (word >> SERVED_SHIFT)) & TICKET_MASK;
      if (ahead === 0) this.endTicket();
      else if (ahead + 1 !== (word & TICKETS) >> COUNT_SHIFT) return false;
      else if (Atomics.compareExchange(words, index, word, word - ONE_TICKET) === word) this.setTicket(NO_TICKET);
      if (!this.hasTicket) return true;
    }
  }

  /** Closes the queue, if there is one, until its last ticket has ended. No thread spins for a stalled queue. */
  stallQueue(): void {
    const { words, index } = this;
    for (let word = Atomics.load(words, index); (word & TICKETS) !== 0 && (word & STALLED) === 0;) {
      Atomics.compareExchange(words, index, word, word | STALLED);
      word = Atomics.load(words, index);
    }
  }

  private releaseSlow(word: number): void {
    if ((word & HOLDER_MASK) !== this.me) {
      throw new Error(`latch at word ${this.index}: released by thread ${this.me}, held by ${word & HOLDER_MASK}`);
    }
    this.wakeWaiting();
  }

  /**
   * Rings the doorbells of all threads in the waiting set. Must be called directly after the atomic write that made the
   * latch available.
   */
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
 * Returns true if no thread exclusively holds the latch at word `index`. Used by threads that never acquire latches
 * (reader-flags.ts).
 */
export function isLatchFree(words: Int32Array, index: number): boolean {
  return Atomics.load(words, index) === 0;
}

/**
 * Acquires the first `count` of `latches`, all or none. They must be distinct and in ascending shard order, so that two
 * spinning operations never wait for each other. Returns -1 on success, or the index of a latch that was busy, even
 * after spinning if `spins` is set. After repeated failures the caller must request priority.
 */
export function acquireAllOrBusy(latches: readonly Latch[], count: number, spins: boolean): number {
  for (let i = 0; i < count; i++) {
    if (spins ? latches[i].acquireSpin(false) : latches[i].tryAcquire(false)) continue;
    for (let j = i - 1; j >= 0; j--) latches[j].release();
    return i;
  }
  return -1;
}

/**
 * Like acquireAllOrBusy, but registers as a waiter on the busy latch instead of spinning. Returns true if all latches
 * are held. Otherwise none is held, and this thread's doorbell is rung when it should call again. An operation
 * therefore holds no latch while it waits.
 */
export function enqueueAll(latches: readonly Latch[], count: number, ownDoorbell: Doorbell): boolean {
  for (let attempt = 0; attempt < ENQUEUE_ATTEMPTS; attempt++) {
    const busy = acquireAllOrBusy(latches, count, false);
    if (busy === -1) return true;
    if (!latches[busy].enqueue(false)) return false;
    // The latch was acquired out of order. Release it and restart from the first latch, in ascending order.
    latches[busy].release();
  }
  ownDoorbell.ring();
  return false;
}

/** Releases the first `count` of `latches`. */
export function releaseAll(latches: readonly Latch[], count: number): void {
  for (let i = count - 1; i >= 0; i--) latches[i].release();
}
