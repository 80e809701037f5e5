/**
 * The quicklist encoding of long lists: a doubly linked list of compact lists (listpacks).
 *
 *   root (32 bytes):  | first node | last node | elements | nodes | bookmark |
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
 * Invariant 4: the bookmark is 0 or a node of the list. Defragmentation resumes there, because seeking by index would
 *              take too long for one step.
 */

import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { type Handle, type HandleField, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import type { BlockMover } from '../../../../native-free-shm/tables/block-mover.ts';
import type { SizeLimits } from '../size-limits.ts';
import { LIST_NODE, LIST_NODE_LEAD_BYTES, ListNodes } from './list-nodes.ts';

const ROOT_BYTES = 32;
const FIRST = 0 as HandleField;
const LAST = 1 as HandleField;
const ELEMENTS = 2;
const NODES = 3;
const BOOKMARK = 4 as HandleField;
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
  /** The position that the last seek or change left. */
  node: Handle = 0;
  at = 0;
  /** The numbers of elements and nodes before the node that `seekNode` found. */
  private before = 0;
  private ordinal = 0;
  private readonly arena: Arena;
  private readonly limits: SizeLimits;

  constructor(arena: Arena, limits: SizeLimits) {
    this.arena = arena;
    this.limits = limits;
    this.nodes = new ListNodes(arena);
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
    if (this.arena.word(root, BOOKMARK) === old) this.changeWord(root, BOOKMARK, node);
    const prev = this.prev(node);
    const next = this.next(node);
    if (prev === 0) this.changeWord(root, FIRST, node);
    else this.changeWord(prev, NEXT, node);
    if (next === 0) this.changeWord(root, LAST, node);
    else this.changeWord(next, PREV, node);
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
    if (this.arena.word(root, BOOKMARK) === node) this.changeWord(root, BOOKMARK, next);
    this.changeWord(root, NODES, this.nodeCount(root) - 1);
    this.arena.release(node);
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
  }

  // ---- elements; new bytes must not be in this list

  push(root: Handle, atFront: boolean, buf: Buffer, start: number, end: number): void {
    const { nodes } = this;
    const node = atFront ? this.first(root) : this.last(root);
    if (node !== 0 && this.hasSpaceFor(node, end - start)) {
      const grown = atFront ? nodes.prepend(node, buf, start, end) : nodes.append(node, buf, start, end);
      this.moved(root, node, grown);
    } else {
      this.link(root, atFront ? 0 : node, this.newNode(buf, start, end));
    }
    this.changeCount(root, 1);
  }

  /** Inserts after or before the element at a position. */
  insert(root: Handle, node: Handle, at: number, after: boolean, buf: Buffer, start: number, end: number): void {
    const { nodes } = this;
    const bytes = end - start;
    this.changeCount(root, 1);
    if (this.hasSpaceFor(node, bytes)) {
      this.moved(root, node, nodes.insert(node, after ? nodes.next(node, at) : at, buf, start, end));
      return;
    }
    const isEdge = after ? nodes.next(node, at) === 0 : at === FIRST_OFFSET;
    if (!isEdge) return this.insertSplitting(root, node, after ? nodes.next(node, at) : at, after, buf, start, end);
    const neighbour = after ? this.next(node) : this.prev(node);
    if (neighbour !== 0 && this.hasSpaceFor(neighbour, bytes)) {
      const grown = after ? nodes.prepend(neighbour, buf, start, end) : nodes.append(neighbour, buf, start, end);
      this.moved(root, neighbour, grown);
    } else {
      this.link(root, after ? node : this.prev(node), this.newNode(buf, start, end));
    }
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
      centre = toTail ? nodes.prepend(half, buf, start, end) : nodes.append(half, buf, start, end);
      this.moved(root, half, centre);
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
    const next = this.next(node);
    if (next === 0) return null;
    const bytes = nodes.bytes(node) + nodes.bytes(next) - FIRST_OFFSET - 1;
    if (!this.fitsNode(bytes, nodes.count(node) + nodes.count(next))) return null;
    const grown = nodes.concatenate(node, next);
    this.moved(root, node, grown);
    this.unlink(root, next);
    return grown;
  }

  replace(root: Handle, node: Handle, at: number, buf: Buffer, start: number, end: number): void {
    const { nodes } = this;
    const bytes = end - start;
    const count = nodes.count(node);
    const oldBytes = nodes.sizeAt(node, at);
    const grownBytes = nodes.bytes(node) - oldBytes + bytes + elementOverhead(bytes);
    if (count === 1) {
      // Replace the whole node, so that the large block of a long element is freed.
      this.link(root, node, this.newNode(buf, start, end));
      this.unlink(root, node);
    } else if (bytes + elementOverhead(bytes) <= oldBytes || this.fitsNode(grownBytes, count)) {
      this.moved(root, node, nodes.replace(node, at, buf, start, end));
    } else {
      const rest = nodes.remove(node, at);
      this.moved(root, node, rest);
      this.changeCount(root, -1);
      const isBehind = nodes.atEnd(rest, at);
      this.insert(root, rest, isBehind ? nodes.last(rest) : at, isBehind, buf, start, end);
    }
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
    // The bookmark may be among the detached nodes.
    if (this.arena.word(root, BOOKMARK) !== 0) this.changeWord(root, BOOKMARK, next);
    this.changeWord(root, NODES, this.nodeCount(root) - count);
    this.changeCount(root, before - behind);
    this.changeWord(first, PREV, 0);
    this.changeWord(last, NEXT, 0);
    const cut = this.create();
    this.changeWord(cut, FIRST, first);
    this.changeWord(cut, LAST, last);
    this.changeWord(cut, NODES, count);
    this.changeCount(cut, behind - before);
    return cut;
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

  /** Sets the position to element `index`, 0 … count - 1, from the nearer end of the chain. */
  seek(root: Handle, index: number): void {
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
    this.at = nodes.seek(node, index);
  }

  // ---- whole lists

  /** Frees up to `budget` nodes. Returns true while there are more. The last call frees the root. Allocates nothing. */
  releaseStep(root: Handle, budget: number): boolean {
    let node = this.first(root);
    for (; node !== 0 && budget > 0; budget--) {
      const next = this.next(node);
      this.arena.release(node);
      node = next;
    }
    if (node !== 0) {
      this.changeWord(root, FIRST, node);
      return true;
    }
    this.arena.release(root);
    return false;
  }

  /**
   * Moves the nodes out of sparse slabs. The loop position counts the remaining nodes, so that pushes between steps
   * cannot prolong the loop. Returns true if the next step must continue.
   */
  defragment(root: Handle, mover: BlockMover): boolean {
    let node = this.arena.word(root, BOOKMARK);
    const hasMore = mover.repeat((left) => {
      if (left === 0) node = this.first(root);
      if (node === 0) return 0;
      const next = this.next(node);
      if (mover.mayChange(this.prev(node)) && mover.mayChange(next)) this.moved(root, node, mover.move(node));
      node = next;
      return Math.max((left === 0 ? this.nodeCount(root) : left) - 1, 0);
    });
    const bookmark = hasMore ? node : 0;
    if (this.arena.word(root, BOOKMARK) !== bookmark) this.changeWord(root, BOOKMARK, bookmark);
    return hasMore;
  }

  /** Returns the bytes of all blocks, estimated from `samples` nodes (0 means all). */
  bytes(root: Handle, samples: number): number {
    let bytes = 0;
    let seen = 0;
    for (let node = this.first(root); node !== 0 && (samples === 0 || seen < samples); node = this.next(node)) {
      bytes += this.arena.blockBytes(node);
      seen++;
    }
    return ROOT_BYTES + (seen === 0 ? 0 : Math.round((bytes / seen) * this.nodeCount(root)));
  }

  /** Throws on a broken invariant. For tests and DEBUG. */
  check(root: Handle): void {
    const { nodes } = this;
    let count = 0;
    let elements = 0;
    let prev: Handle = 0;
    let hasBookmark = this.arena.word(root, BOOKMARK) === 0;
    for (let node = this.first(root); node !== 0; node = this.next(node)) {
      nodes.check(node);
      if (nodes.count(node) === 0) throw new Error('quick list: an empty node');
      if (this.prev(node) !== prev) throw new Error('quick list: wrong previous node');
      elements += nodes.count(node);
      count++;
      prev = node;
      hasBookmark ||= node === this.arena.word(root, BOOKMARK);
    }
    if (!hasBookmark) throw new Error('quick list: the bookmark is not in the chain');
    if (this.last(root) !== prev) throw new Error('quick list: wrong last node');
    if (count !== this.nodeCount(root)) throw new Error(`quick list: ${count} nodes, ${this.nodeCount(root)} counted`);
    if (elements !== this.count(root)) throw new Error(`quick list: ${elements} elements, ${this.count(root)} counted`);
  }
}
