/**
 * The samples of the last hour, so that the dashboard's charts are full when it opens. Worker 0 adds them, and any
 * worker reads them.
 *
 *   Int32 lock │ Int32 next row │ rows of Float64: the time, then MEASURES, with NaN for null
 */
import { lockWord, unlockWord } from '../../../native-free-shm/sync/word-lock.ts';
import { emptySample, MEASURES, type Sample, sampleBetween, sampleOf, type Totals } from './dashboard/load-sample.ts';
import { HISTORY_STEP_MS } from './http-memory.ts';

const HOUR_MS = 3_600_000;
const ROWS = HOUR_MS / HISTORY_STEP_MS;
const ROW_WORDS = 1 + MEASURES.length;
/** A longer interval between two samples is stored as a gap: the HTTP port was closed, or the clock was changed. */
const GAP_MS = 15 * HISTORY_STEP_MS;
const LOCK = 0;
const NEXT_ROW = 1;

/**
 * One worker's accessor for the ring buffer in `memory`. The first `add` only records the totals, and adds no sample.
 */
export class LoadHistory {
  private readonly i32: Int32Array;
  private readonly rows: Float64Array;
  private last: Totals | null = null;

  constructor(memory: SharedArrayBuffer) {
    this.i32 = new Int32Array(memory, 0, 2);
    this.rows = new Float64Array(memory, 8, ROWS * ROW_WORDS);
  }

  /** Stores a sample for the interval since the previous call, overwriting the oldest sample. */
  add(now: Totals): void {
    const { last, i32 } = this;
    this.last = now;
    if (last === null) return;
    const isGap = now.timeMs <= last.timeMs || now.timeMs - last.timeMs > GAP_MS;
    const sample = isGap ? emptySample(now.timeMs) : sampleBetween(last, now);
    const row = [sample.timeMs, ...MEASURES.map((name) => sample[name] ?? Number.NaN)];
    lockWord(i32, LOCK);
    this.rows.set(row, i32[NEXT_ROW] * ROW_WORDS);
    i32[NEXT_ROW] = (i32[NEXT_ROW] + 1) % ROWS;
    unlockWord(i32, LOCK);
  }

  /**
   * Returns the samples of the hour before `nowMs` (Unix ms), oldest first. If the clock was set back, omits the
   * samples taken before that.
   */
  read(nowMs: number): Sample[] {
    lockWord(this.i32, LOCK);
    const [rows, next] = [this.rows.slice(), this.i32[NEXT_ROW]];
    unlockWord(this.i32, LOCK);
    const samples: Sample[] = [];
    for (let age = 1; age <= ROWS; age++) {
      const at = ((next - age + ROWS) % ROWS) * ROW_WORDS;
      const timeMs = rows[at];
      if (timeMs < nowMs - HOUR_MS || timeMs >= (samples.at(-1)?.timeMs ?? nowMs + 1)) break;
      samples.push(sampleOf(timeMs, (index) => (Number.isNaN(rows[at + 1 + index]) ? null : rows[at + 1 + index])));
    }
    return samples.reverse();
  }
}
