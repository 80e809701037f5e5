/*
 * Doorbell: a futex-based notification that wakes a sleeping thread, its owner, without lost wake-ups.
 *
 * Layout (Int32Array words, DOORBELL_WORDS per doorbell = one cache line; `index` is the first word):
 *
 *   word 0  state: 0 AWAKE | 1 ASLEEP | 2 RUNG        written by the owner (0, 1) and by every ringer (2)
 *   1..15   unused, so that two doorbells never share a line
 *
 *            ring: exchange → 2                       owner: about to poll → 0
 *   AWAKE ───────────────────────► RUNG ─────────────────────────────────────► AWAKE
 *     ▲ │ owner: compareExchange 0 → 1                    ▲
 *     │ └──────────► ASLEEP ──────────────────────────────┘  ring: exchange → 2 returned ASLEEP ⇒ notify
 *
 * Invariant 1: the word stays RUNG until the owner resets it, and the owner polls after every reset. So a poll that
 *              begins after ring() sees everything that the ringer published before ring().
 * Invariant 2: only the owner writes AWAKE and ASLEEP, and it writes ASLEEP only by compare-exchange from AWAKE, so it
 *              cannot miss a ring.
 * Invariant 3: only the ringer that changes ASLEEP to RUNG pays for the notify (6–12 µs). The notify may arrive after
 *              the owner has gone back to sleep, which causes a spurious wake-up and poll.
 * Invariant 4: the owner has at most one pending waitAsync. It has no timeout, because waits with a timeout leak
 *              platform tasks.
 * Invariant 5: a pending waitAsync does not keep the thread alive, so the owner needs another ref'd handle.
 */

import { fenceAfterWrite } from './memory-order.ts';
import type { Scheduler } from './scheduler.ts';

export const DOORBELL_WORDS = 16;

const AWAKE = 0;
const ASLEEP = 1;
const RUNG = 2;

const neverPoll = (): boolean => false;

/** Wakes one thread, its owner. Any thread may call `ring`; the other methods are for the owner. */
export class Doorbell {
  private readonly words: Int32Array;
  private readonly index: number;
  private poll: () => boolean = neverPoll;
  private listening = false;
  /**
   * True while a waitAsync promise is pending, including after it has been notified but before its callback has run.
   */
  private armed = false;
  /** True while `onImmediate` is scheduled. */
  private isPollDue = false;
  /** Set by `listen`. */
  private scheduler: Scheduler | null = null;
  private readonly onWake = (): void => {
    this.armed = false;
    if (this.listening && !this.isPollDue) this.runPoll();
  };
  private readonly onImmediate = (): void => {
    this.isPollDue = false;
    if (this.listening) this.runPoll();
  };

  /** `words` views a SharedArrayBuffer; each thread creates its own object for the same word. */
  constructor(words: Int32Array, index: number) {
    if (index < 0 || index + 1 > words.length) throw new RangeError(`no doorbell at word ${index}`);
    this.words = words;
    this.index = index;
  }

  /**
   * Wakes the owner. Any thread calls it after publishing work. Costs one load if already rung and one exchange if the
   * owner is awake; only a sleeping owner is notified.
   */
  ring(): void {
    const { words, index } = this;
    if (Atomics.load(words, index) === RUNG) return;
    if (Atomics.exchange(words, index, RUNG) === ASLEEP) Atomics.notify(words, index, 1);
  }

  /**
   * Calls `poll` soon, and then after every ring. The owner needs an event loop. While `poll` returns true it runs
   * again in the next event loop iteration.
   */
  listen(poll: () => boolean, scheduler: Scheduler): void {
    if (this.listening) throw new Error('this doorbell already has a listener');
    this.poll = poll;
    this.scheduler = scheduler;
    this.listening = true;
    this.pollSoon();
  }

  /** Stops listening, and resolves any pending waitAsync so that none remains registered in V8. */
  close(): void {
    this.listening = false;
    this.poll = neverPoll;
    if (this.armed) {
      Atomics.store(this.words, this.index, RUNG);
      Atomics.notify(this.words, this.index);
    }
  }

  /**
   * Blocks an owner without an event loop until the doorbell rings, for at most `timeoutMs`. The caller polls after
   * every return. Returns true if it was rung since the last return, or woken by the late notify of an earlier ring,
   * and false after a timeout.
   */
  waitSync(timeoutMs: number): boolean {
    const { words, index } = this;
    let woken = true;
    if (Atomics.compareExchange(words, index, AWAKE, ASLEEP) === AWAKE) {
      woken = Atomics.wait(words, index, ASLEEP, timeoutMs) !== 'timed-out';
    }
    const wasRung = Atomics.exchange(words, index, AWAKE) === RUNG;
    fenceAfterWrite();
    return wasRung || woken;
  }

  private runPoll(): void {
    // A late notify can wake the owner while the word is ASLEEP. Overwriting is correct because the poll follows.
    if (this.words[this.index] !== AWAKE) Atomics.store(this.words, this.index, AWAKE);
    fenceAfterWrite();
    const more = this.poll();
    if (!this.listening) return;
    if (more) this.pollSoon();
    else this.sleep();
  }

  private sleep(): void {
    const { words, index } = this;
    if (Atomics.compareExchange(words, index, AWAKE, ASLEEP) === RUNG) {
      this.pollSoon();
      return;
    }
    if (this.armed) return;
    const woken = this.scheduler!.waitAsync(words, index, ASLEEP);
    if (woken !== null) {
      this.armed = true;
      woken.then(this.onWake);
    } else {
      this.pollSoon();
    }
  }

  private pollSoon(): void {
    if (this.isPollDue) return;
    this.isPollDue = true;
    this.scheduler!.setImmediate(this.onImmediate);
  }
}
