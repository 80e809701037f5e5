/**
 * A shard's support for a secondary index: a separate arena, and a queue with the names of the keys of database 0 that
 * have changed since the index read them. The keyspace only enqueues names, so a write never runs index code. The index
 * dequeues the names later and reads the current values.
 *
 *   words    | followed types | prefixes | table | first | last | added | taken | resets | root of the index | root of its cursors |
 *            | last stamp | Float64 progress | garbage-limit.ts | Float64 for each memory rule: the bytes that the index has charged to it |
 *   prefixes | count | where each ends, after the end of these words | their bytes, in ascending order |
 *   entry    | hash | key bytes | next entry | stamp | key … |   in the table, and in a queue from `first` to `last`
 *
 * The arena is separate from the data arena, so snapshots and the undo of scripts copy none of it. Methods require the
 * shard's latch unless noted otherwise.
 *
 * Invariant 1: while `isFollowing`, each followed key that has changed since `follow` is in the queue, or was dequeued
 *              after its last change.
 *
 * Invariant 2: anything that would violate invariant 1 (a flush, a swap, lack of memory) calls `reset`. The index must
 *              then rescan all keys.
 *
 * Invariant 3: an undo counts as a change of the keys that the operation changed. Their entries carry the operation's
 *              stamp, and are retained after they are dequeued, so that `undo` can enqueue exactly those keys again.
 */

import { copyInto, equalBytes } from '../../../native-free-shm/bytes.ts';
import { Arena, type ArenaMemory, createArenaIn } from '../../../native-free-shm/memory/arena.ts';
import { type Handle, type HandleField, segmentOf, wordIndex } from '../../../native-free-shm/memory/handle.ts';
import type { PoolMemory } from '../../../native-free-shm/memory/page-pool.ts';
import { HashTable } from '../../../native-free-shm/tables/hash-table.ts';
import { compareBytes } from '../types/sorted-sets/score-range.ts';
import { GARBAGE_WORDS_BYTES, GarbageLimit } from './garbage-limit.ts';
import { MAX_RULES } from './key-accounts.ts';

const TYPES = 0;
const PREFIXES = 1;
const TABLE = 2;
const FIRST = 3;
const LAST = 4;
const ADDED = 5;
const TAKEN = 6;
const RESETS = 7;
const ROOT = 8;
const CURSOR_ROOT = 9;
const LAST_STAMP = 10;
const MAX_STAMP = 2 ** 30;
const WORDS = 12;
const GARBAGE_AT = WORDS * 4 + 8;
const RULE_BYTES_AT = GARBAGE_AT + GARBAGE_WORDS_BYTES;
const ENTRY = { hash: 0, keyBytes: 1, next: 2 as HandleField, stamp: 3 } as const;
const KEY_AT = 16;
/**
 * The queue is limited to twice the number of keys plus this many names. Beyond that, rescanning all keys is cheaper.
 */
const SPARE_NAMES = 100_000;

/** The name of a queued key as a byte range, with its hash. */
export interface QueuedKey {
  readonly hash: number;
  readonly buf: Buffer;
  readonly start: number;
  readonly end: number;
}

export interface KeyIndexMemory {
  words: SharedArrayBuffer;
  arena: ArenaMemory;
}

/** Returns the memory of a KeyIndex that follows nothing, with an arena of its own in `pool`. */
export function createKeyIndexMemory(pool: PoolMemory): KeyIndexMemory {
  return { words: new SharedArrayBuffer(RULE_BYTES_AT + MAX_RULES * 8), arena: createArenaIn(pool) };
}

/** One thread's view of a shard's change queue and index arena. No changes are recorded until `follow` is called. */
export class KeyIndex {
  /** The memory of the index. It counts towards maxmemory. */
  readonly arena: Arena;
  readonly garbage: GarbageLimit;
  /**
   * A callback that removes a just-deleted key from the index, so that eviction observes the freed memory immediately.
   * The index sets the callback in each thread.
   */
  dropKey: ((key: Buffer) => void) | null = null;
  private readonly words: Int32Array;
  /** The index's progress on the key at the head of the queue. It is 0 until the index starts on that key. */
  private readonly progress: Float64Array;
  private readonly ruleBytes: Float64Array;
  private readonly table: HashTable;
  // These fields describe this thread's operation since `beginUndoable`.
  private isUndoable = false;
  private wasReset = false;
  private mutationsBefore = 0;
  /** The stamp of the operation, or 0 until the operation changes a followed key. */
  private stamp = 0;
  /** The head of the list of dequeued entries that have the stamp, or 0. */
  private retained: Handle = 0;
  private discards: (() => void)[] | null = null;

  constructor(memory: KeyIndexMemory) {
    this.words = new Int32Array(memory.words, 0, WORDS);
    this.progress = new Float64Array(memory.words, WORDS * 4, 1);
    this.ruleBytes = new Float64Array(memory.words, RULE_BYTES_AT);
    this.arena = new Arena(memory.arena);
    this.garbage = new GarbageLimit(this.arena, memory.words, GARBAGE_AT);
    this.table = new HashTable(this.arena, KEY_AT, KEY_AT);
  }

  /** A handle in `arena` that belongs to the index, or 0. */
  get root(): Handle {
    return this.words[ROOT] as Handle;
  }

  set root(handle: Handle) {
    this.words[ROOT] = handle;
  }

  /** A handle in `arena` for the query results that clients read through cursors, or 0. */
  get cursorRoot(): Handle {
    return this.words[CURSOR_ROOT] as Handle;
  }

  set cursorRoot(handle: Handle) {
    this.words[CURSOR_ROOT] = handle;
  }

  get isFollowing(): boolean {
    return this.words[TYPES] !== 0;
  }

  /**
   * Counts the events after which running queries must restart: a `reset` that stopped change tracking, and an `undo`
   * of changes that the index had read. It may be read without the latch.
   */
  get resets(): number {
    return this.words[RESETS];
  }

  /** The number of names in the queue. */
  get pending(): number {
    return (this.words[ADDED] - this.words[TAKEN]) | 0;
  }

  /**
   * The sequence number of the current end of the queue. Pass it to `hasTaken` to check whether all names up to here
   * were dequeued.
   */
  get end(): number {
    return this.words[ADDED];
  }

  hasTaken(end: number): boolean {
    return ((this.words[TAKEN] - end) | 0) >= 0;
  }

  /**
   * Starts to record changes of keys that match one of the prefixes and one of the types. `types` is a bit mask with
   * bit n for type id n. The prefixes must be in ascending order, and none may be a prefix of another. Returns false,
   * and changes nothing, if memory is exhausted.
   */
  follow(types: number, prefixes: readonly Buffer[]): boolean {
    const { arena, words } = this;
    const bytes = prefixes.reduce((sum, prefix) => sum + 4 + prefix.length, 8);
    if (!arena.reserve(bytes)) return false;
    if (words[PREFIXES] !== 0) arena.release(words[PREFIXES] as Handle);
    words[PREFIXES] = arena.allocate(bytes);
    words[TYPES] = types;
    const block = arena.bytesOf(words[PREFIXES] as Handle, bytes);
    let end = 8 + 4 * prefixes.length;
    block.writeInt32LE(prefixes.length, 0);
    block.writeInt32LE(end, 4);
    for (const [i, prefix] of prefixes.entries()) block.writeInt32LE((end += prefix.copy(block, end)), 8 + 4 * i);
    return true;
  }

  /** Stops recording changes. Names that are already queued remain until they are dequeued. */
  reset(): void {
    const { words } = this;
    this.wasReset = true;
    if (words[TYPES] === 0) return;
    this.arena.release(words[PREFIXES] as Handle);
    words[TYPES] = words[PREFIXES] = 0;
    words[RESETS]++;
    this.ruleBytes.fill(0);
  }

  /** Returns the bytes of the index that count for a memory rule. It may be read without the latch. */
  bytesOf(rule: number): number {
    return this.ruleBytes[rule];
  }

  /** Charges index memory to a memory rule. `reset` clears all charges. */
  charge(rule: number, bytes: number): void {
    this.ruleBytes[rule] += bytes;
  }

  followsType(type: number): boolean {
    return ((this.words[TYPES] >>> type) & 1) !== 0;
  }

  /**
   * Enqueues the changed key buf[start, end), if it matches a prefix and is not already waiting. The caller has checked
   * `followsType`. `keys` is the number of keys in the database. Calls `reset` if the queue is too long or memory is
   * exhausted.
   */
  record(hash: number, buf: Buffer, start: number, end: number, keys: number): void {
    const { arena, table, words } = this;
    if (!this.hasPrefix(buf, start, end)) return;
    if (this.isUndoable) this.stamp ||= words[LAST_STAMP] = (words[LAST_STAMP] % MAX_STAMP) + 1;
    const waiting = this.findUntouched(hash, buf, start, end);
    if (waiting !== 0) return this.arena.setWord(waiting, ENTRY.stamp, this.stamp);
    const bytes = KEY_AT + end - start;
    if (this.pending > 2 * keys + SPARE_NAMES || !arena.reserve(bytes + table.growthBytes(words[TABLE] as Handle, 1)))
      return this.reset();
    const entry = arena.allocate(bytes);
    const i32 = arena.i32[segmentOf(entry)];
    const at = wordIndex(entry);
    i32[at + ENTRY.hash] = hash;
    i32[at + ENTRY.keyBytes] = end - start;
    i32[at + ENTRY.next] = 0;
    i32[at + ENTRY.stamp] = this.stamp;
    copyInto(arena.buf[segmentOf(entry)], (at << 2) + KEY_AT, buf, start, end - start);
    table.insert((words[TABLE] ||= table.create()) as Handle, hash, entry);
    const last = words[LAST] as Handle;
    if (last === 0) words[FIRST] = entry;
    else this.arena.setWord(last, ENTRY.next, entry);
    words[LAST] = entry;
    words[ADDED]++;
  }

  /** Returns true if the name is in the queue. */
  isPending(hash: number, buf: Buffer, start: number, end: number): boolean {
    if (this.findUntouched(hash, buf, start, end) !== 0) return true;
    if (this.progress[0] === 0) return false;
    const first = this.keyOf(this.words[FIRST] as Handle);
    return first.end - first.start === end - start && equalBytes(first.buf, first.start, buf, start, end - start);
  }

  /** Returns the name's entry if it is in the queue and the index has not started to process it, otherwise 0. */
  private findUntouched(hash: number, buf: Buffer, start: number, end: number): Handle {
    const { words } = this;
    return words[FIRST] === 0 ? 0 : this.table.find(words[TABLE] as Handle, hash, buf, start, end);
  }

  private keyOf(entry: Handle): QueuedKey {
    const { arena } = this;
    const i32 = arena.i32[segmentOf(entry)];
    const at = wordIndex(entry);
    const start = (at << 2) + KEY_AT;
    return {
      hash: i32[at + ENTRY.hash],
      buf: arena.buf[segmentOf(entry)],
      start,
      end: start + i32[at + ENTRY.keyBytes],
    };
  }

  /**
   * Calls `visit` for the oldest name in the queue, which must not be empty. `visit` must not retain the bytes. If
   * `visit` returns null, the name is dequeued. Otherwise the returned number is passed as `progress` to the next call,
   * on any thread; the first call receives 0. A key that changes between two calls is enqueued again.
   */
  takeSome(visit: (key: QueuedKey, progress: number) => number | null): void {
    const { arena, words } = this;
    const entry = words[FIRST] as Handle;
    const key = this.keyOf(entry);
    if (this.progress[0] === 0) this.table.remove(words[TABLE] as Handle, key.hash, entry);
    this.progress[0] ||= 1;
    const progress = visit(key, this.progress[0] - 1);
    this.progress[0] = progress === null ? 0 : progress + 1;
    if (progress !== null) return;
    words[FIRST] = this.arena.word(entry, ENTRY.next);
    if (words[FIRST] === 0) words[LAST] = 0;
    words[TAKEN]++;
    if (!this.hasStamp(entry)) return arena.release(entry);
    this.arena.setWord(entry, ENTRY.next, this.retained);
    this.retained = entry;
  }

  private hasStamp(entry: Handle): boolean {
    return this.stamp !== 0 && this.arena.word(entry, ENTRY.stamp) === this.stamp;
  }

  /**
   * Begins an operation that can be undone. `keep` or `undo` must follow before the latch is released. `mutations` is
   * the current `Arena.mutations` of the shard's data.
   */
  beginUndoable(mutations: number): void {
    this.isUndoable = true;
    this.wasReset = false;
    this.mutationsBefore = mutations;
  }

  /**
   * Call it for a structure whose keys have been followed only from now on. If the operation has already changed data,
   * those changes may not be in the queue, so `undo` calls `discard`. For `mutations`, see `beginUndoable`.
   */
  discardOnUndo(mutations: number, discard: () => void): void {
    if (this.isUndoable && mutations !== this.mutationsBefore) (this.discards ??= []).push(discard);
  }

  /** Ends the operation, and frees the retained entries. */
  keep(): void {
    for (let entry = this.retained; entry !== 0; entry = this.retained) {
      this.retained = this.arena.word(entry, ENTRY.next);
      this.arena.release(entry);
    }
    this.isUndoable = false;
    this.stamp = 0;
    this.discards = null;
  }

  /** Ends an operation that was undone, and enqueues its keys that the index has read. For `keys`, see `record`. */
  undo(keys: number): void {
    const { words } = this;
    // Undoing a flush or a swap replaces all keys again.
    if (this.wasReset) this.reset();
    for (const discard of this.discards ?? []) discard();
    if (this.progress[0] !== 0 && this.hasStamp(words[FIRST] as Handle)) this.requeue(words[FIRST] as Handle, keys);
    for (let entry = this.retained; entry !== 0; entry = this.arena.word(entry, ENTRY.next)) this.requeue(entry, keys);
    this.keep();
  }

  private requeue(entry: Handle, keys: number): void {
    const { hash, buf, start, end } = this.keyOf(entry);
    if (this.isFollowing) this.record(hash, buf, start, end, keys);
    this.words[RESETS]++;
  }

  /** Frees the hash table if the queue is empty. This is cheap, because the table has shrunk as names were dequeued. */
  freeQueue(): void {
    const { words } = this;
    if (words[FIRST] !== 0 || words[TABLE] === 0) return;
    this.table.releaseStep(words[TABLE] as Handle, Number.POSITIVE_INFINITY, () => {});
    words[TABLE] = 0;
  }

  private hasPrefix(buf: Buffer, start: number, end: number): boolean {
    const block = this.words[PREFIXES] as Handle;
    const i32 = this.arena.i32[segmentOf(block)];
    const bytes = this.arena.buf[segmentOf(block)];
    const at = wordIndex(block);
    for (let low = 0, high = i32[at]; low < high;) {
      const middle = (low + high) >> 1;
      const from = (at << 2) + i32[at + 1 + middle];
      const to = (at << 2) + i32[at + 2 + middle];
      const order = compareBytes(bytes, from, to, buf, start, Math.min(end, start + to - from));
      if (order === 0) return true;
      if (order < 0) low = middle + 1;
      else high = middle;
    }
    return false;
  }
}
