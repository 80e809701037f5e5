/**
 * The sorted sets of one shard: members with scores, in order of (score, member bytes).
 *
 *   encoding 0, "listpack"   a compact list, up to the limits of the settings      sorted-set-list.ts
 *   encoding 1, "skiplist"   hash table and ordered tree over the same entries     sorted-set-index.ts
 *
 * After a change, `root` and `encoding` are the set's new root and encoding, which the caller stores in the entry. The
 * cursor and the member registers are valid until the next change; looking up members does not move the cursor.
 *
 * Invariant 1: encoding 0 changes to 1, but never back. Only a command that stores a whole new set chooses again.
 * Invariant 2: no score is NaN.
 */
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { type Handle, segmentOf } from '../../../../native-free-shm/memory/handle.ts';
import type { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import type { SizeLimits } from '../size-limits.ts';
import type { ValueKind } from '../value-kind.ts';
import type { ScoreCollector } from './score-collector.ts';
import type { LexRange, ScoreRange } from './score-range.ts';
import { SortedSetIndex } from './sorted-set-index.ts';
import { SortedSetList } from './sorted-set-list.ts';

const LIST = 0;
/** The maximum size of a compact list in bytes. */
const MAX_LIST_BYTES = 2 ** 30;
/** The maximum bytes that a member and its score need in a list besides the member. */
const LIST_PAIR_BYTES = 48;
const MAX_INITIAL_LIST_BYTES = 16 * 1024;

/** Copying an element takes this many times as long as removing one. */
const COPY_COST = 2;
/** An upper bound on the size of one block of a large set, whose members can be up to 16 MiB long. */
const LARGEST_BLOCK = 1 << 25;

/** Conditions of `add`. */
export const ADD_FLAG = { increment: 1, onlyNew: 2, onlyPresent: 4, onlyGreater: 8, onlyLess: 16 } as const;
const { increment: INCREMENT, onlyNew: ONLY_NEW, onlyPresent: ONLY_PRESENT } = ADD_FLAG;
const { onlyGreater: ONLY_GREATER, onlyLess: ONLY_LESS } = ADD_FLAG;
/**
 * Results of `add`. `refused` means that a flag prevented the change, and `kept` that the member already has this
 * score.
 */
export const ADD_RESULT = { refused: 0, kept: 1, updated: 2, added: 3, notANumber: 4 } as const;

/**
 * Reads and changes the sorted sets of a shard. The caller holds the latch, and stores `root` and `encoding` after a
 * change.
 */
export class SortedSets implements ValueKind {
  readonly index: SortedSetIndex;
  readonly small: SortedSetList;
  /** The root and encoding of the set after the last change. */
  root: Handle = 0;
  encoding = LIST;
  /** The score of a member, set by `find`, `rankOf`, `add` and `loadElement`. */
  score = Number.NaN;
  /** The bytes of a member, set by `loadMember` and `loadElement`. */
  mBuf: Buffer;
  mView: DataView;
  mStart = 0;
  mEnd = 0;
  /** The result of `scoreRange` and `lexRange`: the half-open range of ranks [from, to). */
  from = 0;
  to = 0;

  private readonly arena: Arena;
  private readonly limits: SizeLimits;
  private cursorRoot: Handle = 0;
  /** The cursor's offset in a listpack. The skiplist encoding uses the tree's cursor instead. */
  private cursorAt = 0;
  private cursorEncoding = LIST;

  constructor(arena: Arena, hasher: HalfSipHash, limits: SizeLimits) {
    this.arena = arena;
    this.limits = limits;
    this.index = new SortedSetIndex(arena, hasher);
    this.small = new SortedSetList(arena);
    this.mBuf = arena.buf[0];
    this.mView = arena.view[0];
  }

  // ---- ValueKind

  encodingName(encoding: number): string {
    return encoding === LIST ? 'listpack' : 'skiplist';
  }

  count(root: Handle, encoding: number): number {
    return encoding === LIST ? this.small.count(root) : this.index.count(root);
  }

  freeEffort(root: Handle, encoding: number): number {
    return encoding === LIST ? 1 : this.index.count(root) + 4;
  }

  releaseStep(root: Handle, encoding: number, budget: number): boolean {
    if (encoding !== LIST) return this.index.releaseStep(root, budget);
    this.arena.release(root);
    return false;
  }

  memoryBytes(root: Handle, encoding: number, samples: number): number {
    return encoding === LIST ? this.arena.blockBytes(root) : this.index.memoryBytes(root, samples);
  }

  /** Throws on a broken invariant. For tests and DEBUG. */
  check(root: Handle, encoding: number): void {
    if (encoding === LIST) this.small.check(root);
    else this.index.check(root);
  }

  // ---- creation

  /**
   * Creates an empty set in `root` and `encoding`, in the encoding for `members` members. `longestBytes` is the length
   * of the longest member, and `allBytes` that of all together.
   */
  create(members: number, longestBytes: number, allBytes = 0): void {
    const isSmall = this.fitsList(members, longestBytes, allBytes);
    this.encoding = isSmall ? LIST : 1;
    this.root = isSmall ? this.small.list.create() : this.index.create();
  }

  private fitsList(members: number, longestBytes: number, allBytes: number): boolean {
    const { limits } = this;
    return (
      members <= limits.sortedSetMaxListpackEntries &&
      longestBytes <= limits.sortedSetMaxListpackValue &&
      allBytes + members * LIST_PAIR_BYTES < MAX_LIST_BYTES
    );
  }

  /** Creates a set in `root` and `encoding` from collected members, which must be distinct and sorted. */
  createFrom(collector: ScoreCollector): void {
    const { count, memberBytes, bytes, starts, lengths, scores, order } = collector;
    const { list } = this.small;
    const isSmall = this.fitsList(count, collector.longestBytes(), memberBytes);
    // A list starts with spare capacity, because it would otherwise move to a new block every few members.
    const capacity = Math.min(memberBytes + count * LIST_PAIR_BYTES, MAX_INITIAL_LIST_BYTES);
    this.encoding = isSmall ? LIST : 1;
    this.root = isSmall ? list.create(capacity) : this.index.create();
    for (let i = 0; i < count; i++) {
      const n = order[i];
      this.append(bytes, starts[n], starts[n] + lengths[n], scores[n]);
    }
    if (isSmall) this.root = list.shrinkToFit(this.root);
  }

  /**
   * Appends a new member, which must sort after all others, to the set in `root` and `encoding`. The member must fit
   * the limits of that encoding.
   */
  append(buf: Buffer, start: number, end: number, score: number): void {
    if (this.encoding === LIST) this.root = this.small.append(this.root, buf, start, end, score);
    else this.index.append(this.root, buf, start, end, score);
  }

  /**
   * Returns the maximum bytes that adding `members` members of `memberBytes` bytes in all may allocate, including a
   * change of encoding. `root` 0 means a new set.
   */
  growthBytes(root: Handle, encoding: number, members: number, memberBytes: number): number {
    if (root === 0) return this.index.growthBytes(0, members, memberBytes) + memberBytes + members * LIST_PAIR_BYTES;
    if (encoding !== LIST) return this.index.growthBytes(root, members, memberBytes);
    const list = this.small.list.bytes(root);
    const all = this.small.count(root) + members;
    return this.index.growthBytes(0, all, list + memberBytes) + (list + memberBytes + members * LIST_PAIR_BYTES) * 2;
  }

  /**
   * Converts the set to the skiplist encoding if `members` new members alone exceed the listpack limit. Call it before
   * adding them in bulk.
   */
  expect(root: Handle, encoding: number, members: number): void {
    this.root = root;
    this.encoding = encoding;
    if (encoding === LIST && members > this.limits.sortedSetMaxListpackEntries) this.enlarge();
  }

  private enlarge(): void {
    const { small, index } = this;
    const list = small.list;
    const from = this.root;
    const to = index.create();
    for (let at = list.first(from); at !== 0; at = small.next(from, at)) {
      const score = small.scoreAt(from, at);
      list.read(from, at);
      index.insert(to, list.vBuf, list.vStart, list.vEnd, score);
    }
    this.arena.release(from);
    this.root = to;
    this.encoding = 1;
  }

  // ---- members

  /** Finds a member and loads its score into `score`. Returns false if it is absent. */
  find(root: Handle, encoding: number, buf: Buffer, start: number, end: number): boolean {
    if (encoding === LIST) {
      const at = this.small.find(root, buf, start, end);
      if (at === 0) return false;
      this.score = this.small.scoreAt(root, at);
      return true;
    }
    const entry = this.index.find(root, buf, start, end);
    if (entry === 0) return false;
    this.score = this.index.scoreOf(entry);
    return true;
  }

  /** Returns the rank of a member and loads its score into `score`. Returns -1 if it is absent. */
  rankOf(root: Handle, encoding: number, buf: Buffer, start: number, end: number): number {
    if (encoding === LIST) {
      const at = this.small.find(root, buf, start, end);
      if (at === 0) return -1;
      this.score = this.small.scoreAt(root, at);
      return this.small.rankOf(root, at);
    }
    const entry = this.index.find(root, buf, start, end);
    if (entry === 0) return -1;
    this.score = this.index.scoreOf(entry);
    return this.index.rankOf(root, entry);
  }

  /**
   * Adds a member or changes its score, if the ADD_FLAGs in `flags` allow it. Returns an ADD_RESULT; unless that is
   * `refused` or `notANumber`, `score` is the score of the member. The bytes must not be in the arena.
   */
  add(root: Handle, encoding: number, buf: Buffer, start: number, end: number, score: number, flags: number): number {
    this.root = root;
    this.encoding = encoding;
    const location =
      encoding === LIST ? this.small.find(root, buf, start, end) : this.index.find(root, buf, start, end);
    if (location === 0) {
      if ((flags & ONLY_PRESENT) !== 0) return ADD_RESULT.refused;
      this.score = score;
      this.addMissing(buf, start, end, score);
      return ADD_RESULT.added;
    }
    if ((flags & ONLY_NEW) !== 0) return ADD_RESULT.refused;
    const present = encoding === LIST ? this.small.scoreAt(root, location) : this.index.scoreOf(location as Handle);
    if ((flags & INCREMENT) !== 0) {
      score += present;
      if (Number.isNaN(score)) return ADD_RESULT.notANumber;
    }
    this.score = score;
    if ((flags & ONLY_GREATER) !== 0 && score <= present) return ADD_RESULT.refused;
    if ((flags & ONLY_LESS) !== 0 && score >= present) return ADD_RESULT.refused;
    if (score === present) return ADD_RESULT.kept;
    if (encoding === LIST) this.root = this.small.insert(this.small.remove(root, location), buf, start, end, score);
    else this.index.setScore(root, location as Handle, score);
    return ADD_RESULT.updated;
  }

  /**
   * Restores a member's score to -0 after `add` has normalized it to 0 in a listpack. Call it after adding such a
   * member from the listpack or ziplist of an old file.
   */
  keepMinusZero(buf: Buffer, start: number, end: number): void {
    const { root, small } = this;
    if (this.encoding === LIST) this.root = small.setMinusZero(root, small.find(root, buf, start, end));
  }

  private addMissing(buf: Buffer, start: number, end: number, score: number): void {
    if (this.encoding === LIST) {
      const { limits, small } = this;
      if (
        small.count(this.root) < limits.sortedSetMaxListpackEntries &&
        end - start <= limits.sortedSetMaxListpackValue &&
        small.list.bytes(this.root) + end - start + LIST_PAIR_BYTES < MAX_LIST_BYTES
      ) {
        this.root = small.insert(this.root, buf, start, end, score);
        return;
      }
      this.enlarge();
      this.index.insert(this.root, buf, start, end, score);
      return;
    }
    this.index.insertMissing(this.root, buf, start, end, score);
  }

  /** Removes a member. Returns false if it is absent. If the set is empty then, the caller removes its key. */
  remove(root: Handle, encoding: number, buf: Buffer, start: number, end: number): boolean {
    this.root = root;
    this.encoding = encoding;
    if (encoding === LIST) {
      const at = this.small.find(root, buf, start, end);
      if (at === 0) return false;
      this.root = this.small.remove(root, at);
      return true;
    }
    const entry = this.index.find(root, buf, start, end);
    if (entry === 0) return false;
    this.index.remove(root, entry);
    return true;
  }

  /** Removes `count` elements from rank `rank` on. */
  removeRange(root: Handle, encoding: number, rank: number, count: number): void {
    this.root = root;
    this.encoding = encoding;
    if (encoding === LIST) {
      const at = this.small.seek(root, rank);
      if (at !== 0 && count > 0) this.root = this.small.remove(root, at, count);
      return;
    }
    const { index } = this;
    for (let left = Math.min(count, index.count(root) - rank); left > 0; left--) index.removeRank(root, rank);
  }

  /**
   * Removes a range that covers most of a large set by copying the remaining elements to a new set in `root` and
   * `encoding`. The caller must drop the old set. Returns false, and changes nothing, if copying would not be faster or
   * there is no memory for it.
   */
  removeRangeByCopy(root: Handle, encoding: number, rank: number, count: number): boolean {
    const rest = this.count(root, encoding) - count;
    if (encoding === LIST || count < THRESHOLDS.minRemovedForCopy || rest * COPY_COST > count) return false;
    const { index, arena } = this;
    const end = rank + count;
    const bytes = this.memberBytesOf(root, 0, rank) + this.memberBytesOf(root, end, rest - rank);
    const capacity = index.growthBytes(0, rest, bytes);
    if (!arena.reserve(capacity, Math.min(capacity, LARGEST_BLOCK))) return false;
    this.root = index.create();
    this.encoding = encoding;
    this.copyRange(root, 0, rank);
    this.copyRange(root, end, rest - rank);
    return true;
  }

  /** Returns the total length of `count` members starting at rank `rank`. Only for the skiplist encoding. */
  private memberBytesOf(root: Handle, rank: number, count: number): number {
    let bytes = 0;
    if (count > 0) this.seekRank(root, 1, rank);
    for (; count > 0; count--) {
      bytes += this.index.memberBytes(this.index.tree.entry());
      this.next();
    }
    return bytes;
  }

  /**
   * Appends `count` elements of the set `from`, starting at rank `rank`, to the set in `root`. Only for the skiplist
   * encoding.
   */
  private copyRange(from: Handle, rank: number, count: number): void {
    if (count > 0) this.seekRank(from, 1, rank);
    for (; count > 0; count--) {
      this.loadElement();
      this.index.append(this.root, this.mBuf, this.mStart, this.mEnd, this.score);
      this.next();
    }
  }

  // ---- ranges

  /** Finds the ranks of a range of scores: `from` … `to` - 1. */
  scoreRange(root: Handle, encoding: number, range: ScoreRange): void {
    if (encoding !== LIST) {
      this.from = this.index.countBelow(root, range);
      this.to = Math.max(this.from, this.index.countUpTo(root, range));
      return;
    }
    const { small } = this;
    const at = small.skipBelow(root, small.list.first(root), range.min, range.minExcluded);
    this.from = small.skipped;
    small.skipBelow(root, at, range.max, !range.maxExcluded);
    this.to = this.from + small.skipped;
  }

  /** Finds the ranks of a range of members: `from` … `to` - 1. */
  lexRange(root: Handle, encoding: number, range: LexRange): void {
    this.from = 0;
    this.to = 0;
    if (range.isEmpty()) return;
    if (encoding !== LIST) {
      this.from = this.index.countBelowLex(root, range);
      this.to = Math.max(this.from, this.index.countUpToLex(root, range));
      return;
    }
    const { small } = this;
    const list = small.list;
    let rank = 0;
    let at = list.first(root);
    for (; at !== 0; at = small.next(root, at), rank++) {
      list.read(root, at);
      if (!range.isBelow(list.vBuf, list.vStart, list.vEnd)) break;
    }
    this.from = rank;
    for (; at !== 0; at = small.next(root, at), rank++) {
      list.read(root, at);
      if (range.isAbove(list.vBuf, list.vStart, list.vEnd)) break;
    }
    this.to = rank;
  }

  /**
   * Returns true if not all scores are equal. The result of `lexRange` then depends on the encoding and the shape of
   * the tree, which can differ in a copy of the set. Moves the cursor.
   */
  hasMixedScores(root: Handle, encoding: number): boolean {
    this.seekRank(root, encoding, 0);
    this.loadElement();
    const lowest = this.score;
    this.seekRank(root, encoding, this.count(root, encoding) - 1);
    this.loadElement();
    return this.score !== lowest;
  }

  // ---- cursor

  /** Moves the cursor to the element at `rank`. Returns false if there is none. */
  seekRank(root: Handle, encoding: number, rank: number): boolean {
    this.cursorRoot = root;
    this.cursorEncoding = encoding;
    if (encoding !== LIST) return this.index.tree.seekRank(this.index.treeOf(root), rank);
    this.cursorAt = this.small.seek(root, rank);
    return this.cursorAt !== 0;
  }

  /** Moves the cursor to the next element. Returns false if there is none; the cursor is then invalid. */
  next(): boolean {
    if (this.cursorEncoding !== LIST) return this.index.tree.next();
    this.cursorAt = this.small.next(this.cursorRoot, this.cursorAt);
    return this.cursorAt !== 0;
  }

  prev(): boolean {
    if (this.cursorEncoding !== LIST) return this.index.tree.prev();
    this.cursorAt = this.small.prev(this.cursorRoot, this.cursorAt);
    return this.cursorAt !== 0;
  }

  /** Fills the member registers with the cursor's element. */
  loadMember(): void {
    if (this.cursorEncoding !== LIST) {
      const entry = this.index.tree.entry();
      this.loadEntry(entry);
      return;
    }
    this.loadListed(this.cursorAt);
  }

  /**
   * Loads the cursor's score as it is stored. Returns true if the member registers now hold the text of `formatDouble`,
   * or false if `score` holds the number.
   */
  loadStoredScore(): boolean {
    const isText = this.cursorEncoding === LIST;
    if (isText) this.loadListed(this.small.list.next(this.cursorRoot, this.cursorAt));
    else this.score = this.index.tree.key();
    return isText;
  }

  private loadListed(at: number): void {
    const list = this.small.list;
    list.read(this.cursorRoot, at);
    this.mBuf = list.vBuf;
    this.mView = list.vView;
    this.mStart = list.vStart;
    this.mEnd = list.vEnd;
  }

  /** Fills the member registers and `score`. */
  loadElement(): void {
    this.loadScore();
    this.loadMember();
  }

  /**
   * Loads the cursor's score into `score`. In the skiplist encoding this avoids reading the member's entry, which is
   * often a cache miss.
   */
  loadScore(): void {
    if (this.cursorEncoding !== LIST) this.score = this.index.tree.key();
    else this.score = this.small.scoreAt(this.cursorRoot, this.cursorAt);
  }

  /** Fills the member registers with the member of an entry of a skiplist-encoded set. */
  loadEntry(entry: Handle): void {
    this.mBuf = this.arena.buf[segmentOf(entry)];
    this.mView = this.arena.view[segmentOf(entry)];
    this.mStart = this.index.memberStart(entry);
    this.mEnd = this.mStart + this.index.memberBytes(entry);
  }
}
