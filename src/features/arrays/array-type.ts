/**
 * The DataType of arrays. RDB files and DUMP payloads use the format of Redis 8.8:
 *
 *   | count | 0, or 1 and the cursor - 1 | for each element: index, KIND, value |
 *
 * Skein writes every value as a string, which Redis converts to its compact kinds when it loads it.
 */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { BlockView } from '../../../native-free-shm/snapshots/block-view.ts';
import { TreeWalk } from '../../../native-free-shm/tables/tree-walk.ts';
import type { DataType, StructureWriter, ValueSink } from '../../storage/keyspace/data-type.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { RDB_TYPE } from '../../storage/keyspace/rdb/rdb-types.ts';
import { mixInto } from '../../storage/keyspace/value-digest.ts';
import { DamagedRdbError, EmptyValueError, type RdbReader } from '../../storage/types/encodings/rdb-reader.ts';
import type { RdbWriter } from '../../storage/types/encodings/rdb-writer.ts';
import { textOfDouble } from './element-numbers.ts';
import { Element, SLICE } from './slices.ts';
import { arraysOf, MAX_INDEX, ROOT, SparseArrays, TREE, TYPE_ARRAY } from './sparse-arrays.ts';

const KIND = { string: 0, integer: 1, double: 2, shortString: 3 } as const;

export const ARRAY_TYPE: DataType = {
  id: TYPE_ARRAY,
  name: 'array',
  rdbTypes: [RDB_TYPE.array],
  open: (arena) => new SparseArrays(arena),
  writer: arrayWriter,
  read(_rdbType, from, sink) {
    for (const _ of readArray(from, sink));
  },
  readInSteps: (_rdbType, from, sink) => readArray(from, sink),
  skip: (_rdbType, from) => skipArray(from),
  copy: () => 'whole',
  digest: (digest, ks, h) => digestArray(digest, ks, ks.structure(h)),
  defragment: (ks, root, _encoding, mover) => arraysOf(ks).defragment(root, mover),
};

function arrayWriter(blocks: BlockView, out: RdbWriter): StructureWriter {
  const view = blocks.another();
  const slices = new TreeWalk(blocks.another());
  const element = new Element(blocks);
  /** The current slice, and the bits of its elements that are still to be written. */
  let [slice, bits]: [Handle, number] = [0, 0];
  return {
    rdbType: () => RDB_TYPE.array,
    // No older type can represent an array. It is written all the same, so that a server without arrays rejects it.
    isLossy: (_root, _encoding, dialect) => !dialect.records.includes('ARSET'),
    begin(root) {
      slices.start(view.word(root, TREE));
      bits = 0;
      const cursor = view.view.getBigUint64(view.byte + ROOT.cursor, true);
      out.length(view.view.getFloat64(view.byte + ROOT.count, true));
      out.length(cursor === 0n ? 0 : 1);
      if (cursor !== 0n) out.bigLength(cursor - 1n);
      return true;
    },
    step(budget) {
      for (; budget > 0; budget--, bits &= bits - 1) {
        if (bits === 0) {
          slice = slices.next();
          if (slice === 0) return false;
          bits = view.word(slice, SLICE.mask);
        }
        element.openSlice(slice);
        element.open(31 - Math.clz32(bits & -bits));
        out.bigLength(element.index);
        out.length(KIND.string);
        out.string(element.buf, element.start, element.end);
      }
      return true;
    },
  };
}

function readIndex(from: RdbReader): bigint {
  const index = from.bigLength();
  if (index > MAX_INDEX) throw new DamagedRdbError('an array has an invalid index');
  return index;
}

function readCursor(from: RdbReader): bigint {
  const hasCursor = from.length();
  if (hasCursor > 1) throw new DamagedRdbError('an array has an invalid cursor');
  return hasCursor === 0 ? 0n : readIndex(from) + 1n;
}

/** Reads the kind of an element. Returns it if the value is a number of 8 bytes, and null if it is a string. */
function readNumberKind(from: RdbReader): number | null {
  const kind = from.length();
  if (kind === KIND.string || kind === KIND.shortString) return null;
  if (kind === KIND.integer || kind === KIND.double) return kind;
  throw new DamagedRdbError(`an array has an element of the unknown kind ${kind}`);
}

const numberText = Buffer.alloc(64);

/** Reads the kind and the value of an element into `from.sBuf`, `sStart` and `sEnd`. */
function readValue(from: RdbReader): void {
  const kind = readNumberKind(from);
  if (kind === null) return from.string();
  from.need(8);
  const text = kind === KIND.double ? textOfDouble(from.buf.readDoubleLE(from.pos)) : from.buf.readBigInt64LE(from.pos);
  from.skip(8);
  from.sBuf = numberText;
  from.sStart = 0;
  from.sEnd = numberText.write(String(text), 'latin1');
}

/** Deserializes an array into `sink`, and yields after each element. As in Redis, the indexes may be in any order. */
function* readArray(from: RdbReader, sink: ValueSink): Generator<void, void> {
  const arrays = arraysOf(sink.ks);
  const count = from.length();
  const cursor = readCursor(from);
  if (count === 0) throw new EmptyValueError();
  sink.reserve(arrays.growthBytes(0, 0, 0, 0));
  sink.keep({ root: arrays.create(), encoding: 0 });
  arrays.setCursor(sink.root, cursor);
  for (let left = count; left > 0; left--) {
    const index = readIndex(from);
    readValue(from);
    sink.reserve(arrays.growthBytes(sink.root, 1, 1, from.sEnd - from.sStart));
    arrays.set(sink.root, index, from.sBuf, from.sStart, from.sEnd);
    yield;
  }
}

function skipArray(from: RdbReader): void {
  const count = from.length();
  readCursor(from);
  for (let left = count; left > 0; left--) {
    from.bigLength();
    if (readNumberKind(from) === null) from.skipString();
    else from.skip(8);
  }
}

function digestArray(digest: Buffer, ks: Keyspace, root: Handle): void {
  const arrays = arraysOf(ks);
  mixInto(digest, Buffer.from(String(arrays.cursor(root))));
  arrays.scan(root, 0n, MAX_INDEX, ({ index, buf, start, end }) => {
    for (const part of [Buffer.from(String(index)), buf.subarray(start, end)]) mixInto(digest, part);
    return true;
  });
}
