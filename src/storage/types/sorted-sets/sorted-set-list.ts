/**
 * The small encoding of a sorted set: a compact list of member, score, member, score … in order of (score, member
 * bytes). Offsets are those of members. Scores are stored as in Redis: whole numbers as integers, others as text.
 *
 * Invariant 1: a stored score reads as the text of `formatDouble`, also after loading a file, so replies can copy it.
 */
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { formatDouble, parseFloatStrict } from '../../../resp/numbers.ts';
import { CompactList } from '../encodings/compact-list.ts';
import { compareBytes } from './score-range.ts';

/** Enough space for any double as text. */
const SCORE_TEXT_BYTES = 64;
/** The stride of `skipBelow`, which first parses the score of only every JUMP-th member. It must be a power of two. */
const JUMP = 8;
const MINUS_ZERO = Buffer.from('-0', 'latin1');

/**
 * Operates on any listpack-encoded sorted set of one arena. Offset 0 means none, and a modification may return a
 * different handle.
 */
export class SortedSetList {
  readonly list: CompactList;
  /** The number of members that the last `skipBelow` has passed. */
  skipped = 0;
  private readonly text = Buffer.alloc(SCORE_TEXT_BYTES);

  constructor(arena: Arena) {
    this.list = new CompactList(arena);
  }

  /** Returns the number of members. */
  count(h: Handle): number {
    return this.list.count(h) >> 1;
  }

  /** Returns the offset of a member, or 0. */
  find(h: Handle, buf: Buffer, start: number, end: number): number {
    return this.list.find(h, this.list.first(h), buf, start, end, 1);
  }

  /** Returns the score of the member at `at`. */
  scoreAt(h: Handle, at: number): number {
    const list = this.list;
    const scoreAt = at + list.sizeAt(h, at);
    const integer = list.integerAt(h, scoreAt);
    if (!Number.isNaN(integer)) return integer;
    list.read(h, scoreAt);
    return parseFloatStrict(list.vBuf, list.vStart, list.vEnd);
  }

  /** Returns the offset of the next member, or 0 if there is none. */
  next(h: Handle, at: number): number {
    return this.list.next(h, at, 2);
  }

  /** Returns the offset of the previous member, or 0 if there is none. */
  prev(h: Handle, at: number): number {
    const score = this.list.prev(h, at);
    return score === 0 ? 0 : this.list.prev(h, score);
  }

  /** Returns the offset of the element at `rank`, or 0 if there is none. */
  seek(h: Handle, rank: number): number {
    return rank < 0 ? 0 : this.list.seek(h, rank * 2);
  }

  /** Counts the elements before the member at `at`. */
  rankOf(h: Handle, at: number): number {
    let rank = 0;
    for (let offset = this.list.first(h); offset !== at; offset = this.next(h, offset)) rank++;
    return rank;
  }

  /**
   * Starting at offset `at`, skips the members whose scores are below `score`, or with `orEqual` not above `score`.
   * Returns the offset of the next member, or 0, and sets `skipped`. Parsing a score costs much more than skipping it,
   * so the search advances in strides and then bisects the last stride.
   */
  skipBelow(h: Handle, at: number, score: number, orEqual: boolean): number {
    this.skipped = 0;
    for (let jump = JUMP; jump > 0 && at !== 0;) {
      const last = this.list.next(h, at, 2 * (jump - 1));
      const isBelow = last !== 0 && (orEqual ? this.scoreAt(h, last) <= score : this.scoreAt(h, last) < score);
      if (isBelow) {
        at = this.next(h, last);
        this.skipped += jump;
      }
      if (!isBelow || jump < JUMP) jump >>= 1;
    }
    return at;
  }

  /** Adds a member that is known not to be in the set. Its bytes must not be in this list. Returns the list. */
  insert(h: Handle, buf: Buffer, start: number, end: number, score: number): Handle {
    return this.insertAt(h, this.offsetFor(h, buf, start, end, score), buf, start, end, score);
  }

  /** Adds a member after all others. Returns the list. */
  append(h: Handle, buf: Buffer, start: number, end: number, score: number): Handle {
    return this.insertAt(h, 0, buf, start, end, score);
  }

  private insertAt(h: Handle, at: number, buf: Buffer, start: number, end: number, score: number): Handle {
    const list = this.list;
    h = list.insert(h, at, buf, start, end);
    const behind = at === 0 ? 0 : list.next(h, list.writeOffset);
    // As in Redis, -0 becomes 0 here.
    if (Number.isSafeInteger(score)) return list.insertInteger(h, behind, score);
    const text = formatDouble(score);
    for (let i = 0; i < text.length; i++) this.text[i] = text.charCodeAt(i);
    return list.insert(h, behind, this.text, 0, text.length);
  }

  /**
   * Changes the score of the member at `at` from 0 to -0. Only old files contain -0 in this encoding; no command stores
   * it. Returns the list.
   */
  setMinusZero(h: Handle, at: number): Handle {
    return this.list.replace(h, this.list.next(h, at), MINUS_ZERO, 0, MINUS_ZERO.length);
  }

  /** Returns the offset of the first element that comes after (score, member), or 0 if there is none. */
  private offsetFor(h: Handle, buf: Buffer, start: number, end: number, score: number): number {
    const list = this.list;
    for (let at = this.skipBelow(h, list.first(h), score, false); at !== 0; at = this.next(h, at)) {
      if (this.scoreAt(h, at) > score) return at;
      list.read(h, at);
      if (compareBytes(list.vBuf, list.vStart, list.vEnd, buf, start, end) > 0) return at;
    }
    return 0;
  }

  /** Removes `members` elements from offset `at` on. Returns the list. */
  remove(h: Handle, at: number, members = 1): Handle {
    return this.list.remove(h, at, members * 2);
  }

  /** Throws on a broken invariant. For tests and DEBUG. */
  check(h: Handle): void {
    const list = this.list;
    list.check(h);
    if (list.count(h) % 2 !== 0) throw new Error('sorted set: a member without a score');
    let last = Buffer.alloc(0);
    let lastScore = Number.NaN;
    for (let at = list.first(h); at !== 0; at = this.next(h, at)) {
      const score = this.scoreAt(h, at);
      list.read(h, at);
      const member = Buffer.from(list.vBuf.subarray(list.vStart, list.vEnd));
      if (Number.isNaN(score) || score < lastScore) throw new Error('sorted set: scores out of order');
      if (score === lastScore && Buffer.compare(last, member) >= 0) throw new Error('sorted set: members out of order');
      last = member;
      lastScore = score;
    }
  }
}
