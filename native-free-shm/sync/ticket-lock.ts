/*
 * A ticket lock that threads wait for in their event loops. The lock is granted in FIFO order, and may be held across
 * event loop turns.
 *
 * Layout (Int32Array words, TICKET_LOCK_WORDS in total; `index` is the first word, a multiple of 16):
 *
 *   word 0      next ticket (wraps)                    incremented by any thread
 *   word 1      ticket that has the lock (wraps)       incremented by the holder
 *   2..15       unused
 *   16..79      thread number of ticket t at t & 63    set when the ticket is taken, cleared when its lock ends
 *
 * Invariant 1: a thread has at most one ticket. There are at most 63 threads, so two live tickets never share a slot.
 * Invariant 2: a requesting thread writes its slot and then reads word 1; the holder advances word 1 and then reads the
 *              slot. Both are sequentially consistent, so the next thread either sees that it has the lock or is woken.
 */
import type { Doorbell } from './doorbell.ts';
import { MAX_THREAD } from './latch.ts';

export const TICKET_LOCK_WORDS = 80;

const NEXT = 0;
const SERVED = 1;
const SLOTS = 16;
const SLOT_MASK = MAX_THREAD;

/** One thread's access to a ticket lock. */
export class TicketLock {
  private readonly words: Int32Array;
  private readonly index: number;
  protected readonly me: number;
  private readonly doorbells: readonly Doorbell[];
  private ticket = 0;
  private hasTicket = false;

  /** `me` is this thread's number (1..63); `doorbells` are in order of thread numbers. Other threads must poll. */
  constructor(words: Int32Array, index: number, me: number, doorbells: readonly Doorbell[]) {
    if (!(me >= 1 && me <= MAX_THREAD)) throw new RangeError(`thread number ${me} is not in 1..${MAX_THREAD}`);
    if (index < 0 || index + TICKET_LOCK_WORDS > words.length) throw new RangeError(`no ticket lock at word ${index}`);
    this.words = words;
    this.index = index;
    this.me = me;
    this.doorbells = doorbells;
  }

  /**
   * Requests the lock, and returns true if this thread has it. Otherwise the thread is queued, and must call again when
   * its doorbell rings. A request cannot be cancelled: if the lock is no longer needed, call end() as soon as request()
   * returns true.
   */
  request(): boolean {
    const { words, index } = this;
    if (!this.hasTicket) {
      this.ticket = Atomics.add(words, index + NEXT, 1);
      this.hasTicket = true;
      Atomics.store(words, index + SLOTS + (this.ticket & SLOT_MASK), this.me);
    }
    return this.mine();
  }

  /** Returns true if this thread has the lock. */
  mine(): boolean {
    return this.hasTicket && Atomics.load(this.words, this.index + SERVED) === this.ticket;
  }

  /** Returns true if this thread has the lock or is queued for it. */
  requested(): boolean {
    return this.hasTicket;
  }

  /** Releases the lock, which this thread must hold, and wakes the thread with the next ticket. */
  end(): void {
    if (!this.mine()) throw new Error(`thread ${this.me} releases a lock that it does not have`);
    const { words, index } = this;
    this.hasTicket = false;
    Atomics.store(words, index + SLOTS + (this.ticket & SLOT_MASK), 0);
    const served = (Atomics.add(words, index + SERVED, 1) + 1) | 0;
    const next = Atomics.load(words, index + SLOTS + (served & SLOT_MASK));
    if (next !== 0) this.doorbells[next]?.ring();
  }
}
