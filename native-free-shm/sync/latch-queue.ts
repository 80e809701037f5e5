/*
 * LatchQueue: lets an operation use several latches one after the other and still be atomic. The operation takes a
 * ticket of each latch before it uses any, and each latch serves its tickets in FIFO order. This is conservative
 * two-phase locking with queued requests, as in Calvin (Thomson et al., SIGMOD 2012) and VLL (Ren et al., VLDB 2013).
 * Operations overlap like the stages of a pipeline: one uses latch 1 while the next already uses latch 0.
 *
 *   take ──► awaitAll ──────────► use, release all ───────────────────────► end   the latches together
 *        ├─► awaitFirst ────────► next, use, release … ───────────────────► end   one at a time, in any order
 *        └─► awaitFirst(true) ──► next, use, release … ──► awaitLastStage ──► end   the same, with a last stage
 *
 * In the *last stage*, an operation appends its output to logs that must show the order of the operations. It keeps its
 * tickets until then, and only passes each latch on to the next such operation. This is controlled lock violation
 * (Graefe et al., SIGMOD 2013). Operations without a common latch commute, so they do not wait for each other.
 *
 * Layout (Int32Array words, LATCH_QUEUE_WORDS in total; `index` is the first word, a multiple of 16). The tickets
 * themselves are in the latch words (latch.ts).
 *
 *   word 0   the lock for taking tickets: odd = held. Each acquisition and release adds 1
 *   word 16  the number of sleeping threads
 *   word 17  the number of wake-ups (wraps); the futex on which the threads sleep
 *
 * Invariant 1: an operation takes all its tickets under the lock, or none. So any two operations are in the same order
 *              in all queues, and the oldest operation has all its tickets served: there is no deadlock.
 * Invariant 2: an operation uses no latch before it has all its tickets, and a latch is not free while it has tickets.
 *              So a thread that sees one effect of an operation sees all of them.
 * Invariant 3: a thread with tickets acquires no other latch and does not return to its event loop. It waits only for
 *              older tickets, or for the lock and for holders while it takes tickets, and then for a limited time.
 * Invariant 4: an operation gives up only before it has used a latch.
 * Invariant 5: a sleeper counts itself and reads the number of wake-ups before it checks its tickets. An operation ends
 *              its last ticket before it reads the number of sleepers. So no wake-up is lost. Sleepers are woken only
 *              at the end of an operation, because two threads on one core would otherwise alternate at every latch.
 * Invariant 6: a thread that stops spinning marks the queues as stalled, and no ticket is issued until they are empty.
 *              So threads do not pile up behind a thread that is slow or has lost its core.
 * Invariant 7: a last stage begins once all tickets of its operation are served, and so after the last stages of all
 *              operations whose changes it may have seen. No other thread sees a change before its last stage has ended.
 */

import { type Latch, SPINS_PER_STEP } from './latch.ts';
import { loadAfterWrite } from './memory-order.ts';
import type { SpinLimits } from './spin-limits.ts';
import { spinPause } from './spin-pause.ts';

export const LATCH_QUEUE_WORDS = 32;

const LOCK = 0;
const SLEEPERS = 16;
const WAKE_UPS = 17;
/** Returned by `next` when no ticket is left. */
export const NO_LATCH = -1;

/** One thread's tickets, for one operation at a time. Latches are identified by their index in `latches`. */
export class LatchQueue {
  /** How long this thread has waited for the lock and its tickets, for statistics. The consumer may reset it. */
  waitedMs = 0;
  /** Called repeatedly while this thread spins for a ticket. It must neither acquire a latch nor wait. */
  whileSpinning: (() => void) | null = null;
  private readonly words: Int32Array;
  private readonly index: number;
  private readonly latches: readonly Latch[];
  private readonly spinLimits: SpinLimits;
  /**
   * The latches whose ticket has not been used yet, in the first `count` elements. They are followed by the latches of
   * the `keptCount` tickets that have been used and are kept for the last stage.
   */
  private readonly pending: Int32Array;
  private count = 0;
  private keptCount = 0;
  /** True from `awaitFirst` until `awaitLastStage`, if the operation has a last stage. */
  private keepsTickets = false;
  /** The value of the lock for which this thread's last wait timed out. */
  private slowLock = 0;

  constructor(words: Int32Array, index: number, latches: readonly Latch[], spinLimits: SpinLimits) {
    this.words = words;
    this.index = index;
    this.latches = latches;
    this.spinLimits = spinLimits;
    this.pending = new Int32Array(latches.length);
  }

  /**
   * Takes a ticket of each of the latches ids[0, count), which must be in ascending order. The caller must hold no
   * latch. Returns false, without any ticket, if a latch stays unavailable or `admit` returns false.
   *
   * `admit` runs once all tickets are taken, and before any other operation takes one. Older operations may still be
   * using the latches, but no thread without a ticket is.
   */
  take(ids: Readonly<Int32Array>, count: number, admit: () => boolean): boolean {
    const { latches, pending } = this;
    // Wait for busy latches first, because waiting under the lock also delays operations on other latches.
    for (let i = 0; i < count; i++) if (!latches[ids[i]].awaitOpenQueue()) return false;
    const lock = this.lock();
    if (lock === 0) return false;
    while (this.count < count && latches[ids[this.count]].takeTicket()) pending[this.count] = ids[this.count++];
    const isTaken = this.count === count && admit();
    // Under the lock each ticket is the last of its queue, so all of them can be cancelled.
    if (!isTaken) this.cancelTickets();
    Atomics.store(this.words, this.index + LOCK, (lock + 1) | 0);
    if (!isTaken) this.end();
    return isTaken;
  }

  /** Returns the value of the lock while this thread holds it, or 0 if another thread holds it for too long. */
  private lock(): number {
    const { words } = this;
    const at = this.index + LOCK;
    let beganMs = 0;
    let seen = words[at];
    for (
      let spins = 1;
      (seen & 1) !== 0 || Atomics.compareExchange(words, at, seen, (seen + 1) | 0) !== seen;
      spins++
    ) {
      spinPause();
      seen = Atomics.load(words, at);
      if ((seen & 1) === 0 || spins % SPINS_PER_STEP !== 0) continue;
      beganMs ||= this.spinLimits.nowMs();
      if (seen !== this.slowLock && this.spinLimits.nowMs() < beganMs + this.spinLimits.queueSpinMs) continue;
      this.slowLock = seen;
      seen = -1;
      break;
    }
    if (beganMs !== 0) this.waitedMs += this.spinLimits.nowMs() - beganMs;
    return (seen + 1) | 0;
  }

  /**
   * Waits until some latch can be used. Returns false, without any ticket, if the queues do not advance. Otherwise an
   * operation that `hasLastStage` must call `awaitLastStage` after it has used all its latches.
   */
  awaitFirst(hasLastStage = false): boolean {
    this.keepsTickets = hasLastStage;
    return this.isAnyServed() || this.spinUntil(this.isAnyServed) || this.giveUp();
  }

  /**
   * Waits until all tickets are served. The caller then holds all the latches, and releases them before it calls `end`.
   * Returns false, without any ticket, if the queues do not advance.
   */
  awaitAll(): boolean {
    if (!this.areAllServed() && !this.spinUntil(this.areAllServed)) return this.giveUp();
    while (this.count > 0) this.latches[this.pending[--this.count]].useTicket();
    return true;
  }

  /**
   * Returns a latch that can be used, or NO_LATCH if all tickets have been used. The caller then holds that
   * latch, and releases it before `end`. Blocks the thread for as long as older operations need the latches.
   */
  next(): number {
    const id = this.nextServed();
    if (id !== NO_LATCH || this.count === 0) return id;
    if (!this.spinUntil(this.isAnyServed)) this.sleepUntil(this.isAnyServed);
    return this.nextServed();
  }

  /** Works like `next`, but returns NO_LATCH instead of waiting. */
  nextServed(): number {
    const at = this.findServed();
    if (at < 0) return NO_LATCH;
    const id = this.remove(at);
    if (this.keepsTickets) {
      this.pending[this.count] = id;
      this.keptCount++;
    }
    this.latches[id].useTicket(this.keepsTickets);
    return id;
  }

  /** Blocks the thread until the older operations on the same latches have ended. The last stage lasts until `end`. */
  awaitLastStage(): void {
    this.keepsTickets = false;
    this.count = this.keptCount;
    if (!this.areAllServed() && !this.spinUntil(this.areAllServed)) this.sleepUntil(this.areAllServed);
    this.count = 0;
  }

  /** True while some ticket has not been used. */
  get hasTickets(): boolean {
    return this.count > 0;
  }

  /** Ends an operation whose latches have all been released, and wakes the threads that sleep. */
  end(): void {
    const { words, index } = this;
    while (this.keptCount > 0) this.latches[this.pending[--this.keptCount]].endTicket();
    if (loadAfterWrite(words, index + SLEEPERS) === 0) return;
    Atomics.add(words, index + WAKE_UPS, 1);
    Atomics.notify(words, index + WAKE_UPS);
  }

  /** Removes pending[at], and returns it. The others keep their order, in which older operations release them too. */
  private remove(at: number): number {
    const { pending } = this;
    const id = pending[at];
    for (let i = at + 1; i < this.count; i++) pending[i - 1] = pending[i];
    this.count--;
    return id;
  }

  /** Returns the number of tickets for which this thread must wait at the latch pending[at]. */
  private ahead(at: number): number {
    const latch = this.latches[this.pending[at]];
    return this.keepsTickets ? latch.usersAhead() : latch.ticketsAhead();
  }

  /** Returns the position in `pending` of the first latch that can be used, or -1. */
  private findServed(): number {
    for (let i = 0; i < this.count; i++) if (this.ahead(i) === 0) return i;
    return -1;
  }

  private readonly isAnyServed = (): boolean => this.findServed() >= 0;

  private readonly areAllServed = (): boolean => {
    for (let i = 0; i < this.count; i++) if (this.ahead(i) !== 0) return false;
    return true;
  };

  /** Cancels the tickets that are served or last in their queue. Returns true if none is left. */
  private readonly cancelTickets = (): boolean => {
    for (let i = this.count - 1; i >= 0; i--) if (this.latches[this.pending[i]].cancelTicket()) this.remove(i);
    return this.count === 0;
  };

  /** Cancels all tickets. Sleeps if a later operation, which cannot give up any more, is queued behind one of them. */
  private giveUp(): false {
    this.keepsTickets = false;
    if (!this.cancelTickets()) this.sleepUntil(this.cancelTickets);
    this.end();
    return false;
  }

  /** Spins for as long as the queues advance. Returns false, with the queues marked as stalled, once they do not. */
  private spinUntil(isDone: () => boolean): boolean {
    const beganMs = this.spinLimits.nowMs();
    let nowMs = beganMs;
    let ahead = Number.POSITIVE_INFINITY;
    let endMs = Number.POSITIVE_INFINITY;
    let hasSucceeded = false;
    while (!hasSucceeded && nowMs < endMs) {
      const before = ahead;
      ahead = 0;
      for (let i = 0; i < this.count; i++) ahead += this.ahead(i);
      if (ahead < before) endMs = nowMs + this.spinLimits.queueSpinMs;
      for (let spins = 0; spins < SPINS_PER_STEP && !hasSucceeded; spins++) {
        spinPause();
        hasSucceeded = isDone();
      }
      this.whileSpinning?.();
      nowMs = this.spinLimits.nowMs();
    }
    this.waitedMs += nowMs - beganMs;
    this.spinLimits.recordSpin(hasSucceeded);
    // Mark the other queues too: the thread that does not advance probably has tickets there as well.
    if (!hasSucceeded) for (const latch of this.latches) latch.stallQueue();
    return hasSucceeded;
  }

  private sleepUntil(isDone: () => boolean): void {
    const { words, index } = this;
    const beganMs = this.spinLimits.nowMs();
    Atomics.add(words, index + SLEEPERS, 1);
    for (let seen = Atomics.load(words, index + WAKE_UPS); !isDone(); seen = Atomics.load(words, index + WAKE_UPS))
      this.spinLimits.scheduler.wait(words, index + WAKE_UPS, seen);
    Atomics.sub(words, index + SLEEPERS, 1);
    this.waitedMs += this.spinLimits.nowMs() - beganMs;
  }
}
