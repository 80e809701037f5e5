/**
 * The lock for work on the data set as a whole: rewriting the journal, switching it on or off, reloading it. Without it
 * a rewrite could name files of a data set that another thread has just replaced.
 *
 * Invariant 1: the lock is released even if the work fails, and no thread waits for it under a latch.
 */
import { PROCESS } from '../../storage/shard/shared-memory.ts';

/** What the lock is held for. 0 means that it is free. */
export const WORK = { rewrite: 1, journalSwitch: 2, reload: 3, renewal: 4, commitLog: 5, watch: 6 } as const;
export type Work = (typeof WORK)[keyof typeof WORK];

/** Tries to take the lock. Returns 0 if this thread has it now, otherwise the work of its holder. */
export function lockDataSet(process: Int32Array, work: Work): number {
  return Atomics.compareExchange(process, PROCESS.dataSetTurn, 0, work);
}

/** Returns the work of the lock's holder, or 0 if the lock is free. */
export function workUnderWay(process: Int32Array): number {
  return Atomics.load(process, PROCESS.dataSetTurn);
}

/** Releases the lock, which the caller must hold. */
export function unlockDataSet(process: Int32Array): void {
  Atomics.store(process, PROCESS.dataSetTurn, 0);
}
