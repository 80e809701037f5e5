/** Reads a series as it will be after a change, so that a command can compute all its effects before it begins. */

import { byteIndex, type Handle } from '../../../native-free-shm/memory/handle.ts';
import type { Budget } from '../../engine/api/budget.ts';
import { reused } from '../../env/module-state.ts';
import { ChunkReader, type Sample } from './gorilla.ts';
import type { Series } from './series-access.ts';
import { NO_SAMPLE, type SamplePairs, sampleBuffer } from './series-store.ts';

/** The work of decoding a sample, and the bytes as which a sample counts for the work allowance (budget.ts). */
export const WORK_PER_SAMPLE = 4;
export const ALLOWED_BYTES_PER_SAMPLE = 8;
const WORK_PER_SCAN = 32;

/** Receives a sample, and returns false to end the scan. */
type Scanner = (timestamp: number, value: number) => boolean;

const reader = reused(new ChunkReader());

/** Returns the number of the first `count` samples whose timestamp is less than `timestamp`. */
export function countBefore(samples: SamplePairs, timestamp: number, count = samples.length / 2): number {
  let [low, high] = [0, count];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (samples[2 * middle] < timestamp) low = middle + 1;
    else high = middle;
  }
  return low;
}

/**
 * The stored samples of a series, with `edits` and without the range `deleted`. It keeps one decoded chunk in
 * `sampleBuffer`, so reading in ascending order decodes each chunk about once, and nothing else may use that buffer
 * between two reads. All reads charge the budget, and throw BudgetError.
 */
export class EditedSeries {
  /** The samples that are added or replaced. */
  edits: SamplePairs = [];
  deleted: readonly [from: number, to: number] | null = null;
  private readonly series: Series;
  private readonly budget: Budget;
  private decodedChunk: Handle = 0;

  constructor(series: Series, budget: Budget) {
    this.series = series;
    this.budget = budget;
    budget.allowFor(series.ks.hashOf(series.entry), ALLOWED_BYTES_PER_SAMPLE * series.store.count(series.root));
  }

  /** Returns the value that is stored for this timestamp before the change, or undefined. */
  storedValue(timestamp: number): number | undefined {
    const { store, root } = this.series;
    if (timestamp === store.lastTimestamp(root)) return store.lastValue(root);
    let found: number | undefined;
    this.scanChunks(timestamp, timestamp, false, (_, value) => {
      found = value;
      return false;
    });
    return found;
  }

  /** Returns true if a sample in this range is stored before the change. */
  hasStored(from: number, to: number): boolean {
    return !this.scanChunks(from, to, false, () => false);
  }

  /** Returns true if an edit in this range replaces a stored NaN. */
  replacesNan(from: number, to: number): boolean {
    const { edits } = this;
    for (let at = 2 * countBefore(edits, from); at < edits.length && edits[at] <= to; at += 2)
      if (Number.isNaN(this.storedValue(edits[at]))) return true;
    return false;
  }

  /** Visits the samples in a range in ascending order. `visit` must not read the series. */
  forEach(from: number, to: number, visit: (timestamp: number, value: number) => void): void {
    this.scan(from, to, false, (timestamp, value) => {
      visit(timestamp, value);
      return true;
    });
  }

  /** Returns the first sample in a range, or with `isReverse` the last, or null. `needsNumber` skips NaN. */
  find(from: number, to: number, isReverse: boolean, needsNumber = false): Sample | null {
    let [foundAt, foundValue] = [NO_SAMPLE, 0];
    this.scan(from, to, isReverse, (timestamp, value) => {
      if (needsNumber && Number.isNaN(value)) return true;
      foundAt = timestamp;
      foundValue = value;
      return false;
    });
    return foundAt === NO_SAMPLE ? null : { timestamp: foundAt, value: foundValue };
  }

  private scan(from: number, to: number, isReverse: boolean, visit: Scanner): void {
    const { edits, deleted } = this;
    if (deleted !== null) {
      const ranges = [
        [from, Math.min(to, deleted[0] - 1)],
        [Math.max(from, deleted[1] + 1), to],
      ];
      (isReverse ? ranges.reverse() : ranges).every(([start, end]) => this.scanChunks(start, end, isReverse, visit));
      return;
    }
    const [first, end] = [countBefore(edits, from), countBefore(edits, Math.max(from, to + 1))];
    const step = isReverse ? -1 : 1;
    let next = isReverse ? end - 1 : first;
    let editedAt = NO_SAMPLE;
    const visitEditsUpTo = (timestamp: number): boolean => {
      for (; next >= first && next < end && step * edits[2 * next] <= step * timestamp; next += step)
        if (!visit((editedAt = edits[2 * next]), edits[2 * next + 1])) return false;
      return true;
    };
    const visitStored: Scanner = (timestamp, value) =>
      visitEditsUpTo(timestamp) && (timestamp === editedAt || visit(timestamp, value));
    if (this.scanChunks(from, to, isReverse, visitStored)) visitEditsUpTo(isReverse ? from : to);
  }

  /** Visits the stored samples in a range. Returns false if `visit` has ended the scan. */
  private scanChunks(from: number, to: number, isReverse: boolean, visit: Scanner): boolean {
    const { store, root } = this.series;
    let goesOn = true;
    this.budget.spend(WORK_PER_SCAN);
    store.forEachChunk(root, from, to, isReverse, (chunk) => {
      const samples = this.decode(chunk);
      const count = store.samplesIn(chunk);
      const [first, end] = [countBefore(samples, from, count), countBefore(samples, to + 1, count)];
      let visited = 0;
      for (; goesOn && visited < end - first; visited++) {
        const at = 2 * (isReverse ? end - 1 - visited : first + visited);
        goesOn = visit(samples[at], samples[at + 1]);
      }
      this.budget.spend(visited);
      return goesOn;
    });
    return goesOn;
  }

  private decode(chunk: Handle): Float64Array {
    const { store } = this.series;
    const samples = sampleBuffer();
    if (chunk === this.decodedChunk) return samples;
    this.budget.spend(WORK_PER_SAMPLE * store.samplesIn(chunk));
    reader.open(store.viewOf(chunk), byteIndex(chunk));
    for (let at = 0; reader.next(); at += 2) {
      samples[at] = reader.timestamp;
      samples[at + 1] = reader.value;
    }
    this.decodedChunk = chunk;
    return samples;
  }
}
