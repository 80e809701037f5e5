/**
 * The execution time and traffic of each hash slot, for CLUSTER SLOT-STATS. Only sampled commands are recorded, so a
 * single table and lock suffice for all workers.
 *
 *   Int32 lock | unused | Float64 for each slot: the numbers of SLOT_METRICS
 */
import { doublesOf, sparseBytes } from '../../../native-free-shm/shared-bytes.ts';
import { lockWord, underWordLock, unlockWord } from '../../../native-free-shm/sync/word-lock.ts';

export const SLOT_METRICS: readonly string[] = ['cpu-usec', 'network-bytes-in', 'network-bytes-out'];

/** Allocates the shared table. Its pages become resident only when samples are recorded. */
export function createSlotLoads(slots: number): SharedArrayBuffer {
  return sparseBytes((1 + slots * SLOT_METRICS.length) * 8);
}

/** A thread's view of the shared sums of each hash slot. Writes take the lock, reads do not. */
export class SlotLoads {
  private readonly lock: Int32Array;
  private readonly sums: Float64Array;

  constructor(memory: SharedArrayBuffer) {
    this.lock = new Int32Array(memory, 0, 1);
    this.sums = doublesOf(memory, 8);
  }

  add(slot: number, micros: number, bytesIn: number, bytesOut: number): void {
    const { sums } = this;
    const at = slot * SLOT_METRICS.length;
    lockWord(this.lock, 0);
    sums[at] += micros;
    sums[at + 1] += bytesIn;
    sums[at + 2] += bytesOut;
    unlockWord(this.lock, 0);
  }

  /** Returns a slot's rounded sum. `metric` is an index of SLOT_METRICS. */
  sum(slot: number, metric: number): number {
    return Math.round(this.sums[slot * SLOT_METRICS.length + metric]);
  }

  reset(): void {
    // Skip the fill if the table is all zeros, so that the pages of an unused table are not committed.
    if (this.sums.some((sum) => sum !== 0)) underWordLock(this.lock, 0, () => this.sums.fill(0));
  }
}
