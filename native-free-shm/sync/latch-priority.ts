/*
 * Latch priority: prevents starvation. An operation that has repeatedly failed to acquire all its latches requests the
 * process-wide priority, which one thread has at a time, and marks those latches as wanted. New operations then do not
 * acquire them. Priority is granted in FIFO order, by a ticket lock.
 *
 * New operations check the word `wanted` in each latch's own cache line (latch.ts, word 3), which usually costs one
 * plain read.
 *
 * Invariant 1: only the thread with priority marks latches as wanted, and end() unmarks all of them.
 * Invariant 2: the thread with priority holds no latch while it waits. Only threads that read `wanted` before it was
 *              set, at most 62, can overtake it.
 *
 * Usage, in the one place where a thread queues its waiting operations:
 *   if (!priority.request()) wait for the doorbell
 *   priority.want(latches, n)
 *   if (!enqueueAll(latches, n, doorbell)) wait for the doorbell
 *   priority.end();  run the operation;  releaseAll(latches, n)
 */
import type { Latch } from './latch.ts';
import { TICKET_LOCK_WORDS, TicketLock } from './ticket-lock.ts';

export const LATCH_PRIORITY_WORDS = TICKET_LOCK_WORDS;

/** One thread's access to the latch priority, which one thread of the process has at a time. */
export class LatchPriority extends TicketLock {
  private readonly wanted: Latch[] = [];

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
  override end(): void {
    while (this.wanted.length > 0) this.wanted.pop()!.unwant();
    super.end();
  }
}
