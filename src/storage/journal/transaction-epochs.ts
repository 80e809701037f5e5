/**
 * Groups cross-shard transactions into *epochs*, as in Silo (Tu et al., SOSP 2013). A joint flush writes one epoch
 * (joint-flush.ts). At most two epochs are unwritten, the open one and a closed one, so an epoch is identified by its
 * parity, 0 or 1.
 *
 *   publisher   enterEpoch ─► publish all parts ─► leaveEpoch
 *   flusher     closeEpoch ─► write the parts ─► retireEpoch         under the lock GLOBAL.flush
 *
 * The protocol is a writer-reader phaser. Publishers never wait. A flusher waits only for publishers that entered
 * before it closed the epoch, regardless of how many enter later.
 *
 * Invariant: a publisher holds all its latches from `enterEpoch` on. So in each journal, all parts of the closed epoch
 *            precede all parts of the open epoch.
 */
import { GLOBAL } from './journal-memory.ts';

/** The result of `closeEpoch` while a transaction of the closed epoch is still being published. */
export const STILL_PUBLISHING = -1;
/** The counters advance by 2, because the low bit of GLOBAL.txBegun is the open epoch. They wrap around. */
const STEP = 2;

/** Begins the publication of a transaction, and returns its epoch. `words` is the array that GLOBAL indexes. */
export function enterEpoch(words: Int32Array): number {
  return Atomics.add(words, GLOBAL.txBegun, STEP) & 1;
}

/** Ends the publication of a transaction, after all its parts are visible. */
export function leaveEpoch(words: Int32Array, epoch: number): void {
  Atomics.add(words, GLOBAL.txEnded + epoch, STEP);
}

/** Closes the open epoch, unless a closed epoch is still unwritten. Returns the closed epoch, or STILL_PUBLISHING. */
export function closeEpoch(words: Int32Array): number {
  if (words[GLOBAL.hasClosedEpoch] === 0) {
    const next = (words[GLOBAL.txBegun] & 1) ^ 1;
    words[GLOBAL.txEnded + next] = next;
    words[GLOBAL.closedTxBegun] = Atomics.exchange(words, GLOBAL.txBegun, next);
    words[GLOBAL.hasClosedEpoch] = 1;
  }
  const begun = words[GLOBAL.closedTxBegun];
  const epoch = begun & 1;
  return Atomics.load(words, GLOBAL.txEnded + epoch) === begun ? epoch : STILL_PUBLISHING;
}

/** Marks the closed epoch as written, so that the next epoch can be closed. */
export function retireEpoch(words: Int32Array): void {
  words[GLOBAL.hasClosedEpoch] = 0;
}
