/**
 * Sizing of a scalable Bloom filter. A filter is a sequence of layers (sub-filters), and new items go only into the
 * last layer. A layer with k hash functions uses k / ln 2 bits per item, so at capacity half its bits are set and its
 * false positive rate is 2^-k. Each layer uses one more hash function than the previous layer.
 *
 * The formulas avoid logarithms, whose last digit can depend on the platform: every replay must compute the same sizes.
 */

/** The maximum total size of a filter's layers. It keeps every bit index below 2^32. */
export const MAX_FILTER_BYTES = 2 ** 29;
/**
 * The item count is stored in 32 bits. Within MAX_FILTER_BYTES, only layers imported from Redis can approach this
 * limit.
 */
const MAX_ITEMS = 2 ** 32 - 1;
/** A lookup probes every layer, so this limit bounds the lookup time. */
export const MAX_LAYERS = 256;
export const MAX_EXPANSION = 32_768;
/**
 * The maximum number of hash functions in the first layer. All probes derive from one 64-bit hash, so more would not
 * lower the false positive rate.
 */
export const MAX_HASHES = 64;
const BYTES_STEP = 16;

/** A layer imported from Redis. It keeps its original size and uses Redis's hash function. */
export interface RedisLayer {
  readonly capacity: number;
  readonly hashes: number;
  readonly bytes: number;
}

/** The immutable parameters of a filter. */
export interface Shape {
  /**
   * The leading layers of a filter that was loaded from Redis. The other fields then describe the layers that follow
   * them.
   */
  readonly redisLayers?: readonly RedisLayer[];
  /** The capacity of the first layer, in items. */
  readonly capacity: number;
  /** The factor by which each layer's capacity exceeds the previous layer's. 0 means a single layer (NONSCALING). */
  readonly expansion: number;
  /** The number of bits that an item sets in the first layer. */
  readonly hashes: number;
}

/** Returns a shape whose false positive rate over all layers is at most `errorRate`, which must be between 0 and 1. */
export function shapeFor(errorRate: number, capacity: number, expansion: number): Shape {
  let hashes = 1;
  // The false positive rates of all later layers add up to that of the first, so a scaling filter needs one more hash
  // function.
  for (let rate = expansion === 0 ? 0.5 : 1; rate > errorRate; rate /= 2) hashes++;
  return { capacity, expansion, hashes };
}

/** Returns the size of a layer in bytes, rounded up to a multiple of BYTES_STEP. */
export function layerBytes(capacity: number, hashes: number): number {
  return Math.ceil((capacity * hashes) / Math.LN2 / 8 / BYTES_STEP) * BYTES_STEP;
}

/** The number, total capacity and total size of a filter's first layers. */
export interface Extent {
  readonly layers: number;
  readonly capacity: number;
  readonly bytes: number;
}

/**
 * Returns the fewest layers with capacity for `items`, or as many as the limits allow. The result has 0 layers if even
 * the first layer is too large. Layers imported from Redis are always included.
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
