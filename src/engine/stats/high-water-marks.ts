/**
 * The highest reported value of each statistic whose source can decrease (rule "counters never decrease"). For example,
 * a rollback or a repeated read takes back counts that another thread may already have reported. Only readers use the
 * marks, so commands pay nothing for them.
 *
 *   Int32 lock | Float64: a mark for each of NAMES
 */
import { underWordLock } from '../../../native-free-shm/sync/word-lock.ts';

/** The statistics that CONFIG RESETSTAT resets. */
const RESETTABLE = ['keyspaceHits', 'keyspaceMisses', 'expiredKeys', 'expiredFields'] as const;
const NAMES = [...RESETTABLE, 'changes', 'freedObjects', 'exceededMs', 'usedBytes'] as const;

/** Allocates the shared marks. */
export function createHighWaterMarks(): SharedArrayBuffer {
  return new SharedArrayBuffer((1 + NAMES.length) * 8);
}

/** A thread's view of the shared marks. */
export class HighWaterMarks {
  private readonly lock: Int32Array;
  private readonly marks: Float64Array;

  constructor(memory: SharedArrayBuffer) {
    this.lock = new Int32Array(memory, 0, 1);
    this.marks = new Float64Array(memory, 8, NAMES.length);
  }

  /**
   * Raises a mark to the result of `read`, and returns the mark. `read` runs under the lock, so that a value from
   * before a reset cannot be stored after the reset.
   */
  raise(name: (typeof NAMES)[number], read: () => number): number {
    const at = NAMES.indexOf(name);
    return underWordLock(this.lock, 0, () => (this.marks[at] = Math.max(this.marks[at], read())));
  }

  /** Clears the marks for CONFIG RESETSTAT. Call it after the counters have been reset. */
  reset(): void {
    underWordLock(this.lock, 0, () => this.marks.fill(0, 0, RESETTABLE.length));
  }
}
