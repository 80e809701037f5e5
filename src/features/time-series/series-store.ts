/**
 * Stores the time series of one shard. A series is a root block (series-root.ts) and a tree of compressed chunks
 * (gorilla.ts). Samples are appended to the last chunk in place. Any other change decodes one chunk and encodes it
 * again.
 *
 * Retention hides old samples at once, but frees only whole chunks. As in Redis, a longer retention period therefore
 * reveals the samples that are still stored.
 *
 * Invariant: the division into chunks depends only on the commands, and survives a save and a load. So all copies of a
 *            series store the same samples.
 */
import { newArray } from '../../../native-free-shm/available-memory.ts';
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import { byteIndex, type Handle, segmentOf } from '../../../native-free-shm/memory/handle.ts';
import type { BlockMover } from '../../../native-free-shm/tables/block-mover.ts';
import type { HalfSipHash } from '../../../native-free-shm/tables/half-siphash.ts';
import { OrderedTree } from '../../../native-free-shm/tables/ordered-tree.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import type { ValueKind } from '../../storage/types/value-kind.ts';
import {
  appendSample,
  CHUNK,
  CHUNK_HEADER_BYTES,
  ChunkReader,
  chunkBytes,
  hasRoom,
  MAX_CHUNK_SAMPLES,
  MAX_SAMPLE_BITS,
  MAX_STREAM_BYTES,
  replaceLastValue,
  type Sample,
  startChunk,
} from './gorilla.ts';
import { LabelIndex, type Labels } from './label-index.ts';
import { SeriesLinks } from './series-links.ts';
import {
  ROOT,
  ROOT_AT,
  ROOT_BYTES,
  readOptions,
  type SeriesOptions,
  TYPE_TIME_SERIES,
  UNCOMPRESSED_SAMPLE_BYTES,
  writeOptions,
} from './series-root.ts';

/** An upper bound on the bytes that `create` without labels, or `put`, allocates. */
export const MAX_CHANGE_BYTES = 64 * 1024;
/** The `lastTimestamp` of an empty series. */
export const NO_SAMPLE = -1;
const MAX_CHUNK_BYTES = CHUNK_HEADER_BYTES + MAX_STREAM_BYTES;
const FIRST_CHUNK_BYTES = 128;
/** The number of chunks beyond the retention period that one new sample frees at most. */
const CHUNKS_PER_TRIM = 4;
/** Upper bounds on the memory that a new sample takes, and that a new chunk takes in the tree. */
const BYTES_PER_SAMPLE = 128;
const TREE_BYTES_PER_CHUNK = 512;

/** The timestamps and values, in turn, of samples in ascending order. */
export type SamplePairs = ArrayLike<number>;

/** Receives samples in ascending order. */
export type SampleVisitor = (timestamp: number, value: number) => void;

/** The chunk that `insertChunks` is encoding. */
const encoded = Buffer.alloc(MAX_CHUNK_BYTES);
const encodedView = new DataView(encoded.buffer, encoded.byteOffset);
let decoded: Float64Array | null = null;

/** Returns this thread's buffer for the timestamps and values, in turn, of two chunks. */
export function sampleBuffer(): Float64Array {
  return (decoded ??= newArray(Float64Array, 4 * MAX_CHUNK_SAMPLES));
}

/** Returns the `SeriesStore` of this keyspace's shard. */
export function seriesStoreOf(ks: Keyspace): SeriesStore {
  return ks.values.kind(TYPE_TIME_SERIES) as SeriesStore;
}

/**
 * Operations on the time series in one arena. The caller must hold the shard's latch, and reserve memory and call
 * `sampleBuffer` before a change. Ranges of timestamps include both ends.
 */
export class SeriesStore implements ValueKind {
  readonly arena: Arena;
  readonly index: LabelIndex;
  readonly links: SeriesLinks;
  private readonly tree: OrderedTree;
  private readonly reader = new ChunkReader();

  constructor(arena: Arena, hasher: HalfSipHash, shared: Int32Array) {
    this.arena = arena;
    this.index = new LabelIndex(arena, hasher, shared);
    this.links = new SeriesLinks(arena, this.index);
    this.tree = new OrderedTree(arena, { compare: () => 0 });
  }

  viewOf(block: Handle): DataView {
    return this.arena.view[segmentOf(block)];
  }

  /** Returns the double at byte `offset` of a root or a chunk. */
  number(block: Handle, offset: number): number {
    return this.viewOf(block).getFloat64(byteIndex(block) + offset, true);
  }

  private addTo(root: Handle, offset: number, change: number): void {
    this.arena.willChange(root);
    this.viewOf(root).setFloat64(byteIndex(root) + offset, this.number(root, offset) + change, true);
  }

  // ---- options and labels

  /** Allocates an empty series, and returns its root. */
  create(options: SeriesOptions, labels: Labels): Handle {
    const root = this.arena.allocateZeroed(ROOT_BYTES);
    this.arena.setWord(root, ROOT.chunks, this.tree.create());
    this.setOptions(root, options);
    this.setLabels(root, labels);
    return root;
  }

  optionsOf(root: Handle): SeriesOptions {
    return readOptions(this.viewOf(root), byteIndex(root));
  }

  setOptions(root: Handle, options: SeriesOptions): void {
    this.arena.willChange(root);
    writeOptions(this.viewOf(root), byteIndex(root), options);
  }

  labelsOf(root: Handle): Labels {
    return this.index.labelsOf(this.arena.word(root, ROOT.labels));
  }

  /** Replaces the labels. If the series has a key, the caller must then call `afterLink`. */
  setLabels(root: Handle, labels: Labels): void {
    const block = this.index.add(labels);
    this.index.remove(this.arena.word(root, ROOT.labels));
    this.arena.changeWord(root, ROOT.labels, block);
  }

  // ---- reading samples

  /** Returns the timestamp of the oldest stored sample, or NO_SAMPLE. */
  firstTimestamp(root: Handle): number {
    return this.tree.first(this.arena.word(root, ROOT.chunks)) ? this.tree.key() : NO_SAMPLE;
  }

  lastTimestamp(root: Handle): number {
    const chunk = this.arena.word(root, ROOT.lastChunk);
    return chunk === 0 ? NO_SAMPLE : this.number(chunk, CHUNK.lastTimestamp);
  }

  /** Returns the newest value of a series that is not empty. */
  lastValue(root: Handle): number {
    return this.number(this.arena.word(root, ROOT.lastChunk), CHUNK.lastValue);
  }

  /** Returns the earliest timestamp within the retention period. */
  oldestRetained(root: Handle): number {
    const retention = this.number(root, ROOT_AT.retention);
    return retention === 0 ? 0 : Math.max(this.lastTimestamp(root) - retention, 0);
  }

  samplesIn(chunk: Handle): number {
    return this.arena.word(chunk, CHUNK.count / 4);
  }

  chunkCount(root: Handle): number {
    return this.tree.count(this.arena.word(root, ROOT.chunks));
  }

  /**
   * Moves the tree's cursor to the last chunk that begins at or before `timestamp`, or else to the first chunk. Returns
   * false if the series is empty.
   */
  private seekChunk(root: Handle, timestamp: number): boolean {
    const chunks = this.arena.word(root, ROOT.chunks);
    if (!this.tree.seek(chunks, timestamp, true)) return this.tree.last(chunks);
    this.tree.prev();
    return true;
  }

  /**
   * Visits the chunks that may have samples in a range, until `visit` returns false. `visit` must not look up other
   * chunks.
   */
  forEachChunk(root: Handle, from: number, to: number, isReverse: boolean, visit: (chunk: Handle) => boolean): void {
    const { tree } = this;
    for (let more = from <= to && this.seekChunk(root, isReverse ? to : from); more;) {
      const chunk = tree.entry();
      if (tree.key() > to) return;
      if (this.number(chunk, CHUNK.lastTimestamp) >= from ? !visit(chunk) : isReverse) return;
      more = isReverse ? tree.prev() : tree.next();
    }
  }

  private decode(chunk: Handle, from: number, to: number, visit: SampleVisitor, reader = this.reader): true {
    reader.open(this.viewOf(chunk), byteIndex(chunk));
    while (reader.next() && reader.timestamp <= to) if (reader.timestamp >= from) visit(reader.timestamp, reader.value);
    return true;
  }

  private chunksOf(root: Handle, from: number, to: number): Handle[] {
    const chunks: Handle[] = [];
    this.forEachChunk(root, from, to, false, (chunk) => chunks.push(chunk) > 0);
    return chunks;
  }

  /** Visits the stored samples in a range. `visit` may read other series. */
  forEachSample(root: Handle, from: number, to: number, visit: SampleVisitor): void {
    const reader = new ChunkReader();
    for (const chunk of this.chunksOf(root, from, to)) this.decode(chunk, from, to, visit, reader);
  }

  /** Returns the number of stored samples in a range. It decodes only the chunks at the ends of the range. */
  countRange(root: Handle, from: number, to: number): number {
    let samples = 0;
    this.forEachChunk(root, from, to, false, (chunk) => {
      if (!this.isWithin(chunk, from, to)) return this.decode(chunk, from, to, () => samples++);
      samples += this.samplesIn(chunk);
      return true;
    });
    return samples;
  }

  private isWithin(chunk: Handle, from: number, to: number): boolean {
    return this.number(chunk, CHUNK.firstTimestamp) >= from && this.number(chunk, CHUNK.lastTimestamp) <= to;
  }

  /** Returns the first stored sample in a range that `accepts` accepts, or with `isReverse` the last, or null. */
  findSample(
    root: Handle,
    from: number,
    to: number,
    isReverse: boolean,
    accepts: (timestamp: number, value: number) => boolean = () => true,
  ): Sample | null {
    let [foundAt, foundValue] = [NO_SAMPLE, 0];
    const visit: SampleVisitor = (timestamp, value) => {
      if ((!isReverse && foundAt !== NO_SAMPLE) || !accepts(timestamp, value)) return;
      foundAt = timestamp;
      foundValue = value;
    };
    this.forEachChunk(root, from, to, isReverse, (chunk) => this.decode(chunk, from, to, visit) && foundAt < 0);
    return foundAt === NO_SAMPLE ? null : { timestamp: foundAt, value: foundValue };
  }

  // ---- changing samples

  /** Adds a sample, or replaces the value of the sample with this timestamp. */
  put(root: Handle, timestamp: number, value: number): void {
    const last = this.lastTimestamp(root);
    if (timestamp > last) this.append(root, timestamp, value);
    else if (timestamp < last) this.upsert(root, [timestamp, value], 0, 2);
    else {
      const chunk = this.writableLastChunk(root);
      replaceLastValue(this.viewOf(chunk), byteIndex(chunk), value);
    }
  }

  /** Works like `put` for each sample, but encodes each chunk once. Reserve `costOf` before. */
  putAll(root: Handle, samples: SamplePairs): void {
    const last = this.lastTimestamp(root);
    let [at, end] = [0, 0];
    while (end < samples.length && samples[end] < last) end += 2;
    while (at < end) at = this.upsert(root, samples, at, end);
    for (; at < samples.length; at += 2) this.put(root, samples[at], samples[at + 1]);
  }

  /**
   * Returns upper bounds on the bytes that a change allocates, and on the samples that it encodes again. The change
   * concerns every `step`th of `timestamps`, which ascend.
   */
  costOf(root: Handle, timestamps: ArrayLike<number>, step: number): { bytes: number; samples: number } {
    const last = this.lastTimestamp(root);
    let [bytes, samples] = [(BYTES_PER_SAMPLE * timestamps.length) / step, 0];
    for (let at = 0, previous: Handle = 0; at < timestamps.length && last !== NO_SAMPLE; at += step) {
      const isLate = timestamps[at] < last;
      if (isLate) this.seekChunk(root, timestamps[at]);
      const chunk = isLate ? this.tree.entry() : this.arena.word(root, ROOT.lastChunk);
      if (chunk === previous) continue;
      bytes += 2 * this.arena.blockBytes(chunk) + TREE_BYTES_PER_CHUNK;
      if (isLate) samples += this.samplesIn(chunk);
      previous = chunk;
    }
    return { bytes, samples };
  }

  private append(root: Handle, timestamp: number, value: number): void {
    const { arena } = this;
    let chunk = arena.word(root, ROOT.lastChunk);
    if (chunk === 0 || this.isFull(root, chunk)) {
      chunk = arena.allocate(FIRST_CHUNK_BYTES);
      startChunk(this.viewOf(chunk), byteIndex(chunk), timestamp, value);
      this.addChunk(root, chunk);
    } else {
      chunk = this.writableLastChunk(root);
      appendSample(this.viewOf(chunk), byteIndex(chunk), timestamp, value);
      this.addTo(root, ROOT_AT.samples, 1);
    }
    if (this.number(root, ROOT_AT.retention) !== 0) this.trim(root);
  }

  private isFull(root: Handle, chunk: Handle): boolean {
    const { chunkSize, isUncompressed } = this.optionsOf(root);
    if (isUncompressed && (this.samplesIn(chunk) + 1) * UNCOMPRESSED_SAMPLE_BYTES > chunkSize) return true;
    const streamBytes = isUncompressed ? MAX_STREAM_BYTES : Math.min(chunkSize, MAX_STREAM_BYTES);
    return !hasRoom(this.viewOf(chunk), byteIndex(chunk), streamBytes);
  }

  /** Announces a change of the last chunk, and first doubles its block if another sample might not fit. */
  private writableLastChunk(root: Handle): Handle {
    const { arena } = this;
    const chunk = arena.word(root, ROOT.lastChunk);
    const capacity = arena.blockBytes(chunk);
    if (capacity >= MAX_CHUNK_BYTES || chunkBytes(this.viewOf(chunk), byteIndex(chunk), MAX_SAMPLE_BITS) <= capacity) {
      arena.willChange(chunk);
      return chunk;
    }
    const larger = arena.allocate(Math.min(2 * capacity, MAX_CHUNK_BYTES));
    arena.bytesOf(chunk, capacity).copy(arena.bytesOf(larger, capacity));
    this.removeChunk(root, chunk);
    this.addChunk(root, larger);
    return larger;
  }

  private addChunk(root: Handle, chunk: Handle): void {
    this.tree.insert(this.arena.word(root, ROOT.chunks), this.number(chunk, CHUNK.firstTimestamp), chunk);
    this.countChunk(root, chunk, 1);
  }

  private removeChunk(root: Handle, chunk: Handle): void {
    this.tree.remove(this.arena.word(root, ROOT.chunks), this.number(chunk, CHUNK.firstTimestamp));
    this.countChunk(root, chunk, -1);
    this.arena.release(chunk);
  }

  private countChunk(root: Handle, chunk: Handle, sign: number): void {
    this.addTo(root, ROOT_AT.samples, sign * this.samplesIn(chunk));
    this.addTo(root, ROOT_AT.chunkBytes, sign * this.arena.blockBytes(chunk));
    this.findLastChunk(root);
  }

  private findLastChunk(root: Handle): void {
    const { arena, tree } = this;
    const chunk = tree.last(arena.word(root, ROOT.chunks)) ? tree.entry() : 0;
    if (chunk !== arena.word(root, ROOT.lastChunk)) arena.changeWord(root, ROOT.lastChunk, chunk);
  }

  private trim(root: Handle): void {
    const oldest = this.oldestRetained(root);
    for (let left = CHUNKS_PER_TRIM; left > 0; left--) {
      this.tree.first(this.arena.word(root, ROOT.chunks));
      if (this.number(this.tree.entry(), CHUNK.lastTimestamp) >= oldest) return;
      const chunk = this.tree.entry();
      for (const rule of this.links.rulesOf(root)) {
        this.reader.open(this.viewOf(chunk), byteIndex(chunk));
        this.links.rememberFreed(rule, this.reader);
      }
      this.removeChunk(root, chunk);
    }
  }

  /**
   * Merges samples from index `at` on into the chunk to which the first belongs, and returns the index after the last
   * that it has taken. Those before `end` must precede the newest sample. A full chunk that grows is split in the
   * middle.
   */
  private upsert(root: Handle, samples: SamplePairs, at: number, end: number): number {
    const { tree, reader } = this;
    this.seekChunk(root, samples[at]);
    const chunk = tree.entry();
    const nextChunkAt = tree.next() ? tree.key() : Number.POSITIVE_INFINITY;
    const [wasFull, before] = [this.isFull(root, chunk), this.samplesIn(chunk)];
    const merged = sampleBuffer();
    let count = 0;
    end = Math.min(end, at + 2 * MAX_CHUNK_SAMPLES);
    reader.open(this.viewOf(chunk), byteIndex(chunk));
    for (let hasStored = reader.next(); ; count++) {
      const timestamp = at < end && samples[at] < nextChunkAt ? samples[at] : Number.POSITIVE_INFINITY;
      if (!hasStored && timestamp === Number.POSITIVE_INFINITY) break;
      const isStored = hasStored && reader.timestamp < timestamp;
      merged[2 * count] = isStored ? reader.timestamp : timestamp;
      merged[2 * count + 1] = isStored ? reader.value : samples[at + 1];
      if (!isStored) at += 2;
      if (hasStored && reader.timestamp <= timestamp) hasStored = reader.next();
    }
    this.removeChunk(root, chunk);
    const middle = wasFull && count > before ? count >> 1 : 0;
    this.insertChunks(root, 0, middle);
    this.insertChunks(root, middle, count);
    return at;
  }

  /**
   * Stores the samples [first, end) of `sampleBuffer` in new chunks, each as long as possible. They must ascend, and
   * no existing chunk may overlap them.
   */
  insertChunks(root: Handle, first: number, end: number): void {
    const samples = sampleBuffer();
    for (let i = first; i < end;) {
      startChunk(encodedView, 0, samples[2 * i], samples[2 * i + 1]);
      for (i++; i < end && hasRoom(encodedView, 0, MAX_STREAM_BYTES); i++)
        appendSample(encodedView, 0, samples[2 * i], samples[2 * i + 1]);
      const bytes = chunkBytes(encodedView, 0);
      const chunk = this.arena.allocate(bytes);
      encoded.copy(this.arena.bytesOf(chunk, bytes), 0, 0, bytes);
      this.addChunk(root, chunk);
    }
  }

  /**
   * Deletes the stored samples in ranges, and encodes each chunk once. `ranges` has their first and last timestamps in
   * ascending order. Reserve `costOf` before.
   */
  deleteRanges(root: Handle, ranges: ArrayLike<number>): void {
    const kept = sampleBuffer();
    let at = 0;
    const skipRangesBefore = (timestamp: number): void => {
      while (at < ranges.length && ranges[at + 1] < timestamp) at += 2;
    };
    for (const chunk of this.chunksOf(root, ranges[0], ranges[ranges.length - 1])) {
      skipRangesBefore(this.number(chunk, CHUNK.firstTimestamp));
      if (ranges[at] > this.number(chunk, CHUNK.lastTimestamp)) continue;
      let count = 0;
      if (!this.isWithin(chunk, ranges[at], ranges[at + 1]))
        this.decode(chunk, 0, Number.POSITIVE_INFINITY, (timestamp, value) => {
          skipRangesBefore(timestamp);
          if (at < ranges.length && timestamp >= ranges[at]) return;
          kept[2 * count] = timestamp;
          kept[2 * count++ + 1] = value;
        });
      this.removeChunk(root, chunk);
      this.insertChunks(root, 0, count);
    }
  }

  // ---- the ValueKind interface, used by the keyspace

  encodingName(): string {
    return 'raw';
  }

  /** Returns the number of stored samples, including those beyond the retention period. */
  count(root: Handle): number {
    return this.number(root, ROOT_AT.samples);
  }

  afterLink(root: Handle, keyHash: number): void {
    this.index.setKeyHash(this.arena.word(root, ROOT.labels), keyHash);
  }

  /** The postings in the index are not included, because all series share their tree. */
  memoryBytes(root: Handle): number {
    const { arena } = this;
    const labels = arena.word(root, ROOT.labels);
    const chunks = this.tree.bytes(arena.word(root, ROOT.chunks)) + this.number(root, ROOT_AT.chunkBytes);
    return ROOT_BYTES + chunks + (labels === 0 ? 0 : arena.blockBytes(labels)) + this.links.memoryBytes(root);
  }

  freeEffort(root: Handle): number {
    return this.chunkCount(root);
  }

  releaseStep(root: Handle, _encoding: number, budget: number): boolean {
    const { arena } = this;
    this.setLabels(root, []);
    this.links.clear(root);
    for (; budget > 0 && this.chunkCount(root) > 0; budget--) this.removeChunk(root, arena.word(root, ROOT.lastChunk));
    if (this.chunkCount(root) > 0) return true;
    this.tree.releaseStep(arena.word(root, ROOT.chunks), Number.POSITIVE_INFINITY);
    arena.release(root);
    return false;
  }

  /** Relocates the blocks of a series. Returns true if work remains for another step. */
  defragment(root: Handle, mover: BlockMover): boolean {
    const { arena } = this;
    const labels = this.index.defragment(arena.word(root, ROOT.labels), mover);
    if (labels !== arena.word(root, ROOT.labels)) arena.changeWord(root, ROOT.labels, labels);
    this.links.defragment(root, mover);
    const hasMore = mover.moveTree(this.tree, mover.moveAt(root, ROOT.chunks), mover.move);
    this.findLastChunk(root);
    return hasMore;
  }
}
