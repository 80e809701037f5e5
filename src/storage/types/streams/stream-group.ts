/**
 * Consumer groups of streams: how far each group has read, and which entries were delivered to a consumer but not
 * acknowledged.
 *
 *   groups     hash table by name (its root is in the stream's root)
 *   group      | hash | name bytes | last delivered id | entries read i64 | pending | consumers | released | … | name from byte 64
 *                0      1            2                   6                  8         9           10      11
 *   pending    ordered tree by id of all pending entries of the group; words 11 to 15 also belong to   stream-pending.ts
 *   consumers  hash table by name
 *   consumer   | hash | name bytes | seen ms f64 | active ms f64 | own pending | - | name from byte 32
 *                0      1            2             4               6
 *   own        ordered tree by id of the entries that are pending with this consumer
 *
 * Invariant 1: `pending` holds exactly the entries of all `own` trees, and those that are nacked; the others name their
 *              consumer.
 * Invariant 2: only defragmentation moves the blocks of groups and consumers.
 * Invariant 3: entries read is -1 if their number is unknown; active ms is -1 if the consumer never got an entry.
 */

import { copyInto } from '../../../../native-free-shm/bytes.ts';
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import type { Handle, HandleField } from '../../../../native-free-shm/memory/handle.ts';
import { byteIndex, doubleIndex, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import type { BlockMover } from '../../../../native-free-shm/tables/block-mover.ts';
import type { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import { HashTable } from '../../../../native-free-shm/tables/hash-table.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import type { StreamId } from './stream-id.ts';
import { GROUP_BY_TIME, GROUP_NACKED, GROUP_PENDING, StreamPending } from './stream-pending.ts';

const NAME_BYTES_MASK = 0xffffff;
/** The longest name of a group or consumer, in bytes. */
export const MAX_GROUP_NAME_BYTES = 0xfffffe;
export const GROUP_LAST_ID = 2;
export const GROUP_ENTRIES_READ = 6;
export const GROUP_CONSUMERS = 9 as HandleField;
/** The word that counts the pending entries that are already freed, while the group is freed incrementally. */
const RELEASED = 10;
export const GROUP_NAME_AT = 64;
export const CONSUMER_SEEN_F64 = 1;
export const CONSUMER_ACTIVE_F64 = 2;
export const CONSUMER_OWN = 6 as HandleField;
export const CONSUMER_NAME_AT = 32;
const NEVER = -1;
const MAX_WORD = 0xffffffff;
/** High word of the greatest int64. */
const MAX_HIGH = 0x7fffffff;
/** The approximate number of blocks of a group, excluding its consumers and pending entries. */
const GROUP_EFFORT = 6;

/**
 * Reads and modifies the consumer groups and consumers of a shard's streams. Groups and consumers are identified by
 * their handles. The caller holds the latch.
 */
export class StreamGroups {
  readonly groupTable: HashTable;
  readonly consumerTable: HashTable;
  readonly pending: StreamPending;
  /** The name that `groupName` or `consumerName` loaded. */
  nBuf: Buffer;
  nStart = 0;
  nEnd = 0;
  private readonly arena: Arena;
  private readonly hasher: HalfSipHash;
  /** What `collect` has found. */
  private found: Handle[] = [];

  constructor(arena: Arena, hasher: HalfSipHash) {
    this.arena = arena;
    this.hasher = hasher;
    this.groupTable = new HashTable(arena, GROUP_NAME_AT, GROUP_NAME_AT);
    this.consumerTable = new HashTable(arena, CONSUMER_NAME_AT, CONSUMER_NAME_AT);
    this.pending = new StreamPending(arena);
    this.nBuf = arena.buf[0];
  }

  private readonly collect = (entry: Handle): void => {
    this.found.push(entry);
  };

  private all(table: HashTable, root: Handle): Handle[] {
    const found: Handle[] = (this.found = []);
    if (root === 0) return found;
    let cursor = 0;
    do cursor = table.scan(root, cursor, this.collect);
    while (cursor !== 0);
    return found;
  }

  /** Returns all entries of a table, sorted by name. */
  private sorted(table: HashTable, root: Handle, nameAt: number): Handle[] {
    return this.all(table, root).sort((a, b) => {
      const aStart = byteIndex(a) + nameAt;
      const bStart = byteIndex(b) + nameAt;
      const aEnd = aStart + (this.arena.word(a, 1) & NAME_BYTES_MASK);
      const bEnd = bStart + (this.arena.word(b, 1) & NAME_BYTES_MASK);
      return this.arena.buf[segmentOf(a)].compare(this.arena.buf[segmentOf(b)], bStart, bEnd, aStart, aEnd);
    });
  }

  /** Allocates a group or consumer block and stores its hash and name. The words between them are zeroed. */
  private named(nameAt: number, hash: number, buf: Buffer, start: number, end: number): Handle {
    const length = end - start;
    const h = this.arena.allocate(nameAt + length);
    const words = this.arena.i32[segmentOf(h)];
    const at = wordIndex(h);
    words[at] = hash;
    words[at + 1] = length;
    for (let i = 2; i < nameAt >> 2; i++) words[at + i] = 0;
    copyInto(this.arena.buf[segmentOf(h)], (at << 2) + nameAt, buf, start, length);
    return h;
  }

  private loadName(h: Handle, nameAt: number): void {
    this.nBuf = this.arena.buf[segmentOf(h)];
    this.nStart = byteIndex(h) + nameAt;
    this.nEnd = this.nStart + (this.arena.word(h, 1) & NAME_BYTES_MASK);
  }

  // ---- groups

  /** The maximum bytes that creating a group or consumer may allocate, without its name. */
  static readonly CREATION_BYTES = 1 << 19;

  /** Returns the group with this name, or 0. `table` may be 0. */
  findGroup(table: Handle, buf: Buffer, start: number, end: number): Handle {
    if (table === 0) return 0;
    return this.groupTable.find(table, this.hasher.hash(buf, start, end), buf, start, end);
  }

  /** Creates a group and returns its handle. No group with this name may exist in `table`. */
  createGroup(table: Handle, buf: Buffer, start: number, end: number, lastId: StreamId, entriesRead: bigint): Handle {
    const hash = this.hasher.hash(buf, start, end);
    const group = this.named(GROUP_NAME_AT, hash, buf, start, end);
    const words = this.arena.i32[segmentOf(group)];
    const at = wordIndex(group);
    lastId.store(words, at + GROUP_LAST_ID);
    this.writeRead(group, entriesRead);
    words[at + GROUP_PENDING] = this.pending.tree.create();
    words[at + GROUP_CONSUMERS] = this.consumerTable.create();
    this.groupTable.insert(table, hash, group);
    return group;
  }

  /** Removes a group from its table. The caller frees it with `releaseStep`. */
  unlinkGroup(table: Handle, group: Handle): void {
    this.groupTable.remove(table, this.arena.word(group, 0), group);
  }

  groupName(group: Handle): void {
    this.loadName(group, GROUP_NAME_AT);
  }

  /** Returns the groups, in any order. */
  allGroups(table: Handle): Handle[] {
    return this.all(this.groupTable, table);
  }

  /** Returns the groups, sorted by name. Slow. */
  groupsByName(table: Handle): Handle[] {
    return this.sorted(this.groupTable, table, GROUP_NAME_AT);
  }

  loadLastId(group: Handle, id: StreamId): void {
    id.load(this.arena.i32[segmentOf(group)], wordIndex(group) + GROUP_LAST_ID);
  }

  setLastId(group: Handle, id: StreamId): void {
    this.arena.willChange(group);
    id.store(this.arena.i32[segmentOf(group)], wordIndex(group) + GROUP_LAST_ID);
  }

  /**
   * Returns the group's entries-read counter: how many of all entries ever added the group has read, or -1n if that is
   * unknown.
   */
  entriesRead(group: Handle): bigint {
    const high = BigInt(this.arena.word(group, GROUP_ENTRIES_READ + 1));
    return (high << 32n) + BigInt(this.arena.word(group, GROUP_ENTRIES_READ) >>> 0);
  }

  knowsEntriesRead(group: Handle): boolean {
    return this.arena.word(group, GROUP_ENTRIES_READ + 1) >= 0;
  }

  /** Increments the group's entries-read counter. If it overflows int64, it becomes unknown. */
  countRead(group: Handle): void {
    this.arena.willChange(group);
    const words = this.arena.i32[segmentOf(group)];
    const at = wordIndex(group) + GROUP_ENTRIES_READ;
    if (words[at] !== -1) words[at]++;
    else if (words[at + 1] === MAX_HIGH) words[at + 1] = -1;
    else {
      words[at] = 0;
      words[at + 1]++;
    }
  }

  setEntriesRead(group: Handle, count: bigint): void {
    this.arena.willChange(group);
    this.writeRead(group, count);
  }

  private writeRead(group: Handle, count: bigint): void {
    const words = this.arena.i32[segmentOf(group)];
    const at = wordIndex(group) + GROUP_ENTRIES_READ;
    words[at] = Number(count & BigInt(MAX_WORD));
    words[at + 1] = Number(count >> 32n);
  }

  /** Returns the root of the tree of the group's pending entries. */
  pendingOf(group: Handle): Handle {
    return this.arena.word(group, GROUP_PENDING);
  }

  pendingCount(group: Handle): number {
    return this.pending.tree.count(this.pendingOf(group));
  }

  /** Returns the number of pending entries without a consumer. */
  nackedCount(group: Handle): number {
    return this.arena.word(group, GROUP_NACKED);
  }

  /**
   * Delivers the entry `id` to a consumer, and returns its pending entry. `entry` is the existing pending entry of this
   * id, or 0.
   */
  deliver(group: Handle, entry: Handle, consumer: Handle, id: StreamId, deliveredMs: number, times: number): Handle {
    const own = this.ownOf(consumer);
    if (entry === 0) return this.pending.add(group, own, consumer, id, deliveredMs, times);
    this.pending.deliver(group, entry, this.ownerTree(entry), own, consumer, deliveredMs, times);
    return entry;
  }

  /** Removes a pending entry and frees it. */
  acknowledge(group: Handle, entry: Handle): void {
    this.pending.remove(group, this.ownerTree(entry), entry);
  }

  /**
   * Releases a pending entry from its consumer (XNACK), so that other consumers can claim it. The group must have a
   * delivery time index (`openByTime`).
   */
  nack(group: Handle, entry: Handle, times: number): void {
    this.pending.nack(group, entry, this.ownerTree(entry), times);
  }

  /** Returns the root of the pending entry tree of the consumer that owns `entry`, or 0 if the entry is nacked. */
  private ownerTree(entry: Handle): Handle {
    const consumer = this.pending.entries.consumerOf(entry);
    return consumer === 0 ? 0 : this.ownOf(consumer);
  }

  // ---- consumers

  consumerCount(group: Handle): number {
    return this.consumerTable.count(this.arena.word(group, GROUP_CONSUMERS));
  }

  /** Returns the consumer with this name, or 0. */
  findConsumer(group: Handle, buf: Buffer, start: number, end: number): Handle {
    const hash = this.hasher.hash(buf, start, end);
    return this.consumerTable.find(this.arena.word(group, GROUP_CONSUMERS), hash, buf, start, end);
  }

  /**
   * Creates a consumer with the seen time `nowMs`, and returns its handle. No consumer with this name may exist in the
   * group.
   */
  createConsumer(group: Handle, buf: Buffer, start: number, end: number, nowMs: number): Handle {
    const hash = this.hasher.hash(buf, start, end);
    const consumer = this.named(CONSUMER_NAME_AT, hash, buf, start, end);
    const f64 = this.arena.f64[segmentOf(consumer)];
    const at = doubleIndex(consumer);
    f64[at + CONSUMER_SEEN_F64] = nowMs;
    f64[at + CONSUMER_ACTIVE_F64] = NEVER;
    this.arena.i32[segmentOf(consumer)][(at << 1) + CONSUMER_OWN] = this.pending.own.create();
    this.consumerTable.insert(this.arena.word(group, GROUP_CONSUMERS), hash, consumer);
    return consumer;
  }

  /** Removes a consumer and its pending entries. Returns the number of those entries. */
  removeConsumer(group: Handle, consumer: Handle): number {
    const own = this.ownOf(consumer);
    const count = this.pending.own.count(own);
    this.pending.removeAllOf(group, own);
    this.consumerTable.remove(this.arena.word(group, GROUP_CONSUMERS), this.arena.word(consumer, 0), consumer);
    this.arena.release(consumer);
    return count;
  }

  consumerName(consumer: Handle): void {
    this.loadName(consumer, CONSUMER_NAME_AT);
  }

  consumersByName(group: Handle): Handle[] {
    return this.sorted(this.consumerTable, this.arena.word(group, GROUP_CONSUMERS), CONSUMER_NAME_AT);
  }

  ownOf(consumer: Handle): Handle {
    return this.arena.word(consumer, CONSUMER_OWN);
  }

  ownCount(consumer: Handle): number {
    return this.pending.own.count(this.ownOf(consumer));
  }

  /** Returns when the consumer last asked for entries, in unix ms. */
  seenMs(consumer: Handle): number {
    return this.arena.f64[segmentOf(consumer)][doubleIndex(consumer) + CONSUMER_SEEN_F64];
  }

  setSeenMs(consumer: Handle, ms: number): void {
    this.arena.willChange(consumer);
    this.arena.f64[segmentOf(consumer)][doubleIndex(consumer) + CONSUMER_SEEN_F64] = ms;
  }

  /** Returns when the consumer last got an entry, in unix ms, or -1 if it never did. */
  activeMs(consumer: Handle): number {
    return this.arena.f64[segmentOf(consumer)][doubleIndex(consumer) + CONSUMER_ACTIVE_F64];
  }

  setActiveMs(consumer: Handle, ms: number): void {
    this.arena.willChange(consumer);
    this.arena.f64[segmentOf(consumer)][doubleIndex(consumer) + CONSUMER_ACTIVE_F64] = ms;
  }

  // ---- freeing

  /** Returns any entry of a table, or 0 if it is empty. */
  private anyOf(table: HashTable, root: Handle): Handle {
    const found: Handle[] = (this.found = []);
    for (let cursor = table.scan(root, 0, this.collect); found.length === 0 && cursor !== 0;)
      cursor = table.scan(root, cursor, this.collect);
    return found.length === 0 ? 0 : found[0];
  }

  /** Returns the approximate number of blocks of a group. */
  freeEffort(group: Handle): number {
    return this.pendingCount(group) + this.consumerCount(group) * 3 + GROUP_EFFORT;
  }

  /** Returns the approximate number of blocks of all groups of a table. */
  allEffort(table: Handle): number {
    let effort = 1;
    for (const group of this.groupsByName(table)) effort += this.freeEffort(group);
    return effort;
  }

  /** Frees up to about `budget` blocks of a group that was removed from its table. Returns false when all are freed. */
  releaseStep(group: Handle, budget: number): boolean {
    if (this.contentsStep(group, budget)) return true;
    this.arena.release(group);
    return false;
  }

  private contentsStep(group: Handle, budget: number): boolean {
    const { arena, pending } = this;
    const words = arena.i32[segmentOf(group)];
    const at = wordIndex(group);
    const consumers = words[at + GROUP_CONSUMERS] as Handle;
    if (consumers !== 0) {
      const consumer = this.anyOf(this.consumerTable, consumers);
      if (consumer !== 0) {
        if (pending.own.releaseStep(this.ownOf(consumer), budget)) return true;
        this.consumerTable.remove(consumers, this.arena.word(consumer, 0), consumer);
        arena.release(consumer);
        return true;
      }
      if (this.consumerTable.releaseStep(consumers, budget, this.collect)) return true;
      arena.willChange(group);
      words[at + GROUP_CONSUMERS] = 0;
      return true;
    }
    if (words[at + GROUP_BY_TIME] !== 0) {
      if (pending.byTime.tree.releaseStep(words[at + GROUP_BY_TIME] as Handle, budget)) return true;
      arena.willChange(group);
      words[at + GROUP_BY_TIME] = 0;
      return true;
    }
    const released = words[at + RELEASED];
    const freed = pending.releaseEntries(words[at + GROUP_PENDING] as Handle, released, budget);
    if (freed === 0) return pending.tree.releaseStep(words[at + GROUP_PENDING] as Handle, budget);
    arena.willChange(group);
    words[at + RELEASED] = released + freed;
    return true;
  }

  /** Works like `releaseStep`, for a table and all its groups. */
  releaseAllStep(table: Handle, budget: number): boolean {
    const group = this.anyOf(this.groupTable, table);
    if (group === 0) return this.groupTable.releaseStep(table, budget, this.collect);
    if (this.contentsStep(group, budget)) return true;
    this.unlinkGroup(table, group);
    this.arena.release(group);
    return true;
  }

  // ---- defragmentation

  /**
   * Moves the groups of a table, which may be 0, with all their blocks. Returns true if the next step must continue.
   */
  defragment(table: Handle, mover: BlockMover): boolean {
    const moveConsumer = (consumer: Handle): Handle => this.moveConsumer(consumer, mover);
    const moveOwn = (consumer: Handle) => mover.moveTree(this.pending.own, mover.moveAt(consumer, CONSUMER_OWN));
    return mover.moveTable(this.groupTable, table, mover.move, (group) =>
      mover.inSequence(
        () => this.movePending(group, mover),
        () => mover.moveTree(this.pending.byTime.tree, mover.moveAt(group, GROUP_BY_TIME)),
        () => mover.moveTable(this.consumerTable, mover.moveAt(group, GROUP_CONSUMERS), moveConsumer, moveOwn),
      ),
    );
  }

  private movePending(group: Handle, mover: BlockMover): boolean {
    return mover.moveTree(this.pending.tree, mover.moveAt(group, GROUP_PENDING), (old) => {
      const entry = mover.copy(old);
      if (entry !== old) this.pending.replace(group, this.ownerTree(entry), old, entry);
      return entry;
    });
  }

  private moveConsumer(old: Handle, mover: BlockMover): Handle {
    const count = this.ownCount(old);
    const consumer = count > THRESHOLDS.maxPendingToMove ? old : mover.move(old);
    if (consumer === old) return old;
    const { own, entries } = this.pending;
    for (let more = own.first(this.ownOf(consumer)); more; more = own.next()) {
      this.arena.willChange(own.entry());
      entries.setConsumer(own.entry(), consumer);
    }
    mover.budget -= count;
    return consumer;
  }

  // ---- sizes and checks

  memoryBytes(group: Handle, samples: number): number {
    const { arena, pending } = this;
    let bytes = arena.blockBytes(group) + this.consumerTable.bytes(this.arena.word(group, GROUP_CONSUMERS));
    bytes += pending.tree.bytes(this.pendingOf(group)) + pending.entriesBytes(this.pendingCount(group));
    const byTime = this.arena.word(group, GROUP_BY_TIME);
    if (byTime !== 0) bytes += pending.byTime.tree.bytes(byTime);
    const consumers = this.consumersByName(group);
    const looked = samples === 0 ? consumers.length : Math.min(samples, consumers.length);
    let some = 0;
    for (let i = 0; i < looked; i++)
      some += arena.blockBytes(consumers[i]) + pending.own.bytes(this.ownOf(consumers[i]));
    return bytes + (looked === 0 ? 0 : (some / looked) * consumers.length);
  }

  allBytes(table: Handle, samples: number): number {
    let bytes = this.groupTable.bytes(table);
    for (const group of this.groupsByName(table)) bytes += this.memoryBytes(group, samples);
    return bytes;
  }

  /** Throws on a broken invariant. For tests and DEBUG. */
  check(table: Handle): void {
    this.groupTable.check(table);
    for (const group of this.groupsByName(table)) {
      this.consumerTable.check(this.arena.word(group, GROUP_CONSUMERS));
      let owned = 0;
      for (const consumer of this.consumersByName(group))
        owned += this.pending.checkOwn(this.ownOf(consumer), consumer);
      this.pending.check(group, owned);
    }
  }
}
