/**
 * Computes the result of a range query for one series. Under the latch it only copies the compressed chunks of the
 * range. Decoding and aggregation then run in steps without a latch, and still see the series at one point in time.
 */
import { newArray, newPooledBuffer } from '../../../native-free-shm/available-memory.ts';
import { byteIndex, type Handle } from '../../../native-free-shm/memory/handle.ts';
import type { Budget } from '../../engine/api/budget.ts';
import { NO_LATCH, type Steps } from '../../engine/api/command-steps.ts';
import { Aggregate, type Aggregator, bucketEnd, bucketStart } from './aggregate.ts';
import { ALLOWED_BYTES_PER_SAMPLE, WORK_PER_SAMPLE } from './edited-series.ts';
import { CHUNK, CHUNK_HEADER_BYTES, ChunkReader, chunkBytes, type Sample, startChunk } from './gorilla.ts';
import type { Aggregation, RangeQuery } from './range-query.ts';
import type { Series } from './series-access.ts';

const FIRST_ROWS = 16;
const SAMPLES_PER_CHECK = 256;
const WORK_PER_VALUE = 16;
const CHUNK_ENDS = [
  [CHUNK.firstTimestamp, CHUNK.firstValue],
  [CHUNK.lastTimestamp, CHUNK.lastValue],
];

/**
 * Charges work, and returns true if the step should yield. Throws BudgetError if a command without steps needs too
 * much.
 */
export function mustPause(budget: Budget, work: number): boolean {
  budget.spend(work);
  return budget.needsPause();
}

/** Rows in ascending order of their timestamps. A row is a timestamp and `width` values. */
export class Rows {
  readonly width: number;
  count = 0;
  numbers = new Float64Array(0);
  private readonly budget: Budget;

  constructor(budget: Budget, width: number, capacity = FIRST_ROWS) {
    this.budget = budget;
    this.width = width;
    this.grow(capacity * (1 + width));
  }

  private grow(length: number): void {
    const old = this.numbers;
    this.budget.hold(8 * (length - old.length));
    this.numbers = newArray(Float64Array, length);
    this.numbers.set(old);
  }

  /** Makes room for `rows` more rows. Throws BudgetError if the command may not hold them. */
  reserve(rows: number): void {
    const rowLength = 1 + this.width;
    let { length } = this.numbers;
    while (length < (this.count + rows) * rowLength) length = 2 * length + rowLength;
    if (length > this.numbers.length) this.grow(length);
  }

  /** Adds a row, and returns the index of its first value in `numbers`. */
  add(timestamp: number): number {
    const at = this.count * (1 + this.width);
    if (at === this.numbers.length) this.reserve(1);
    this.count++;
    this.numbers[at] = timestamp;
    return at + 1;
  }

  timestampAt(row: number): number {
    return this.numbers[row * (1 + this.width)];
  }

  /** Returns the heap of the rows to the budget. */
  release(): void {
    this.budget.release(this.numbers.byteLength);
  }
}

/** A copy of the chunks of a range, and the nearest samples outside the range that are numbers and pass the filters. */
export interface RangeCopy {
  readonly chunks: DataView;
  readonly samples: number;
  /** The start of the range, or of the retention period if that is later. */
  readonly from: number;
  readonly before: Sample | null;
  readonly after: Sample | null;
}

/** Copies what a query needs from a latched series. `latest` is a sample after all stored ones, or null. */
export function copyRange(series: Series, query: RangeQuery, latest: Sample | null, budget: Budget): RangeCopy {
  const { ks, store, entry, root } = series;
  const from = Math.max(query.from, store.oldestRetained(root));
  const countRows = rowCounter(series, query, from);
  const chunks: Handle[] = [];
  let [samples, bytes] = [1, CHUNK_HEADER_BYTES];
  store.forEachChunk(root, from, query.to, query.isReverse, (chunk) => {
    chunks.push(chunk);
    samples += store.samplesIn(chunk);
    bytes += chunkBytes(store.viewOf(chunk), byteIndex(chunk));
    return countRows(chunk) < query.count;
  });
  budget.allowFor(ks.hashOf(entry), ALLOWED_BYTES_PER_SAMPLE * store.count(root));
  budget.spend(bytes / 8);
  budget.hold(bytes);
  const copy = newPooledBuffer(bytes);
  let at = 0;
  for (const chunk of query.isReverse ? chunks.reverse() : chunks)
    at += store.arena.bytesOf(chunk, chunkBytes(store.viewOf(chunk), byteIndex(chunk))).copy(copy, at);
  const view = new DataView(copy.buffer, copy.byteOffset, latest === null ? at : bytes);
  if (latest !== null) startChunk(view, at, latest.timestamp, latest.value);
  return { chunks: view, samples, from, ...neighboursOf(series, query, from, budget) };
}

/**
 * Returns a function that takes the chunks of a range in the query's order, and returns how many complete rows they are
 * certain to give so far. It reads only their headers, which have the first and the last sample.
 */
function rowCounter({ store }: Series, query: RangeQuery, from: number): (chunk: Handle) => number {
  const { aggregation } = query;
  let rows = -1;
  if (aggregation === null && !query.hasSampleFilter)
    // The first chunk may have no sample in the range.
    return (chunk) => (rows = rows < 0 ? 0 : rows + store.samplesIn(chunk));
  if (aggregation?.lists.some((list) => list.every((one) => one === 'countnan'))) return () => 0;
  // A bucket is complete once a sample of the next one has been seen.
  let lastBucket = -1;
  const count = (timestamp: number, value: number): void => {
    if (timestamp < from || timestamp > query.to || Number.isNaN(value) || !query.accepts(timestamp, value)) return;
    const bucket = aggregation === null ? timestamp : bucketEnd(aggregation, timestamp);
    if (bucket !== lastBucket) rows++;
    lastBucket = bucket;
  };
  const ends = query.isReverse ? CHUNK_ENDS.toReversed() : CHUNK_ENDS;
  return (chunk) => {
    for (const [timestamp, value] of ends) count(store.number(chunk, timestamp), store.number(chunk, value));
    return rows;
  };
}

function neighboursOf({ store, root }: Series, query: RangeQuery, from: number, budget: Budget) {
  const { aggregation, to } = query;
  const isNeeded = aggregation?.reportsEmpty || aggregation?.lists.some((list) => list.includes('twa'));
  if (!isNeeded || from > to) return { before: null, after: null };
  const accepts = (timestamp: number, value: number): boolean => {
    budget.spend(WORK_PER_SAMPLE);
    return !Number.isNaN(value) && query.accepts(timestamp, value);
  };
  return {
    before: store.findSample(root, store.oldestRetained(root), from - 1, true, accepts),
    after: store.findSample(root, to + 1, Number.POSITIVE_INFINITY, false, accepts),
  };
}

/** Iterates over the samples of a copy. */
class CopyReader extends ChunkReader {
  private readonly chunks: DataView;
  private nextAt = 0;

  constructor(chunks: DataView) {
    super();
    this.chunks = chunks;
  }

  override next(): boolean {
    if (super.next()) return true;
    const { chunks, nextAt } = this;
    if (nextAt === chunks.byteLength) return false;
    this.open(chunks, nextAt);
    this.nextAt += chunkBytes(chunks, nextAt);
    return super.next();
  }
}

/** Returns the rows of a query with these aggregators. Without an aggregation, each sample is a row. */
export function* rowsOf(copy: RangeCopy, query: RangeQuery, list: number, budget: Budget): Steps<Rows> {
  yield NO_LATCH;
  const { aggregation } = query;
  const rows =
    aggregation === null
      ? yield* sampleRows(copy, query, budget)
      : yield* new BucketRows(copy, query, aggregation, aggregation.lists[list], budget).compute();
  budget.release(copy.chunks.byteLength);
  return rows;
}

function* sampleRows({ chunks, samples, from }: RangeCopy, query: RangeQuery, budget: Budget): Steps<Rows> {
  const limit = query.isReverse ? samples : Math.min(samples, query.count);
  const rows = new Rows(budget, 1, query.hasSampleFilter ? FIRST_ROWS : limit);
  const reader = new CopyReader(chunks);
  for (let read = 1; rows.count < limit && reader.next() && reader.timestamp <= query.to; read++) {
    const { timestamp, value } = reader;
    if (timestamp >= from && query.accepts(timestamp, value)) {
      const at = rows.add(timestamp);
      rows.numbers[at] = value;
    }
    if (read % SAMPLES_PER_CHECK === 0 && mustPause(budget, SAMPLES_PER_CHECK * 2 * WORK_PER_SAMPLE)) yield NO_LATCH;
  }
  return rows;
}

/**
 * Aggregates the samples of a copy. With EMPTY, it reports each bucket of the range that has a sample both before and
 * after it.
 */
class BucketRows {
  private readonly copy: RangeCopy;
  private readonly query: RangeQuery;
  private readonly aggregation: Aggregation;
  private readonly aggregators: readonly Aggregator[];
  private readonly budget: Budget;
  private readonly reader: CopyReader;
  private readonly rows: Rows;
  private readonly bucket = new Aggregate();
  private readonly limit: number;
  /** The end of the open bucket, or -1 before the first. */
  private end = -1;
  /** The first sample after the open bucket, or null if there is none or it is NaN. */
  private next: Sample | null = null;

  constructor(
    copy: RangeCopy,
    query: RangeQuery,
    aggregation: Aggregation,
    list: readonly Aggregator[],
    budget: Budget,
  ) {
    this.copy = copy;
    this.query = query;
    this.aggregation = aggregation;
    this.aggregators = list;
    this.budget = budget;
    this.reader = new CopyReader(copy.chunks);
    this.rows = new Rows(budget, list.length);
    this.limit = query.isReverse ? Number.POSITIVE_INFINITY : query.count;
  }

  *compute(): Steps<Rows> {
    const { copy, query, reader, bucket, rows, budget } = this;
    const { reportsEmpty } = this.aggregation;
    bucket.follow(copy.before);
    if (reportsEmpty && copy.before !== null) this.open(copy.from);
    for (let read = 1; rows.count < this.limit && reader.next() && reader.timestamp <= query.to; read++) {
      const { timestamp, value } = reader;
      if (timestamp >= copy.from && query.accepts(timestamp, value)) {
        if (timestamp >= this.end) {
          this.next = Number.isNaN(value) ? null : { timestamp, value };
          this.close();
          if (reportsEmpty && this.end >= 0) yield* this.reportEmpty(bucketStart(this.aggregation, timestamp) - 1);
          this.open(timestamp);
        }
        bucket.add(timestamp, value);
      }
      if (read % SAMPLES_PER_CHECK === 0 && mustPause(budget, SAMPLES_PER_CHECK * 2 * WORK_PER_SAMPLE)) yield NO_LATCH;
    }
    this.next = copy.after;
    if (bucket.hasSamples('countall') || copy.after !== null) this.close();
    if (reportsEmpty && this.end >= 0 && copy.after !== null) yield* this.reportEmpty(query.to);
    return rows;
  }

  private open(timestamp: number): void {
    // As in Redis, `twa` does not interpolate across a bucket that has only NaN.
    if (this.bucket.count === 0 && this.bucket.nans > 0) this.bucket.lastAt = Number.NaN;
    this.bucket.open(Math.max(bucketStart(this.aggregation, timestamp), this.copy.from));
    this.end = bucketEnd(this.aggregation, timestamp);
  }

  private close(): void {
    const { aggregation, aggregators, bucket, rows } = this;
    if (this.end < 0 || rows.count >= this.limit) return;
    if (!aggregation.reportsEmpty && !aggregators.some((aggregator) => bucket.hasSamples(aggregator))) return;
    const end = Math.min(this.end, this.query.to);
    let at = rows.add(Math.min(bucketStart(aggregation, bucket.start) + aggregation.offset, Number.MAX_SAFE_INTEGER));
    for (const aggregator of aggregators) rows.numbers[at++] = bucket.result(aggregator, end, this.next);
    this.budget.spend(WORK_PER_VALUE * (1 + aggregators.length));
  }

  /** Reports the buckets after the one that was closed last, up to the one with the timestamp `last`. */
  private *reportEmpty(last: number): Steps {
    const { aggregation, query } = this;
    // A reverse query returns only its last COUNT rows, so it skips the earlier buckets of a long gap.
    if (query.isReverse)
      this.end = Math.max(this.end, bucketStart(aggregation, last) - query.count * aggregation.duration);
    // A gap can have trillions of buckets. Refuse it now, and not after the rows have filled the budget.
    this.rows.reserve(Math.min(Math.floor((last - this.end) / aggregation.duration), this.limit - this.rows.count));
    while (this.end <= last && this.rows.count < this.limit) {
      this.open(this.end);
      this.close();
      if (this.budget.needsPause()) yield NO_LATCH;
    }
  }
}

/**
 * Merges the rows of several series by timestamp. For each timestamp, calls `visit` for each series that has it, in the
 * order of `all`, and then `end`. `at` is the index of the row's first value.
 */
export function* mergeRows(
  all: readonly Rows[],
  budget: Budget,
  visit: (series: number, at: number) => void,
  end: (timestamp: number) => void,
): Steps {
  const positions = newArray(Int32Array, all.length);
  const headOf = (series: number): number =>
    series < all.length && positions[series] < all[series].count
      ? all[series].timestampAt(positions[series])
      : Number.POSITIVE_INFINITY;
  // A tournament tree: each node has the series with the earliest row below it, and ties go to the left.
  const leaves = 2 ** Math.ceil(Math.log2(all.length));
  const winners = newArray(Int32Array, 2 * leaves);
  const play = (node: number): void => {
    const [left, right] = [winners[2 * node], winners[2 * node + 1]];
    winners[node] = headOf(left) <= headOf(right) ? left : right;
  };
  for (let series = 0; series < leaves; series++) winners[leaves + series] = series;
  for (let node = leaves - 1; node > 0; node--) play(node);
  for (let timestamp = headOf(winners[1]); timestamp < Number.POSITIVE_INFINITY;) {
    const series = winners[1];
    visit(series, positions[series]++ * (1 + all[series].width) + 1);
    for (let node = (leaves + series) >> 1; node > 0; node >>= 1) play(node);
    if (headOf(winners[1]) !== timestamp) end(timestamp);
    timestamp = headOf(winners[1]);
    if (mustPause(budget, WORK_PER_VALUE * (1 + Math.log2(leaves)))) yield NO_LATCH;
  }
}
