/**
 * The streams of one shard: entries in the order of their ids, and the consumer groups that read them.
 *
 *   root (80 bytes)   | last id | first id | greatest deleted id | entries added u64 | length f64 | nodes | groups | - | producers |
 *                       words 0   4          8                     12                  14           16      17           19
 *   nodes             ordered tree of the blocks of stream-node.ts, by their first id
 *   groups            hash table by name, 0 = none yet                                              stream-group.ts
 *   producers         ids of idempotent producers, 0 = none yet                                     stream-producers.ts
 *
 * Reads and writes require the shard's latch.
 *
 * Invariant 1: length is the sum of the counts of all nodes, of which none is 0. First id is the smallest one, 0-0
 *              where length is 0.
 * Invariant 2: no entry, except deleted ones, has an id greater than last id. Removing entries does not change last id.
 * Invariant 3: encoding 0 is a stream. The others are never the value of a key, but parts that were removed and are
 *              freed in steps.
 */

import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import type { Handle, HandleField } from '../../../../native-free-shm/memory/handle.ts';
import { doubleIndex, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import type { BlockMover } from '../../../../native-free-shm/tables/block-mover.ts';
import type { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import { OrderedTree } from '../../../../native-free-shm/tables/ordered-tree.ts';
import type { SizeLimits } from '../size-limits.ts';
import type { ValueKind } from '../value-kind.ts';
import { StreamCursor } from './stream-cursor.ts';
import { StreamGroups } from './stream-group.ts';
import { IdOrder, MAX_ID, StreamId, ZERO_ID } from './stream-id.ts';
import { DELETED, type EntrySource, StreamNodes } from './stream-node.ts';
import type { NodeEntries } from './stream-node-check.ts';
import { StreamProducers } from './stream-producers.ts';

const ROOT_BYTES = 80;
export const STREAM_LAST_ID = 0;
export const STREAM_FIRST_ID = 4;
export const STREAM_MAX_DELETED_ID = 8;
export const STREAM_ENTRIES_ADDED = 12;
export const STREAM_LENGTH_F64 = 7;
export const STREAM_NODES = 16 as HandleField;
export const STREAM_GROUPS = 17 as HandleField;
/** The word that counts the nodes that are already freed, while the stream is freed incrementally. */
const RELEASED = 18;
export const STREAM_PRODUCERS = 19 as HandleField;
const STREAM = 0;
/** The pseudo-encoding of a consumer group that was removed from its stream and is freed incrementally. */
export const DETACHED_GROUP = 1;
/** The pseudo-encoding of the idempotent producer data that was removed from its stream and is freed incrementally. */
export const DETACHED_PRODUCERS = 2;
const MAX_WORD = 0xffffffff;
/** The maximum size of a node's list in bytes. */
export const MAX_NODE_BYTES = 2 ** 30;
/** The maximum capacity that is preallocated for a node, in bytes. A smaller stream-node-max-bytes takes precedence. */
const MAX_PREALLOCATED_BYTES = 4096;

/** What `trim` deletes: the oldest entries beyond a maximal length, or all before an id. */
export const TRIM = { none: 0, maxLength: 1, minId: 2 } as const;

/**
 * Reads and changes the streams of a shard. A stream is its root handle, which only defragmentation changes. The caller
 * holds the latch.
 */
export class Streams implements ValueKind {
  readonly cursor: StreamCursor;
  readonly groups: StreamGroups;
  readonly producers: StreamProducers;
  readonly nodes: StreamNodes;
  readonly tree: OrderedTree;
  private readonly arena: Arena;
  readonly limits: SizeLimits;
  private readonly order: IdOrder;
  private readonly id = new StreamId();
  private readonly other = new StreamId();

  constructor(arena: Arena, hasher: HalfSipHash, limits: SizeLimits) {
    this.arena = arena;
    this.limits = limits;
    this.order = new IdOrder(arena);
    this.nodes = new StreamNodes(arena);
    this.tree = new OrderedTree(arena, this.order);
    this.cursor = new StreamCursor(arena, this.nodes, this.tree, this.order);
    this.groups = new StreamGroups(arena, hasher);
    this.producers = new StreamProducers(arena, hasher);
  }

  /** Creates an empty stream; returns its root. */
  create(): Handle {
    const root = this.arena.allocateZeroed(ROOT_BYTES);
    this.arena.setWord(root, STREAM_NODES, this.tree.create());
    return root;
  }

  // ---- the root's words

  length(root: Handle): number {
    return this.arena.f64[segmentOf(root)][doubleIndex(root) + STREAM_LENGTH_F64];
  }

  private setLength(root: Handle, length: number): void {
    this.arena.f64[segmentOf(root)][doubleIndex(root) + STREAM_LENGTH_F64] = length;
  }

  /** Loads one of STREAM_LAST_ID, STREAM_FIRST_ID, STREAM_MAX_DELETED_ID. */
  loadId(root: Handle, which: number, id: StreamId): void {
    id.load(this.arena.i32[segmentOf(root)], wordIndex(root) + which);
  }

  /** Sets one of the ids that `loadId` loads. */
  setId(root: Handle, which: number, id: StreamId): void {
    this.arena.willChange(root);
    id.store(this.arena.i32[segmentOf(root)], wordIndex(root) + which);
  }

  /** Returns the number of entries ever added. */
  exactEntriesAdded(root: Handle): bigint {
    const high = BigInt(this.arena.word(root, STREAM_ENTRIES_ADDED + 1));
    return (high << 32n) + BigInt(this.arena.word(root, STREAM_ENTRIES_ADDED) >>> 0);
  }

  setEntriesAdded(root: Handle, added: bigint): void {
    this.arena.willChange(root);
    const words = this.arena.i32[segmentOf(root)];
    const at = wordIndex(root) + STREAM_ENTRIES_ADDED;
    words[at] = Number(added & 0xffffffffn);
    words[at + 1] = Number(added >> 32n);
  }

  nodesOf(root: Handle): Handle {
    return this.arena.word(root, STREAM_NODES);
  }

  /** Returns the root of the table of groups, or 0 if the stream never had a group. */
  groupsOf(root: Handle): Handle {
    return this.arena.word(root, STREAM_GROUPS);
  }

  /** Returns the root of the table of groups, and creates the table if there is none. */
  openGroups(root: Handle): Handle {
    const groups = this.groupsOf(root);
    if (groups !== 0) return groups;
    this.arena.willChange(root);
    const words = this.arena.i32[segmentOf(root)];
    return (words[wordIndex(root) + STREAM_GROUPS] = this.groups.groupTable.create());
  }

  /**
   * Returns the root of the stream's idempotent producers, or 0 if there is none. In that case the server's default
   * idempotency settings apply.
   */
  producersOf(root: Handle): Handle {
    return this.arena.word(root, STREAM_PRODUCERS);
  }

  /** Sets the root of the producers. Returns the old one, which the caller drops. */
  setProducers(root: Handle, producers: Handle): Handle {
    const old = this.producersOf(root);
    this.arena.willChange(root);
    this.arena.i32[segmentOf(root)][wordIndex(root) + STREAM_PRODUCERS] = producers;
    return old;
  }

  // ---- adding

  /** Returns the maximum bytes that adding this entry may allocate. `root` 0 means a new stream. */
  growthBytes(root: Handle, pairs: number, bytes: number): number {
    const entry = StreamNodes.entryBytes(pairs, bytes) + MAX_PREALLOCATED_BYTES;
    if (root === 0) return ROOT_BYTES + entry * 2 + this.tree.growthBytes(1, 0);
    const nodes = this.nodesOf(root);
    const present = this.tree.last(nodes) ? this.nodes.bytes(this.tree.entry()) : 0;
    return (present + entry) * 2 + this.tree.growthBytes(1, nodes);
  }

  /**
   * Appends an entry, whose id must be greater than the stream's last id. `bytes` is the total length of its names and
   * values, and is at most MAX_NODE_BYTES.
   */
  add(root: Handle, id: StreamId, from: EntrySource, first: number, pairs: number, bytes: number): void {
    const { arena, tree, nodes, limits } = this;
    const words = arena.i32[segmentOf(root)];
    const at = wordIndex(root);
    const nodesRoot = words[at + STREAM_NODES] as Handle;
    const limit = limits.streamNodeMaxBytes;
    const maxBytes = limit === 0 || limit > MAX_NODE_BYTES ? MAX_NODE_BYTES : limit;
    let expectedBytes = 0;
    let node = tree.last(nodesRoot) ? tree.entry() : 0;
    if (node !== 0 && !this.hasSpaceForEntry(node, bytes, maxBytes) && !this.beginsNotBefore(node, id)) {
      expectedBytes = Math.min(nodes.bytes(node), maxBytes, MAX_PREALLOCATED_BYTES);
      this.exchange(nodesRoot, node, nodes.shrinkFull(node));
      node = 0;
    }
    if (node === 0) {
      node = nodes.begin(id, from, first, pairs, bytes, expectedBytes);
      this.order.probe.copy(id);
      tree.insert(nodesRoot, id.treeKey(), node);
    } else {
      const advance = Math.min(maxBytes, MAX_PREALLOCATED_BYTES);
      this.exchange(nodesRoot, node, nodes.add(node, id, from, first, pairs, bytes, advance));
    }
    arena.willChange(root);
    id.store(words, at + STREAM_LAST_ID);
    if ((words[at + STREAM_ENTRIES_ADDED] = words[at + STREAM_ENTRIES_ADDED] + 1) === 0) {
      words[at + STREAM_ENTRIES_ADDED + 1]++;
    }
    const f64 = arena.f64[segmentOf(root)];
    const length = ++f64[(at >> 1) + STREAM_LENGTH_F64];
    if (length === 1) id.store(words, at + STREAM_FIRST_ID);
  }

  /** Returns true if a node has space for one more entry. If so, its master entry is open. */
  private hasSpaceForEntry(node: Handle, bytes: number, maxBytes: number): boolean {
    const { nodes, limits } = this;
    if (nodes.bytes(node) + bytes >= maxBytes) return false;
    nodes.openMaster(node);
    if (limits.streamNodeMaxEntries === 0) return true;
    return nodes.live + nodes.deleted < limits.streamNodeMaxEntries;
  }

  /**
   * Returns true, and opens the node's master entry, if the node's first id is not before `id`. Redis can create such
   * nodes. A new node for `id` would sort before this node, so the entry must be added to this node even if it is full.
   */
  private beginsNotBefore(node: Handle, id: StreamId): boolean {
    this.nodes.firstId(node, this.other);
    if (this.other.compare(id) < 0) return false;
    this.nodes.openMaster(node);
    return true;
  }

  /** If a node has moved to another block, updates the tree and frees the old block. */
  private exchange(nodesRoot: Handle, node: Handle, moved: Handle): void {
    if (moved === node) return;
    const probe = this.order.probe;
    this.nodes.firstId(moved, probe);
    this.tree.replaceEntry(nodesRoot, probe.treeKey(), moved);
    this.arena.release(node);
  }

  /**
   * Appends a node from the listpack bytes[start, end) of a file or payload; `entries` contains its entry counts.
   * Returns false if its first id is not after the first id of the last node. `finishLoad` later sets the first id of
   * the stream and checks the order of all ids.
   */
  addNode(
    root: Handle,
    firstId: StreamId,
    entries: Readonly<NodeEntries>,
    bytes: Buffer,
    start: number,
    end: number,
  ): boolean {
    const { tree, nodes } = this;
    const nodesRoot = this.nodesOf(root);
    if (tree.last(nodesRoot)) {
      nodes.firstId(tree.entry(), this.other);
      if (firstId.compare(this.other) <= 0) return false;
    }
    const node = nodes.adopt(firstId, bytes, start, end, entries.live, entries.deleted);
    this.order.probe.copy(firstId);
    tree.insert(nodesRoot, firstId.treeKey(), node);
    this.setLength(root, this.length(root) + entries.live);
    return true;
  }

  /** Sets the first id after the last `addNode`. Returns false if ids are out of order, or greater than the last id. */
  finishLoad(root: Handle): boolean {
    const { cursor, other } = this;
    cursor.begin(this.nodesOf(root), ZERO_ID, MAX_ID, false);
    other.setZero();
    for (let isFirst = true; cursor.next(); isFirst = false) {
      if (cursor.id.compare(other) <= 0) return false;
      if (isFirst) this.setId(root, STREAM_FIRST_ID, cursor.id);
      other.copy(cursor.id);
    }
    this.loadId(root, STREAM_LAST_ID, this.id);
    return other.compare(this.id) <= 0;
  }

  // ---- removing

  /** Moves the cursor to the entry with this id. Returns false if there is none. */
  find(root: Handle, id: StreamId): boolean {
    this.cursor.begin(this.nodesOf(root), id, id, false);
    return this.cursor.next();
  }

  /**
   * Deletes an entry and updates the first and the greatest deleted id. Returns false if there is no entry with this
   * id.
   */
  remove(root: Handle, id: StreamId): boolean {
    if (!this.find(root, id)) return false;
    const { arena, nodes, cursor } = this;
    const node = cursor.node;
    nodes.openMaster(node);
    if (nodes.live === 1) {
      this.dropNode(root, node);
    } else {
      arena.willChange(node);
      arena.u8[segmentOf(node)][cursor.flagsAt] |= DELETED;
      nodes.changeCounts(node, -1, 1);
    }
    arena.willChange(root);
    this.setLength(root, this.length(root) - 1);
    this.markDeleted(root, id);
    this.loadId(root, STREAM_FIRST_ID, this.other);
    if (id.compare(this.other) === 0 || this.length(root) === 0) this.recordFirst(root);
    return true;
  }

  private dropNode(root: Handle, node: Handle): void {
    const probe = this.order.probe;
    this.nodes.firstId(node, probe);
    if (this.tree.remove(this.nodesOf(root), probe.treeKey()) !== node)
      throw new Error('stream: a node is not in its tree');
    this.arena.release(node);
  }

  /** Recomputes the id of the stream's first entry and stores it in the root. */
  private recordFirst(root: Handle): void {
    this.cursor.begin(this.nodesOf(root), ZERO_ID, MAX_ID, false);
    this.setId(root, STREAM_FIRST_ID, this.cursor.next() ? this.cursor.id : ZERO_ID);
  }

  /** Loads the id of the last entry, or 0-0 if the stream is empty. */
  greatestId(root: Handle, id: StreamId): void {
    if (this.length(root) === 0) return id.setZero();
    this.cursor.begin(this.nodesOf(root), ZERO_ID, MAX_ID, true);
    if (!this.cursor.next()) throw new Error('stream: the length is not 0, but there is no entry');
    id.copy(this.cursor.id);
  }

  /**
   * Deletes the oldest entries down to `maxLength`, or all before `minId`; `strategy` is one of TRIM. With
   * `approximate` it deletes only whole nodes. It deletes at most `limit` entries (0 means no limit), and returns how
   * many.
   */
  trim(
    root: Handle,
    strategy: number,
    maxLength: number,
    minId: StreamId,
    approximate: boolean,
    limit: number,
  ): number {
    const { tree, nodes } = this;
    const nodesRoot = this.nodesOf(root);
    let left = this.length(root);
    let deleted = 0;
    let knowsFirstId = false;
    while (tree.first(nodesRoot)) {
      if (strategy === TRIM.maxLength && left <= maxLength) break;
      const node = tree.entry();
      nodes.openMaster(node);
      const entries = nodes.live;
      if (limit !== 0 && deleted + entries > limit) break;
      if (strategy === TRIM.maxLength ? left - entries >= maxLength : this.endsBefore(node, minId)) {
        this.dropNode(root, node);
        left -= entries;
        deleted += entries;
        continue;
      }
      if (approximate) break;
      const max = strategy === TRIM.maxLength ? left - maxLength : entries;
      const some = this.trimNode(node, max, strategy === TRIM.minId ? minId : null);
      left -= some;
      deleted += some;
      knowsFirstId = some < entries;
      // Redis 8.8 refuses to load a node that has only deleted entries.
      if (some === entries) this.dropNode(root, node);
      break;
    }
    if (deleted === 0) return 0;
    this.arena.willChange(root);
    this.setLength(root, left);
    if (knowsFirstId) this.setId(root, STREAM_FIRST_ID, this.id);
    else this.recordFirst(root);
    return deleted;
  }

  /** Returns true if the last entry of a node, deleted or not, is before an id. */
  private endsBefore(node: Handle, id: StreamId): boolean {
    this.lastIdOf(node, this.other);
    return this.other.compare(id) < 0;
  }

  /** Decodes an entry's id from the two deltas (relative to the node's first id) at the position of `nodes.reader`. */
  private readId(node: Handle, id: StreamId): void {
    const reader = this.nodes.reader;
    this.nodes.firstId(node, id);
    reader.nextInteger();
    let low = id.msLow + reader.low;
    id.msHigh = (id.msHigh + reader.high + (low > MAX_WORD ? 1 : 0)) >>> 0;
    id.msLow = low >>> 0;
    reader.nextInteger();
    low = id.seqLow + reader.low;
    id.seqHigh = (id.seqHigh + reader.high + (low > MAX_WORD ? 1 : 0)) >>> 0;
    id.seqLow = low >>> 0;
  }

  /**
   * Marks up to `max` entries of a node as deleted, the oldest first, and only those before `minId`. Returns how many.
   * If the node has entries left, `this.id` is then the id of the first one.
   */
  private trimNode(node: Handle, max: number, minId: StreamId | null): number {
    const { arena, nodes, id } = this;
    const reader = nodes.reader;
    const u8 = arena.u8[segmentOf(node)];
    let marked = 0;
    arena.willChange(node);
    nodes.openEntries(node);
    for (nodes.skipDeleted(); !reader.atEnd(); nodes.skipDeleted()) {
      const flagsAt = reader.p;
      const flags = reader.nextInteger();
      this.readId(node, id);
      if (marked >= max || (minId !== null && id.compare(minId) >= 0)) break;
      nodes.skipFields(flags);
      u8[flagsAt] |= DELETED;
      marked++;
    }
    nodes.changeCounts(node, -marked, marked);
    return marked;
  }

  // ---- for stream-selective-trim.ts

  /**
   * Updates the counts of a node after `marked` of its entries were flagged DELETED, or frees the node if no live
   * entries remain.
   */
  settleMarked(root: Handle, node: Handle, marked: number): void {
    this.nodes.openMaster(node);
    if (this.nodes.live === marked) return this.dropNode(root, node);
    this.arena.willChange(node);
    this.nodes.changeCounts(node, -marked, marked);
  }

  /**
   * Updates the root after `settleMarked` has run for all nodes. `hole` is the id of the last deleted entry that comes
   * after a kept entry, or 0-0.
   */
  settleTrim(root: Handle, deleted: number, hole: StreamId): void {
    this.arena.willChange(root);
    this.setLength(root, this.length(root) - deleted);
    this.markDeleted(root, hole);
    this.recordFirst(root);
  }

  private markDeleted(root: Handle, id: StreamId): void {
    this.loadId(root, STREAM_MAX_DELETED_ID, this.other);
    if (id.compare(this.other) > 0) this.setId(root, STREAM_MAX_DELETED_ID, id);
  }

  /** Loads the id of the last entry of a node, deleted or not. */
  lastIdOf(node: Handle, id: StreamId): void {
    const { reader } = this.nodes;
    reader.p = this.nodes.base(node) + this.nodes.bytes(node) - 1;
    reader.back(1);
    const countAt = reader.p;
    const elements = reader.nextInteger();
    reader.p = countAt;
    reader.back(elements);
    reader.nextInteger();
    this.readId(node, id);
  }

  // ---- ValueKind

  encodingName(_encoding: number): string {
    return 'stream';
  }

  count(root: Handle, _encoding: number): number {
    return this.length(root);
  }

  freeEffort(root: Handle, encoding: number): number {
    if (encoding === DETACHED_GROUP) return this.groups.freeEffort(root);
    if (encoding === DETACHED_PRODUCERS) return this.producers.freeEffort(root);
    const groups = this.groupsOf(root);
    const producers = this.producersOf(root);
    const effort = this.tree.count(this.nodesOf(root)) + 3 + (groups === 0 ? 0 : this.groups.allEffort(groups));
    return producers === 0 ? effort : effort + this.producers.freeEffort(producers);
  }

  releaseStep(root: Handle, encoding: number, budget: number): boolean {
    if (encoding === DETACHED_GROUP) return this.groups.releaseStep(root, budget);
    if (encoding === DETACHED_PRODUCERS) return this.producers.releaseStep(root, budget);
    const { arena, tree } = this;
    const words = arena.i32[segmentOf(root)];
    const at = wordIndex(root);
    if (words[at + STREAM_GROUPS] !== 0) {
      if (this.groups.releaseAllStep(words[at + STREAM_GROUPS] as Handle, budget)) return true;
      arena.willChange(root);
      words[at + STREAM_GROUPS] = 0;
      return true;
    }
    if (words[at + STREAM_PRODUCERS] !== 0) {
      if (!this.producers.releaseStep(words[at + STREAM_PRODUCERS] as Handle, budget)) this.setProducers(root, 0);
      return true;
    }
    const nodesRoot = words[at + STREAM_NODES] as Handle;
    const released = words[at + RELEASED];
    if (tree.seekRank(nodesRoot, released)) {
      let freed = 0;
      do {
        arena.release(tree.entry());
        freed++;
      } while (freed < budget && tree.next());
      arena.willChange(root);
      words[at + RELEASED] = released + freed;
      return true;
    }
    if (tree.releaseStep(nodesRoot, budget)) return true;
    arena.release(root);
    return false;
  }

  memoryBytes(root: Handle, encoding: number, samples: number): number {
    if (encoding === DETACHED_PRODUCERS) return this.producers.memoryBytes(root);
    if (encoding !== STREAM) return this.groups.memoryBytes(root, samples);
    const { tree, arena } = this;
    const nodesRoot = this.nodesOf(root);
    const count = tree.count(nodesRoot);
    const looked = samples === 0 ? count : Math.min(samples, count);
    let bytes = 0;
    if (looked > 0) tree.first(nodesRoot);
    for (let i = 0; i < looked; i++) {
      bytes += arena.blockBytes(tree.entry());
      tree.next();
    }
    const nodes = looked === 0 ? 0 : (bytes / looked) * count;
    const groups = this.groupsOf(root);
    const producers = this.producersOf(root);
    const parts =
      (groups === 0 ? 0 : this.groups.allBytes(groups, samples)) +
      (producers === 0 ? 0 : this.producers.memoryBytes(producers));
    return Math.round(ROOT_BYTES + nodes + tree.bytes(nodesRoot) + parts);
  }

  /** See DataType.defragment. */
  defragment(root: Handle, mover: BlockMover): boolean {
    return mover.inSequence(
      () => mover.moveTree(this.tree, mover.moveAt(root, STREAM_NODES), mover.move),
      () => this.groups.defragment(mover.moveAt(root, STREAM_GROUPS), mover),
      () => this.producers.defragment(mover.moveAt(root, STREAM_PRODUCERS), mover),
    );
  }

  /** Throws on a broken invariant. For tests and DEBUG. */
  check(root: Handle): void {
    const { tree, nodes, cursor } = this;
    let length = 0;
    tree.check(this.nodesOf(root), (key, node) => {
      nodes.check(node);
      nodes.openMaster(node);
      nodes.firstId(node, this.id);
      if (this.id.treeKey() !== key) throw new Error('stream: the tree key of a node does not match its first id');
      if (nodes.live + nodes.deleted < 1) throw new Error('stream: a node without entries');
      length += nodes.live;
    });
    if (length !== this.length(root)) throw new Error(`stream: ${length} entries, the root has ${this.length(root)}`);
    cursor.begin(this.nodesOf(root), ZERO_ID, MAX_ID, false);
    this.id.setZero();
    for (let seen = 0; cursor.next(); seen++) {
      this.loadId(root, STREAM_FIRST_ID, this.other);
      if (seen === 0 && cursor.id.compare(this.other) !== 0)
        throw new Error('stream: the stored first id is not the id of the first entry');
      if (cursor.id.compare(this.id) <= 0) throw new Error('stream: ids out of order');
      this.id.copy(cursor.id);
      length--;
    }
    if (length !== 0) throw new Error(`stream: the cursor misses ${length} entries`);
    this.loadId(root, STREAM_LAST_ID, this.other);
    if (this.id.compare(this.other) > 0) throw new Error('stream: an entry has an id greater than the stored last id');
    if (this.groupsOf(root) !== 0) this.groups.check(this.groupsOf(root));
    if (this.producersOf(root) !== 0) this.producers.check(this.producersOf(root));
  }
}
