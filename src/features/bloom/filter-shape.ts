/**
 * The sizes of a Bloom filter. It is a row of layers, of which only the last takes new items. A layer with k hashes has
 * k / ln 2 bits for each item, so it is half full at its capacity and errs with a probability of 2^-k. Each layer has
 * one hash more than the one before it.
 *
 * The formulas use no logarithm, whose last digit can depend on the platform: every replay must find the same sizes.
 */

/** The bits of all layers of a filter take at most this many bytes, so the index of a bit is below 2^32. */
export const MAX_FILTER_BYTES = 2 ** 29;
/** The items are counted in 32 bits. Only layers of Redis can bring a filter of that size near this limit. */
const MAX_ITEMS = 2 ** 32 - 1;
/** A look-up visits every layer, so this bounds its time. */
export const MAX_LAYERS = 256;
export const MAX_EXPANSION = 32_768;
/** The number of hashes in the first layer. An item has a hash of 64 bits, so more would not lower the error rate. */
export const MAX_HASHES = 64;
const BYTES_STEP = 16;

/** A layer that Redis has made. It keeps its size and Redis's hash. */
export interface RedisLayer {
  readonly capacity: number;
  readonly hashes: number;
  readonly bytes: number;
}

/** What never changes in a filter. */
export interface Shape {
  /** A filter that was loaded from Redis begins with these. The other members describe the layers behind them. */
  readonly redisLayers?: readonly RedisLayer[];
  /** The number of items that the first layer takes. */
  readonly capacity: number;
  /** Each layer takes this many times the items of the one before it. With 0 there is only one layer. */
  readonly expansion: number;
  /** The number of bits that an item sets in the first layer. */
  readonly hashes: number;
}

/**
 * Returns the shape of a filter whose layers together err with a probability of at most `errorRate`, which is between 0
 * and 1.
 */
export function shapeFor(errorRate: number, capacity: number, expansion: number): Shape {
  let hashes = 1;
  // The later layers together err as often as the first one.
  for (let rate = expansion === 0 ? 0.5 : 1; rate > errorRate; rate /= 2) hashes++;
  return { capacity, expansion, hashes };
}

/** Returns the bytes of a layer. */
export function layerBytes(capacity: number, hashes: number): number {
  return Math.ceil((capacity * hashes) / Math.LN2 / 8 / BYTES_STEP) * BYTES_STEP;
}

/** The first layers of a filter, taken together. */
export interface Extent {
  readonly layers: number;
  readonly capacity: number;
  readonly bytes: number;
}

/**
 * Returns the fewest layers that take `items`, or all that fit the limits. These are none if the first layer is too
 * large. Those of Redis always count.
 */
export function extentFor(shape: Shape, items: number): Extent {
  let [layers, capacity, bytes] = [0, 0, 0];
  for (const layer of shape.redisLayers ?? []) {
    layers++;
    capacity += layer.capacity;
    bytes += layer.bytes;
  }
  const firstOwn = layers;
  const maxLayers = shape.expansion === 0 ? 1 : MAX_LAYERS;
  for (let next = shape.capacity; layers < maxLayers && (layers === 0 || capacity < items); next *= shape.expansion) {
    const more = layerBytes(next, shape.hashes + layers - firstOwn);
    if (bytes + more > MAX_FILTER_BYTES || capacity + next > MAX_ITEMS) break;
    layers++;
    capacity += next;
    bytes += more;
  }
  return { layers, capacity, bytes };
}
