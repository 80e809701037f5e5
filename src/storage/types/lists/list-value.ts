/**
 * The lists of one shard.
 *
 *   encoding 0, "listpack"   root = a compact list, up to the limit of list-max-listpack-size
 *   encoding 1, "quicklist"  root of a chain of compact lists                                          quick-list.ts
 *
 * One list is open at a time (`open`, `create`). After a change, `root` and `encoding` are its new root and encoding,
 * which the caller stores in the entry. The cursor is at one element: `node` (its compact list) and `at`. A change
 * makes it invalid, unless the method says otherwise. In a compressed node the cursor reads the thread's decompressed
 * copy, so reading any other list makes it invalid too.
 *
 * Invariant 1: as in Redis, encoding 0 changes to 1 before the list exceeds the limit (`expect`), and 1 to 0 after a
 *              change that leaves a single node with half the limit or less (`settle`).
 * Invariant 2: an empty list exists only within the command that created or emptied it.
 */
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { type Handle, segmentOf } from '../../../../native-free-shm/memory/handle.ts';
import { parseInteger } from '../../../resp/numbers.ts';
import type { CompressionCounts } from '../compression/compression-counts.ts';
import { CompactList } from '../encodings/compact-list.ts';
import { ElementReader } from '../encodings/element-reader.ts';
import type { ReadonlyCompactList } from '../encodings/readonly-compact-list.ts';
import type { SizeLimits } from '../size-limits.ts';
import type { ValueKind } from '../value-kind.ts';
import { DECOMPRESSED } from './compressed-nodes.ts';
import { removeFromCompressed } from './compressed-removal.ts';
import { QuickList } from './quick-list.ts';

export const LIST_ENCODING = { compact: 0, quick: 1 } as const;

const COMPACT = 0;
const QUICK = 1;
const EMPTY_BYTES = 7;
/** An upper bound on the overhead of one short element, in bytes. In the worst case the element gets its own node. */
const NODE_BYTES = 48;
/** The maximum bytes that a change needs besides the new elements: to split, copy and merge nodes. */
const CHANGE_BYTES = 512 * 1024;
/** `shrinkNew` reallocates a new list if its block is at least this many times the size of its content. */
const NEW_LIST_SLACK = 1.2;
/** The offset of the first element of a compact list. */
const FIRST_OFFSET = 6;

/**
 * Reads and changes the lists of a shard, one at a time. The caller holds the latch, and stores `root` and `encoding`
 * after a change.
 */
export class Lists implements ValueKind {
  readonly compact: CompactList;
  readonly quick: QuickList;
  /** The open list. */
  root: Handle = 0;
  encoding: number = COMPACT;
  /** The object that reads `node`. */
  list: ReadonlyCompactList;
  /** The cursor. */
  node: Handle = 0;
  at = 0;
  /** The cursor's node in a quicklist. It differs from `node` if it is compressed. */
  private chainNode: Handle = 0;
  /** The reader that scans `node`, and the one for nodes in the arena. */
  private reader: ElementReader;
  private readonly arenaReader: ElementReader;
  private readonly arena: Arena;
  private readonly limits: SizeLimits;

  constructor(arena: Arena, limits: SizeLimits, counts: CompressionCounts) {
    this.arena = arena;
    this.limits = limits;
    this.compact = new CompactList(arena);
    this.quick = new QuickList(arena, limits, counts);
    this.reader = this.arenaReader = new ElementReader(arena);
    this.list = this.compact;
  }

  // ---- ValueKind

  encodingName(encoding: number): string {
    return encoding === COMPACT ? 'listpack' : 'quicklist';
  }

  count(root: Handle, encoding: number): number {
    return encoding === COMPACT ? this.compact.count(root) : this.quick.count(root);
  }

  freeEffort(root: Handle, encoding: number): number {
    return encoding === COMPACT ? 1 : this.quick.nodeCount(root) + 1;
  }

  releaseStep(root: Handle, encoding: number, budget: number): boolean {
    if (encoding !== COMPACT) return this.quick.releaseStep(root, budget);
    this.arena.release(root);
    return false;
  }

  memoryBytes(root: Handle, encoding: number, samples: number): number {
    return encoding === COMPACT ? this.arena.blockBytes(root) : this.quick.bytes(root, samples);
  }

  /** Works like `memoryBytes`, as if no node were compressed. */
  uncompressedBytes(root: Handle, encoding: number, samples: number): number {
    return encoding === COMPACT ? this.arena.blockBytes(root) : this.quick.bytes(root, samples, true);
  }

  /** Throws on a broken invariant. For tests and DEBUG. */
  check(root: Handle, encoding: number): void {
    if (encoding === COMPACT) this.compact.check(root);
    else this.quick.check(root);
  }

  // ---- the open list

  open(root: Handle, encoding: number): void {
    this.root = root;
    this.encoding = encoding;
    this.list = this.compact;
    this.quick.staysPlain = false;
  }

  /**
   * Names the key of the open list, whose ACL permissions decide whether its nodes may be compressed
   * (rule "sizes keep secrets"). Call it before a client's elements are added.
   */
  followKey(db: number, buf: Buffer, start: number, end: number): void {
    const { limits } = this;
    if (limits.listCompressDepth !== 0) this.quick.staysPlain = limits.blindLists().has(db, buf, start, end);
  }

  /** Opens a new, empty list for elements of `bytes` bytes in all. `listBytes` is the sum of `elementBytes`. */
  create(elements: number, bytes: number, listBytes: number): void {
    if (this.quick.exceeds(EMPTY_BYTES + bytes, elements)) this.open(this.quick.create(), QUICK);
    else this.open(this.compact.create(EMPTY_BYTES + listBytes), COMPACT);
  }

  length(): number {
    return this.encoding === COMPACT ? this.compact.count(this.root) : this.quick.count(this.root);
  }

  /**
   * Returns the maximum bytes that pushing elements of `bytes` bytes in all may allocate, including a change of
   * encoding.
   */
  growthBytes(elements: number, bytes: number): number {
    return bytes * 2 + elements * NODE_BYTES + CHANGE_BYTES;
  }

  /**
   * Frees the excess capacity that `create` allocated, which remains if integers were encoded more compactly than
   * estimated. Call it after all elements were added to a new list.
   */
  shrinkNew(): void {
    const { root, compact } = this;
    if (this.encoding !== COMPACT || compact.bytes(root) * NEW_LIST_SLACK > this.arena.blockBytes(root)) return;
    this.root = compact.shrinkToFit(root);
  }

  /** Returns the bytes that an element needs in a compact list. */
  elementBytes(buf: Buffer, start: number, end: number): number {
    return this.compact.elementBytes(buf, start, end);
  }

  /**
   * Converts the list to a quicklist if adding `elements` elements with a total of `bytes` bytes would exceed the
   * listpack limit. Call it before adding them.
   */
  expect(elements: number, bytes: number): void {
    if (this.encoding !== COMPACT) return;
    const { compact, root } = this;
    if (!this.quick.exceeds(compact.bytes(root) + bytes, compact.count(root) + elements)) return;
    const chain = this.quick.create();
    const start = compact.base(root);
    if (compact.first(root) !== 0)
      this.quick.appendNode(chain, this.arena.buf[segmentOf(root)], start, start + compact.bytes(root));
    this.arena.release(root);
    this.root = chain;
    this.encoding = QUICK;
  }

  /**
   * Expands the new ends of a quicklist, and converts it back to a listpack if it is small enough. Call it after
   * elements were removed or shortened.
   */
  settle(): void {
    if (this.encoding === COMPACT) return;
    const { quick, root } = this;
    quick.settleEnds(root);
    if (quick.nodeCount(root) !== 1) return;
    const node = quick.first(root);
    const bytes = quick.nodes.bytes(node);
    if (!quick.isHalfFilled(bytes, quick.nodes.count(node))) return;
    this.becomeCompact();
  }

  /** Works like `settle`, for a list from a file or payload: the whole limit applies, not half of it. */
  settleLoaded(): void {
    const { quick, root } = this;
    if (this.encoding === COMPACT || quick.nodeCount(root) !== 1) return;
    const node = quick.first(root);
    if (!quick.exceeds(quick.nodes.bytes(node), quick.nodes.count(node))) this.becomeCompact();
  }

  private becomeCompact(): void {
    const { quick, root, arena } = this;
    const node = quick.first(root);
    const bytes = quick.nodes.bytes(node);
    // Keep the quicklist if there is no memory for the copy. The node is freed only after copying.
    if (!arena.reserve(bytes)) return;
    this.enter(node);
    const start = this.list.base(this.node);
    const list = this.compact.createFrom(this.list.arena.buf[segmentOf(this.node)], start, start + bytes);
    quick.releaseStep(root, 1);
    this.open(list, COMPACT);
  }

  push(atFront: boolean, buf: Buffer, start: number, end: number): void {
    if (this.encoding !== COMPACT) this.quick.push(this.root, atFront, buf, start, end);
    else if (atFront) this.root = this.compact.prepend(this.root, buf, start, end);
    else this.root = this.compact.append(this.root, buf, start, end);
  }

  /** Removes `count` elements from `index` on, which must exist. */
  removeRange(index: number, count: number): void {
    if (this.encoding !== COMPACT) this.quick.removeRange(this.root, index, count);
    else if (count > 0) this.root = this.compact.remove(this.root, this.compact.seek(this.root, index), count);
  }

  /**
   * Like `removeRange`, but detaches a long range instead of freeing it immediately. Returns the root of a quicklist
   * with the detached nodes, which the caller must drop, or 0.
   */
  cutRange(index: number, count: number): Handle {
    if (this.encoding !== COMPACT) return this.quick.cutRange(this.root, index, count);
    this.removeRange(index, count);
    return 0;
  }

  /**
   * Removes up to `max` elements that equal buf[start, end), from the tail if `backwards`. Returns their number, or -1
   * if there is no memory for the new form of compressed nodes, in which case nothing has changed.
   */
  removeEqual(backwards: boolean, max: number, buf: Buffer, start: number, end: number): number {
    if (this.encoding !== COMPACT && this.quick.compressed.counts.values > 0)
      return removeFromCompressed(this.quick, this.root, backwards, max, buf.subarray(start, end));
    let removed = 0;
    for (let more = this.seek(backwards ? -1 : 0); more && removed < max; removed++) {
      if (backwards ? this.search(true, Number.POSITIVE_INFINITY, buf, start, end) < 0 : !this.find(buf, start, end))
        break;
      more = backwards ? this.removeBackwards() : this.removeForwards();
    }
    return removed;
  }

  // ---- the cursor

  /** Makes the elements of a quicklist's node readable through `list` and `node`. Returns false if the node is 0. */
  private enter(node: Handle): boolean {
    if (node === 0) return false;
    const { compressed, nodes } = this.quick;
    this.chainNode = node;
    if (compressed.has(node)) {
      const { list, reader } = compressed.read(node);
      this.node = DECOMPRESSED;
      this.list = list;
      this.reader = reader;
    } else {
      this.node = node;
      this.list = nodes;
      this.reader = this.arenaReader;
    }
    return true;
  }

  /** Moves the cursor to element `index`, from the end if negative. Returns false if there is none. */
  seek(index: number): boolean {
    if (this.encoding === COMPACT) {
      this.node = this.root;
      this.reader = this.arenaReader;
      this.at = this.compact.seek(this.root, index);
      return this.at !== 0;
    }
    const count = this.quick.count(this.root);
    if (index < 0) index += count;
    if (index < 0 || index >= count) return false;
    const indexInNode = this.quick.findNode(this.root, index);
    this.enter(this.quick.node);
    this.at = this.list.seek(this.node, indexInNode);
    return true;
  }

  /** Moves the cursor to the next element. Returns false if there is none. */
  next(): boolean {
    this.at = this.list.next(this.node, this.at);
    return this.at !== 0 || this.nextNode();
  }

  /** Moves the cursor to the first element of the next node. Returns false if there is none. */
  nextNode(): boolean {
    if (this.encoding === COMPACT) return false;
    this.at = FIRST_OFFSET;
    return this.enter(this.quick.next(this.chainNode));
  }

  prev(): boolean {
    this.at = this.list.prev(this.node, this.at);
    if (this.at !== 0) return true;
    if (this.encoding === COMPACT || !this.enter(this.quick.prev(this.chainNode))) return false;
    this.at = this.list.last(this.node);
    return true;
  }

  /** Loads the element at the cursor into the registers of `list` (vBuf, vStart, vEnd …). */
  load(): void {
    this.list.read(this.node, this.at);
  }

  /**
   * Moves the cursor to the nearest element that equals buf[start, end), comparing at most `max` elements from the
   * cursor on. Returns the number of elements skipped, or -1 without a match; the cursor is then invalid.
   */
  search(backwards: boolean, max: number, buf: Buffer, start: number, end: number): number {
    const integer = parseInteger(buf, start, end);
    let skipped = 0;
    do {
      const { reader } = this;
      const base = this.list.base(this.node);
      reader.open(segmentOf(this.node), base + this.at);
      for (;;) {
        if (skipped >= max) return -1;
        this.at = reader.p - base;
        reader.next();
        if (reader.equals(buf, start, end, integer)) return skipped;
        skipped++;
        if (backwards ? this.at === FIRST_OFFSET : reader.atEnd()) break;
        if (backwards) reader.back(2);
      }
    } while (backwards ? this.prev() : this.nextNode());
    return -1;
  }

  /** Moves the cursor to the first element from here on that equals buf[start, end). Returns false if there is none. */
  find(buf: Buffer, start: number, end: number): boolean {
    for (;;) {
      const at = this.list.find(this.node, this.at, buf, start, end, 0);
      if (at !== 0) {
        this.at = at;
        return true;
      }
      if (!this.nextNode()) return false;
    }
  }

  /** Inserts after or before the element at the cursor. The bytes must not be in this list. */
  insert(after: boolean, buf: Buffer, start: number, end: number): void {
    const { node, at, compact } = this;
    if (this.encoding === COMPACT)
      this.root = compact.insert(node, after ? compact.next(node, at) : at, buf, start, end);
    else this.quick.insert(this.root, this.chainNode, at, after, buf, start, end);
  }

  /** Replaces the element at the cursor. The bytes must not be in this list. */
  replace(buf: Buffer, start: number, end: number): void {
    if (this.encoding === COMPACT) this.root = this.compact.replace(this.node, this.at, buf, start, end);
    else this.quick.replace(this.root, this.chainNode, this.at, buf, start, end);
  }

  /** Removes the element at the cursor. */
  remove(): void {
    if (this.encoding === COMPACT) this.root = this.compact.remove(this.node, this.at);
    else this.quick.removeAt(this.root, this.chainNode, this.at, 1);
  }

  /** Removes the element at the cursor and moves the cursor to the next one. Returns false if there is none. */
  private removeForwards(): boolean {
    this.remove();
    if (this.encoding === COMPACT) {
      this.node = this.root;
      return !this.compact.atEnd(this.root, this.at);
    }
    this.at = this.quick.at;
    return this.enter(this.quick.node);
  }

  /**
   * Removes the element at the cursor and moves the cursor to the previous one. Returns false if there is none. No node
   * may be compressed.
   */
  private removeBackwards(): boolean {
    const { node, at, list } = this;
    const isLastOfNode = list.next(node, at) === 0;
    const isThere = this.prev();
    const before = this.node;
    const beforeAt = this.at;
    this.node = this.chainNode = node;
    this.at = at;
    const isBehind = this.removeForwards();
    if (!isThere) return false;
    // The previous element keeps its offset, but its node may have been reallocated if it also contained the removed
    // element.
    if (before !== node) this.enter(before);
    else if (this.encoding !== COMPACT && isLastOfNode)
      this.enter(isBehind ? this.quick.prev(this.node) : this.quick.last(this.root));
    this.at = beforeAt;
    return true;
  }
}
