/**
 * Groups operations into *epochs*, as in Silo (Tu et al., SOSP 2013). A joint flush writes one epoch (joint-flush.ts).
 * At most two epochs are unwritten, the open one and a closed one, so an epoch is identified by its parity, 0 or 1.
 *
 *   publisher   enterEpoch ─► publish records in any shards ─► leaveEpoch
 *   flusher     closeEpoch ─► write the records ─► retireEpoch              under the lock GLOBAL.flush
 *
 * The protocol is a writer-reader phaser. Publishers never wait. A flusher waits only for publishers that entered
 * before it closed the epoch, regardless of how many enter later.
 *
 * Invariant: a publisher enters while it holds all its latches, or while it takes their tickets. So an operation is in
 *            no earlier epoch than the operations that it follows, and in each journal all records of the closed epoch
 *            precede all records of the open epoch.
 */
import type { Scheduler } from '../../../native-free-shm/sync/scheduler.ts';
import { GLOBAL } from './journal-memory.ts';

/** The epoch of an operation that has not entered one. */
export const NO_EPOCH = -1;
/** The result of `closeEpoch` while an operation of the closed epoch has not left it. */
export const STILL_PUBLISHING = -1;
/** The bit of GLOBAL.epochLeft that is set while a thread waits for the publishers. */
const AWAITED = 2;
/** The counters advance by 4, because their low bits are the epoch and AWAITED. They wrap around. */
const STEP = 4;

/** Enters the open epoch, and returns it. `words` is the array that GLOBAL indexes. */
export function enterEpoch(words: Int32Array): number {
  return Atomics.add(words, GLOBAL.epochEntered, STEP) & 1;
}

/** Leaves an epoch, after all records of the operation have been published. */
export function leaveEpoch(words: Int32Array, epoch: number): void {
  const left = GLOBAL.epochLeft + epoch;
  if ((Atomics.add(words, left, STEP) & AWAITED) !== 0) Atomics.notify(words, left);
}

/** Returns the epoch that `enterEpoch` would enter now. */
export function openEpoch(words: Int32Array): number {
  return Atomics.load(words, GLOBAL.epochEntered) & 1;
}

/** Closes the open epoch, unless a closed epoch is still unwritten. Returns the closed epoch, or STILL_PUBLISHING. */
export function closeEpoch(words: Int32Array): number {
  if (words[GLOBAL.hasClosedEpoch] === 0) {
    const next = (words[GLOBAL.epochEntered] & 1) ^ 1;
    words[GLOBAL.epochLeft + next] = next;
    words[GLOBAL.closedEntered] = Atomics.exchange(words, GLOBAL.epochEntered, next);
    words[GLOBAL.hasClosedEpoch] = 1;
  }
  const entered = words[GLOBAL.closedEntered];
  const epoch = entered & 1;
  return (Atomics.load(words, GLOBAL.epochLeft + epoch) & ~AWAITED) === entered ? epoch : STILL_PUBLISHING;
}

/**
 * Returns a promise that resolves when the next publisher leaves the closed epoch, or null if none is left in it. The
 * caller must hold GLOBAL.flush.
 */
export function whenPublisherLeaves(
  words: Int32Array,
  scheduler: Pick<Scheduler, 'waitAsync'>,
): Promise<unknown> | null {
  if (words[GLOBAL.hasClosedEpoch] === 0) return null;
  const entered = words[GLOBAL.closedEntered];
  const index = GLOBAL.epochLeft + (entered & 1);
  const left = Atomics.or(words, index, AWAITED) & ~AWAITED;
  return left === entered ? null : scheduler.waitAsync(words, index, left | AWAITED);
}

/** Marks the closed epoch as written, so that the next epoch can be closed. */
export function retireEpoch(words: Int32Array): void {
  words[GLOBAL.hasClosedEpoch] = 0;
}
