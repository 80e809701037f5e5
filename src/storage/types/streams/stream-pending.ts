/**
 * The pending entries list (PEL) of a consumer group: the entries that were delivered but not yet acknowledged.
 *
 * Each pending entry (pending-entry.ts) is in two trees that are ordered by id: the group's tree (`tree`) and its
 * consumer's tree (`own`). A nacked entry is only in the group's tree. An optional third tree, the delivery time index,
 * orders the group's entries by delivery time (pending-by-time.ts).
 *
 * This file owns the following words of a group's block (stream-group.ts): GROUP_PENDING, GROUP_BY_TIME, GROUP_NACKED,
 * GROUP_NACKS_F64.
 */
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import type { Handle, HandleField } from '../../../../native-free-shm/memory/handle.ts';
import { doubleIndex, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import { OrderedTree } from '../../../../native-free-shm/tables/ordered-tree.ts';
import { PendingByTime } from './pending-by-time.ts';
import { PENDING_BYTES, PendingEntries } from './pending-entry.ts';
import { IdOrder, type StreamId } from './stream-id.ts';

export const GROUP_PENDING = 8 as HandleField;
/** The word with the root of the group's delivery time index, or 0 if the group has none. */
export const GROUP_BY_TIME = 11 as HandleField;
/** The word with the number of nacked entries, which have no consumer. */
export const GROUP_NACKED = 12;
/** The Float64 index of the sequence number of the group's last XNACK. */
const GROUP_NACKS_F64 = 7;
/** A placeholder for an entry's consumer while the group is loaded from RDB. No consumer has this handle. */
const UNASSIGNED = -1 as Handle;

/** Works on the pending entries of any group of one arena. Reserve `growthBytes` before a delivery. */
export class StreamPending {
  readonly tree: OrderedTree;
  readonly own: OrderedTree;
  readonly entries: PendingEntries;
  readonly byTime: PendingByTime;
  private readonly arena: Arena;
  private readonly order: IdOrder;

  constructor(arena: Arena) {
    this.arena = arena;
    this.order = new IdOrder(arena);
    this.tree = new OrderedTree(arena, this.order);
    this.own = new OrderedTree(arena, this.order);
    this.entries = new PendingEntries(arena);
    this.byTime = new PendingByTime(arena, this.entries);
  }

  treeOf(group: Handle): Handle {
    return this.arena.word(group, GROUP_PENDING);
  }

  /**
   * Returns the maximum bytes that `entries` deliveries may allocate. `own` is the consumer's tree, or 0 for a new one.
   */
  growthBytes(entries: number, group: Handle, own: Handle): number {
    const byTime = this.byTimeOf(group);
    return (
      entries * PENDING_BYTES +
      this.tree.growthBytes(entries, this.treeOf(group)) +
      this.own.growthBytes(entries, own) +
      (byTime === 0 ? 0 : this.byTime.tree.growthBytes(entries, byTime))
    );
  }

  /** Returns the pending entry with this id in a group's tree, or 0. */
  find(tree: Handle, id: StreamId): Handle {
    this.order.probe.copy(id);
    if (!this.tree.seek(tree, id.treeKey(), false)) return 0;
    const entry = this.tree.entry();
    return id.compareWith(this.arena.i32[segmentOf(entry)], wordIndex(entry)) === 0 ? entry : 0;
  }

  /**
   * Moves the cursor of `this.tree` to the first entry whose id is at least `id`. Returns false if there is none.
   * `tree` is the root of a group's or a consumer's tree.
   */
  seek(tree: Handle, id: StreamId): boolean {
    this.order.probe.copy(id);
    return this.tree.seek(tree, id.treeKey(), false);
  }

  /** Returns the number of pending entries with ids from `first` to `last`. */
  countFrom(tree: Handle, first: StreamId, last: StreamId): number {
    if (!this.seek(tree, first)) return 0;
    const before = this.tree.rank(tree);
    this.order.probe.copy(last);
    const isMore = this.tree.seek(tree, last.treeKey(), true);
    return (isMore ? this.tree.rank(tree) : this.tree.count(tree)) - before;
  }

  /** Adds an entry that is not pending yet. */
  add(group: Handle, own: Handle, consumer: Handle, id: StreamId, deliveredMs: number, times: number): Handle {
    const key = id.treeKey();
    const entry = this.insert(group, id, key);
    this.own.insert(own, key, entry);
    this.entries.setConsumer(entry, consumer);
    this.entries.write(entry, deliveredMs, times);
    const byTime = this.byTimeOf(group);
    if (byTime !== 0) this.byTime.put(byTime, entry);
    return entry;
  }

  /**
   * Adds a nacked entry (one without a consumer), ordered after all other nacked entries. The group must have a
   * delivery time index.
   */
  addNacked(group: Handle, id: StreamId, times: number): void {
    this.writeNacked(group, this.insert(group, id, id.treeKey()), times);
  }

  /** Creates an entry in the group's tree, and leaves its id in the probe. */
  private insert(group: Handle, id: StreamId, key: number): Handle {
    const entry = this.arena.allocate(PENDING_BYTES);
    id.store(this.arena.i32[segmentOf(entry)], wordIndex(entry));
    this.order.probe.copy(id);
    this.tree.insert(this.treeOf(group), key, entry);
    return entry;
  }

  /**
   * Redelivers a pending entry to `consumer`, whose tree is `toOwn`. `fromOwn` is the tree of the entry's current
   * consumer, or 0 if it has none.
   */
  deliver(
    group: Handle,
    entry: Handle,
    fromOwn: Handle,
    toOwn: Handle,
    consumer: Handle,
    deliveredMs: number,
    times: number,
  ): void {
    this.byTime.take(this.byTimeOf(group), entry);
    this.arena.willChange(entry);
    if (fromOwn !== toOwn) {
      this.leaveConsumer(group, fromOwn, entry);
      this.own.insert(toOwn, this.order.probe.treeKey(), entry);
      this.entries.setConsumer(entry, consumer);
    }
    this.entries.write(entry, deliveredMs, times);
    this.byTime.put(this.byTimeOf(group), entry);
  }

  /**
   * Releases an entry from its consumer, whose tree is `own` (0 if it has no consumer), and marks it as nacked. The
   * group must have a delivery time index.
   */
  nack(group: Handle, entry: Handle, own: Handle, times: number): void {
    this.byTime.take(this.byTimeOf(group), entry);
    this.leaveConsumer(group, own, entry);
    this.arena.willChange(entry);
    this.writeNacked(group, entry, times);
  }

  private writeNacked(group: Handle, entry: Handle, times: number): void {
    const { arena } = this;
    arena.willChange(group);
    const number = ++arena.f64[segmentOf(group)][doubleIndex(group) + GROUP_NACKS_F64];
    arena.i32[segmentOf(group)][wordIndex(group) + GROUP_NACKED]++;
    this.entries.setConsumer(entry, 0);
    this.entries.write(entry, number, times);
    this.byTime.put(this.byTimeOf(group), entry);
  }

  /** Removes an entry from its consumer's tree `own` (0 if it has no consumer), and leaves its id in the probe. */
  private leaveConsumer(group: Handle, own: Handle, entry: Handle): void {
    const { probe } = this.order;
    this.entries.loadId(entry, probe);
    if (own === 0) {
      this.arena.willChange(group);
      this.arena.i32[segmentOf(group)][wordIndex(group) + GROUP_NACKED]--;
    } else if (this.own.remove(own, probe.treeKey()) !== entry) {
      throw new Error('stream: an entry is not pending with its consumer');
    }
  }

  /** Removes a pending entry and frees it. `own` is the tree of its consumer, or 0 if it has none. */
  remove(group: Handle, own: Handle, entry: Handle): void {
    this.byTime.take(this.byTimeOf(group), entry);
    this.leaveConsumer(group, own, entry);
    if (this.tree.remove(this.treeOf(group), this.order.probe.treeKey()) !== entry)
      throw new Error('stream: a pending entry is missing in the tree of its group');
    this.arena.release(entry);
  }

  /**
   * Replaces `old` with its relocated copy `entry` in the consumer's tree `own` (0 if it has no consumer) and in the
   * delivery time index, and frees the old block. The caller updates the group's tree.
   */
  replace(group: Handle, own: Handle, old: Handle, entry: Handle): void {
    const { probe } = this.order;
    this.entries.loadId(entry, probe);
    if (own !== 0) this.own.replaceEntry(own, probe.treeKey(), entry);
    this.byTime.replace(this.byTimeOf(group), entry);
    this.arena.release(old);
  }

  /** Removes all pending entries of a consumer, and frees its tree. */
  removeAllOf(group: Handle, own: Handle): void {
    const { order, arena } = this;
    const tree = this.treeOf(group);
    if (this.own.first(own)) {
      do {
        const entry = this.own.entry();
        this.byTime.take(this.byTimeOf(group), entry);
        this.entries.loadId(entry, order.probe);
        this.tree.remove(tree, order.probe.treeKey());
        arena.release(entry);
      } while (this.own.next());
    }
    while (this.own.releaseStep(own, 1024));
  }

  /** Frees up to `budget` entries from rank `from` on, without changing the tree. Returns how many. */
  releaseEntries(tree: Handle, from: number, budget: number): number {
    if (!this.tree.seekRank(tree, from)) return 0;
    let freed = 0;
    do {
      this.arena.release(this.tree.entry());
      freed++;
    } while (freed < budget && this.tree.next());
    return freed;
  }

  // ---- RDB lists the entries of a group first, and their consumers later

  /**
   * Adds a new pending entry without assigning a consumer. The group must not be used until `assign` or `assignNacked`
   * has been called for the entry.
   */
  addUnassigned(group: Handle, id: StreamId, deliveredMs: number, times: number): void {
    const entry = this.insert(group, id, id.treeKey());
    this.entries.setConsumer(entry, UNASSIGNED);
    this.entries.write(entry, deliveredMs, times);
  }

  /** Returns the unassigned entry with this id, or 0 if there is none. */
  findUnassigned(group: Handle, id: StreamId): Handle {
    const entry = this.find(this.treeOf(group), id);
    return entry !== 0 && this.entries.consumerOf(entry) === UNASSIGNED ? entry : 0;
  }

  /** Gives an unassigned entry to `consumer`, whose tree is `own`. */
  assign(entry: Handle, own: Handle, consumer: Handle): void {
    const { probe } = this.order;
    this.entries.loadId(entry, probe);
    this.own.insert(own, probe.treeKey(), entry);
    this.arena.willChange(entry);
    this.entries.setConsumer(entry, consumer);
  }

  /**
   * Marks an unassigned entry as nacked, ordered after all other nacked entries. The group must have a delivery time
   * index.
   */
  assignNacked(group: Handle, entry: Handle): void {
    this.byTime.take(this.byTimeOf(group), entry);
    this.arena.willChange(entry);
    this.writeNacked(group, entry, this.entries.times(entry));
  }

  // ---- the delivery time index

  /** Returns the root of the group's delivery time index, or 0 if the group has none. */
  byTimeOf(group: Handle): Handle {
    return this.arena.word(group, GROUP_BY_TIME);
  }

  /**
   * Returns an upper bound on the bytes that `openByTime` and `more` subsequent deliveries allocate for the delivery
   * time index, or 0 if the index already exists.
   */
  byTimeBytes(group: Handle, more: number): number {
    const count = this.tree.count(this.treeOf(group));
    return this.byTimeOf(group) === 0 ? this.byTime.tree.growthBytes(count + more, 0) : 0;
  }

  /** Returns the root of the group's delivery time index, and builds the index if there is none. */
  openByTime(group: Handle): Handle {
    const present = this.byTimeOf(group);
    if (present !== 0) return present;
    const root = this.byTime.create(this.treeOf(group));
    this.arena.willChange(group);
    return (this.arena.i32[segmentOf(group)][wordIndex(group) + GROUP_BY_TIME] = root);
  }

  // ---- sizes and checks

  entriesBytes(entries: number): number {
    return entries * PENDING_BYTES;
  }

  /** Throws if an entry in a consumer's tree belongs to another consumer. Returns the number of entries. */
  checkOwn(own: Handle, consumer: Handle): number {
    let count = 0;
    this.own.check(own, (_key, entry) => {
      if (this.entries.consumerOf(entry) !== consumer)
        throw new Error('stream: a pending entry is in the tree of the wrong consumer');
      count++;
    });
    return count;
  }

  /** Throws if a group's trees are damaged, or if its consumers do not have `owned` entries. */
  check(group: Handle, owned: number): void {
    let nacked = 0;
    this.tree.check(this.treeOf(group), (key, entry) => {
      this.entries.loadId(entry, this.order.probe);
      if (this.order.probe.treeKey() !== key)
        throw new Error('stream: the tree key of a pending entry does not match its id');
      if (this.entries.consumerOf(entry) === 0) nacked++;
    });
    const count = this.tree.count(this.treeOf(group));
    if (nacked !== this.arena.word(group, GROUP_NACKED)) throw new Error('stream: wrong number of nacked entries');
    if (count !== owned + nacked) throw new Error('stream: a pending entry is missing in the tree of its consumer');
    if (this.byTimeOf(group) !== 0) this.byTime.check(this.byTimeOf(group), count);
  }
}
