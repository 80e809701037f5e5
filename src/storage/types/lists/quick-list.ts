/**
 * The quicklist encoding of long lists: a doubly linked list of compact lists (listpacks).
 *
 *   root (32 bytes):  | first node | last node | elements | nodes | 2 bookmarks |
 *   node:             | previous node, 0 = none | next node, 0 = none | … | compact list |              list-nodes.ts
 *
 * A list is identified by the handle of its root, which only defragmentation changes. A *position* is a node and an
 * offset in its compact list. Methods that seek or modify leave a position in `node` and `at`; all other positions are
 * invalid after a modification.
 *
 * Invariant 1: no node is empty; a root without nodes exists only within the command that created or emptied it.
 *
 * Invariant 2: a node grows only within the limits of the settings; an element that exceeds them has a node of its own.
 *
 * Invariant 3: when a node is reallocated, `moved` updates the root and the node's neighbours.
 *
 * Invariant 4: a bookmark is 0 or a node of the list. Defragmentation and the conversion to a new list-compress-depth
 *              each resume at their own, because seeking by index would take too long for one step.
 *
 * Invariant 5: any node may be compressed (compressed-nodes.ts) or plain, and a node is expanded before it is edited.
 *              A change then gives the nodes that it affects the form that list-compress-depth asks for, as far as
 *              memory allows: plain within that many nodes of an end, and compressed in the *interior*.
 */

import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { type Handle, type HandleField, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import type { BlockMover } from '../../../../native-free-shm/tables/block-mover.ts';
import type { CompressionCounts } from '../compression/compression-counts.ts';
import type { SizeLimits } from '../size-limits.ts';
import { CompressedNodes } from './compressed-nodes.ts';
import { LIST_NODE, LIST_NODE_LEAD_BYTES, ListNodes } from './list-nodes.ts';

const ROOT_BYTES = 32;
const FIRST = 0 as HandleField;
const LAST = 1 as HandleField;
const ELEMENTS = 2;
const NODES = 3;
const DEFRAG_BOOKMARK = 4 as HandleField;
const CONVERSION_BOOKMARK = 5 as HandleField;
const BOOKMARKS = [DEFRAG_BOOKMARK, CONVERSION_BOOKMARK];
const PREV = LIST_NODE.prev;
const NEXT = LIST_NODE.next;
/** A removed range with at least this many nodes is detached and freed in steps. Fewer nodes are freed at once. */
const DETACHED_NODES = 64;
/** The words of the root, for code that reads the blocks directly. */
export const QUICK_ROOT = { first: FIRST, nodes: NODES } as const;
/** The offset of the first element of a compact list. */
const FIRST_OFFSET = 6;
/** The maximum bytes of a node, indexed by the negated list-max-listpack-size. */
const BYTES_BY_LIMIT = [0, 4096, 8192, 16384, 32768, 65536];
/**
 * The maximum size of a node in bytes when list-max-listpack-size limits the number of elements (SIZE_SAFETY_LIMIT in
 * Redis).
 */
const SAFE_BYTES = 8192;
const MAX_LIMIT_ELEMENTS = 32767;
/** A command stops expanding the nodes at an end after this many bytes. Later commands expand the rest. */
const EXPANDED_BYTES_PER_END = 128 * 1024;
/** An insertion splits and merges only nodes that are closer than this to its own node. */
const UNAFFECTED_DISTANCE = 3;
/** An insertion adds at most this many nodes: the second half of a split, and one for the element. */
const MAX_INSERTED_NODES = 2;
/** Converting this many bytes, or following this many links, counts as one block of a BlockMover's budget. */
const CONVERTED_BYTES_PER_COST = 128;
const LINKS_PER_COST = 16;
/** Bounds the time for which `mayHaveCompressed` holds the latch. */
const CHECKED_NODES = 256;

/** Returns the maximum bytes of a node. */
function limitBytes(limit: number): number {
  return limit < 0 ? BYTES_BY_LIMIT[Math.min(-limit, 5)] : SAFE_BYTES;
}

/** Returns the maximum number of elements of a node. */
function limitElements(limit: number): number {
  return limit < 0 ? Number.POSITIVE_INFINITY : Math.max(1, Math.min(limit, MAX_LIMIT_ELEMENTS));
}

/** Returns the maximum bytes that an element needs in a compact list besides its data. */
function elementOverhead(bytes: number): number {
  return bytes < 64 ? 2 : bytes < 4096 ? 4 : 10;
}

/**
 * Operates on any quicklist of one arena, under the shard's latch. The position (`node`, `at`) is shared by all lists.
 */
export class QuickList {
  readonly nodes: ListNodes;
  readonly compressed: CompressedNodes;
  /** The position that the last seek or change left. */
  node: Handle = 0;
  at = 0;
  /** True while the list that is being changed must not be compressed (rule "sizes keep secrets"). */
  staysPlain = false;
  /** The numbers of elements and nodes before the node that `seekNode` found. */
  private before = 0;
  private ordinal = 0;
  /** What has happened since the last `settleEnds`. */
  private hasLostNodes = false;
  private hasExpandedToEdit = false;
  private readonly arena: Arena;
  private readonly limits: SizeLimits;

  constructor(arena: Arena, limits: SizeLimits, counts: CompressionCounts) {
    this.arena = arena;
    this.limits = limits;
    this.nodes = new ListNodes(arena);
    this.compressed = new CompressedNodes(this.nodes, counts);
  }

  create(): Handle {
    return this.arena.allocateZeroed(ROOT_BYTES);
  }

  count(root: Handle): number {
    return this.arena.word(root, ELEMENTS);
  }

  nodeCount(root: Handle): number {
    return this.arena.word(root, NODES);
  }

  first(root: Handle): Handle {
    return this.arena.word(root, FIRST);
  }

  last(root: Handle): Handle {
    return this.arena.word(root, LAST);
  }

  next(node: Handle): Handle {
    return this.arena.word(node, NEXT) as Handle;
  }

  prev(node: Handle): Handle {
    return this.arena.word(node, PREV) as Handle;
  }

  end(root: Handle, atFront: boolean): Handle {
    return atFront ? this.first(root) : this.last(root);
  }

  /** Returns the neighbour that is further from the front, or from the back. */
  inward(node: Handle, fromFront: boolean): Handle {
    return fromFront ? this.next(node) : this.prev(node);
  }

  /** Returns the node that is `distance` nodes further from the front or the back, or 0 if there is none. */
  private skip(node: Handle, fromFront: boolean, distance: number): Handle {
    for (; node !== 0 && distance > 0; distance--) node = this.inward(node, fromFront);
    return node;
  }

  private changeWord(h: Handle, i: number, value: number): void {
    this.arena.willChange(h);
    this.arena.i32[segmentOf(h)][wordIndex(h) + i] = value;
  }

  // ---- limits

  /**
   * Returns true if this many bytes or elements exceed the limit of a single compact list. Decides when a listpack is
   * converted to a quicklist.
   */
  exceeds(bytes: number, elements: number): boolean {
    const limit = this.limits.listMaxListpackSize;
    return bytes > limitBytes(limit) || elements > limitElements(limit);
  }

  /**
   * Returns true if a single-node quicklist of this size should be converted back to a listpack. The threshold is half
   * the limit, so that a list does not alternate between the encodings.
   */
  isHalfFilled(bytes: number, elements: number): boolean {
    const limit = this.limits.listMaxListpackSize;
    if (limit < 0) return bytes <= limitBytes(limit) / 2;
    // A positive setting limits only the number of elements, but a single element that is too long to share a node
    // stays in a quicklist.
    return elements <= Math.floor(limitElements(limit) / 2) && (elements > 1 || bytes <= SAFE_BYTES);
  }

  /** Returns true if a compact list of this size is allowed in a node. */
  private fitsNode(bytes: number, elements: number): boolean {
    const limit = this.limits.listMaxListpackSize;
    // Count the node's header towards the limit, because blocks of exactly 8 KiB waste no memory.
    return bytes + LIST_NODE_LEAD_BYTES <= limitBytes(limit) && elements <= limitElements(limit);
  }

  /** Returns true if a node has space for one more element of `bytes` bytes. */
  private hasSpaceFor(node: Handle, bytes: number): boolean {
    const { nodes } = this;
    const limit = this.limits.listMaxListpackSize;
    const all = nodes.bytes(node) + bytes + elementOverhead(bytes) + LIST_NODE_LEAD_BYTES;
    return all <= limitBytes(limit) && (limit < 0 || nodes.count(node) < limitElements(limit));
  }

  // ---- the chain

  /** Updates the root and the neighbours after a node was reallocated from `old` to `node`. */
  private moved(root: Handle, old: Handle, node: Handle): void {
    if (old === node) return;
    this.moveBookmarks(root, old, node);
    const prev = this.prev(node);
    const next = this.next(node);
    if (prev === 0) this.changeWord(root, FIRST, node);
    else this.changeWord(prev, NEXT, node);
    if (next === 0) this.changeWord(root, LAST, node);
    else this.changeWord(next, PREV, node);
  }

  private moveBookmarks(root: Handle, from: Handle, to: Handle): void {
    if (this.arena.word(root, DEFRAG_BOOKMARK) === from) this.changeWord(root, DEFRAG_BOOKMARK, to);
    if (this.arena.word(root, CONVERSION_BOOKMARK) === from) this.changeWord(root, CONVERSION_BOOKMARK, to);
  }

  /** Links a new node after `prev`, or at the front if `prev` is 0. Does not update the list's element count. */
  private link(root: Handle, prev: Handle, node: Handle): void {
    const next = prev === 0 ? this.first(root) : this.next(prev);
    const i32 = this.arena.i32[segmentOf(node)];
    const w = wordIndex(node);
    i32[w + PREV] = prev;
    i32[w + NEXT] = next;
    if (prev === 0) this.changeWord(root, FIRST, node);
    else this.changeWord(prev, NEXT, node);
    if (next === 0) this.changeWord(root, LAST, node);
    else this.changeWord(next, PREV, node);
    this.changeWord(root, NODES, this.nodeCount(root) + 1);
  }

  /** Unlinks a node and frees it. Does not update the list's element count. */
  private unlink(root: Handle, node: Handle): void {
    const prev = this.prev(node);
    const next = this.next(node);
    if (prev === 0) this.changeWord(root, FIRST, next);
    else this.changeWord(prev, NEXT, next);
    if (next === 0) this.changeWord(root, LAST, prev);
    else this.changeWord(next, PREV, prev);
    this.moveBookmarks(root, node, next);
    this.changeWord(root, NODES, this.nodeCount(root) - 1);
    this.compressed.release(node);
    this.hasLostNodes = true;
  }

  /** Replaces a node by one that is not linked yet, and frees it. An empty replacement is freed too. */
  replaceNode(root: Handle, old: Handle, node: Handle): void {
    const elements = this.nodes.count(node);
    this.changeCount(root, elements - this.nodes.count(old));
    if (elements === 0) this.arena.release(node);
    else this.link(root, old, node);
    this.unlink(root, old);
  }

  private changeCount(root: Handle, change: number): void {
    this.changeWord(root, ELEMENTS, this.count(root) + change);
  }

  /** Creates a node with one element, without linking it. */
  private newNode(buf: Buffer, start: number, end: number): Handle {
    const { nodes } = this;
    const node = nodes.create(FIRST_OFFSET + 1 + nodes.elementBytes(buf, start, end));
    return nodes.append(node, buf, start, end);
  }

  /** Appends a node from the bytes of a compact list, which must be valid and not empty. */
  appendNode(root: Handle, buf: Buffer, start: number, end: number): void {
    const node = this.nodes.createFrom(buf, start, end);
    this.link(root, this.last(root), node);
    this.changeCount(root, this.nodes.count(node));
    this.adjustEnd(root, false, 1);
  }

  // ---- compression (invariant 5)

  /** Puts a converted copy, if there is one, in the place of `old`. Returns the node in that place. */
  private converted(root: Handle, old: Handle, copy: Handle): Handle {
    if (copy === 0) return old;
    this.moved(root, old, copy);
    this.compressed.release(old);
    return copy;
  }

  /** Expands a node that is about to be edited, from the command's reservation. Returns the node. */
  private editable(root: Handle, node: Handle): Handle {
    if (!this.compressed.has(node)) return node;
    this.hasExpandedToEdit = true;
    return this.converted(root, node, this.compressed.expand(node));
  }

  /** Compresses or expands a node, if that is possible. Returns the node. */
  private adjust(root: Handle, node: Handle, compresses: boolean): Handle {
    const { compressed } = this;
    if (compressed.has(node) === compresses) return node;
    if (compresses) return this.converted(root, node, compressed.compress(node));
    return compressed.hasSpare(compressed.plainBytes(node))
      ? this.converted(root, node, compressed.expand(node))
      : node;
  }

  private get depth(): number {
    return this.staysPlain ? 0 : this.limits.listCompressDepth;
  }

  /** Returns true if a list has nodes that `depth` asks to compress. */
  private hasInterior(root: Handle, depth = this.depth): boolean {
    return depth !== 0 && this.nodeCount(root) > 2 * depth;
  }

  private isInterior(root: Handle, node: Handle): boolean {
    const { depth } = this;
    return this.hasInterior(root) && this.skip(node, true, depth) !== 0 && this.skip(node, false, depth) !== 0;
  }

  /** Compresses an edited or new node if it is in the interior. Returns the node. */
  private compressIfInterior(root: Handle, node: Handle): Handle {
    return this.isInterior(root, node) ? this.adjust(root, node, true) : node;
  }

  /** Expands the nodes at one end, and compresses the `added` nodes that new ones may have pushed into the interior. */
  private adjustEnd(root: Handle, atFront: boolean, added: number): void {
    const { depth } = this;
    if (depth === 0 || (this.compressed.counts.values === 0 && !this.hasInterior(root))) return;
    let node = this.end(root, atFront);
    for (let i = 0, expanded = 0; i < depth && node !== 0; i++, node = this.inward(node, atFront)) {
      if (expanded >= EXPANDED_BYTES_PER_END || !this.compressed.has(node)) continue;
      expanded += this.nodes.bytes(node);
      node = this.adjust(root, node, false);
    }
    for (let left = Math.min(added, this.nodeCount(root) - 2 * depth); left > 0; left--)
      node = this.inward(this.adjust(root, node, true), atFront);
  }

  /**
   * Expands the nodes that a removal has brought near an end. In a full shard it compresses the ends instead, because
   * pops from many lists would otherwise use up the memory that the next pop needs. Positions are invalid afterwards.
   */
  settleEnds(root: Handle): void {
    if (!this.hasLostNodes && !this.hasExpandedToEdit) return;
    const isFull = this.hasExpandedToEdit && !this.compressed.hasSpare(0);
    this.hasLostNodes = this.hasExpandedToEdit = false;
    if (isFull && this.nodeCount(root) > 0) {
      this.adjust(root, this.first(root), true);
      this.adjust(root, this.last(root), true);
      return;
    }
    this.adjustEnd(root, true, 0);
    this.adjustEnd(root, false, 0);
  }

  /** Adjusts a list after an insertion has changed the nodes between `before` and `behind`, which are 0 at an end. */
  private adjustBetween(root: Handle, before: Handle, behind: Handle): void {
    if (this.depth === 0) return;
    let node = before === 0 ? this.first(root) : this.next(before);
    while (node !== behind) node = this.next(this.compressIfInterior(root, node));
    this.adjustEnd(root, true, MAX_INSERTED_NODES);
    this.adjustEnd(root, false, MAX_INSERTED_NODES);
  }

  // ---- elements; new bytes must not be in this list

  push(root: Handle, atFront: boolean, buf: Buffer, start: number, end: number): void {
    const node = this.end(root, atFront);
    if (node !== 0 && this.hasSpaceFor(node, end - start)) {
      this.extend(root, node, atFront, buf, start, end);
    } else {
      this.link(root, atFront ? 0 : node, this.newNode(buf, start, end));
      this.adjustEnd(root, atFront, 1);
    }
    this.changeCount(root, 1);
  }

  /** Adds an element at one end of a node that has space for it, without counting it. Returns the node. */
  private extend(root: Handle, old: Handle, atFront: boolean, buf: Buffer, start: number, end: number): Handle {
    const { nodes } = this;
    const node = this.editable(root, old);
    const grown = atFront ? nodes.prepend(node, buf, start, end) : nodes.append(node, buf, start, end);
    this.moved(root, node, grown);
    return grown;
  }

  /** Inserts after or before the element at a position. */
  insert(root: Handle, node: Handle, at: number, after: boolean, buf: Buffer, start: number, end: number): void {
    const { nodes } = this;
    this.changeCount(root, 1);
    if (this.hasSpaceFor(node, end - start)) {
      node = this.editable(root, node);
      return this.edited(root, node, nodes.insert(node, after ? nodes.next(node, at) : at, buf, start, end));
    }
    const before = this.skip(node, false, UNAFFECTED_DISTANCE);
    const behind = this.skip(node, true, UNAFFECTED_DISTANCE);
    this.insertBesideFull(root, node, at, after, buf, start, end);
    this.adjustBetween(root, before, behind);
  }

  /** Finishes an edit within one node, which may have reallocated it from `old` to `node`. */
  private edited(root: Handle, old: Handle, node: Handle): void {
    this.moved(root, old, node);
    this.compressIfInterior(root, node);
  }

  /** Works like `insert` for a node without space, but neither counts the element nor compresses nodes. */
  private insertBesideFull(
    root: Handle,
    node: Handle,
    at: number,
    after: boolean,
    buf: Buffer,
    start: number,
    end: number,
  ): void {
    const { nodes } = this;
    if (nodes.count(node) > 1) {
      node = this.editable(root, node);
      const splitAt = after ? nodes.next(node, at) : at;
      if (splitAt !== 0 && splitAt !== FIRST_OFFSET)
        return this.insertSplitting(root, node, splitAt, after, buf, start, end);
    }
    const neighbour = this.inward(node, after);
    if (neighbour !== 0 && this.hasSpaceFor(neighbour, end - start))
      this.extend(root, neighbour, after, buf, start, end);
    else this.link(root, after ? node : neighbour, this.newNode(buf, start, end));
  }

  /**
   * Splits a node before `at`, which must not be its first element, and inserts an element between the halves. The
   * element goes into the half that `toTail` selects if it has space, or else into a new node.
   */
  private insertSplitting(
    root: Handle,
    node: Handle,
    at: number,
    toTail: boolean,
    buf: Buffer,
    start: number,
    end: number,
  ): void {
    const { nodes } = this;
    const head = nodes.split(node, at);
    const tail = nodes.writeOffset as Handle;
    this.moved(root, node, head);
    this.link(root, head, tail);
    const half = toTail ? tail : head;
    let centre = half;
    if (this.hasSpaceFor(half, end - start)) {
      centre = this.extend(root, half, toTail, buf, start, end);
    } else {
      centre = this.newNode(buf, start, end);
      this.link(root, head, centre);
    }
    this.mergeAround(root, centre);
  }

  /** Merges `centre` and its neighbours as far as the limits allow, like _quicklistMergeNodes in Redis. */
  private mergeAround(root: Handle, centre: Handle): void {
    const prev = this.prev(centre);
    if (prev !== 0 && this.prev(prev) !== 0) this.mergeWithNext(root, this.prev(prev));
    const next = this.next(centre);
    if (next !== 0) this.mergeWithNext(root, next);
    const before = this.prev(centre);
    if (before !== 0) centre = this.mergeWithNext(root, before) ?? centre;
    this.mergeWithNext(root, centre);
  }

  /** Merges a node with the next one and returns the node, or null if they are too large or there is no next one. */
  private mergeWithNext(root: Handle, node: Handle): Handle | null {
    const { nodes } = this;
    let next = this.next(node);
    if (next === 0) return null;
    const bytes = nodes.bytes(node) + nodes.bytes(next) - FIRST_OFFSET - 1;
    if (!this.fitsNode(bytes, nodes.count(node) + nodes.count(next))) return null;
    node = this.editable(root, node);
    next = this.editable(root, next);
    const grown = nodes.concatenate(node, next);
    this.moved(root, node, grown);
    this.unlink(root, next);
    return grown;
  }

  replace(root: Handle, node: Handle, at: number, buf: Buffer, start: number, end: number): void {
    const { nodes } = this;
    const bytes = end - start;
    const count = nodes.count(node);
    if (count === 1) {
      // Replace the whole node, so that the large block of a long element is freed.
      const single = this.newNode(buf, start, end);
      this.replaceNode(root, node, single);
      this.compressIfInterior(root, single);
      return;
    }
    node = this.editable(root, node);
    const oldBytes = nodes.sizeAt(node, at);
    const grownBytes = nodes.bytes(node) - oldBytes + bytes + elementOverhead(bytes);
    if (bytes + elementOverhead(bytes) <= oldBytes || this.fitsNode(grownBytes, count))
      return this.edited(root, node, nodes.replace(node, at, buf, start, end));
    const rest = nodes.remove(node, at);
    this.moved(root, node, rest);
    this.changeCount(root, -1);
    const isBehind = nodes.atEnd(rest, at);
    this.insert(root, rest, isBehind ? nodes.last(rest) : at, isBehind, buf, start, end);
  }

  /**
   * Removes up to `count` elements of one node from a position on, and returns how many. `node` and `at` are then the
   * position of the next element; `node` is 0 if there is none.
   */
  removeAt(root: Handle, node: Handle, at: number, count: number): number {
    const { nodes } = this;
    const before = nodes.count(node);
    let removed = before;
    if (at === FIRST_OFFSET && count >= before) {
      this.toNext(node);
      this.unlink(root, node);
    } else {
      node = this.editable(root, node);
      const rest = nodes.remove(node, at, count);
      this.moved(root, node, rest);
      removed = before - nodes.count(rest);
      this.node = rest;
      this.at = at;
      if (nodes.atEnd(rest, at)) this.toNext(rest);
    }
    this.changeCount(root, -removed);
    return removed;
  }

  /** Removes `count` elements from `index` on, which must exist. */
  removeRange(root: Handle, index: number, count: number): void {
    if (count > 0) this.seek(root, index);
    while (count > 0) count -= this.removeAt(root, this.node, this.at, count);
  }

  /**
   * Works like `removeRange`, but moves a long run of nodes to another list, which the caller frees in steps. Returns
   * its root, or 0.
   */
  cutRange(root: Handle, index: number, count: number): Handle {
    const cut = this.arena.reserve(ROOT_BYTES) ? this.detach(root, index, index + count) : 0;
    this.removeRange(root, index, cut === 0 ? count : count - this.count(cut));
    return cut;
  }

  /**
   * Moves the nodes that are entirely within elements index … end - 1 to a new list. Returns its root, or 0 if they are
   * too few.
   */
  private detach(root: Handle, index: number, end: number): Handle {
    if (end - index < DETACHED_NODES) return 0;
    this.seekNode(root, index);
    const startsBefore = this.before < index;
    const first = startsBefore ? this.next(this.node) : this.node;
    const firstOrdinal = startsBefore ? this.ordinal + 1 : this.ordinal;
    const before = startsBefore ? this.before + this.nodes.count(this.node) : this.before;
    this.seekNode(root, end - 1);
    let behind = this.before + this.nodes.count(this.node);
    const endsBehind = behind > end;
    if (endsBehind) behind = this.before;
    const last = endsBehind ? this.prev(this.node) : this.node;
    const count = (endsBehind ? this.ordinal : this.ordinal + 1) - firstOrdinal;
    if (count < DETACHED_NODES) return 0;
    const prev = this.prev(first);
    const next = this.next(last);
    this.changeWord(prev === 0 ? root : prev, prev === 0 ? FIRST : NEXT, next);
    this.changeWord(next === 0 ? root : next, next === 0 ? LAST : PREV, prev);
    this.hasLostNodes = true;
    this.changeWord(root, NODES, this.nodeCount(root) - count);
    this.changeCount(root, before - behind);
    this.changeWord(first, PREV, 0);
    this.changeWord(last, NEXT, 0);
    const cut = this.create();
    this.changeWord(cut, FIRST, first);
    this.changeWord(cut, LAST, last);
    this.changeWord(cut, NODES, count);
    this.changeCount(cut, behind - before);
    for (const bookmark of BOOKMARKS) {
      const node = this.arena.word(root, bookmark);
      if (node === 0) continue;
      // Search the shorter chain, which costs no more than seeking the range did.
      const isCut = count < this.nodeCount(root) ? this.contains(cut, node) : !this.contains(root, node);
      if (isCut) this.changeWord(root, bookmark, next);
    }
    return cut;
  }

  private contains(root: Handle, wanted: Handle): boolean {
    let node = this.first(root);
    while (node !== 0 && node !== wanted) node = this.next(node);
    return node !== 0;
  }

  // ---- positions

  /**
   * Finds the node of element `index`, and the number of elements and nodes before it, from the nearer end of the
   * chain.
   */
  private seekNode(root: Handle, index: number): void {
    const { nodes } = this;
    const all = this.count(root);
    const fromFront = index < all >> 1;
    let node = fromFront ? this.first(root) : this.last(root);
    let ordinal = fromFront ? 0 : this.nodeCount(root) - 1;
    let before = fromFront ? 0 : all - nodes.count(node);
    for (; index >= before + nodes.count(node); node = this.next(node), ordinal++) before += nodes.count(node);
    for (; index < before; ordinal--) {
      node = this.prev(node);
      before -= nodes.count(node);
    }
    this.node = node;
    this.before = before;
    this.ordinal = ordinal;
  }

  /** Sets the position to the first element of the next node. */
  private toNext(node: Handle): void {
    this.node = this.next(node);
    this.at = FIRST_OFFSET;
  }

  /** Sets the position to element `index`, 0 … count - 1, for a change. It may expand the element's node. */
  seek(root: Handle, index: number): void {
    const indexInNode = this.findNode(root, index);
    if (indexInNode !== 0) this.node = this.editable(root, this.node);
    this.at = indexInNode === 0 ? FIRST_OFFSET : this.nodes.seek(this.node, indexInNode);
  }

  /** Sets `node` to the node of element `index`, from the nearer end of the chain. Returns the index in that node. */
  findNode(root: Handle, index: number): number {
    const { nodes } = this;
    const count = this.count(root);
    let node: Handle;
    if (index < count >> 1) {
      node = this.first(root);
      for (let n = nodes.count(node); index >= n; n = nodes.count(node)) {
        index -= n;
        node = this.next(node);
      }
    } else {
      let back = count - 1 - index;
      node = this.last(root);
      let n = nodes.count(node);
      for (; back >= n; n = nodes.count(node)) {
        back -= n;
        node = this.prev(node);
      }
      index = n - 1 - back;
    }
    this.node = node;
    return index;
  }

  // ---- whole lists

  /** Frees up to `budget` nodes. Returns true while there are more. The last call frees the root. Allocates nothing. */
  releaseStep(root: Handle, budget: number): boolean {
    let node = this.first(root);
    for (; node !== 0 && budget > 0; budget--) {
      const next = this.next(node);
      this.compressed.release(node);
      node = next;
    }
    if (node !== 0) {
      this.changeWord(root, FIRST, node);
      return true;
    }
    this.arena.release(root);
    return false;
  }

  /** Returns false if a list has no compressed node. A list of more than CHECKED_NODES may always have one. */
  mayHaveCompressed(root: Handle): boolean {
    if (this.nodeCount(root) > CHECKED_NODES) return true;
    for (let node = this.first(root); node !== 0; node = this.next(node)) if (this.compressed.has(node)) return true;
    return false;
  }

  /** Moves the nodes out of sparse slabs. Returns true if the next step must continue. */
  defragment(root: Handle, mover: BlockMover): boolean {
    return this.visitInSteps(root, DEFRAG_BOOKMARK, mover, (node) => this.moved(root, node, mover.move(node)));
  }

  /**
   * Gives the nodes the form that list-compress-depth asks for, and counts the converted ones in `mover.hits`, and
   * those that a capture keeps it from in `mover.misses`. It expands a node only if `mayGrow` allows its bytes. Returns
   * true if the next step must continue.
   */
  convert(root: Handle, mover: BlockMover, mayGrow: (bytes: number) => boolean): boolean {
    const links = this.hasInterior(root) ? 2 * this.depth : 0;
    return this.visitInSteps(root, CONVERSION_BOOKMARK, mover, (node) => {
      const compresses = this.isInterior(root, node);
      mover.budget -= links / LINKS_PER_COST;
      if (compresses === this.compressed.has(node)) return;
      if (!compresses && !mayGrow(this.compressed.plainBytes(node))) return;
      mover.budget -= this.nodes.bytes(node) / CONVERTED_BYTES_PER_COST;
      if (this.adjust(root, node, compresses) !== node) mover.hits++;
    });
  }

  /**
   * Calls `visit`, which may reallocate its node, for each node within the budget. The loop position counts the
   * remaining nodes, so that pushes between steps cannot prolong the loop. Returns true if there are more.
   */
  private visitInSteps(root: Handle, bookmark: HandleField, mover: BlockMover, visit: (node: Handle) => void): boolean {
    let node = this.arena.word(root, bookmark);
    const hasMore = mover.repeat((left) => {
      if (left === 0) node = this.first(root);
      if (node === 0) return 0;
      const next = this.next(node);
      if (mover.mayChange(this.prev(node)) && mover.mayChange(next)) visit(node);
      else mover.misses++;
      node = next;
      return Math.max((left === 0 ? this.nodeCount(root) : left) - 1, 0);
    });
    const resumeAt = hasMore ? node : 0;
    if (this.arena.word(root, bookmark) !== resumeAt) this.changeWord(root, bookmark, resumeAt);
    return hasMore;
  }

  /**
   * Returns the bytes of all blocks, or with `asPlain` what they would be without compression. They are estimated from
   * `samples` nodes (0 means all). The plain ends of a compressed list are no sample of it, so they are added up.
   */
  bytes(root: Handle, samples: number, asPlain = false): number {
    const { listCompressDepth } = this.limits;
    const depth = this.hasInterior(root, listCompressDepth) ? listCompressDepth : 0;
    const inner = this.nodeCount(root) - 2 * depth;
    const sampled = samples === 0 ? inner : Math.min(samples, inner);
    const first = this.first(root);
    const ends = this.sumBytes(first, true, depth, asPlain) + this.sumBytes(this.last(root), false, depth, asPlain);
    const sample = this.sumBytes(this.skip(first, true, depth), true, sampled, asPlain);
    return ROOT_BYTES + ends + (sampled === 0 ? 0 : Math.round((sample / sampled) * inner));
  }

  private sumBytes(node: Handle, fromFront: boolean, count: number, asPlain: boolean): number {
    const { arena, compressed } = this;
    let bytes = 0;
    for (; count > 0; count--, node = this.inward(node, fromFront))
      bytes += asPlain && compressed.has(node) ? compressed.plainBytes(node) : arena.blockBytes(node);
    return bytes;
  }

  /** Throws on a broken invariant. For tests and DEBUG. */
  check(root: Handle): void {
    const { nodes } = this;
    let count = 0;
    let elements = 0;
    let prev: Handle = 0;
    for (let node = this.first(root); node !== 0; node = this.next(node)) {
      if (this.compressed.has(node)) this.compressed.check(node);
      else nodes.check(node);
      if (nodes.count(node) === 0) throw new Error('quick list: an empty node');
      if (this.prev(node) !== prev) throw new Error('quick list: wrong previous node');
      elements += nodes.count(node);
      count++;
      prev = node;
    }
    for (const node of BOOKMARKS.map((bookmark) => this.arena.word(root, bookmark)))
      if (node !== 0 && !this.contains(root, node)) throw new Error('quick list: a bookmark is not in the chain');
    if (this.last(root) !== prev) throw new Error('quick list: wrong last node');
    if (count !== this.nodeCount(root)) throw new Error(`quick list: ${count} nodes, ${this.nodeCount(root)} counted`);
    if (elements !== this.count(root)) throw new Error(`quick list: ${elements} elements, ${this.count(root)} counted`);
  }
}
