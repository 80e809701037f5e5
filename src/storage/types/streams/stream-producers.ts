/**
 * Idempotent producers: maps each producer's idempotent ids to the stream entries that were added under them, so that
 * XADD can detect duplicates.
 *
 *   root (48 bytes)  | duration s | max ids  | table | first producer | last producer | ids | added f64 | duplicates f64 | - |
 *                      0            1          2       3                4               5     6           8                10
 *   table            hash table of the producers by name
 *   producer         | hash | name bytes | table of ids | first id | last id | previous | next | - | name from byte 32
 *                      0      1            2              3          4         5          6
 *   id               | hash | bytes | previous | next | id of the entry, 4 words | the id from byte 32
 *                      0      1       2          3      4
 *
 * An idempotent id expires `duration` seconds after the timestamp in its entry's stream id. `max ids` applies to each
 * producer.
 *
 * Invariant 1: the linked lists of producers and of ids are in insertion order. A producer moves to the end of its list
 *              with each new id.
 *
 * Invariant 2: every producer has at least one id.
 */

import { copyInto } from '../../../../native-free-shm/bytes.ts';
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import type { Handle, HandleField } from '../../../../native-free-shm/memory/handle.ts';
import { doubleIndex, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import type { BlockMover } from '../../../../native-free-shm/tables/block-mover.ts';
import type { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import { HashTable } from '../../../../native-free-shm/tables/hash-table.ts';
import type { StreamId } from './stream-id.ts';

/** The longest name of a producer and the longest id, in bytes. */
export const MAX_PRODUCER_ID_BYTES = 0xfffffe;
/**
 * The values that RDB files store for a stream that never had producers: the default duration and maximum number of
 * ids, no producers, no added ids, and no duplicates.
 */
export const NO_PRODUCERS: readonly number[] = [100, 100, 0, 0, 0];
/** The maximum values of the settings. */
export const MAX_IDMP_DURATION_S = 86_400;
export const MAX_IDMP_IDS = 10_000;
const ROOT_BYTES = 48;
export const PRODUCERS_DURATION = 0;
export const PRODUCERS_MAX_IDS = 1;
export const PRODUCERS_TABLE = 2 as HandleField;
export const FIRST_PRODUCER = 3 as HandleField;
const LAST_PRODUCER = 4 as HandleField;
const IDS = 5;
export const IDS_ADDED_F64 = 3;
export const DUPLICATES_F64 = 4;
export const PRODUCER_IDS = 2 as HandleField;
export const PRODUCER_FIRST_ID = 3 as HandleField;
const PRODUCER_LAST_ID = 4 as HandleField;
const PRODUCER_PREVIOUS = 5 as HandleField;
export const NEXT_PRODUCER = 6 as HandleField;
const PREVIOUS_ID = 2 as HandleField;
export const NEXT_ID = 3 as HandleField;
export const ID_OF_ENTRY = 4;
export const PRODUCER_NAME_AT = 32;
const TWO_32 = 4294967296;
/** The maximum number of expired ids that are freed whenever an id is added, so that expired ids do not accumulate. */
const FREED_PER_ID = 4;

/**
 * Operates on the idempotent producers of any stream of one arena, identified by their root. Reserve `growthBytes`
 * before `add`.
 */
export class StreamProducers {
  private readonly table: HashTable;
  private readonly arena: Arena;
  private readonly hasher: HalfSipHash;

  constructor(arena: Arena, hasher: HalfSipHash) {
    this.arena = arena;
    this.hasher = hasher;
    this.table = new HashTable(arena, PRODUCER_NAME_AT, PRODUCER_NAME_AT);
  }

  create(duration: number, maxIds: number): Handle {
    const root = this.arena.allocate(ROOT_BYTES);
    const at = wordIndex(root);
    this.arena.i32[segmentOf(root)].fill(0, at, at + ROOT_BYTES / 4);
    this.arena.setWord(root, PRODUCERS_TABLE, this.table.create());
    this.arena.setWord(root, PRODUCERS_DURATION, duration);
    this.arena.setWord(root, PRODUCERS_MAX_IDS, maxIds);
    return root;
  }

  private change(h: Handle, word: number, value: number): void {
    this.arena.willChange(h);
    this.arena.setWord(h, word, value);
  }

  // ---- settings and counts

  /** Returns the number of seconds for which an idempotent id is remembered. */
  duration(root: Handle): number {
    return this.arena.word(root, PRODUCERS_DURATION);
  }

  maxIds(root: Handle): number {
    return this.arena.word(root, PRODUCERS_MAX_IDS);
  }

  /**
   * Returns a lifetime counter: the number of added ids (`which` is IDS_ADDED_F64) or of detected duplicates
   * (DUPLICATES_F64).
   */
  total(root: Handle, which: number): number {
    return this.arena.f64[segmentOf(root)][doubleIndex(root) + which];
  }

  addToTotal(root: Handle, which: number, by: number): void {
    this.arena.willChange(root);
    this.arena.f64[segmentOf(root)][doubleIndex(root) + which] += by;
  }

  /** Counts the producers and their ids that are not older than `sinceMs`, into `out`. */
  countSince(root: Handle, sinceMs: number, out: { producers: number; ids: number }): void {
    out.producers = out.ids = 0;
    for (
      let producer = this.arena.word(root, FIRST_PRODUCER);
      producer !== 0;
      producer = this.arena.word(producer, NEXT_PRODUCER)
    ) {
      let ids = this.table.count(this.arena.word(producer, PRODUCER_IDS));
      let id = this.arena.word(producer, PRODUCER_FIRST_ID);
      for (; id !== 0 && this.msOf(id) < sinceMs; id = this.arena.word(id, NEXT_ID)) ids--;
      if (ids === 0) continue;
      out.producers++;
      out.ids += ids;
    }
  }

  // ---- ids

  /** Returns the milliseconds part of the stream id that is stored in the idempotent id's block `id`. */
  private msOf(id: Handle): number {
    return (this.arena.word(id, ID_OF_ENTRY) >>> 0) * TWO_32 + (this.arena.word(id, ID_OF_ENTRY + 1) >>> 0);
  }

  private findProducer(root: Handle, name: Buffer): Handle {
    return this.table.find(
      this.arena.word(root, PRODUCERS_TABLE),
      this.hasher.hash(name, 0, name.length),
      name,
      0,
      name.length,
    );
  }

  /**
   * Loads the id of the entry that the producer has added under `id`. Returns false if there is none, or if it is older
   * than `sinceMs`.
   */
  find(root: Handle, name: Buffer, id: Buffer, sinceMs: number, entryId: StreamId): boolean {
    const producer = this.findProducer(root, name);
    if (producer === 0) return false;
    const found = this.findId(producer, id);
    if (found === 0 || this.msOf(found) < sinceMs) return false;
    entryId.load(this.arena.i32[segmentOf(found)], wordIndex(found) + ID_OF_ENTRY);
    return true;
  }

  private findId(producer: Handle, id: Buffer): Handle {
    const ids = this.arena.word(producer, PRODUCER_IDS);
    return this.table.find(ids, this.hasher.hash(id, 0, id.length), id, 0, id.length);
  }

  /** Returns the maximum bytes that `create` may allocate. */
  creationBytes(): number {
    return ROOT_BYTES + this.table.growthBytes(0, 0);
  }

  /** Returns the maximum bytes that `add` may allocate. `root` 0 means that `create` comes first. */
  growthBytes(root: Handle, name: Buffer, id: Buffer): number {
    const producers = root === 0 ? 0 : this.arena.word(root, PRODUCERS_TABLE);
    const blocks = 2 * PRODUCER_NAME_AT + name.length + id.length;
    return this.creationBytes() + blocks + this.table.growthBytes(producers, 1) + this.table.growthBytes(0, 1);
  }

  /**
   * Records that the producer has added the entry `entryId` under `id`, replacing an earlier record of this id. Frees
   * its oldest ids if it has more than `max`, and some ids that are older than `sinceMs`.
   */
  add(root: Handle, name: Buffer, id: Buffer, entryId: StreamId, max: number, sinceMs: number): void {
    let producer = this.findProducer(root, name);
    if (producer !== 0) {
      const old = this.findId(producer, id);
      if (old !== 0) this.removeId(root, producer, old);
    }
    if (producer === 0) {
      producer = this.named(name);
      this.arena.setWord(producer, PRODUCER_IDS, this.table.create());
      this.table.insert(this.arena.word(root, PRODUCERS_TABLE), this.arena.word(producer, 0), producer);
    } else {
      this.unlinkProducer(root, producer);
    }
    this.linkProducer(root, producer);
    this.addId(root, producer, id, entryId);
    while (this.table.count(this.arena.word(producer, PRODUCER_IDS)) > max)
      this.removeId(root, producer, this.arena.word(producer, PRODUCER_FIRST_ID));
    this.freeOld(root, producer, sinceMs);
  }

  private addId(root: Handle, producer: Handle, id: Buffer, entryId: StreamId): void {
    const block = this.named(id);
    entryId.store(this.arena.i32[segmentOf(block)], wordIndex(block) + ID_OF_ENTRY);
    const last = this.arena.word(producer, PRODUCER_LAST_ID);
    this.arena.setWord(block, PREVIOUS_ID, last);
    this.arena.willChange(producer);
    if (last === 0) this.arena.setWord(producer, PRODUCER_FIRST_ID, block);
    else this.change(last, NEXT_ID, block);
    this.arena.setWord(producer, PRODUCER_LAST_ID, block);
    this.table.insert(this.arena.word(producer, PRODUCER_IDS), this.arena.word(block, 0), block);
    this.change(root, IDS, this.arena.word(root, IDS) + 1);
  }

  /**
   * Frees up to FREED_PER_ID ids that are older than `sinceMs`, starting with the producer that has been inactive for
   * longest.
   */
  private freeOld(root: Handle, present: Handle, sinceMs: number): void {
    for (let left = FREED_PER_ID; left > 0; left--) {
      const producer = this.arena.word(root, FIRST_PRODUCER);
      const id = this.arena.word(producer, PRODUCER_FIRST_ID);
      if (this.msOf(id) >= sinceMs) return;
      this.removeId(root, producer, id);
      if (this.arena.word(producer, PRODUCER_FIRST_ID) === 0) this.removeProducer(root, producer);
      if (producer === present) return;
    }
  }

  private removeId(root: Handle, producer: Handle, id: Handle): void {
    const previous = this.arena.word(id, PREVIOUS_ID);
    const next = this.arena.word(id, NEXT_ID);
    this.arena.willChange(producer);
    if (previous === 0) this.arena.setWord(producer, PRODUCER_FIRST_ID, next);
    else this.change(previous, NEXT_ID, next);
    if (next === 0) this.arena.setWord(producer, PRODUCER_LAST_ID, previous);
    else this.change(next, PREVIOUS_ID, previous);
    this.table.remove(this.arena.word(producer, PRODUCER_IDS), this.arena.word(id, 0), id);
    this.arena.release(id);
    this.change(root, IDS, this.arena.word(root, IDS) - 1);
  }

  // ---- producers

  private linkProducer(root: Handle, producer: Handle): void {
    const last = this.arena.word(root, LAST_PRODUCER);
    this.arena.willChange(root);
    this.change(producer, PRODUCER_PREVIOUS, last);
    this.arena.setWord(producer, NEXT_PRODUCER, 0);
    if (last === 0) this.arena.setWord(root, FIRST_PRODUCER, producer);
    else this.change(last, NEXT_PRODUCER, producer);
    this.arena.setWord(root, LAST_PRODUCER, producer);
  }

  private unlinkProducer(root: Handle, producer: Handle): void {
    const previous = this.arena.word(producer, PRODUCER_PREVIOUS);
    const next = this.arena.word(producer, NEXT_PRODUCER);
    this.arena.willChange(root);
    if (previous === 0) this.arena.setWord(root, FIRST_PRODUCER, next);
    else this.change(previous, NEXT_PRODUCER, next);
    if (next === 0) this.arena.setWord(root, LAST_PRODUCER, previous);
    else this.change(next, PRODUCER_PREVIOUS, previous);
  }

  /** Frees a producer without ids. */
  private removeProducer(root: Handle, producer: Handle): void {
    this.unlinkProducer(root, producer);
    this.table.remove(this.arena.word(root, PRODUCERS_TABLE), this.arena.word(producer, 0), producer);
    while (this.table.releaseStep(this.arena.word(producer, PRODUCER_IDS), FREED_PER_ID, ignore));
    this.arena.release(producer);
  }

  /** Allocates a producer or id block and stores its hash and name. The words between them are zeroed. */
  private named(name: Buffer): Handle {
    const { arena } = this;
    const h = arena.allocate(PRODUCER_NAME_AT + name.length);
    const at = wordIndex(h);
    arena.i32[segmentOf(h)].fill(0, at, at + PRODUCER_NAME_AT / 4);
    this.arena.setWord(h, 0, this.hasher.hash(name, 0, name.length));
    this.arena.setWord(h, 1, name.length);
    copyInto(arena.buf[segmentOf(h)], (at << 2) + PRODUCER_NAME_AT, name, 0, name.length);
    return h;
  }

  // ---- defragmentation

  /** Moves the producers and their ids. `root` may be 0. Returns true if the next step must continue. */
  defragment(root: Handle, mover: BlockMover): boolean {
    if (root === 0) return false;
    const moveIds = (producer: Handle): boolean =>
      mover.moveTable(this.table, mover.moveAt(producer, PRODUCER_IDS), (id) => this.moveId(producer, id, mover));
    const table = mover.moveAt(root, PRODUCERS_TABLE);
    return mover.moveTable(this.table, table, (producer) => this.moveProducer(root, producer, mover), moveIds);
  }

  private moveProducer(root: Handle, old: Handle, mover: BlockMover): Handle {
    const producer = mover.move(old);
    if (producer === old) return old;
    const previous = this.arena.word(producer, PRODUCER_PREVIOUS);
    const next = this.arena.word(producer, NEXT_PRODUCER);
    if (previous === 0) this.change(root, FIRST_PRODUCER, producer);
    else this.change(previous, NEXT_PRODUCER, producer);
    if (next === 0) this.change(root, LAST_PRODUCER, producer);
    else this.change(next, PRODUCER_PREVIOUS, producer);
    return producer;
  }

  private moveId(producer: Handle, old: Handle, mover: BlockMover): Handle {
    const id = mover.move(old);
    if (id === old) return old;
    const previous = this.arena.word(id, PREVIOUS_ID);
    const next = this.arena.word(id, NEXT_ID);
    if (previous === 0) this.change(producer, PRODUCER_FIRST_ID, id);
    else this.change(previous, NEXT_ID, id);
    if (next === 0) this.change(producer, PRODUCER_LAST_ID, id);
    else this.change(next, PREVIOUS_ID, id);
    return id;
  }

  // ---- sizes, freeing, checks

  /** Returns the approximate number of blocks. */
  freeEffort(root: Handle): number {
    return this.arena.word(root, IDS) + this.table.count(this.arena.word(root, PRODUCERS_TABLE)) * 3 + 2;
  }

  /** Frees up to about `budget` blocks. Returns false when all are freed. */
  releaseStep(root: Handle, budget: number): boolean {
    const producer = this.arena.word(root, FIRST_PRODUCER);
    if (producer === 0) {
      if (this.table.releaseStep(this.arena.word(root, PRODUCERS_TABLE), budget, ignore)) return true;
      this.arena.release(root);
      return false;
    }
    for (; budget > 0; budget--) {
      const id = this.arena.word(producer, PRODUCER_FIRST_ID);
      if (id === 0) {
        this.removeProducer(root, producer);
        return true;
      }
      this.removeId(root, producer, id);
    }
    return true;
  }

  memoryBytes(root: Handle): number {
    const { arena, table } = this;
    let bytes = arena.blockBytes(root) + table.bytes(this.arena.word(root, PRODUCERS_TABLE));
    const producer = this.arena.word(root, LAST_PRODUCER);
    if (producer === 0) return bytes;
    const idBytes = arena.blockBytes(this.arena.word(producer, PRODUCER_LAST_ID));
    const producerBytes = arena.blockBytes(producer) + table.bytes(this.arena.word(producer, PRODUCER_IDS));
    bytes += idBytes * this.arena.word(root, IDS) + producerBytes * table.count(this.arena.word(root, PRODUCERS_TABLE));
    return bytes;
  }

  /** Throws on a broken invariant. For tests and DEBUG. */
  check(root: Handle): void {
    this.table.check(this.arena.word(root, PRODUCERS_TABLE));
    let producers = 0;
    let ids = 0;
    for (let producer = this.arena.word(root, FIRST_PRODUCER); producer !== 0; producers++) {
      const own = this.arena.word(producer, PRODUCER_IDS);
      this.table.check(own);
      let count = 0;
      for (let id = this.arena.word(producer, PRODUCER_FIRST_ID); id !== 0; id = this.arena.word(id, NEXT_ID)) count++;
      if (count === 0 || count !== this.table.count(own)) throw new Error('stream: ids of a producer are missing');
      ids += count;
      producer = this.arena.word(producer, NEXT_PRODUCER);
    }
    if (producers !== this.table.count(this.arena.word(root, PRODUCERS_TABLE)))
      throw new Error('stream: a producer is missing');
    if (ids !== this.arena.word(root, IDS)) throw new Error('stream: wrong number of ids of producers');
  }
}

const ignore = (): void => {};
