/**
 * The arrays of one shard. The shard's latch must be held.
 *
 *   root    | tree | - | element count f64 | bytes of slices and values f64 | cursor u64 |
 *   tree    an OrderedTree of the slices, by their first index
 *   slice   | first index: low, high | mask | a slot for each set bit of the mask, in order |
 *   slot    | up to 7 bytes | INLINE + length |, or | handle of the value's bytes | length |
 *
 * A slice covers 32 consecutive indexes. A short element takes 9 bytes in a dense array, and about 50 if it is alone in
 * its slice. The tree's key is the upper 53 bits of the first index, and the tie-break compares the rest.
 *
 * Invariant 1: a slice is never empty, and neither is an array that is stored under a key.
 */
import { copyInto } from '../../../native-free-shm/bytes.ts';
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import type { Handle, HandleField } from '../../../native-free-shm/memory/handle.ts';
import { byteIndex, doubleIndex, segmentOf, wordIndex } from '../../../native-free-shm/memory/handle.ts';
import { LiveView } from '../../../native-free-shm/snapshots/block-view.ts';
import type { BlockMover } from '../../../native-free-shm/tables/block-mover.ts';
import { OrderedTree, type TieBreak } from '../../../native-free-shm/tables/ordered-tree.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { popcount } from '../../storage/types/strings/bit-ranges.ts';
import type { ValueKind } from '../../storage/types/value-kind.ts';
import { bitsBetween, Element, INLINE, SLICE, SLICE_SIZE, sliceBytes, slotWord } from './slices.ts';

export const TYPE_ARRAY = 8;
export const MAX_INDEX = 2n ** 64n - 2n;

export const TREE = 0 as HandleField;
/** The byte offsets of the other fields of the root. */
export const ROOT = { count: 8, bytes: 16, cursor: 24 } as const;
const ROOT_BYTES = 32;
const MAX_INLINE_BYTES = 7;
/** The numbers of slots through which a slice grows. Each nearly fills a size class. */
const CAPACITIES = [2, 6, 14, SLICE_SIZE];
const FULL_SLICE_BYTES = sliceBytes(SLICE_SIZE) + 4;
/** A slice shrinks only while this much memory is left, because the command may still need its own reservation. */
const SHRINK_RESERVE_BYTES = 1 << 20;

/** Returns the SparseArrays object of this keyspace's shard. */
export function arraysOf(ks: Keyspace): SparseArrays {
  return ks.values.kind(TYPE_ARRAY) as SparseArrays;
}

/** Operates on arrays, which are identified by their roots. The caller must reserve `growthBytes` before it adds. */
export class SparseArrays implements ValueKind, TieBreak {
  private readonly arena: Arena;
  private readonly element: Element;
  private openedTree: OrderedTree | null = null;
  /** The index that `aim` has selected: the halves of its slice's first index, and its position in the slice. */
  private low = 0;
  private high = 0;
  private bit = 0;

  constructor(arena: Arena) {
    this.arena = arena;
    this.element = new Element(new LiveView(arena));
  }

  /** Created lazily, because a shard without arrays needs no tree object. */
  private get tree(): OrderedTree {
    this.openedTree ??= new OrderedTree(this.arena, this);
    return this.openedTree;
  }

  // ---- reading

  count(root: Handle): number {
    return this.field(root, ROOT.count);
  }

  sliceCount(root: Handle): number {
    return this.tree.count(this.arena.word(root, TREE));
  }

  /** Returns the highest index + 1. */
  length(root: Handle): bigint {
    if (!this.tree.last(this.arena.word(root, TREE))) return 0n;
    const slice = this.tree.entry();
    return this.firstIndex(slice) + BigInt(SLICE_SIZE - Math.clz32(this.arena.word(slice, SLICE.mask)));
  }

  /** Returns the index after the last insertion, from 0 to MAX_INDEX + 1. */
  cursor(root: Handle): bigint {
    return this.arena.view[segmentOf(root)].getBigUint64(byteIndex(root) + ROOT.cursor, true);
  }

  /** Returns the element at `index`, which is valid until the next call of any method, or null. */
  get(root: Handle, index: bigint): Element | null {
    const slice = this.find(root, this.aim(index));
    if (slice === 0 || (this.element.openSlice(slice) & (1 << this.bit)) === 0) return null;
    return this.element.open(this.bit);
  }

  /**
   * Calls `visit` for the elements from index `from` to index `to`, downwards if `from` is the greater, until it
   * returns false. `visit` must not use this object.
   */
  scan(root: Handle, from: bigint, to: bigint, visit: (element: Element) => boolean): void {
    const { arena, tree, element } = this;
    const slices = arena.word(root, TREE);
    const isReverse = from > to;
    const [min, max] = isReverse ? [to, from] : [from, to];
    let isMore = tree.seek(slices, this.aim(from), isReverse);
    if (isReverse) isMore = isMore ? tree.prev() : tree.last(slices);
    for (; isMore; isMore = isReverse ? tree.prev() : tree.next()) {
      const slice = tree.entry();
      const wanted = bitsBetween(this.firstIndex(slice), min, max);
      if (wanted === 0) return;
      for (let bits = wanted & element.openSlice(slice); bits !== 0;) {
        const bit = 31 - Math.clz32(isReverse ? bits : bits & -bits);
        if (!visit(element.open(bit))) return;
        bits ^= 1 << bit;
      }
    }
  }

  // ---- changing

  /**
   * Returns an upper bound on the memory for `count` new elements in at most `slices` slices, whose values total
   * `valueBytes` bytes. Root 0 stands for a new array.
   */
  growthBytes(root: Handle, count: number, slices: number, valueBytes: number): number {
    const treeBytes = this.tree.growthBytes(slices, root === 0 ? 0 : this.arena.word(root, TREE));
    return ROOT_BYTES + treeBytes + Math.min(count, 2 * slices) * FULL_SLICE_BYTES + 2 * valueBytes;
  }

  create(): Handle {
    const root = this.arena.allocateZeroed(ROOT_BYTES);
    this.arena.setWord(root, TREE, this.tree.create());
    return root;
  }

  setCursor(root: Handle, cursor: bigint): void {
    this.arena.willChange(root);
    this.arena.view[segmentOf(root)].setBigUint64(byteIndex(root) + ROOT.cursor, cursor, true);
  }

  /** Stores bytes[start, end) at `index`. Returns true if the index was empty. */
  set(root: Handle, index: bigint, bytes: Buffer, start: number, end: number): boolean {
    const { arena } = this;
    const key = this.aim(index);
    let slice = this.find(root, key) || this.addSlice(root, key);
    const mask = arena.word(slice, SLICE.mask);
    const isNew = (mask & (1 << this.bit)) === 0;
    const word = slotWord(mask, this.bit);
    if (isNew && sliceBytes(popcount(mask) + 1) > arena.blockBytes(slice))
      slice = this.resize(root, slice, popcount(mask) + 1);
    arena.willChange(slice);
    arena.setWord(slice, SLICE.mask, mask | (1 << this.bit));
    if (isNew) {
      const [words, at] = [arena.i32[segmentOf(slice)], wordIndex(slice)];
      for (let i = at + sliceBytes(popcount(mask)) / 4 - 1; i >= at + word; i--) words[i + 2] = words[i];
      this.addTo(root, ROOT.count, 1);
    } else this.releaseValue(root, slice, word);
    this.fillSlot(root, slice, word, bytes, start, end);
    return isNew;
  }

  /** Deletes the elements from index `min` to index `max`, and returns their number. Needs no reservation. */
  delete(root: Handle, min: bigint, max: bigint): number {
    const { arena, tree } = this;
    const slices = arena.word(root, TREE);
    const before = this.count(root);
    if (min > max || !tree.seek(slices, this.aim(min), false)) return 0;
    for (let rank = tree.rank(slices); tree.seekRank(slices, rank);) {
      const slice = tree.entry();
      const bits = bitsBetween(this.firstIndex(slice), min, max);
      if (bits === 0) break;
      const left = this.clearSlots(root, slice, bits);
      if (left === 0) this.release(root, tree.removeRank(slices, rank));
      else rank++;
      const isWasteful = left > 0 && 4 * sliceBytes(left) < arena.blockBytes(slice);
      if (isWasteful && arena.reserve(SHRINK_RESERVE_BYTES, FULL_SLICE_BYTES)) this.resize(root, slice, left);
    }
    return before - this.count(root);
  }

  /**
   * Moves all elements to the indexes from 0 on, without gaps: first those from index `first` on, and then the others.
   * It allocates as much as that many new elements without values.
   */
  rotate(root: Handle, first: bigint): void {
    const { arena, tree } = this;
    const count = this.count(root);
    const rotated: Handle[] = [];
    let moved = 0;
    const moveSlot = ({ slice: source, word }: Element): boolean => {
      const bit = moved % SLICE_SIZE;
      if (bit === 0) {
        this.aim(BigInt(moved));
        const size = Math.min(count - moved, SLICE_SIZE);
        rotated.push(this.newSlice(root, size, -1 >>> (SLICE_SIZE - size)));
      }
      const to = slotWord(-1, bit);
      for (let i = 0; i < 2; i++) arena.setWord(rotated[rotated.length - 1], to + i, arena.word(source, word + i));
      moved++;
      return true;
    };
    this.scan(root, first, MAX_INDEX, moveSlot);
    if (first > 0n) this.scan(root, 0n, first - 1n, moveSlot);
    const slices = arena.word(root, TREE);
    for (let rank = tree.count(slices) - 1; rank >= 0; rank--) this.release(root, tree.removeRank(slices, rank));
    for (const slice of rotated) tree.append(slices, this.aim(this.firstIndex(slice)), slice);
  }

  // ---- finding slices

  /** Makes `index` the probe of the tree, and returns its key. */
  private aim(index: bigint): number {
    const low = Number(BigInt.asUintN(32, index));
    this.high = Number(index >> 32n);
    this.bit = low % SLICE_SIZE;
    this.low = low - this.bit;
    return this.high * 2 ** 21 + (low >>> 11);
  }

  compare(slice: Handle): number {
    return (this.arena.word(slice, SLICE.low) >>> 0) - this.low;
  }

  /** Returns the slice of the probe, whose key is `key`, or 0. */
  private find(root: Handle, key: number): Handle {
    const { tree } = this;
    const isFound = tree.seek(this.arena.word(root, TREE), key, false) && tree.key() === key;
    return isFound && this.compare(tree.entry()) === 0 ? tree.entry() : 0;
  }

  private firstIndex(slice: Handle): bigint {
    return this.arena.view[segmentOf(slice)].getBigUint64(byteIndex(slice), true);
  }

  // ---- blocks

  /** Allocates a slice for the probe. */
  private newSlice(root: Handle, capacity: number, mask: number): Handle {
    const slice = this.allocate(root, sliceBytes(capacity));
    this.arena.setWord(slice, SLICE.low, this.low);
    this.arena.setWord(slice, SLICE.high, this.high);
    this.arena.setWord(slice, SLICE.mask, mask);
    return slice;
  }

  private addSlice(root: Handle, key: number): Handle {
    const slice = this.newSlice(root, CAPACITIES[0], 0);
    this.tree.insert(this.arena.word(root, TREE), key, slice);
    return slice;
  }

  /** Moves a slice to a block with room for `count` slots, and returns that block. */
  private resize(root: Handle, slice: Handle, count: number): Handle {
    const { arena, bit } = this;
    const resized = this.allocate(root, sliceBytes(CAPACITIES.find((capacity) => capacity >= count)!));
    const words = sliceBytes(popcount(arena.word(slice, SLICE.mask))) / 4;
    for (let i = 0; i < words; i++) arena.setWord(resized, i, arena.word(slice, i));
    this.tree.replaceEntry(arena.word(root, TREE), this.aim(this.firstIndex(slice) + BigInt(bit)), resized);
    this.release(root, slice);
    return resized;
  }

  private fillSlot(root: Handle, slice: Handle, word: number, bytes: Buffer, start: number, end: number): void {
    const { arena } = this;
    const length = end - start;
    if (length > MAX_INLINE_BYTES) {
      const value = this.allocate(root, length);
      copyInto(arena.buf[segmentOf(value)], byteIndex(value), bytes, start, length);
      arena.setWord(slice, word, value);
      arena.setWord(slice, word + 1, length);
    } else {
      const [buf, at] = [arena.buf[segmentOf(slice)], byteIndex(slice) + 4 * word];
      copyInto(buf, at, bytes, start, length);
      buf[at + MAX_INLINE_BYTES] = INLINE + length;
    }
  }

  /** Deletes the elements of a slice whose bits are set in `bits`. Returns the number of those that remain. */
  private clearSlots(root: Handle, slice: Handle, bits: number): number {
    const { arena } = this;
    const mask = arena.word(slice, SLICE.mask);
    if ((mask & bits) === 0) return popcount(mask);
    arena.willChange(slice);
    arena.setWord(slice, SLICE.mask, mask & ~bits);
    for (let rest = mask, from = SLICE.slots, to = from; rest !== 0; rest &= rest - 1, from += 2) {
      if ((rest & -rest & bits) !== 0) this.releaseValue(root, slice, from);
      else for (let i = 0; i < 2; i++) arena.setWord(slice, to++, arena.word(slice, from + i));
    }
    this.addTo(root, ROOT.count, -popcount(mask & bits));
    return popcount(mask & ~bits);
  }

  /** Frees the block of the slot at `word`, unless the value is inline, which makes the second word negative. */
  private releaseValue(root: Handle, slice: Handle, word: number): void {
    if (this.arena.word(slice, word + 1) >= 0) this.release(root, this.arena.word(slice, word as HandleField));
  }

  private allocate(root: Handle, bytes: number): Handle {
    const block = this.arena.allocate(bytes);
    this.addTo(root, ROOT.bytes, this.arena.blockBytes(block));
    return block;
  }

  private release(root: Handle, block: Handle): void {
    this.addTo(root, ROOT.bytes, -this.arena.blockBytes(block));
    this.arena.release(block);
  }

  private field(root: Handle, offset: number): number {
    return this.arena.f64[segmentOf(root)][doubleIndex(root) + (offset >> 3)];
  }

  private addTo(root: Handle, offset: number, amount: number): void {
    this.arena.willChange(root);
    this.arena.f64[segmentOf(root)][doubleIndex(root) + (offset >> 3)] += amount;
  }

  // ---- the whole value

  encodingName(): string {
    return 'sliced-array';
  }

  freeEffort(root: Handle): number {
    return this.count(root);
  }

  releaseStep(root: Handle, _encoding: number, budget: number): boolean {
    const { arena, tree } = this;
    const slices = arena.word(root, TREE);
    while (tree.count(slices) > 0) {
      if (budget <= 0) return true;
      const slice = tree.removeRank(slices, tree.count(slices) - 1);
      budget -= popcount(arena.word(slice, SLICE.mask));
      this.clearSlots(root, slice, -1);
      this.release(root, slice);
    }
    tree.releaseStep(slices, 1);
    arena.release(root);
    return false;
  }

  memoryBytes(root: Handle): number {
    return ROOT_BYTES + this.tree.bytes(this.arena.word(root, TREE)) + this.field(root, ROOT.bytes);
  }

  /** Implements DataType.defragment. */
  defragment(root: Handle, mover: BlockMover): boolean {
    const { arena } = this;
    return mover.moveTree(this.tree, mover.moveAt(root, TREE), (slice) => {
      const end = sliceBytes(popcount(arena.word(slice, SLICE.mask))) / 4;
      for (let word = SLICE.slots; word < end; word += 2)
        if (arena.word(slice, word + 1) >= 0) mover.moveAt(slice, word);
      return mover.move(slice);
    });
  }
}
