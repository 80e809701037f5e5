/**
 * The DataType of time series. RDB files and DUMP payloads have the format of RedisTimeSeries 8.10:
 *
 *   | module id | key | retention | chunk size | encoding | last timestamp | last value | samples | duplicate policy |
 *   | 0, or 1 and the source's key | IGNORE time | IGNORE value | labels, each name and value | rules, each rule |
 *   | chunks, each chunk | end mark |
 *
 *   rule           | destination | duration | alignment | aggregator | start of the open bucket | … (saved-buckets.ts) |
 *   compressed     | size | samples | bits | first value | first timestamp | last timestamp | last delta | last value |
 *                  | leading zeros | trailing zeros | bit stream (gorilla.ts) |
 *   uncompressed   | first timestamp | samples | size | for each sample: timestamp and value, 8 bytes each |
 *
 * Redis omits the source and the rules from DUMP payloads. Skein keeps them, because its own records contain payloads.
 */
import { newBuffer, newPooledBuffer } from '../../../native-free-shm/available-memory.ts';
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { BlockView } from '../../../native-free-shm/snapshots/block-view.ts';
import { TreeWalk } from '../../../native-free-shm/tables/tree-walk.ts';
import type { DataType, KeyRange, StructureWriter, ValueSink } from '../../storage/keyspace/data-type.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import {
  expectPart,
  moduleReaders,
  readBigPart,
  readDoublePart,
  readNumberPart,
  readStringPart,
  throwUnsupportedModuleValue,
  writeBigPart,
  writeDoublePart,
  writeNumberPart,
  writeStringPart,
} from '../../storage/keyspace/rdb/module-values.ts';
import { MODULE_PART } from '../../storage/keyspace/rdb/rdb-foreign-values.ts';
import { RDB_TYPE } from '../../storage/keyspace/rdb/rdb-types.ts';
import { moduleId } from '../../storage/keyspace/rdb/rdb-unknown.ts';
import { mixInto } from '../../storage/keyspace/value-digest.ts';
import { DamagedRdbError, type RdbReader } from '../../storage/types/encodings/rdb-reader.ts';
import type { RdbWriter } from '../../storage/types/encodings/rdb-writer.ts';
import { AGGREGATORS, Aggregate } from './aggregate.ts';
import {
  bitsOf,
  CHUNK,
  CHUNK_HEADER_BYTES,
  ChunkReader,
  EMPTY_WINDOW,
  MAX_CHUNK_SAMPLES,
  MAX_SAMPLE_BITS,
  type Sample,
} from './gorilla.ts';
import { areWithinLimits, decodeLabels, MAX_LABEL_BYTES, MAX_LABELS } from './label-index.ts';
import type { RuleState } from './rule-state.ts';
import {
  inferState,
  isStateRuleName,
  readOpenBucket,
  stateOfName,
  stateRuleName,
  writeOpenBucket,
} from './saved-buckets.ts';
import { findSeparatedRule } from './separated-rules.ts';
import { LinkReader, MAX_LINKED_KEY_BYTES, MAX_RULES, type RuleDefinition } from './series-links.ts';
import {
  isChunkSize,
  MAX_CHUNK_SIZE,
  POLICIES,
  ROOT,
  ROOT_AT,
  readOptions,
  type SeriesOptions,
  TYPE_TIME_SERIES,
  UNCOMPRESSED_SAMPLE_BYTES,
} from './series-root.ts';
import { MAX_CHANGE_BYTES, SeriesStore, sampleBuffer, seriesStoreOf } from './series-store.ts';

const NAME = 'TSDB-TYPE';
const MODULE_ID = moduleId(NAME, 9);
const ENCODING = { uncompressed: 1, compressed: 2 } as const;
/** Serializing one chunk counts as this many elements against the step budget. */
const ELEMENTS_PER_CHUNK = 16;
/** Redis lets a chunk grow a little beyond its size when a sample is inserted. */
const MAX_SAVED_CHUNK_BYTES = 2 * MAX_CHUNK_SIZE;
/** The bytes that a ChunkReader may read beyond the end of a corrupt bit stream. */
const STREAM_PADDING_BYTES = 32;
const MAX_PADDED_BYTES = 4096;
const SAMPLES_PER_DIGEST = 4096;

export const TIME_SERIES_TYPE: DataType = {
  id: TYPE_TIME_SERIES,
  name: NAME,
  open: (arena, hasher, _limits, shared) => new SeriesStore(arena, hasher, shared),
  writer: (blocks, out) => new SeriesWriter(blocks, out),
  ...moduleReaders(MODULE_ID, readSeries),
  copy: () => 'whole',
  payloadBytes: (ks, root) => payloadBytes(seriesStoreOf(ks), root),
  digest: (digest, ks, h) => digestSeries(digest, ks, ks.structure(h)),
  findSeparatedLink: findSeparatedRule,
  linkedKeys(ks, root) {
    const { links } = seriesStoreOf(ks);
    return links.rulesOf(root).map((rule) => links.destinationOf(rule));
  },
  defragment: (ks, root, _encoding, mover) => seriesStoreOf(ks).defragment(root, mover),
};

// ---- writing

/** Implements DataType.payloadBytes. Each chunk is padded, and an uncompressed series is compressed in memory. */
function payloadBytes(store: SeriesStore, root: Handle): number {
  const samplesBytes = store.optionsOf(root).isUncompressed ? store.count(root) * UNCOMPRESSED_SAMPLE_BYTES : 0;
  const stateRuleBytes = store.links.rulesOf(root).length * MAX_LINKED_KEY_BYTES;
  return store.memoryBytes(root) + stateRuleBytes + (store.chunkCount(root) + 1) * MAX_PADDED_BYTES + samplesBytes;
}

class SeriesWriter implements StructureWriter {
  private readonly blocks: BlockView;
  private readonly links: LinkReader;
  private readonly chunks: TreeWalk;
  private readonly out: RdbWriter;
  private readonly reader = new ChunkReader();
  private options!: SeriesOptions;
  private padded: Buffer = Buffer.alloc(0);

  constructor(blocks: BlockView, out: RdbWriter) {
    this.blocks = blocks.another();
    this.links = new LinkReader(blocks.another());
    this.chunks = new TreeWalk(blocks.another());
    this.out = out;
  }

  rdbType(): number {
    return RDB_TYPE.moduleValue;
  }

  private number(block: Handle, offset: number): number {
    this.blocks.open(block);
    return this.blocks.view.getFloat64(this.blocks.byte + offset, true);
  }

  private writeNumbers(...numbers: number[]): void {
    for (const number of numbers) writeNumberPart(this.out, number);
  }

  private writeText(text: string): void {
    writeStringPart(this.out, Buffer.from(text, 'latin1'));
  }

  begin(root: Handle, _encoding: number, _dialect: unknown, key: KeyRange | null): boolean {
    const { blocks, out } = this;
    out.bigLength(MODULE_ID);
    if (key === null) this.writeText('');
    else writeStringPart(out, key.keyBuf, key.keyStart, key.keyEnd);
    const last = blocks.word(root, ROOT.lastChunk);
    const options = (this.options = readOptions(blocks.view, blocks.byte));
    const encoding = options.isUncompressed ? ENCODING.uncompressed : ENCODING.compressed;
    const [timestamp, value] = [CHUNK.lastTimestamp, CHUNK.lastValue].map((at) => last && this.number(last, at));
    this.writeNumbers(options.retention, options.chunkSize, encoding, timestamp);
    writeDoublePart(out, Number.isNaN(value) ? Number.NaN : value);
    const source = this.links.sourceOf(root);
    this.writeNumbers(
      this.number(root, ROOT_AT.samples),
      POLICIES.indexOf(options.policy) + 1,
      source === null ? 0 : 1,
    );
    if (source !== null) this.writeText(source);
    this.writeNumbers(options.ignoredTime);
    writeDoublePart(out, options.ignoredValue);
    this.writeLabels(blocks.word(root, ROOT.labels));
    this.writeRules(root);
    this.chunks.start(blocks.word(root, ROOT.chunks));
    this.writeNumbers(Math.max(this.chunks.count, 1));
    if (last === 0) this.writeEmptyChunk();
    return true;
  }

  private writeLabels(block: Handle): void {
    if (block !== 0) this.blocks.open(block);
    const labels = block === 0 ? [] : decodeLabels(this.blocks.buf, this.blocks.byte);
    this.writeNumbers(labels.length / 2);
    for (const text of labels) this.writeText(text);
  }

  private writeRules(root: Handle): void {
    const rules = this.links.rulesOf(root).flatMap((rule) => {
      const state = this.links.stateOf(rule);
      const own = { name: this.links.destinationOf(rule), rule, open: state.open };
      const name = stateRuleName(rule, state, this.options.retention);
      return name === null ? [own] : [own, { name, rule, open: new Aggregate() }];
    });
    this.writeNumbers(rules.length);
    for (const { name, rule, open } of rules) {
      this.writeText(name);
      this.writeNumbers(rule.duration, rule.alignment, AGGREGATORS.indexOf(rule.aggregator) + 1);
      writeOpenBucket(this.out, rule, open);
    }
  }

  step(budget: number): boolean {
    for (; budget > 0; budget -= ELEMENTS_PER_CHUNK) {
      const chunk = this.chunks.next();
      if (chunk === 0) {
        this.out.length(MODULE_PART.end);
        return false;
      }
      if (this.options.isUncompressed) this.writeUncompressed(chunk);
      else this.writeCompressed(chunk);
    }
    return true;
  }

  /** Returns a zeroed buffer for the data of a chunk, with the size that Redis would allocate for up to 4 KiB. */
  private bufferFor(bytes: number): Buffer {
    const size = Math.max(8 * Math.ceil(bytes / 8), Math.min(this.options.chunkSize, MAX_PADDED_BYTES));
    if (this.padded.length < size) this.padded = newBuffer(size);
    return this.padded.subarray(0, size).fill(0);
  }

  /** Redis keeps one chunk without samples in an empty series. */
  private writeEmptyChunk(): void {
    const data = this.bufferFor(0);
    if (this.options.isUncompressed) this.writeNumbers(0, 0, data.length);
    else this.writeNumbers(data.length, 0, 0, 0, 0, 0, 0, 0, EMPTY_WINDOW & 255, EMPTY_WINDOW >> 8);
    writeStringPart(this.out, data);
  }

  private writeCompressed(chunk: Handle): void {
    const { blocks, out } = this;
    const [count, bits, window] = [CHUNK.count, CHUNK.bits, CHUNK.window].map((at) => blocks.word(chunk, at / 4));
    const bytes = Math.ceil(bits / 8);
    const data = this.bufferFor(bytes);
    blocks.buf.copy(data, 0, blocks.byte + CHUNK_HEADER_BYTES, blocks.byte + CHUNK_HEADER_BYTES + bytes);
    this.writeNumbers(data.length, count, bits);
    writeBigPart(out, bitsOf(this.number(chunk, CHUNK.firstValue)));
    for (const at of [CHUNK.firstTimestamp, CHUNK.lastTimestamp, CHUNK.lastDelta])
      this.writeNumbers(this.number(chunk, at));
    writeBigPart(out, bitsOf(this.number(chunk, CHUNK.lastValue)));
    this.writeNumbers(window & 255, window >> 8);
    writeStringPart(out, data);
  }

  private writeUncompressed(chunk: Handle): void {
    const { blocks, reader } = this;
    const count = blocks.word(chunk, CHUNK.count / 4);
    const data = this.bufferFor(count * UNCOMPRESSED_SAMPLE_BYTES);
    reader.open(blocks.view, blocks.byte);
    for (let at = 0; reader.next(); at += UNCOMPRESSED_SAMPLE_BYTES) {
      data.writeUInt32LE(reader.timestamp >>> 0, at);
      data.writeUInt32LE(Math.floor(reader.timestamp / 2 ** 32), at + 4);
      data.writeDoubleLE(reader.value, at + 8);
    }
    this.writeNumbers(this.number(chunk, CHUNK.firstTimestamp), count, data.length);
    writeStringPart(this.out, data);
  }
}

// ---- reading

function check(isValid: boolean, what: string): void {
  if (!isValid) throw new DamagedRdbError(`a time series has ${what}`);
}

/** Throws ForeignValueError unless `isSupported`. */
function requireSupport(isSupported: boolean, what: string): void {
  if (!isSupported) throwUnsupportedModuleValue(MODULE_ID, `a time series has ${what}`);
}

/** Reads a duration. One beyond 2^53 ms is as good as endless, so it is clamped. */
function readDuration(from: RdbReader): number {
  return Math.min(Number(readBigPart(from)), Number.MAX_SAFE_INTEGER);
}

function readText(from: RdbReader, maxBytes: number, what: string): string {
  expectPart(from, 'string');
  from.string();
  requireSupport(from.sEnd - from.sStart <= maxBytes, `${what} of more than ${maxBytes} bytes`);
  return from.sBuf.toString('latin1', from.sStart, from.sEnd);
}

function readLabels(from: RdbReader): string[] {
  const count = readNumberPart(from);
  const labels: string[] = [];
  for (let bytes = 0; labels.length < 2 * count && labels.length <= 2 * MAX_LABELS && bytes <= MAX_LABEL_BYTES;)
    bytes += labels[labels.push(readText(from, MAX_LABEL_BYTES, 'a label')) - 1].length;
  requireSupport(
    areWithinLimits(labels),
    `more than ${MAX_LABELS} labels, or more than ${MAX_LABEL_BYTES} bytes of them`,
  );
  return labels;
}

/** Deserializes a series into `sink`. Yields after each chunk. Throws DamagedRdbError and ForeignValueError. */
function* readSeries(from: RdbReader, sink: ValueSink): Generator<void, void> {
  const store = seriesStoreOf(sink.ks);
  expectPart(from, 'string');
  from.skipString();
  const [retention, chunkSize, encoding] = [readDuration(from), readNumberPart(from), readNumberPart(from)];
  // The chunks repeat the last sample and the number of samples.
  for (const skip of [readBigPart, readDoublePart, readBigPart]) skip(from);
  // Policy 0 stands for the server's default.
  const policy = POLICIES[Math.max(readNumberPart(from), 1) - 1];
  const source = readNumberPart(from) === 0 ? null : readText(from, MAX_LINKED_KEY_BYTES, "a source's key");
  const [ignoredTime, ignoredValue] = [readDuration(from), readDoublePart(from)];
  const isUncompressed = encoding === ENCODING.uncompressed;
  const isKnown = policy !== undefined && (isUncompressed || encoding === ENCODING.compressed);
  check(isKnown && isChunkSize(chunkSize) && ignoredValue >= 0, 'invalid options');
  const labels = readLabels(from);
  sink.reserve(MAX_CHANGE_BYTES + store.index.growthBytes(labels));
  const root = store.create({ retention, isUncompressed, chunkSize, policy, ignoredTime, ignoredValue }, labels);
  sink.keep({ root, encoding: 0 });
  store.links.setSource(root, source);
  const rules = readRules(from);
  for (let left = readNumberPart(from); left > 0; left--)
    yield* storeSamples(yield* isUncompressed ? readUncompressed(from) : readCompressed(from), sink);
  expectPart(from, 'end');
  for (const { destination, definition, open, state: saved } of rules) {
    const state = saved ?? (yield* inferState(store, root, definition, open));
    sink.reserve(MAX_CHANGE_BYTES);
    store.links.putRule(root, destination, definition, state, store.links.findRule(root, destination));
  }
}

interface SavedRule {
  readonly destination: string;
  readonly definition: RuleDefinition;
  readonly open: Aggregate;
  /** Null without a state rule. */
  state: RuleState | null;
}

function readRules(from: RdbReader): SavedRule[] {
  const rules: SavedRule[] = [];
  for (let left = readNumberPart(from); left > 0; left--) {
    const destination = readText(from, MAX_LINKED_KEY_BYTES, "a destination's key");
    const [duration, alignment] = [readDuration(from), readDuration(from)];
    const definition = { duration, alignment, aggregator: AGGREGATORS[readNumberPart(from) - 1] };
    check(duration > 0 && definition.aggregator !== undefined, 'an invalid rule');
    const open = readOpenBucket(from, definition);
    const owner = rules.at(-1);
    if (!isStateRuleName(destination)) rules.push({ destination, definition, open, state: null });
    else if (owner !== undefined) owner.state = stateOfName(destination, owner.definition, owner.open);
    requireSupport(rules.length <= MAX_RULES, `more than ${MAX_RULES} compaction rules`);
  }
  return rules;
}

/** The samples of one saved chunk: `next` moves to the next sample, and returns false after the last. */
interface SavedSamples extends Sample {
  next(): boolean;
}

class UncompressedSamples implements SavedSamples {
  timestamp = 0;
  value = 0;
  private readonly data: Buffer;
  private at = 0;

  constructor(data: Buffer) {
    this.data = data;
  }

  next(): boolean {
    const { data, at } = this;
    if (at === data.length) return false;
    this.timestamp = data.readUInt32LE(at) + data.readUInt32LE(at + 4) * 2 ** 32;
    this.value = data.readDoubleLE(at + 8);
    this.at += UNCOMPRESSED_SAMPLE_BYTES;
    return true;
  }
}

/** A ChunkReader that stops at the end of a bit stream that cannot be trusted. */
class CompressedSamples extends ChunkReader {
  bits = 0;

  override next(): boolean {
    const hasSample = super.next();
    check(this.bit <= this.bits, 'a chunk that is too short');
    return hasSample;
  }
}

function* readUncompressed(from: RdbReader): Generator<void, SavedSamples> {
  const [, count] = [readBigPart(from), readNumberPart(from), readNumberPart(from)] as const;
  const data = yield* readStringPart(from, MAX_SAVED_CHUNK_BYTES);
  check(count * UNCOMPRESSED_SAMPLE_BYTES <= data.length, 'a chunk that is too short');
  return new UncompressedSamples(data.subarray(0, count * UNCOMPRESSED_SAMPLE_BYTES));
}

function* readCompressed(from: RdbReader): Generator<void, SavedSamples> {
  const [, count, bits] = [readNumberPart(from), readNumberPart(from), readNumberPart(from)];
  // The other five numbers are the encoder's state after the last sample.
  const [value, timestamp] = Array.from({ length: 7 }, () => readBigPart(from));
  const data = yield* readStringPart(from, MAX_SAVED_CHUNK_BYTES);
  check(bits <= 8 * data.length, 'a chunk that is too short');
  const stream = newPooledBuffer(Math.ceil(bits / 8) + STREAM_PADDING_BYTES).fill(0);
  data.copy(stream);
  const reader = new CompressedSamples();
  reader.bits = bits;
  const [low, high] = [value, value >> 32n].map((word) => Number(BigInt.asIntN(32, word)));
  reader.openStream(new DataView(stream.buffer, stream.byteOffset), 0, count, Number(timestamp), low, high);
  return reader;
}

/** Appends the samples of a saved chunk as a chunk of their own, or as several if they are too many for one. */
function* storeSamples(saved: SavedSamples, { ks, root, reserve }: ValueSink): Generator<void, void> {
  const store = seriesStoreOf(ks);
  for (let count = MAX_CHUNK_SAMPLES; count === MAX_CHUNK_SAMPLES; yield) {
    const samples = sampleBuffer();
    let last = store.lastTimestamp(root);
    for (count = 0; count < MAX_CHUNK_SAMPLES && saved.next(); count++) {
      requireSupport(saved.timestamp <= Number.MAX_SAFE_INTEGER, 'a timestamp above 2^53 - 1');
      check(saved.timestamp > last, 'samples that are out of order');
      last = samples[2 * count] = saved.timestamp;
      samples[2 * count + 1] = saved.value;
    }
    reserve(MAX_CHANGE_BYTES + 2 * count * Math.ceil(MAX_SAMPLE_BITS / 8));
    store.insertChunks(root, 0, count);
  }
}

/**
 * Digests the options, the labels and the samples within the retention period. The links and the division into chunks
 * are left out, so that a series has the same digest as its DUMP payload from Redis.
 */
function digestSeries(digest: Buffer, ks: Keyspace, root: Handle): void {
  const store = seriesStoreOf(ks);
  mixInto(digest, Buffer.from(JSON.stringify([Object.values(store.optionsOf(root)), store.labelsOf(root)])));
  const samples = sampleBuffer();
  let count = 0;
  const flush = (): void => mixInto(digest, new Uint8Array(samples.buffer, 0, 16 * count));
  store.forEachSample(root, store.oldestRetained(root), Number.POSITIVE_INFINITY, (timestamp, value) => {
    samples[2 * count] = timestamp;
    samples[2 * count + 1] = value;
    if (++count < SAMPLES_PER_DIGEST) return;
    flush();
    count = 0;
  });
  flush();
}
