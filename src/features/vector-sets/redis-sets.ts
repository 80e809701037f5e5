/**
 * Reads the vector sets that Redis 8 saves. The format is not documented, and was derived from the payloads of Redis
 * 8.8.
 *
 *   | dimensions | elements | quantization + 256 × M | flags | with REDUCE: input dimensions, matrix | element … |
 *   element   | name | attributes, if flagged | vector | count | `count` integers |
 *
 * The integers describe the element's node in Redis's HNSW graph, and are skipped. Only the last integer is used: its
 * two halves are the norm of the original vector and the Q8 range, each as a float32.
 */
import type { ValueSink } from '../../storage/keyspace/data-type.ts';
import {
  expectPart,
  readNumberPart,
  readStringPart,
  throwUnsupportedModuleValue,
} from '../../storage/keyspace/rdb/module-values.ts';
import { moduleId } from '../../storage/keyspace/rdb/rdb-unknown.ts';
import { DamagedRdbError, EmptyValueError, type RdbReader } from '../../storage/types/encodings/rdb-reader.ts';
import { MAX_DIMENSIONS } from '../vectors/distances.ts';
import {
  decode,
  encode,
  M_OPTION,
  NUMBERS_AT,
  QUANTIZATIONS,
  RANGE_AT,
  type Shape,
  scratchVector,
  storedBytes,
} from './stored-vector.ts';
import { MAX_TEXT_BYTES, vectorSetsOf } from './vector-sets.ts';

export const REDIS_SET_ID = moduleId('vectorset', 0);
const FLAG = { projection: 1, attributes: 2 } as const;
const NUMBERS_PER_STEP = 4096;
/** The tolerance for comparing entries of the projection matrix, which Redis rounds to float32. */
const MATRIX_TOLERANCE = 1e-6;

const halves = new DataView(new ArrayBuffer(8));

/** Throws DamagedRdbError unless `isValid`. `what` names the defect. */
export function check(isValid: boolean, what: string): void {
  if (!isValid) throw new DamagedRdbError(`a vector set has ${what}`);
}

/**
 * Reads a set in Redis's format, and yields after each element. Throws ForeignValueError for a set whose projection
 * matrix differs from the transform in `project`.
 */
export function* readRedisSet(from: RdbReader, sink: ValueSink): Generator<void, void> {
  const [dimensions, count, options, flags] = Array.from({ length: 4 }, () => readNumberPart(from));
  const [quantization, m] = [QUANTIZATIONS[options % 256], Math.floor(options / 256)];
  if (quantization === undefined || flags > FLAG.projection + FLAG.attributes)
    throwUnsupportedModuleValue(REDIS_SET_ID, 'a vector set uses options that Redis 8.8 does not support');
  const hasProjection = (flags & FLAG.projection) !== 0;
  const widest = hasProjection ? readNumberPart(from) : dimensions;
  check(dimensions > 0 && dimensions <= widest && widest <= MAX_DIMENSIONS, 'invalid dimensions');
  check(m >= M_OPTION.min && m <= M_OPTION.max, 'invalid options');
  const shape: Shape = { dimensions, inputDimensions: hasProjection ? widest : 0, quantization, m };
  if (hasProjection && !(yield* readsUsualMatrix(from, shape)))
    throwUnsupportedModuleValue(
      REDIS_SET_ID,
      'a vector set uses a different projection matrix for REDUCE than Redis 8.8',
    );
  const sets = vectorSetsOf(sink.ks);
  sink.reserve(sets.growthBytes(0, shape, 0));
  const root = sets.create(shape);
  sink.keep({ root, encoding: 0 });
  for (let i = 0; i < count; i++) {
    const name = yield* readStringPart(from, MAX_TEXT_BYTES);
    const attributes = (flags & FLAG.attributes) === 0 ? null : yield* readStringPart(from, MAX_TEXT_BYTES);
    const stored = yield* readStored(from, shape);
    check(sets.find(root, name) === 0, 'a duplicate element');
    sink.reserve(sets.growthBytes(root, shape, name.length + (attributes?.length ?? 0)));
    const element = sets.add(root, name, stored);
    // Like Redis, loads an empty string as no attributes.
    if (attributes !== null && attributes.length > 0) sets.setAttributes(root, element, attributes);
    yield;
  }
  expectPart(from, 'end');
  if (count === 0) throw new EmptyValueError();
}

/**
 * Reads the projection matrix, and returns true if it equals the transform in `project`. Skein stores no matrix, so
 * with a different matrix it would project queries and new elements incorrectly.
 */
function* readsUsualMatrix(from: RdbReader, { dimensions, inputDimensions }: Shape): Generator<void, boolean> {
  const entries = dimensions * inputDimensions;
  const matrix = yield* readStringPart(from, 4 * entries);
  check(matrix.length === 4 * entries, 'a projection matrix of the wrong size');
  const root = Math.sqrt(inputDimensions);
  for (let at = 0; at < entries; at++) {
    let sign = 1;
    for (let bits = Math.floor(at / inputDimensions) & (at % inputDimensions); bits !== 0; bits &= bits - 1)
      sign = -sign;
    if (!(Math.abs(matrix.readFloatLE(4 * at) * root - sign) < MATRIX_TOLERANCE)) return false;
    if ((at + 1) % NUMBERS_PER_STEP === 0) yield;
  }
  return true;
}

/** Reads the rest of an element, starting at its vector, and returns the stored vector. */
function* readStored(from: RdbReader, shape: Shape): Generator<void, Buffer> {
  const stored = Buffer.allocUnsafe(storedBytes(shape));
  const numbers = yield* readStringPart(from, stored.length - NUMBERS_AT);
  check(numbers.length === stored.length - NUMBERS_AT, 'a vector of the wrong length');
  const count = readNumberPart(from);
  check(count > 0, 'a vector without a norm');
  for (let left = count - 1; left > 0; left--) {
    expectPart(from, 'unsigned');
    from.lengthOrForm();
    if (left % NUMBERS_PER_STEP === 0) yield;
  }
  expectPart(from, 'unsigned');
  halves.setBigUint64(0, from.bigLength(), true);
  const length = halves.getFloat32(0, true);
  stored.writeDoubleLE(length, 0);
  stored.writeFloatLE(shape.quantization === 'int8' ? halves.getFloat32(4, true) : 0, RANGE_AT);
  numbers.copy(stored, NUMBERS_AT);
  const isUsable = length > 0 && Number.isFinite(length) && decode(shape, stored, 0, scratchVector(shape.dimensions));
  // Redis accepts non-finite components, and scores such a vector like a zero vector.
  return isUsable ? stored : encode(shape, new Float64Array(shape.dimensions));
}
