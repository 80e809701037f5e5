/**
 * The large encoding of a sorted set: a hash table finds members by their bytes, a tree orders them by (score, member
 * bytes).
 *
 *   root (16 bytes)   | hash table root | ordered tree root | 1 = the table is freed | - |
 *   entry             | hash | bits 0..23 member bytes | score f64 | member from byte 16 |      in both structures
 *
 * Reads and writes require the shard's latch.
 *
 * Invariant 1: table and tree hold the same entries; the score of an entry is its key in the tree, and is not NaN.
 * Invariant 2: the score of an entry changes only while the entry is not in the tree.
 */

import { copyInto, LastView } from '../../../../native-free-shm/bytes.ts';
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { byteIndex, doubleIndex, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import type { BlockMover } from '../../../../native-free-shm/tables/block-mover.ts';
import type { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import { HashTable } from '../../../../native-free-shm/tables/hash-table.ts';
import { OrderedTree, type TieBreak } from '../../../../native-free-shm/tables/ordered-tree.ts';
import { compareViews, LEX_END, type LexRange, type ScoreRange } from './score-range.ts';

export const MEMBER_BYTES_MASK = 0xffffff;
export const MEMBER_AT = 16;
const ROOT_BYTES = 16;
/** The longest member, in bytes. */
export const MAX_MEMBER_BYTES = 0xfffffe;

/** What `compare` compares entries with: a member, or the position before or after all members of the same score. */
const PROBE_BYTES = 0;
const PROBE_BEFORE_ALL = 1;
const PROBE_AFTER_ALL = -1;

/** Operates on any large sorted set of one arena; a set is identified by its root. Ranks are 0-based. */
export class SortedSetIndex implements TieBreak {
  readonly tree: OrderedTree;
  readonly table: HashTable;
  /** Hash of the member in the last call of `find`. */
  private hash = 0;
  private readonly arena: Arena;
  private readonly hasher: HalfSipHash;
  private probeView: DataView;
  private readonly views = new LastView();
  private probeStart = 0;
  private probeEnd = 0;
  private probe: number = PROBE_BYTES;

  constructor(arena: Arena, hasher: HalfSipHash) {
    this.arena = arena;
    this.hasher = hasher;
    this.table = new HashTable(arena, MEMBER_AT, MEMBER_AT);
    this.tree = new OrderedTree(arena, this);
    this.probeView = arena.view[0];
  }

  create(): Handle {
    const root = this.arena.allocateZeroed(ROOT_BYTES);
    this.arena.setWord(root, 0, this.table.create());
    this.arena.setWord(root, 1, this.tree.create());
    return root;
  }

  tableOf(root: Handle): Handle {
    return this.arena.i32[segmentOf(root)][wordIndex(root)] as Handle;
  }

  treeOf(root: Handle): Handle {
    return this.arena.i32[segmentOf(root)][wordIndex(root) + 1] as Handle;
  }

  count(root: Handle): number {
    return this.tree.count(this.treeOf(root));
  }

  /** Returns the entry of a member, or 0. */
  find(root: Handle, buf: Buffer, start: number, end: number): Handle {
    this.hash = this.hasher.hash(buf, start, end);
    return this.table.find(this.tableOf(root), this.hash, buf, start, end);
  }

  /** Adds the member that the last `find` did not find. */
  insertMissing(root: Handle, buf: Buffer, start: number, end: number, score: number): void {
    this.link(root, this.newEntry(this.hash, buf, start, end, score), buf, start, end, score);
  }

  /** Adds a member that is known not to be in the set. */
  insert(root: Handle, buf: Buffer, start: number, end: number, score: number): void {
    this.hash = this.hasher.hash(buf, start, end);
    this.insertMissing(root, buf, start, end, score);
  }

  /** Adds a member that comes after all others. */
  append(root: Handle, buf: Buffer, start: number, end: number, score: number): void {
    const hash = this.hasher.hash(buf, start, end);
    const entry = this.newEntry(hash, buf, start, end, score);
    this.tree.append(this.treeOf(root), score, entry);
    this.table.insert(this.tableOf(root), hash, entry);
  }

  private link(root: Handle, entry: Handle, buf: Buffer, start: number, end: number, score: number): void {
    this.probeMember(buf, start, end);
    this.tree.insert(this.treeOf(root), score, entry);
    this.table.insert(this.tableOf(root), this.hash, entry);
  }

  private newEntry(hash: number, buf: Buffer, start: number, end: number, score: number): Handle {
    const length = end - start;
    const entry = this.arena.allocate(MEMBER_AT + length);
    const segment = segmentOf(entry);
    const words = this.arena.i32[segment];
    words[wordIndex(entry)] = hash;
    words[wordIndex(entry) + 1] = length;
    this.arena.f64[segment][doubleIndex(entry) + 1] = score;
    copyInto(this.arena.buf[segment], byteIndex(entry) + MEMBER_AT, buf, start, length);
    return entry;
  }

  /** Changes the score of an entry. */
  setScore(root: Handle, entry: Handle, score: number): void {
    const tree = this.treeOf(root);
    this.probeEntry(entry);
    if (this.tree.remove(tree, this.scoreOf(entry)) !== entry)
      throw new Error('sorted set: a member is not in the tree');
    this.arena.willChange(entry);
    this.arena.f64[segmentOf(entry)][doubleIndex(entry) + 1] = score;
    this.tree.insert(tree, score, entry);
  }

  /** Removes an entry and frees it. */
  remove(root: Handle, entry: Handle): void {
    this.probeEntry(entry);
    if (this.tree.remove(this.treeOf(root), this.scoreOf(entry)) !== entry)
      throw new Error('sorted set: a member is not in the tree');
    this.drop(root, entry);
  }

  /** Removes the element at `rank`, which must exist. */
  removeRank(root: Handle, rank: number): void {
    this.drop(root, this.tree.removeRank(this.treeOf(root), rank));
  }

  /** Removes an entry that is no longer in the tree from the table, and frees it. */
  private drop(root: Handle, entry: Handle): void {
    const hash = this.arena.i32[segmentOf(entry)][wordIndex(entry)];
    this.table.remove(this.tableOf(root), hash, entry);
    this.arena.release(entry);
  }

  scoreOf(entry: Handle): number {
    return this.arena.f64[segmentOf(entry)][doubleIndex(entry) + 1];
  }

  /** Returns the offset of the member in the buffer of the entry's segment. */
  memberStart(entry: Handle): number {
    return byteIndex(entry) + MEMBER_AT;
  }

  memberBytes(entry: Handle): number {
    return this.arena.i32[segmentOf(entry)][wordIndex(entry) + 1] & MEMBER_BYTES_MASK;
  }

  // ---- ranks

  /** Returns the rank of an entry: the number of elements before it. */
  rankOf(root: Handle, entry: Handle): number {
    const tree = this.treeOf(root);
    this.probeEntry(entry);
    if (!this.tree.seek(tree, this.scoreOf(entry), false)) throw new Error('sorted set: a member is not in the tree');
    return this.tree.rank(tree);
  }

  /** Counts the elements before a range of scores. */
  countBelow(root: Handle, range: ScoreRange): number {
    if (range.min === Number.NEGATIVE_INFINITY && !range.minExcluded) return 0;
    this.probe = range.minExcluded ? PROBE_AFTER_ALL : PROBE_BEFORE_ALL;
    return this.rankAt(root, range.min, false);
  }

  /** Counts the elements before the end of a range of scores. */
  countUpTo(root: Handle, range: ScoreRange): number {
    if (range.max === Number.POSITIVE_INFINITY && !range.maxExcluded) return this.count(root);
    this.probe = range.maxExcluded ? PROBE_BEFORE_ALL : PROBE_AFTER_ALL;
    return this.rankAt(root, range.max, false);
  }

  /** Counts the elements before a lexicographic range. The result is meaningful only if all scores are equal. */
  countBelowLex(root: Handle, range: LexRange): number {
    if (range.minKind === LEX_END.first) return 0;
    if (range.minKind === LEX_END.last) return this.count(root);
    this.probeMember(range.buf, range.minStart, range.minEnd);
    return this.rankAt(root, this.firstScore(root), range.minKind === LEX_END.excluded);
  }

  countUpToLex(root: Handle, range: LexRange): number {
    if (range.maxKind === LEX_END.first) return 0;
    if (range.maxKind === LEX_END.last) return this.count(root);
    this.probeMember(range.buf, range.maxStart, range.maxEnd);
    return this.rankAt(root, this.firstScore(root), range.maxKind === LEX_END.included);
  }

  private firstScore(root: Handle): number {
    return this.tree.first(this.treeOf(root)) ? this.tree.key() : 0;
  }

  private rankAt(root: Handle, score: number, after: boolean): number {
    const tree = this.treeOf(root);
    return this.tree.seek(tree, score, after) ? this.tree.rank(tree) : this.tree.count(tree);
  }

  private probeMember(buf: Buffer, start: number, end: number): void {
    this.probeBytes(this.views.of(buf), start, end);
  }

  private probeBytes(view: DataView, start: number, end: number): void {
    this.probe = PROBE_BYTES;
    this.probeView = view;
    this.probeStart = start;
    this.probeEnd = end;
  }

  private probeEntry(entry: Handle): void {
    const start = this.memberStart(entry);
    this.probeBytes(this.arena.view[segmentOf(entry)], start, start + this.memberBytes(entry));
  }

  /**
   * Compares an entry's member with the probe (the member or bound that is being searched for). The tree calls it to
   * break ties between equal scores.
   */
  compare(entry: Handle): number {
    if (this.probe !== PROBE_BYTES) return this.probe;
    const start = byteIndex(entry) + MEMBER_AT;
    const end = start + this.memberBytes(entry);
    return compareViews(this.arena.view[segmentOf(entry)], start, end, this.probeView, this.probeStart, this.probeEnd);
  }

  // ---- the whole set

  /**
   * Returns the maximum bytes that adding `members` members of `memberBytes` bytes in all may allocate. `root` 0 means
   * a new set.
   */
  growthBytes(root: Handle, members: number, memberBytes: number): number {
    const table = root === 0 ? 0 : this.tableOf(root);
    const tree = root === 0 ? 0 : this.treeOf(root);
    // Block sizes up to 512 bytes are rounded up to a multiple of 16. Larger blocks waste at most an eighth, or up to a
    // page.
    const blocks = members * (MEMBER_AT + 16) + memberBytes * 1.25 + Math.min(members, memberBytes / 4096) * 4096;
    return (
      Math.ceil(blocks) + this.table.growthBytes(table, members) + this.tree.growthBytes(members, tree) + ROOT_BYTES
    );
  }

  /** Frees up to about `budget` blocks. Returns false when all are freed. */
  releaseStep(root: Handle, budget: number): boolean {
    const words = this.arena.i32[segmentOf(root)];
    const at = wordIndex(root);
    if (words[at + 2] === 0) {
      // The budget is converted from blocks to buckets, and a bucket contains about nine entries.
      if (this.table.releaseStep(words[at] as Handle, Math.ceil(budget / 8), this.releaseEntry)) return true;
      this.arena.willChange(root);
      words[at + 2] = 1;
      return true;
    }
    if (this.tree.releaseStep(words[at + 1] as Handle, budget)) return true;
    this.arena.release(root);
    return false;
  }

  private readonly releaseEntry = (entry: Handle): void => this.arena.release(entry);

  /** See DataType.defragment. */
  defragment(root: Handle, mover: BlockMover): boolean {
    const table = mover.moveAt(root, 0);
    const moveEntry = (old: Handle): Handle => {
      const entry = mover.move(old);
      if (entry !== old) this.table.replace(table, this.arena.i32[segmentOf(entry)][wordIndex(entry)], old, entry);
      return entry;
    };
    return mover.inSequence(
      () => mover.moveTree(this.tree, mover.moveAt(root, 1), moveEntry),
      () => mover.moveTable(this.table, table),
    );
  }

  memoryBytes(root: Handle, samples: number): number {
    const tree = this.treeOf(root);
    const count = this.tree.count(tree);
    const looked = samples === 0 ? count : Math.min(samples, count);
    let bytes = 0;
    if (looked > 0) this.tree.first(tree);
    for (let i = 0; i < looked; i++) {
      bytes += this.arena.blockBytes(this.tree.entry());
      this.tree.next();
    }
    const entries = looked === 0 ? 0 : (bytes / looked) * count;
    return Math.round(ROOT_BYTES + entries + this.table.bytes(this.tableOf(root)) + this.tree.bytes(tree));
  }

  /** Throws on a broken invariant. For tests and DEBUG. */
  check(root: Handle): void {
    this.table.check(this.tableOf(root));
    let last: Handle = 0;
    let elements = 0;
    this.tree.check(this.treeOf(root), (key, entry) => {
      const start = this.memberStart(entry);
      const buf = this.arena.buf[segmentOf(entry)];
      if (this.scoreOf(entry) !== key)
        throw new Error(`sorted set: an entry with score ${this.scoreOf(entry)} is under tree key ${key}`);
      if (this.find(root, buf, start, start + this.memberBytes(entry)) !== entry)
        throw new Error('sorted set: a member of the tree is not in the table');
      if (last !== 0 && this.scoreOf(last) === key) {
        this.probeEntry(last);
        if (this.compare(entry) <= 0) throw new Error('sorted set: members of one score out of order');
      }
      last = entry;
      elements++;
    });
    if (this.table.count(this.tableOf(root)) !== elements) throw new Error('sorted set: table and tree differ');
  }
}
