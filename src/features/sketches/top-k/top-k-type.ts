/**
 * The DataType of top-k sketches, which are saved in Redis's format:
 *
 *   | k | width | depth | decay | buckets | heap | for each heap entry: its item and a zero byte |
 *   heap entry   fingerprint (4 bytes) | length of the item (4) | address of the item (8) | count (4) | padding (4)
 *
 * The address means nothing outside the process that wrote it, so Skein stores the state of its random generator there.
 * An empty heap has no addresses, but then the generator has not been used.
 */
import { newBuffer } from '../../../../native-free-shm/available-memory.ts';
import {
  readDoublePart,
  readNumberPart,
  readStringPart,
  writeDoublePart,
  writeNumberPart,
  writeStringPart,
} from '../../../storage/keyspace/rdb/module-values.ts';
import { MODULE_PART } from '../../../storage/keyspace/rdb/rdb-foreign-values.ts';
import { MAX_SKETCH_BYTES, type SketchView } from '../sketch.ts';
import { buildSketch, check, readRange, sketchType, writeRange } from '../sketch-type.ts';
import { CELL_BYTES, MAX_DEPTH, MAX_K, TOP_K, topKShape } from './heavy-keeper.ts';

/** Byte offsets in a saved heap entry. */
const ENTRY = { fingerprint: 0, length: 4, address: 8, count: 16 } as const;
const ENTRY_BYTES = 24;
const MAX_ITEM_BYTES = 2 ** 31 - 16;
const ITEM_BYTES_PER_ELEMENT = 1024;

function* encodeHeap(sketch: SketchView, k: number, random: number): Generator<number, Buffer> {
  const cells = sketch.copy(0, k * CELL_BYTES);
  const heap = newBuffer(k * ENTRY_BYTES).fill(0);
  for (let i = 0, at = 0; i < k; i++, at += ENTRY_BYTES, yield 1) {
    const item = sketch.string(i);
    if (item === null) continue;
    heap.writeUInt32LE(cells.readUInt32LE(i * CELL_BYTES), at + ENTRY.fingerprint);
    heap.writeUInt32LE(item.length, at + ENTRY.length);
    heap.writeUInt32LE(random, at + ENTRY.address);
    heap.writeUInt32LE(cells.readUInt32LE(i * CELL_BYTES + 4), at + ENTRY.count);
  }
  return heap;
}

export const TOP_K_TYPE = sketchType({
  id: 14,
  name: 'TopK-TYPE',
  version: 0,
  *write(sketch, out, isDigest) {
    const k = sketch.get(TOP_K.k);
    for (const field of [TOP_K.k, TOP_K.width, TOP_K.depth]) writeNumberPart(out, sketch.get(field));
    writeDoublePart(out, sketch.get(TOP_K.decay));
    yield* writeRange(sketch, out, k * CELL_BYTES, sketch.bytes);
    writeStringPart(out, yield* encodeHeap(sketch, k, isDigest ? 0 : sketch.get(TOP_K.random)));
    for (let i = 0; i < k; i++) {
      const item = sketch.string(i);
      const length = item?.length ?? 0;
      out.length(MODULE_PART.string);
      out.length(length + 1);
      if (item !== null) out.raw(item, 0, length);
      out.byte(0);
      yield 1 + Math.floor(length / ITEM_BYTES_PER_ELEMENT);
    }
  },
  *read(from, sink, refuse) {
    const [k, width, depth] = [readNumberPart(from), readNumberPart(from), readNumberPart(from)];
    const decay = readDoublePart(from);
    check(k > 0 && width > 0 && depth > 0 && decay > 0 && decay <= 1, 'invalid parameters');
    const shape = topKShape(k, width, depth, decay);
    if (k > MAX_K || depth > MAX_DEPTH || shape.bytes > MAX_SKETCH_BYTES)
      refuse(`a top-k sketch is beyond the limits of ${MAX_K} items, ${MAX_DEPTH} rows and 512 MiB`);
    const buckets = yield* readRange(from, width * depth * CELL_BYTES);
    const heap = yield* readRange(from, k * ENTRY_BYTES);
    const sketch = yield* buildSketch(sink, shape, [newBuffer(k * CELL_BYTES).fill(0), buckets]);
    for (let i = 0, at = 0; i < k; i++, at += ENTRY_BYTES, yield) {
      const item = yield* readStringPart(from, MAX_ITEM_BYTES);
      check(item.at(-1) === 0, 'an item without a terminator');
      const [fingerprint, count] = [heap.readUInt32LE(at + ENTRY.fingerprint), heap.readUInt32LE(at + ENTRY.count)];
      // An unused entry differs from the empty string in its fingerprint.
      if (item.length === 1 && fingerprint === 0 && count === 0) continue;
      sink.reserve(item.length);
      sketch.setString(i, item, 0, item.length - 1);
      sketch.setWord(2 * i, fingerprint);
      sketch.setWord(2 * i + 1, count);
      sketch.set(TOP_K.random, heap.readUInt32LE(at + ENTRY.address));
    }
  },
});
