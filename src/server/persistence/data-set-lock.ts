/**
 * The lock that serializes operations on the data set as a whole: rewriting the journal, enabling or disabling it, and
 * reloading it. Without the lock, a rewrite could write manifests for files of a data set that another thread has just
 * replaced.
 *
 * Invariant 1: the lock is released even if the operation fails, and no thread waits for it while holding a latch.
 */
import { PROCESS } from '../../storage/shard/shared-memory.ts';

/** The operations that can hold the lock. The lock word stores one of these values, or 0 if the lock is free. */
export const WORK = { rewrite: 1, journalSwitch: 2, reload: 3, renewal: 4, commitLog: 5, watch: 6 } as const;
export type Work = (typeof WORK)[keyof typeof WORK];

/** Tries to acquire the lock without waiting. Returns 0 on success, otherwise the WORK value of the current holder. */
export function lockDataSet(process: Int32Array, work: Work): number {
  return Atomics.compareExchange(process, PROCESS.dataSetTurn, 0, work);
}

/** Returns the WORK value of the lock's holder, or 0 if the lock is free. */
export function dataSetLockHolder(process: Int32Array): number {
  return Atomics.load(process, PROCESS.dataSetTurn);
}

/** Releases the lock, which the caller must hold. */
export function unlockDataSet(process: Int32Array): void {
  Atomics.store(process, PROCESS.dataSetTurn, 0);
}
