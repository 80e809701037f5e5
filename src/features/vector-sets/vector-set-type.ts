/**
 * Vector sets as a DataType. Redis's format is undocumented and contains Redis's own graph, so RDB files and DUMP
 * payloads store a set as a module value with a Skein-specific module name. Loading recreates the rows; the graph is
 * restored from the graph cache or rebuilt later. redis-sets.ts reads Redis's format.
 *
 *   | module id | dimensions | input dimensions | quantization | M | elements | end mark |
 *   element   | name | stored vector | attributes, or the number 0 |
 */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { BlockView } from '../../../native-free-shm/snapshots/block-view.ts';
import { TreeWalk } from '../../../native-free-shm/tables/tree-walk.ts';
import type { DataType, StructureWriter, ValueSink } from '../../storage/keyspace/data-type.ts';
import { moduleReaders, writeNumberPart } from '../../storage/keyspace/rdb/module-values.ts';
import { MODULE_PART } from '../../storage/keyspace/rdb/rdb-foreign-values.ts';
import { RDB_TYPE } from '../../storage/keyspace/rdb/rdb-types.ts';
import { moduleId } from '../../storage/keyspace/rdb/rdb-unknown.ts';
import { mixInto } from '../../storage/keyspace/value-digest.ts';
import type { RdbReader } from '../../storage/types/encodings/rdb-reader.ts';
import type { RdbWriter } from '../../storage/types/encodings/rdb-writer.ts';
import { MAX_DIMENSIONS } from '../vectors/distances.ts';
import { openCodes } from '../vectors/vector-rows.ts';
import { check, REDIS_SET_ID, readRedisSet } from './redis-sets.ts';
import {
  decode,
  M_OPTION,
  NUMBERS_AT,
  QUANTIZATIONS,
  type Shape,
  scratchVector,
  storedBytes,
} from './stored-vector.ts';
import {
  ATTRIBUTES_HEADER_BYTES,
  ELEMENT,
  ELEMENT_HEADER_BYTES,
  MAX_TEXT_BYTES,
  ROOT,
  TYPE_VECTOR_SET,
  VectorSets,
  vectorSetsOf,
} from './vector-sets.ts';

const MODULE_ID = moduleId('SkeinVect', 1);
const SAVED_WORDS = [ROOT.dimensions, ROOT.inputDimensions, ROOT.quantization, ROOT.m];
/** In the budget of a snapshot step, this many bytes count as one element of other types. */
const BYTES_PER_ELEMENT = 512;
/** An upper bound for the norm of a float32 vector, even after a projection. */
const MAX_LENGTH = 1e45;

export const VECTOR_SET_TYPE: DataType = {
  id: TYPE_VECTOR_SET,
  name: 'vectorset',
  open: (arena) => new VectorSets(arena),
  writer: setWriter,
  ...moduleReaders(MODULE_ID, readSet, [[REDIS_SET_ID, readRedisSet]]),
  copy: () => 'whole',
  digest: (digest, ks, h) => digestSet(digest, vectorSetsOf(ks), ks.structure(h)),
  defragment: (ks, root, _encoding, mover) => vectorSetsOf(ks).defragment(root, mover),
};

function setWriter(blocks: BlockView, out: RdbWriter): StructureWriter {
  const view = blocks.another();
  const names = new TreeWalk(blocks.another());
  let vectorBytes = 0;
  /**
   * The root of the row table, and the number of bytes of each stored vector that only its row contains (int8 codes).
   */
  let rows: Handle = 0;
  let codeBytes = 0;
  /**
   * Writes bytes of the open block as an RDB string, to which the caller appends `moreBytes` further bytes. Vectors do
   * not compress well, so compression is not attempted.
   */
  const writeBytes = (offset: number, bytes: number, moreBytes = 0): number => {
    out.length(MODULE_PART.string);
    out.length(bytes + moreBytes);
    out.raw(view.buf, view.byte + offset, view.byte + offset + bytes);
    return bytes + moreBytes;
  };
  return {
    rdbType: () => RDB_TYPE.moduleValue,
    begin(root) {
      out.bigLength(MODULE_ID);
      for (const index of SAVED_WORDS) writeNumberPart(out, view.word(root, index));
      vectorBytes = view.word(root, ROOT.storedBytes);
      rows = view.word(root, ROOT.rows);
      codeBytes = vectorBytes === NUMBERS_AT ? view.word(root, ROOT.dimensions) : 0;
      names.start(view.word(root, ROOT.names));
      return true;
    },
    step(budget) {
      while (budget > 0) {
        const element = names.next();
        if (element === 0) {
          out.length(MODULE_PART.end);
          return false;
        }
        const attributes = view.word(element, ELEMENT.attributes);
        let bytes = writeBytes(ELEMENT_HEADER_BYTES + vectorBytes, view.word(element, ELEMENT.nameBytes));
        bytes += writeBytes(ELEMENT_HEADER_BYTES, vectorBytes, codeBytes);
        if (codeBytes > 0) {
          const start = openCodes(view, rows, view.word(element, ELEMENT.row));
          out.raw(view.buf, start, start + codeBytes);
        }
        if (attributes === 0) writeNumberPart(out, 0);
        else bytes += writeBytes(ATTRIBUTES_HEADER_BYTES, view.word(attributes, 0));
        budget -= Math.ceil(bytes / BYTES_PER_ELEMENT);
      }
      return true;
    },
  };
}

function readShape(from: RdbReader): Shape {
  const [dimensions, inputDimensions, quantization, m] = SAVED_WORDS.map(() => {
    check(from.length() === MODULE_PART.unsigned, 'an invalid header');
    return from.length();
  });
  const widest = inputDimensions || dimensions;
  check(dimensions > 0 && dimensions <= widest && widest <= MAX_DIMENSIONS, 'invalid dimensions');
  check(quantization < QUANTIZATIONS.length && m >= M_OPTION.min && m <= M_OPTION.max, 'invalid options');
  return { dimensions, inputDimensions, quantization: QUANTIZATIONS[quantization], m };
}

/**
 * Reads a string, and returns a view that is valid until the next read. `part` is the module opcode that the caller
 * read before the string.
 */
function readBytes(from: RdbReader, part: number): Buffer {
  check(part === MODULE_PART.string, 'an incomplete element');
  from.string();
  check(from.sEnd - from.sStart <= MAX_TEXT_BYTES, 'an element that is too long');
  return from.sBuf.subarray(from.sStart, from.sEnd);
}

/** Reads a set in Skein's format, and yields after each element. Throws DamagedRdbError. */
function* readSet(from: RdbReader, sink: ValueSink): Generator<void, void> {
  const shape = readShape(from);
  const sets = vectorSetsOf(sink.ks);
  sink.reserve(sets.growthBytes(0, shape, 0));
  const root = sets.create(shape);
  sink.keep({ root, encoding: 0 });
  for (let part = from.length(); part !== MODULE_PART.end; part = from.length()) {
    const name = Buffer.from(readBytes(from, part));
    const stored = readBytes(from, from.length());
    check(stored.length === storedBytes(shape), 'a vector of the wrong length');
    const length = stored.readDoubleLE(0);
    check(length > 0 && length < MAX_LENGTH, 'a vector with an invalid norm');
    check(decode(shape, stored, 0, scratchVector(shape.dimensions)), 'a number that is not finite');
    check(sets.find(root, name) === 0, 'a duplicate element');
    sink.reserve(sets.growthBytes(root, shape, name.length));
    const element = sets.add(root, name, stored);
    part = from.length();
    if (part === MODULE_PART.unsigned) from.length();
    else {
      const attributes = readBytes(from, part);
      sink.reserve(ATTRIBUTES_HEADER_BYTES + attributes.length);
      sets.setAttributes(root, element, attributes);
    }
    yield;
  }
  check(sets.count(root) > 0, 'no elements');
}

function digestSet(digest: Buffer, sets: VectorSets, root: Handle): void {
  mixInto(digest, Buffer.from(SAVED_WORDS.map((index) => sets.arena.word(root, index)).join(' ')));
  for (let rank = 0; rank < sets.count(root); rank++) {
    const element = sets.elementAt(root, rank);
    const attributes = sets.attributes(element);
    mixInto(digest, sets.name(root, element));
    mixInto(digest, sets.stored(root, element));
    if (attributes !== null) mixInto(digest, attributes);
  }
}
