/**
 * The Bloom filters of one shard. The bits of all layers lie in one row, which is cut into pages.
 *
 *   root        the words of ROOT
 *   directory   the handle of each page, or 0 while none of its bits is set
 *   table       capacity, hashes and bytes of each layer of Redis, if the filter has such layers
 *   page        PAGE_BYTES of bits; the last one may be shorter
 *
 * Invariant: the layers are those that `extentFor` gives for the shape and the items. So these and the bits are the
 * whole state.
 */
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import { OFFSET_MASK, SEGMENT_SHIFT } from '../../../native-free-shm/memory/arena-layout.ts';
import type { BlockMover } from '../../../native-free-shm/tables/block-mover.ts';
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

/** The number of the type in the entry of a key. */
export const TYPE_BLOOM = 9;
/** A snapshot copies a whole block at its first change, so the blocks are short. */
export const PAGE_BYTES = 16 * 1024;
/** `bytes` is the length of the row of bits, and `pageBytes` the part of it that has pages. */
export const ROOT = {
  capacity: 0,
  expansion: 1,
  hashes: 2,
  items: 3,
  layers: 4,
  totalCapacity: 5,
  bytes: 6,
  pageBytes: 7,
  directory: 8,
  redisLayers: 9,
  table: 10,
} as const;
/** The words of a layer in the table. */
const LAYER = { capacity: 0, hashes: 1, bytes: 2 } as const;
export const LAYER_WORDS = 3;
const ROOT_BYTES = 48;
const NO_BITS = Buffer.alloc(PAGE_BYTES);

/** The results of `add`. */
export const ADD = { known: 0, added: 1, full: 2 } as const;

/**
 * The seed, `mix` and `bitOf` are part of the format of files: with other ones, a saved filter would deny its items.
 */
const hasher = new MurmurHash64(0x536b6569);
const PROBES_PER_LAYER = MAX_HASHES + MAX_LAYERS;

function mix(x: number): number {
  x = Math.imul(x ^ (x >>> 16), 0x85ebca6b);
  x = Math.imul(x ^ (x >>> 13), 0xc2b2ae35);
  return x ^ (x >>> 16);
}

/**
 * Returns the bit, below `bits`, for a probe of the item in `hasher`. The usual `a + probe * b` would miss low error
 * rates in small filters.
 */
function bitOf(probe: number, bits: number): number {
  const low = mix((hasher.low + Math.imul(probe, 0x9e3779b9)) | 0);
  const high = mix(hasher.high ^ low);
  return Math.floor(((high >>> 0) / 2 ** 32 + (low >>> 11) / 2 ** 53) * bits);
}

/** Returns the number of pages in a row of `bytes`. A shorter last page counts, too. */
export function pageCount(bytes: number): number {
  return Math.ceil(bytes / PAGE_BYTES);
}

/** Returns the length of a page in a row of `bytes`. */
export function pageLength(bytes: number, page: number): number {
  return Math.min(bytes - page * PAGE_BYTES, PAGE_BYTES);
}

/** Returns the bytes that `create` allocates. */
export function emptyBytes({ bytes, layers }: Extent): number {
  return ROOT_BYTES + 4 * (pageCount(bytes) + layers * LAYER_WORDS);
}

/** Returns the one object for all Bloom filters of this keyspace's shard. */
export function filtersOf(ks: Keyspace): Filters {
  return ks.values.kind(TYPE_BLOOM) as Filters;
}

/** The shard's latch must be held, and memory must be reserved before each change. */
export class Filters implements ValueKind {
  private readonly arena: Arena;

  constructor(arena: Arena) {
    this.arena = arena;
  }

  /** Returns a word of a block, without a sign. */
  word(block: number, index: number): number {
    return this.handle(block, index) >>> 0;
  }

  private handle(block: number, index: number): number {
    return this.arena.i32[block >>> SEGMENT_SHIFT][((block & OFFSET_MASK) << 2) + index];
  }

  private setWord(block: number, index: number, value: number): void {
    this.arena.willChangePart(block, index << 2, 4);
    this.arena.i32[block >>> SEGMENT_SHIFT][((block & OFFSET_MASK) << 2) + index] = value;
  }

  shape(root: number): Shape {
    const [capacity, expansion] = [this.word(root, ROOT.capacity), this.word(root, ROOT.expansion)];
    const shape = { capacity, expansion, hashes: this.word(root, ROOT.hashes) };
    const length = this.word(root, ROOT.redisLayers);
    if (length === 0) return shape;
    return { ...shape, redisLayers: Array.from({ length }, (_, layer) => this.redisLayer(root, layer)) };
  }

  private redisLayer(root: number, layer: number): RedisLayer {
    const word = (index: number): number => this.word(this.handle(root, ROOT.table), layer * LAYER_WORDS + index);
    return { capacity: word(LAYER.capacity), hashes: word(LAYER.hashes), bytes: word(LAYER.bytes) };
  }

  /** Returns the root of a filter without bits, which has the layers for `items`. */
  create(shape: Shape, items: number): number {
    const root = this.arena.allocateZeroed(ROOT_BYTES);
    const extent = extentFor(shape, items);
    this.setWord(root, ROOT.capacity, shape.capacity);
    this.setWord(root, ROOT.expansion, shape.expansion);
    this.setWord(root, ROOT.hashes, shape.hashes);
    this.setWord(root, ROOT.items, items);
    this.setWord(root, ROOT.directory, this.arena.allocateZeroed(4 * pageCount(extent.bytes)));
    this.setExtent(root, extent);
    if (shape.redisLayers !== undefined) this.createTable(root, shape.redisLayers);
    return root;
  }

  private createTable(root: number, layers: readonly RedisLayer[]): void {
    const table = this.arena.allocateZeroed(4 * LAYER_WORDS * layers.length);
    this.setWord(root, ROOT.redisLayers, layers.length);
    this.setWord(root, ROOT.table, table);
    for (const [i, { capacity, hashes, bytes }] of layers.entries()) {
      this.setWord(table, i * LAYER_WORDS + LAYER.capacity, capacity);
      this.setWord(table, i * LAYER_WORDS + LAYER.hashes, hashes);
      this.setWord(table, i * LAYER_WORDS + LAYER.bytes, bytes);
    }
  }

  private setExtent(root: number, { layers, capacity, bytes }: Extent): void {
    this.setWord(root, ROOT.layers, layers);
    this.setWord(root, ROOT.totalCapacity, capacity);
    this.setWord(root, ROOT.bytes, bytes);
  }

  /** Returns the block of a page, or 0. */
  page(root: number, page: number): number {
    return this.handle(this.handle(root, ROOT.directory), page);
  }

  /** Allocates a page that has no block yet, and returns the block. */
  addPage(root: number, page: number): number {
    const bytes = pageLength(this.word(root, ROOT.bytes), page);
    const block = this.arena.allocateZeroed(bytes);
    this.setWord(this.handle(root, ROOT.directory), page, block);
    this.setWord(root, ROOT.pageBytes, this.word(root, ROOT.pageBytes) + bytes);
    return block;
  }

  /**
   * Overwrites the row of bits from `offset` on with the start of `bytes`, up to the end of that page. Returns the
   * number of bytes taken. Zeros allocate no page.
   */
  writeInPage(root: number, offset: number, bytes: Buffer): number {
    const [page, start] = [Math.floor(offset / PAGE_BYTES), offset % PAGE_BYTES];
    const part = bytes.subarray(0, PAGE_BYTES - start);
    if (this.page(root, page) === 0 && part.equals(NO_BITS.subarray(0, part.length))) return part.length;
    const block = this.page(root, page) || this.addPage(root, page);
    this.arena.willChangePart(block, start, part.length);
    return part.copy(this.arena.bytesOf(block, pageLength(this.word(root, ROOT.bytes), page)), start);
  }

  // ---- items

  /** Returns true if the item buf[start, end) was added, or by chance seems so. */
  has(root: number, buf: Buffer, start: number, end: number): boolean {
    const directory = this.handle(root, ROOT.directory);
    const table = this.handle(root, ROOT.table);
    const redisLayers = this.word(root, ROOT.redisLayers);
    let first = 0;
    if (redisLayers > 0) hashAsRedis(buf, start, end);
    for (let at = 0; at < redisLayers * LAYER_WORDS; at += LAYER_WORDS) {
      const hashes = this.word(table, at + LAYER.hashes);
      const bits = 8 * this.word(table, at + LAYER.bytes);
      let i = 0;
      while (i < hashes && this.isSet(directory, first + redisBitOf(i, bits))) i++;
      if (i === hashes) return true;
      first += bits;
    }
    hasher.hash(buf, start, end);
    const layers = this.word(root, ROOT.layers) - redisLayers;
    let capacity = this.word(root, ROOT.capacity);
    for (let layer = 0; layer < layers; layer++, capacity *= this.word(root, ROOT.expansion)) {
      const hashes = this.word(root, ROOT.hashes) + layer;
      const bits = 8 * layerBytes(capacity, hashes);
      let i = 0;
      while (i < hashes && this.isSet(directory, first + bitOf(layer * PROBES_PER_LAYER + i, bits))) i++;
      if (i === hashes) return true;
      first += bits;
    }
    return false;
  }

  private isSet(directory: number, bit: number): boolean {
    const block = this.handle(directory, ((bit >>> 3) / PAGE_BYTES) >>> 0);
    if (block === 0) return false;
    const byte = this.arena.buf[block >>> SEGMENT_SHIFT][((block & OFFSET_MASK) << 4) + ((bit >>> 3) % PAGE_BYTES)];
    return (byte & (1 << (bit & 7))) !== 0;
  }

  /**
   * Adds the item buf[start, end), and returns one of ADD. With `overfills`, a full filter takes it too, but does not
   * count it.
   */
  add(root: number, buf: Buffer, start: number, end: number, overfills: boolean): number {
    if (this.has(root, buf, start, end)) return ADD.known;
    const items = this.word(root, ROOT.items);
    if (items < this.word(root, ROOT.totalCapacity) || this.grow(root)) this.setWord(root, ROOT.items, items + 1);
    else if (!overfills) return ADD.full;
    const layer = this.word(root, ROOT.layers) - this.word(root, ROOT.redisLayers) - 1;
    if (layer < 0) this.setInRedisLayer(root);
    else this.setInOwnLayer(root, layer);
    return ADD.added;
  }

  /** This and the next method set the bits of the item that `has` has hashed, in the last layer. */
  private setInRedisLayer(root: number): void {
    const { hashes, bytes } = this.redisLayer(root, this.word(root, ROOT.redisLayers) - 1);
    const first = 8 * (this.word(root, ROOT.bytes) - bytes);
    for (let i = 0; i < hashes; i++) this.set(root, first + redisBitOf(i, 8 * bytes));
  }

  private setInOwnLayer(root: number, layer: number): void {
    let capacity = this.word(root, ROOT.capacity);
    for (let i = 0; i < layer; i++) capacity *= this.word(root, ROOT.expansion);
    const hashes = this.word(root, ROOT.hashes) + layer;
    const bits = 8 * layerBytes(capacity, hashes);
    const first = 8 * this.word(root, ROOT.bytes) - bits;
    for (let i = 0; i < hashes; i++) this.set(root, first + bitOf(layer * PROBES_PER_LAYER + i, bits));
  }

  private set(root: number, bit: number): void {
    const page = ((bit >>> 3) / PAGE_BYTES) >>> 0;
    const block = this.page(root, page) || this.addPage(root, page);
    const offset = (bit >>> 3) % PAGE_BYTES;
    this.arena.willChangePart(block, offset, 1);
    this.arena.buf[block >>> SEGMENT_SHIFT][((block & OFFSET_MASK) << 4) + offset] |= 1 << (bit & 7);
  }

  /** Adds a layer to a full filter. Returns false if it cannot have one more. */
  private grow(root: number): boolean {
    const extent = extentFor(this.shape(root), this.word(root, ROOT.items) + 1);
    const bytes = this.word(root, ROOT.bytes);
    if (extent.bytes === bytes) return false;
    const last = pageCount(bytes) - 1;
    const directory = this.lengthen(root, ROOT.directory, 4 * (last + 1), 4 * pageCount(extent.bytes));
    if (this.handle(directory, last) !== 0) {
      const [before, after] = [pageLength(bytes, last), pageLength(extent.bytes, last)];
      this.lengthen(directory, last, before, after);
      this.setWord(root, ROOT.pageBytes, this.word(root, ROOT.pageBytes) + after - before);
    }
    this.setExtent(root, extent);
    return true;
  }

  /** Appends zeros to the block whose handle is in a word of `owner`. Returns its new handle. */
  private lengthen(owner: number, index: number, before: number, after: number): number {
    const { arena } = this;
    const old = this.handle(owner, index);
    if (after === before) return old;
    const block = arena.allocateZeroed(after);
    arena.bytesOf(old, before).copy(arena.bytesOf(block, before));
    arena.release(old);
    this.setWord(owner, index, block);
    return block;
  }

  /**
   * Returns the most bytes that adding `count` items can allocate. Root 0 stands for a filter of this shape that is
   * created first.
   */
  growthBytes(root: number, shape: Shape, count: number): number {
    const stored = (index: number): number => (root === 0 ? 0 : this.word(root, index));
    const extent = extentFor(shape, stored(ROOT.items) + count);
    const hashes = Math.max(shape.hashes + extent.layers, shape.redisLayers?.at(-1)?.hashes ?? 0);
    const touchedBytes = count * hashes * PAGE_BYTES;
    const layerOverhead = (extent.layers - stored(ROOT.layers)) * (emptyBytes(extent) + PAGE_BYTES);
    return Math.min(touchedBytes, extent.bytes - stored(ROOT.pageBytes)) + layerOverhead;
  }

  // ---- what the keyspace needs

  /** Redis reports this for the values of all modules. */
  encodingName(): string {
    return 'raw';
  }

  count(root: number): number {
    return this.word(root, ROOT.items);
  }

  memoryBytes(root: number): number {
    const { arena } = this;
    const bytes = this.word(root, ROOT.bytes);
    const last = pageCount(bytes) - 1;
    const lastBlock = this.page(root, last);
    const rounding = lastBlock === 0 ? 0 : arena.blockBytes(lastBlock) - pageLength(bytes, last);
    const table = this.handle(root, ROOT.table);
    const tables = arena.blockBytes(this.handle(root, ROOT.directory)) + (table === 0 ? 0 : arena.blockBytes(table));
    return ROOT_BYTES + tables + this.word(root, ROOT.pageBytes) + rounding;
  }

  freeEffort(root: number): number {
    return pageCount(this.word(root, ROOT.bytes));
  }

  releaseStep(root: number, _encoding: number, budget: number): boolean {
    let pages = pageCount(this.word(root, ROOT.bytes));
    for (; pages > 0 && budget > 0; budget--) {
      const block = this.page(root, --pages);
      if (block !== 0) this.arena.release(block);
    }
    if (pages > 0) {
      this.setWord(root, ROOT.bytes, pages * PAGE_BYTES);
      return true;
    }
    this.arena.release(this.handle(root, ROOT.directory));
    if (this.handle(root, ROOT.table) !== 0) this.arena.release(this.handle(root, ROOT.table));
    this.arena.release(root);
    return false;
  }

  /** Moves the directory, the table and the pages. Returns true if the next step must continue. */
  defragment(root: number, mover: BlockMover): boolean {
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
