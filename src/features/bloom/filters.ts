/**
 * Storage of the Bloom filters of one shard. The layers of a filter are concatenated into one bit array, which is split
 * into pages.
 *
 *   root        the 32-bit words listed in ROOT
 *   directory   the handle of each page, or 0 while none of its bits is set
 *   table       capacity, hashes and bytes of each layer imported from Redis, if there are any
 *   page        PAGE_BYTES of the bit array; the last page may be shorter
 *
 * Invariant: the layers are exactly those that `extentFor` returns for the shape and item count. Shape, item count and
 *            bits are therefore the complete state.
 */
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import type { Handle, HandleField } from '../../../native-free-shm/memory/handle.ts';
import { byteIndex, segmentOf, wordIndex } from '../../../native-free-shm/memory/handle.ts';
import type { BlockMover } from '../../../native-free-shm/tables/block-mover.ts';
import type { Budget } from '../../engine/api/budget.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { MurmurHash64 } from '../../storage/types/hyper-log-log/murmur-hash.ts';
import type { ValueKind } from '../../storage/types/value-kind.ts';
import {
  type Extent,
  extentFor,
  layerBytes,
  MAX_HASHES,
  MAX_LAYERS,
  type RedisLayer,
  type Shape,
} from './filter-shape.ts';
import { hashAsRedis, redisBitOf } from './redis-hash.ts';

/** The type id of Bloom filters in a key's entry. */
export const TYPE_BLOOM = 9;
/** Pages are small because, during a snapshot, the first write to a block copies the whole block. */
export const PAGE_BYTES = 16 * 1024;
/**
 * Word indexes in the root block. `bytes` is the length of the bit array, and `pageBytes` is the total size of its
 * allocated pages.
 */
export const ROOT = {
  capacity: 0,
  expansion: 1,
  hashes: 2,
  items: 3,
  layers: 4,
  totalCapacity: 5,
  bytes: 6,
  pageBytes: 7,
  directory: 8 as HandleField,
  redisLayers: 9,
  table: 10 as HandleField,
} as const;
/** Word indexes within one entry of the table of Redis layers. */
const LAYER = { capacity: 0, hashes: 1, bytes: 2 } as const;
export const LAYER_WORDS = 3;
const ROOT_BYTES = 48;
const NO_BITS = Buffer.alloc(PAGE_BYTES);

/** The results of `add`. */
export const ADD = { known: 0, added: 1, full: 2 } as const;

/**
 * The seed, `mix` and `bitOf` are part of the file format: changing them would cause false negatives in saved filters.
 */
const hasher = new MurmurHash64(0x536b6569);
const PROBES_PER_LAYER = MAX_HASHES + MAX_LAYERS;
/**
 * At most about half of a layer's bits are set, so a lookup finds one set bit per layer on average before the bit that
 * rules the layer out. A loaded filter can have any bits, and hundreds of times as many probes. Only the probes beyond
 * these allowances are charged, so that the work limit never affects a filter that was built by adding items.
 */
const FREE_PROBES = 64;
const FREE_PROBES_PER_LAYER = 2;
const WORK_PER_PROBE = 32;

/** The finalizer of MurmurHash3, which spreads every bit of an int32 over all bits of the result. */
export function mix(x: number): number {
  x = Math.imul(x ^ (x >>> 16), 0x85ebca6b);
  x = Math.imul(x ^ (x >>> 13), 0xc2b2ae35);
  return x ^ (x >>> 16);
}

/**
 * Returns the bit index in [0, bits) for probe number `probe` of the item last hashed by `hasher`. Each probe is
 * remixed, because plain double hashing (`a + probe * b`) does not reach low false positive rates in small filters.
 */
function bitOf(probe: number, bits: number): number {
  const low = mix((hasher.low + Math.imul(probe, 0x9e3779b9)) | 0);
  const high = mix(hasher.high ^ low);
  return Math.floor(((high >>> 0) / 2 ** 32 + (low >>> 11) / 2 ** 53) * bits);
}

/** Returns the number of pages in a bit array of `bytes` bytes, including a partial last page. */
export function pageCount(bytes: number): number {
  return Math.ceil(bytes / PAGE_BYTES);
}

/** Returns the length in bytes of page number `page` in a bit array of `bytes` bytes. */
export function pageLength(bytes: number, page: number): number {
  return Math.min(bytes - page * PAGE_BYTES, PAGE_BYTES);
}

/** Returns the bytes that `create` allocates. */
export function emptyBytes({ bytes, layers }: Extent): number {
  return ROOT_BYTES + 4 * (pageCount(bytes) + layers * LAYER_WORDS);
}

/** Returns the `Filters` instance of this keyspace's shard. */
export function filtersOf(ks: Keyspace): Filters {
  return ks.values.kind(TYPE_BLOOM) as Filters;
}

/**
 * Operations on the Bloom filters in one arena. The caller must hold the shard's latch and reserve memory before each
 * change.
 */
export class Filters implements ValueKind {
  private readonly arena: Arena;

  constructor(arena: Arena) {
    this.arena = arena;
  }

  /** Returns word `index` of a block as an unsigned 32-bit integer. */
  word(block: Handle, index: number): number {
    return this.handle(block, index) >>> 0;
  }

  private handle(block: Handle, index: number): Handle {
    return this.arena.i32[segmentOf(block)][wordIndex(block) + index] as Handle;
  }

  shape(root: Handle): Shape {
    const [capacity, expansion] = [this.word(root, ROOT.capacity), this.word(root, ROOT.expansion)];
    const shape = { capacity, expansion, hashes: this.word(root, ROOT.hashes) };
    const length = this.word(root, ROOT.redisLayers);
    if (length === 0) return shape;
    return { ...shape, redisLayers: Array.from({ length }, (_, layer) => this.redisLayer(root, layer)) };
  }

  private redisLayer(root: Handle, layer: number): RedisLayer {
    const word = (index: number): number => this.word(this.handle(root, ROOT.table), layer * LAYER_WORDS + index);
    return { capacity: word(LAYER.capacity), hashes: word(LAYER.hashes), bytes: word(LAYER.bytes) };
  }

  /**
   * Allocates a filter with no bits set, an item count of `items` and enough layers for that count. Returns its root
   * block.
   */
  create(shape: Shape, items: number): Handle {
    const root = this.arena.allocateZeroed(ROOT_BYTES);
    const extent = extentFor(shape, items);
    this.arena.changeWord(root, ROOT.capacity, shape.capacity);
    this.arena.changeWord(root, ROOT.expansion, shape.expansion);
    this.arena.changeWord(root, ROOT.hashes, shape.hashes);
    this.arena.changeWord(root, ROOT.items, items);
    this.arena.changeWord(root, ROOT.directory, this.arena.allocateZeroed(4 * pageCount(extent.bytes)));
    this.setExtent(root, extent);
    if (shape.redisLayers !== undefined) this.createTable(root, shape.redisLayers);
    return root;
  }

  private createTable(root: Handle, layers: readonly RedisLayer[]): void {
    const table = this.arena.allocateZeroed(4 * LAYER_WORDS * layers.length);
    this.arena.changeWord(root, ROOT.redisLayers, layers.length);
    this.arena.changeWord(root, ROOT.table, table);
    for (const [i, { capacity, hashes, bytes }] of layers.entries()) {
      this.arena.changeWord(table, i * LAYER_WORDS + LAYER.capacity, capacity);
      this.arena.changeWord(table, i * LAYER_WORDS + LAYER.hashes, hashes);
      this.arena.changeWord(table, i * LAYER_WORDS + LAYER.bytes, bytes);
    }
  }

  private setExtent(root: Handle, { layers, capacity, bytes }: Extent): void {
    this.arena.changeWord(root, ROOT.layers, layers);
    this.arena.changeWord(root, ROOT.totalCapacity, capacity);
    this.arena.changeWord(root, ROOT.bytes, bytes);
  }

  /** Returns the handle of a page, or 0 if the page is not allocated. */
  page(root: Handle, page: number): Handle {
    return this.handle(this.handle(root, ROOT.directory), page);
  }

  /** Allocates a zeroed block for a page that is not allocated yet, and returns its handle. */
  addPage(root: Handle, page: number): Handle {
    const bytes = pageLength(this.word(root, ROOT.bytes), page);
    const block = this.arena.allocateZeroed(bytes);
    this.arena.changeWord(this.handle(root, ROOT.directory), page, block);
    this.arena.changeWord(root, ROOT.pageBytes, this.word(root, ROOT.pageBytes) + bytes);
    return block;
  }

  /**
   * Copies a prefix of `bytes` into the bit array at byte `offset`, stopping at the end of that page. Returns the
   * number of bytes consumed. Writing only zeros does not allocate the page.
   */
  writeInPage(root: Handle, offset: number, bytes: Buffer): number {
    const [page, start] = [Math.floor(offset / PAGE_BYTES), offset % PAGE_BYTES];
    const part = bytes.subarray(0, PAGE_BYTES - start);
    if (this.page(root, page) === 0 && part.equals(NO_BITS.subarray(0, part.length))) return part.length;
    const block = this.page(root, page) || this.addPage(root, page);
    this.arena.willChangePart(block, start, part.length);
    return part.copy(this.arena.bytesOf(block, pageLength(this.word(root, ROOT.bytes), page)), start);
  }

  // ---- items

  /**
   * Returns true if the item buf[start, end) may have been added. False positives are possible; false negatives are
   * not. Throws BudgetError if there is a `budget`.
   */
  has(budget: Budget | null, root: Handle, buf: Buffer, start: number, end: number): boolean {
    const directory = this.handle(root, ROOT.directory);
    const table = this.handle(root, ROOT.table);
    const redisLayers = this.word(root, ROOT.redisLayers);
    let first = 0;
    let isFound = false;
    let excess = -FREE_PROBES;
    if (redisLayers > 0) hashAsRedis(buf, start, end);
    for (let at = 0; at < redisLayers * LAYER_WORDS && !isFound; at += LAYER_WORDS) {
      const hashes = this.word(table, at + LAYER.hashes);
      const bits = 8 * this.word(table, at + LAYER.bytes);
      let i = 0;
      while (i < hashes && this.isSet(directory, first + redisBitOf(i, bits))) i++;
      if (i === hashes) isFound = true;
      else excess += i - FREE_PROBES_PER_LAYER;
      first += bits;
    }
    if (!isFound) hasher.hash(buf, start, end);
    const layers = this.word(root, ROOT.layers) - redisLayers;
    let capacity = this.word(root, ROOT.capacity);
    for (let layer = 0; layer < layers && !isFound; layer++, capacity *= this.word(root, ROOT.expansion)) {
      const hashes = this.word(root, ROOT.hashes) + layer;
      const bits = 8 * layerBytes(capacity, hashes);
      let i = 0;
      while (i < hashes && this.isSet(directory, first + bitOf(layer * PROBES_PER_LAYER + i, bits))) i++;
      if (i === hashes) isFound = true;
      else excess += i - FREE_PROBES_PER_LAYER;
      first += bits;
    }
    if (excess > 0) budget?.spend(excess * WORK_PER_PROBE);
    return isFound;
  }

  /** Returns an upper bound on the work that `has` charges. */
  maxLookupWork(root: Handle): number {
    const redisLayers = this.word(root, ROOT.redisLayers);
    const layers = this.word(root, ROOT.layers) - redisLayers;
    let probes = layers * (this.word(root, ROOT.hashes) + (layers - 1) / 2);
    for (let layer = 0; layer < redisLayers; layer++) probes += this.redisLayer(root, layer).hashes;
    return Math.max(probes - FREE_PROBES, 0) * WORK_PER_PROBE;
  }

  private isSet(directory: Handle, bit: number): boolean {
    const block = this.handle(directory, ((bit >>> 3) / PAGE_BYTES) >>> 0);
    if (block === 0) return false;
    const byte = this.arena.buf[segmentOf(block)][byteIndex(block) + ((bit >>> 3) % PAGE_BYTES)];
    return (byte & (1 << (bit & 7))) !== 0;
  }

  /**
   * Adds the item buf[start, end) and returns one of ADD. With `overfills`, a full filter also sets the item's bits,
   * but does not increment its item count.
   */
  add(root: Handle, buf: Buffer, start: number, end: number, overfills: boolean): number {
    if (this.has(null, root, buf, start, end)) return ADD.known;
    const items = this.word(root, ROOT.items);
    if (items < this.word(root, ROOT.totalCapacity) || this.grow(root))
      this.arena.changeWord(root, ROOT.items, items + 1);
    else if (!overfills) return ADD.full;
    const layer = this.word(root, ROOT.layers) - this.word(root, ROOT.redisLayers) - 1;
    if (layer < 0) this.setInRedisLayer(root);
    else this.setInOwnLayer(root, layer);
    return ADD.added;
  }

  /**
   * Sets the bits of the item that `has` just hashed in the last layer, which is a Redis layer. `setInOwnLayer` does
   * the same for a Skein layer.
   */
  private setInRedisLayer(root: Handle): void {
    const { hashes, bytes } = this.redisLayer(root, this.word(root, ROOT.redisLayers) - 1);
    const first = 8 * (this.word(root, ROOT.bytes) - bytes);
    for (let i = 0; i < hashes; i++) this.set(root, first + redisBitOf(i, 8 * bytes));
  }

  private setInOwnLayer(root: Handle, layer: number): void {
    let capacity = this.word(root, ROOT.capacity);
    for (let i = 0; i < layer; i++) capacity *= this.word(root, ROOT.expansion);
    const hashes = this.word(root, ROOT.hashes) + layer;
    const bits = 8 * layerBytes(capacity, hashes);
    const first = 8 * this.word(root, ROOT.bytes) - bits;
    for (let i = 0; i < hashes; i++) this.set(root, first + bitOf(layer * PROBES_PER_LAYER + i, bits));
  }

  private set(root: Handle, bit: number): void {
    const page = ((bit >>> 3) / PAGE_BYTES) >>> 0;
    const block = this.page(root, page) || this.addPage(root, page);
    const offset = (bit >>> 3) % PAGE_BYTES;
    this.arena.willChangePart(block, offset, 1);
    this.arena.buf[segmentOf(block)][byteIndex(block) + offset] |= 1 << (bit & 7);
  }

  /** Appends a layer to a full filter. Returns false if the filter is non-scaling or has reached the limits. */
  private grow(root: Handle): boolean {
    const extent = extentFor(this.shape(root), this.word(root, ROOT.items) + 1);
    const bytes = this.word(root, ROOT.bytes);
    if (extent.bytes === bytes) return false;
    const last = pageCount(bytes) - 1;
    const directory = this.lengthen(root, ROOT.directory, 4 * (last + 1), 4 * pageCount(extent.bytes));
    if (this.handle(directory, last) !== 0) {
      const [before, after] = [pageLength(bytes, last), pageLength(extent.bytes, last)];
      this.lengthen(directory, last, before, after);
      this.arena.changeWord(root, ROOT.pageBytes, this.word(root, ROOT.pageBytes) + after - before);
    }
    this.setExtent(root, extent);
    return true;
  }

  /**
   * Grows the block whose handle is in word `index` of `owner` from `before` to `after` bytes, padding with zeros.
   * Stores and returns the new handle.
   */
  private lengthen(owner: Handle, index: number, before: number, after: number): Handle {
    const { arena } = this;
    const old = this.handle(owner, index);
    if (after === before) return old;
    const block = arena.allocateZeroed(after);
    arena.bytesOf(old, before).copy(arena.bytesOf(block, before));
    arena.release(old);
    this.arena.changeWord(owner, index, block);
    return block;
  }

  /**
   * Returns an upper bound on the bytes that adding `count` items allocates. If `root` is 0, the bound includes
   * creating a filter of this shape.
   */
  growthBytes(root: Handle, shape: Shape, count: number): number {
    const stored = (index: number): number => (root === 0 ? 0 : this.word(root, index));
    const extent = extentFor(shape, stored(ROOT.items) + count);
    const hashes = Math.max(shape.hashes + extent.layers, shape.redisLayers?.at(-1)?.hashes ?? 0);
    const touchedBytes = count * hashes * PAGE_BYTES;
    const layerOverhead = (extent.layers - stored(ROOT.layers)) * (emptyBytes(extent) + PAGE_BYTES);
    return Math.min(touchedBytes, extent.bytes - stored(ROOT.pageBytes)) + layerOverhead;
  }

  // ---- the ValueKind interface, used by the keyspace

  /** Redis reports `raw` as the OBJECT ENCODING of all module values. */
  encodingName(): string {
    return 'raw';
  }

  count(root: Handle): number {
    return this.word(root, ROOT.items);
  }

  memoryBytes(root: Handle): number {
    const { arena } = this;
    const bytes = this.word(root, ROOT.bytes);
    const last = pageCount(bytes) - 1;
    const lastBlock = this.page(root, last);
    const rounding = lastBlock === 0 ? 0 : arena.blockBytes(lastBlock) - pageLength(bytes, last);
    const table = this.handle(root, ROOT.table);
    const tables = arena.blockBytes(this.handle(root, ROOT.directory)) + (table === 0 ? 0 : arena.blockBytes(table));
    return ROOT_BYTES + tables + this.word(root, ROOT.pageBytes) + rounding;
  }

  freeEffort(root: Handle): number {
    return pageCount(this.word(root, ROOT.bytes));
  }

  releaseStep(root: Handle, _encoding: number, budget: number): boolean {
    let pages = pageCount(this.word(root, ROOT.bytes));
    for (; pages > 0 && budget > 0; budget--) {
      const block = this.page(root, --pages);
      if (block !== 0) this.arena.release(block);
    }
    if (pages > 0) {
      this.arena.changeWord(root, ROOT.bytes, pages * PAGE_BYTES);
      return true;
    }
    this.arena.release(this.handle(root, ROOT.directory));
    if (this.handle(root, ROOT.table) !== 0) this.arena.release(this.handle(root, ROOT.table));
    this.arena.release(root);
    return false;
  }

  /** Relocates the directory, the layer table and the pages. Returns true if work remains for another step. */
  defragment(root: Handle, mover: BlockMover): boolean {
    mover.moveAt(root, ROOT.table);
    const directory = mover.moveAt(root, ROOT.directory);
    const pages = pageCount(this.word(root, ROOT.bytes));
    return mover.repeat((page) => {
      if (page >= pages) return 0;
      mover.moveAt(directory, page);
      return (page + 1) % pages;
    });
  }
}
