/**
 * Deserializes Bloom filters saved by Redis. Their layers keep their bits, and therefore keep using Redis's hash
 * function (redis-hash.ts).
 *
 *   | items | layers | options | expansion | layer … |
 *   layer   | capacity | error rate | hashes | bits per item | bits | 0 | its bytes | items |
 *
 * Only option bits that were observed in real samples are accepted, because misinterpreting an option would cause false
 * negatives.
 */
import type { ValueSink } from '../../storage/keyspace/data-type.ts';
import {
  expectPart,
  readNumberPart,
  readStringPart,
  throwUnsupportedModuleValue,
} from '../../storage/keyspace/rdb/module-values.ts';
import { moduleId } from '../../storage/keyspace/rdb/rdb-unknown.ts';
import { DamagedRdbError, type RdbReader } from '../../storage/types/encodings/rdb-reader.ts';
import {
  extentFor,
  MAX_EXPANSION,
  MAX_FILTER_BYTES,
  MAX_HASHES,
  MAX_LAYERS,
  type RedisLayer,
  type Shape,
} from './filter-shape.ts';
import { emptyBytes, filtersOf, PAGE_BYTES } from './filters.ts';

export const REDIS_FILTER_ID = moduleId('MBbloom--', 4);
/** The option bits for a 64-bit hash and for layer sizes that are not rounded to powers of two. */
const DEFAULT_OPTIONS = 5;
const NONSCALING = 8;
const MAX_CAPACITY = 2 ** 31;

/** Throws DamagedRdbError unless `isValid`. */
export function check(isValid: boolean, what: string): void {
  if (!isValid) throw new DamagedRdbError(`a Bloom filter has ${what}`);
}

/** Returns true if these imported Redis layers are valid and within Skein's limits. */
function areWithinLimits(layers: readonly RedisLayer[]): boolean {
  const sum = (size: 'capacity' | 'bytes'): number => layers.reduce((total, layer) => total + layer[size], 0);
  const isSound = ({ capacity, hashes, bytes }: RedisLayer): boolean =>
    capacity > 0 && bytes > 0 && hashes > 0 && hashes <= MAX_HASHES + MAX_LAYERS;
  const fits = layers.length <= MAX_LAYERS && sum('capacity') <= MAX_CAPACITY && sum('bytes') <= MAX_FILTER_BYTES;
  return fits && layers.every(isSound);
}

/** Returns true if Skein supports a Redis filter with these option bits. */
export function areKnownOptions(options: number): boolean {
  return options === DEFAULT_OPTIONS || options === DEFAULT_OPTIONS + NONSCALING;
}

/**
 * Returns the shape of a filter that starts with these imported layers. `options` and `growth` are Redis's option bits
 * and expansion factor.
 */
export function shapeWithLayers(redisLayers: readonly RedisLayer[], options: number, growth: number): Shape {
  const last = redisLayers.at(-1)!;
  const expansion = options === DEFAULT_OPTIONS ? Math.min(growth, MAX_EXPANSION) : 0;
  const capacity = Math.min(last.capacity * Math.max(expansion, 1), MAX_CAPACITY);
  return { redisLayers, capacity, expansion, hashes: Math.min(last.hashes + 1, MAX_HASHES) };
}

/** Validates a shape and item count that come from untrusted input (a file or a client). */
export function isValidFilter(shape: Shape, items: number): boolean {
  const { capacity, expansion, hashes, redisLayers = [] } = shape;
  if (capacity <= 0 || capacity >= 2 ** 32 || expansion > MAX_EXPANSION || hashes <= 0 || hashes > MAX_HASHES)
    return false;
  if (!areWithinLimits(redisLayers)) return false;
  const extent = extentFor(shape, items);
  return extent.layers > 0 && items <= extent.capacity;
}

/**
 * Deserializes a Redis filter into `sink`, yielding after each page. Throws ForeignValueError if the filter uses
 * unsupported options or exceeds Skein's limits.
 */
export function* readRedisFilter(from: RdbReader, sink: ValueSink): Generator<void, void> {
  const [items, count, options, growth] = Array.from({ length: 4 }, () => readNumberPart(from));
  const refuse = (what: string): never => throwUnsupportedModuleValue(REDIS_FILTER_ID, `a Bloom filter ${what}`);
  if (!areKnownOptions(options)) refuse(`has the unknown options ${options}`);
  check(count > 0, 'no layer');
  const redisLayers: RedisLayer[] = [];
  const rows: Buffer[] = [];
  while (redisLayers.length < count) {
    const layer = readSizes(from);
    redisLayers.push(layer);
    if (readNumberPart(from) !== 0 || !Number.isInteger(layer.bytes)) refuse('has a layer of an unknown form');
    if (!areWithinLimits(redisLayers)) refuse(`is beyond the limits of 512 MiB and ${MAX_LAYERS} layers`);
    rows.push(yield* readStringPart(from, layer.bytes));
    check(rows.at(-1)!.length === layer.bytes, 'a layer of the wrong length');
    readNumberPart(from);
  }
  expectPart(from, 'end');
  const shape = shapeWithLayers(redisLayers, options, growth);
  const extent = extentFor(shape, 0);
  sink.reserve(emptyBytes(extent));
  sink.keep({ root: filtersOf(sink.ks).create(shape, Math.min(items, extent.capacity)), encoding: 0 });
  yield* copyBits(rows, sink);
}

function readSizes(from: RdbReader): RedisLayer {
  const skipDouble = (): void => {
    expectPart(from, 'double');
    from.double();
  };
  const capacity = readNumberPart(from);
  skipDouble();
  const hashes = readNumberPart(from);
  skipDouble();
  return { capacity, hashes, bytes: readNumberPart(from) / 8 };
}

/** Copies the bits of each layer into the filter's bit array. Yields after each page. */
function* copyBits(rows: readonly Buffer[], { ks, root, reserve }: ValueSink): Generator<void, void> {
  let offset = 0;
  for (const row of rows) {
    for (let at = 0; at < row.length; yield) {
      reserve(PAGE_BYTES);
      at += filtersOf(ks).writeInPage(root, offset + at, row.subarray(at));
    }
    offset += row.length;
  }
}
