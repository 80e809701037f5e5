/*
 * Latch priority: prevents starvation. An operation that has repeatedly failed to acquire all its latches requests the
 * process-wide priority, which one thread has at a time, and marks those latches as wanted. New operations then do not
 * acquire them. Priority is granted in FIFO order, as in a ticket lock.
 *
 * Layout (Int32Array words, LATCH_PRIORITY_WORDS in total; `index` is the first word, a multiple of 16):
 *
 *   word 0      next ticket (wraps)                    incremented by any thread
 *   word 1      ticket that has priority (wraps)       incremented by the thread with priority
 *   2..15       unused
 *   16..79      thread number of ticket t at t & 63    set when the ticket is taken, cleared when its priority ends
 *
 * New operations check the word `wanted` in each latch's own cache line (latch.ts, word 3), which usually costs one
 * plain read.
 *
 * Invariant 1: a thread has at most one ticket. There are at most 63 threads, so two live tickets never share a slot.
 * Invariant 2: a requesting thread writes its slot and then reads word 1; the thread with priority advances word 1 and
 *              then reads the slot. Both are sequentially consistent, so the next thread either sees that it has
 *              priority or is woken.
 * Invariant 3: only the thread with priority marks latches as wanted, and end() unmarks all of them.
 * Invariant 4: the thread with priority holds no latch while it waits. Only threads that read `wanted` before it was
 *              set, at most 62, can overtake it.
 *
 * Usage, in the one place where a thread queues its waiting operations:
 *   if (!priority.request()) wait for the doorbell
 *   priority.want(latches, n)
 *   if (!enqueueAll(latches, n, doorbell)) wait for the doorbell
 *   priority.end();  run the operation;  releaseAll(latches, n)
 */
import type { Doorbell } from './doorbell.ts';
import { type Latch, MAX_THREAD } from './latch.ts';

export const LATCH_PRIORITY_WORDS = 80;

const NEXT = 0;
const SERVED = 1;
const SLOTS = 16;
const SLOT_MASK = MAX_THREAD;

/** One thread's access to the latch priority, which one thread of the process has at a time. */
export class LatchPriority {
  private readonly words: Int32Array;
  private readonly index: number;
  private readonly me: number;
  private readonly doorbells: readonly Doorbell[];
  private readonly wanted: Latch[] = [];
  private ticket = 0;
  private hasTicket = false;

  /** `me` is this thread's number (1..63); `doorbells` are in order of thread numbers. */
  constructor(words: Int32Array, index: number, me: number, doorbells: readonly Doorbell[]) {
    if (!(me >= 1 && me <= MAX_THREAD)) throw new RangeError(`thread number ${me} is not in 1..${MAX_THREAD}`);
    if (index < 0 || index + LATCH_PRIORITY_WORDS > words.length)
      throw new RangeError(`no latch priority at word ${index}`);
    this.words = words;
    this.index = index;
    this.me = me;
    this.doorbells = doorbells;
  }

  /**
   * Requests priority, and returns true if this thread has it. Otherwise the thread is queued, and must call again when
   * its doorbell rings. A request cannot be cancelled: if priority is no longer needed, call end() as soon as request()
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

  /** Returns true if this thread has priority. */
  mine(): boolean {
    return this.hasTicket && Atomics.load(this.words, this.index + SERVED) === this.ticket;
  }

  /** Returns true if this thread has priority or is queued for it. */
  requested(): boolean {
    return this.hasTicket;
  }

  /**
   * Marks the first `count` of `latches` as wanted, so that other threads stop acquiring them until end(). Requires
   * priority. May be called again to mark more latches.
   */
  want(latches: readonly Latch[], count: number): void {
    if (!this.mine()) throw new Error(`thread ${this.me} marks latches without priority`);
    for (let i = 0; i < count; i++) {
      if (this.wanted.includes(latches[i])) continue;
      latches[i].want();
      this.wanted.push(latches[i]);
    }
  }

  /**
   * Unmarks the wanted latches, wakes the threads that were waiting for them, and passes priority to the next ticket.
   * Requires priority. Call it right after acquiring all latches (the release then wakes the waiting threads once), or
   * when abandoning the operation.
   */
  end(): void {
    if (!this.mine()) throw new Error(`thread ${this.me} ends a priority that it does not have`);
    const { words, index, wanted } = this;
    while (wanted.length > 0) wanted.pop()!.unwant();
    this.hasTicket = false;
    Atomics.store(words, index + SLOTS + (this.ticket & SLOT_MASK), 0);
    const served = (Atomics.add(words, index + SERVED, 1) + 1) | 0;
    const next = Atomics.load(words, index + SLOTS + (served & SLOT_MASK));
    if (next !== 0) this.doorbells[next].ring();
  }
}
