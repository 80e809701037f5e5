/**
 * A 4-ary min-heap of entries ordered by expiry time, stored in pages of an arena.
 *
 *   root (32 bytes)   count, directory, directory pages, capacity of the first page                HEAP_ROOT_FIELDS
 *   directory         page handles; absent for up to 4096 entries, when the root points directly to the only page
 *   page (48 KiB)     4096 expiry times (float64, unix ms) | 4096 entry handles (int32)
 *   first page        the same layout for 4, 8, … 4096 nodes
 *   entry             word `backWord` = position of its node in the heap
 *
 * All state is in the arena and protected by the shard's latch. The caller stores the expiry time in the entry; the
 * heap keeps a copy for comparisons.
 *
 * Invariant 1: expiry(position) >= expiry((position - 1) >> 2) for every position > 0.
 * Invariant 2: the entry at a position stores that position in its back word.
 * Invariant 3: pages exist for positions 0 … count - 1, plus at most one spare page.
 */

import type { Arena } from '../memory/arena.ts';
import type { LayoutField } from '../memory/arena-layout.ts';
import { byteIndex, type Handle, segmentOf, wordIndex } from '../memory/handle.ts';
import { blockBytesFor } from '../memory/size-classes.ts';
import type { BlockMover } from './block-mover.ts';

const COUNT = 0;
const DIRECTORY = 1;
const DIRECTORY_PAGES = 2;
const FIRST_CAPACITY = 3;
const PAGES = 4;
const ROOT_BYTES = 32;

const PAGE_NODES = 4096;
const PAGE_SHIFT = 12;
const NODE_BYTES = 12;
const PAGE_BYTES = PAGE_NODES * NODE_BYTES;
const FIRST_NODES = 4;
const FIRST_DIRECTORY_PAGES = 16;

export const HEAP_ROOT_FIELDS: readonly LayoutField[] = [
  { at: COUNT, name: 'count', text: 'entries' },
  { at: DIRECTORY, name: 'directory', text: 'handle of the directory, or of the only page; 0 while there is no page' },
  { at: DIRECTORY_PAGES, name: 'directory pages', text: 'capacity of the directory in pages, 0 = no directory' },
  { at: FIRST_CAPACITY, name: 'first capacity', text: 'capacity of the first page in nodes' },
  { at: PAGES, name: 'pages', text: 'pages that exist' },
];

/** Operates on the expiry heaps of one arena. Each heap is identified by its root handle. */
export class ExpiryHeap {
  private readonly arena: Arena;
  private readonly backWord: number;
  /** The location of a node, set by `goTo`. */
  private page: Handle = 0;
  private expiries: Float64Array;
  private expiryAt = 0;
  private handles: Int32Array;
  private handleAt = 0;

  /** `backWord` is the word of an entry that holds its position. */
  constructor(arena: Arena, backWord: number) {
    this.arena = arena;
    this.backWord = backWord;
    this.expiries = arena.f64[0];
    this.handles = arena.i32[0];
  }

  /** Creates an empty heap; returns its root. */
  create(): Handle {
    return this.arena.allocateZeroed(ROOT_BYTES);
  }

  /** Returns an upper bound of the bytes that `pushes` pushes allocate. `root` 0 means a new heap. */
  growthBytes(root: Handle, pushes: number): number {
    const pages = root === 0 ? 0 : this.arena.i32[segmentOf(root)][wordIndex(root) + DIRECTORY_PAGES];
    return pushes * NODE_BYTES + PAGE_BYTES * 4 + pages * 16 + FIRST_DIRECTORY_PAGES * 8 + ROOT_BYTES;
  }

  /** Adds an entry with an expiry time in unix ms and writes its position into the entry. */
  push(root: Handle, expiry: number, entry: Handle): void {
    const r = this.arena.i32[segmentOf(root)];
    const at = wordIndex(root);
    this.arena.willChange(root);
    const position = r[at + COUNT];
    this.ensureCapacity(r, at, position);
    r[at + COUNT] = position + 1;
    this.siftUp(r, at, position, expiry, entry);
  }

  /** Changes the expiry time of the entry at `position`. */
  update(root: Handle, position: number, expiry: number): void {
    const r = this.arena.i32[segmentOf(root)];
    const at = wordIndex(root);
    this.goTo(r, at, position);
    this.replaceNode(r, at, position, this.expiries[this.expiryAt], expiry, this.handles[this.handleAt] as Handle);
  }

  /** Removes the entry at `position`. */
  remove(root: Handle, position: number): void {
    const r = this.arena.i32[segmentOf(root)];
    const at = wordIndex(root);
    const last = r[at + COUNT] - 1;
    if (position < 0 || position > last) throw new Error(`heap ${root}: no position ${position} of ${last + 1}`);
    this.arena.willChange(root);
    this.goTo(r, at, position);
    const removed = this.expiries[this.expiryAt];
    this.goTo(r, at, last);
    const expiry = this.expiries[this.expiryAt];
    const entry = this.handles[this.handleAt] as Handle;
    r[at + COUNT] = last;
    if (position !== last) this.replaceNode(r, at, position, removed, expiry, entry);
    this.dropCapacity(r, at, last);
  }

  /** Records that the entry at `position` has moved to another block. It keeps its expiry time. */
  moved(root: Handle, position: number, newEntry: Handle): void {
    this.goTo(this.arena.i32[segmentOf(root)], wordIndex(root), position);
    this.put(position, this.expiries[this.expiryAt], newEntry);
  }

  /** Moves the directory, or the only page, out of a sparse slab. The pages of a directory are too long for slabs. */
  moveDirectory(root: Handle, mover: BlockMover): void {
    mover.moveAt(root, DIRECTORY);
  }

  /** Returns the position of an entry that is in a heap. */
  positionOf(entry: Handle): number {
    return this.arena.i32[segmentOf(entry)][wordIndex(entry) + this.backWord];
  }

  /** Returns the earliest expiry time, or Infinity if the heap is empty. */
  firstExpiry(root: Handle): number {
    const r = this.arena.i32[segmentOf(root)];
    const at = wordIndex(root);
    if (r[at + COUNT] === 0) return Number.POSITIVE_INFINITY;
    this.goTo(r, at, 0);
    return this.expiries[this.expiryAt];
  }

  /** Returns the entry with the earliest expiry time, or 0 if the heap is empty. */
  firstEntry(root: Handle): Handle {
    const r = this.arena.i32[segmentOf(root)];
    const at = wordIndex(root);
    if (r[at + COUNT] === 0) return 0;
    this.goTo(r, at, 0);
    return this.handles[this.handleAt] as Handle;
  }

  /** Returns the expiry time at a position below count, for sampling. Positions are ordered only by invariant 1. */
  expiryAtPosition(root: Handle, position: number): number {
    this.goTo(this.arena.i32[segmentOf(root)], wordIndex(root), position);
    return this.expiries[this.expiryAt];
  }

  /** Returns the entry at a position below count. */
  entryAtPosition(root: Handle, position: number): Handle {
    this.goTo(this.arena.i32[segmentOf(root)], wordIndex(root), position);
    return this.handles[this.handleAt] as Handle;
  }

  count(root: Handle): number {
    return this.arena.i32[segmentOf(root)][wordIndex(root) + COUNT];
  }

  /**
   * Returns the bytes of root, directory and pages. It reads only the root and follows no handle, so it is safe without
   * the latch.
   */
  bytes(root: Handle): number {
    const r = this.arena.i32[segmentOf(root)];
    const at = wordIndex(root);
    const pages = r[at + PAGES];
    if (pages === 0) return ROOT_BYTES;
    const directoryBytes = r[at + DIRECTORY_PAGES] === 0 ? 0 : blockBytesFor(r[at + DIRECTORY_PAGES] * 4);
    return ROOT_BYTES + directoryBytes + blockBytesFor(r[at + FIRST_CAPACITY] * NODE_BYTES) + (pages - 1) * PAGE_BYTES;
  }

  /** Frees the heap and its root, but not the entries. Takes about 100 ns per 4096 entries. */
  releaseAll(root: Handle): void {
    const arena = this.arena;
    const r = arena.i32[segmentOf(root)];
    const at = wordIndex(root);
    for (let page = 0; page < r[at + PAGES]; page++) arena.release(this.pageOf(r, at, page));
    if (r[at + DIRECTORY_PAGES] !== 0) arena.release(r[at + DIRECTORY] as Handle);
    arena.release(root);
  }

  /** Throws on a broken invariant. For tests and DEBUG. */
  check(root: Handle): void {
    const r = this.arena.i32[segmentOf(root)];
    const at = wordIndex(root);
    const count = r[at + COUNT];
    for (let position = 0; position < count; position++) {
      this.goTo(r, at, position);
      const expiry = this.expiries[this.expiryAt];
      const entry = this.handles[this.handleAt] as Handle;
      const back = this.arena.i32[segmentOf(entry)][wordIndex(entry) + this.backWord];
      if (back !== position) throw new Error(`heap ${root}: entry ${entry} at ${position} has back word ${back}`);
      if (position === 0) continue;
      this.goTo(r, at, (position - 1) >> 2);
      if (!(this.expiries[this.expiryAt] <= expiry)) throw new Error(`heap ${root}: order broken at ${position}`);
    }
    const needed = Math.ceil(count / PAGE_NODES);
    if (r[at + PAGES] < needed || r[at + PAGES] > needed + 1)
      throw new Error(`heap ${root}: ${r[at + PAGES]} pages for ${count}`);
  }

  /** Replaces the node at `position`, whose expiry time was `before`, and sifts the new entry up or down. */
  private replaceNode(
    r: Int32Array,
    at: number,
    position: number,
    before: number,
    expiry: number,
    entry: Handle,
  ): void {
    if (expiry < before) this.siftUp(r, at, position, expiry, entry);
    else this.siftDown(r, at, position, expiry, entry);
  }

  private siftUp(r: Int32Array, at: number, position: number, expiry: number, entry: Handle): void {
    while (position > 0) {
      const parent = (position - 1) >> 2;
      this.goTo(r, at, parent);
      const above = this.expiries[this.expiryAt];
      if (above <= expiry) break;
      const moving = this.handles[this.handleAt] as Handle;
      this.goTo(r, at, position);
      this.put(position, above, moving);
      position = parent;
    }
    this.goTo(r, at, position);
    this.put(position, expiry, entry);
  }

  private siftDown(r: Int32Array, at: number, position: number, expiry: number, entry: Handle): void {
    const count = r[at + COUNT];
    for (;;) {
      const first = position * 4 + 1;
      if (first >= count) break;
      const end = Math.min(first + 4, count);
      let min = expiry;
      let leastAt = position;
      let leastEntry: Handle = 0;
      for (let child = first; child < end; child++) {
        this.goTo(r, at, child);
        if (this.expiries[this.expiryAt] >= min) continue;
        min = this.expiries[this.expiryAt];
        leastAt = child;
        leastEntry = this.handles[this.handleAt] as Handle;
      }
      if (leastAt === position) break;
      this.goTo(r, at, position);
      this.put(position, min, leastEntry);
      position = leastAt;
    }
    this.goTo(r, at, position);
    this.put(position, expiry, entry);
  }

  /**
   * Writes the node at `position` and updates the entry's back word. The caller must have called `goTo` for that
   * position.
   */
  private put(position: number, expiry: number, entry: Handle): void {
    const arena = this.arena;
    const start = byteIndex(this.page);
    arena.willChangePart(this.page, this.expiryAt * 8 - start, 8);
    arena.willChangePart(this.page, this.handleAt * 4 - start, 4);
    this.expiries[this.expiryAt] = expiry;
    this.handles[this.handleAt] = entry;
    arena.willChange(entry);
    arena.i32[segmentOf(entry)][wordIndex(entry) + this.backWord] = position;
  }

  private goTo(r: Int32Array, at: number, position: number): void {
    const number = position >>> PAGE_SHIFT;
    const page = this.pageOf(r, at, number);
    const index = position & (PAGE_NODES - 1);
    const start = wordIndex(page);
    this.page = page;
    this.expiries = this.arena.f64[segmentOf(page)];
    this.expiryAt = (start >> 1) + index;
    this.handles = this.arena.i32[segmentOf(page)];
    this.handleAt = start + (number === 0 ? r[at + FIRST_CAPACITY] : PAGE_NODES) * 2 + index;
  }

  private pageOf(r: Int32Array, at: number, number: number): Handle {
    const directory = r[at + DIRECTORY] as Handle;
    if (r[at + DIRECTORY_PAGES] === 0) return directory;
    return this.arena.i32[segmentOf(directory)][wordIndex(directory) + number] as Handle;
  }

  /** Ensures that there is memory for `position`, one past the last. */
  private ensureCapacity(r: Int32Array, at: number, position: number): void {
    if (position < PAGE_NODES) {
      const capacity = r[at + FIRST_CAPACITY];
      if (position >= capacity) this.resizeFirstPage(r, at, position, capacity === 0 ? FIRST_NODES : capacity * 2);
    } else if (position >>> PAGE_SHIFT === r[at + PAGES]) {
      this.addPage(r, at);
    }
  }

  /**
   * Shrinks the heap for `count` entries: frees the last page if one and a half pages are unused, or the only page if
   * the heap is empty. Allocates nothing.
   */
  private dropCapacity(r: Int32Array, at: number, count: number): void {
    const pages = r[at + PAGES];
    if (pages > 1) {
      if (count > (pages - 2) * PAGE_NODES + PAGE_NODES / 2) return;
      this.arena.release(this.pageOf(r, at, pages - 1));
      r[at + PAGES] = pages - 1;
      if (pages === 2) this.dropDirectory(r, at);
    } else if (count === 0) {
      this.arena.release(r[at + DIRECTORY] as Handle);
      r[at + DIRECTORY] = 0;
      r[at + FIRST_CAPACITY] = 0;
      r[at + PAGES] = 0;
    }
  }

  private dropDirectory(r: Int32Array, at: number): void {
    const directory = r[at + DIRECTORY] as Handle;
    r[at + DIRECTORY] = this.pageOf(r, at, 0);
    r[at + DIRECTORY_PAGES] = 0;
    this.arena.release(directory);
  }

  private resizeFirstPage(r: Int32Array, at: number, used: number, capacity: number): void {
    const arena = this.arena;
    const page = arena.allocate(capacity * NODE_BYTES);
    const toExpiries = arena.f64[segmentOf(page)];
    const toHandles = arena.i32[segmentOf(page)];
    const start = wordIndex(page);
    for (let position = 0; position < used; position++) {
      this.goTo(r, at, position);
      toExpiries[(start >> 1) + position] = this.expiries[this.expiryAt];
      toHandles[start + capacity * 2 + position] = this.handles[this.handleAt];
    }
    if (r[at + DIRECTORY] !== 0) arena.release(r[at + DIRECTORY] as Handle);
    r[at + DIRECTORY] = page;
    r[at + FIRST_CAPACITY] = capacity;
    r[at + PAGES] = 1;
  }

  private addPage(r: Int32Array, at: number): void {
    const arena = this.arena;
    const pages = r[at + PAGES];
    const capacity = r[at + DIRECTORY_PAGES];
    if (pages >= capacity) this.growDirectory(r, at, capacity === 0 ? FIRST_DIRECTORY_PAGES : capacity * 2);
    const directory = r[at + DIRECTORY] as Handle;
    arena.willChange(directory);
    arena.i32[segmentOf(directory)][wordIndex(directory) + pages] = arena.allocate(PAGE_BYTES);
    r[at + PAGES] = pages + 1;
  }

  private growDirectory(r: Int32Array, at: number, capacity: number): void {
    const arena = this.arena;
    const next = arena.allocate(capacity * 4);
    const to = arena.i32[segmentOf(next)];
    const toAt = wordIndex(next);
    for (let page = 0; page < r[at + PAGES]; page++) to[toAt + page] = this.pageOf(r, at, page);
    if (r[at + DIRECTORY_PAGES] !== 0) arena.release(r[at + DIRECTORY] as Handle);
    r[at + DIRECTORY] = next;
    r[at + DIRECTORY_PAGES] = capacity;
  }
}
