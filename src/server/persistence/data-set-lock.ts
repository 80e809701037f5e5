/**
 * The lock for work on the data set as a whole: rewriting the journal, switching it on or off, reloading it. Without it a rewrite could
 * name files of a data set that another thread has just replaced.
 *
 * Invariant 1: the lock is released even if the work fails, and no thread waits for it under a latch.
 */
import { PROCESS } from '../../storage/shard/shared-memory.ts';

/** What the lock is held for; 0: it is free. */
export const WORK = { rewrite: 1, journalSwitch: 2, reload: 3, renewal: 4 } as const;
export type Work = (typeof WORK)[keyof typeof WORK];

/** Returns 0 if this thread has the lock now, else the work of its holder. */
export function lockDataSet(process: Int32Array, work: Work): number {
  return Atomics.compareExchange(process, PROCESS.dataSetTurn, 0, work);
}

/** The work of the lock's holder; 0: the lock is free. */
export function workUnderWay(process: Int32Array): number {
  return Atomics.load(process, PROCESS.dataSetTurn);
}

export function unlockDataSet(process: Int32Array): void {
  Atomics.store(process, PROCESS.dataSetTurn, 0);
}
