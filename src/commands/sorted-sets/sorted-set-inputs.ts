/** An input of ZUNION, ZINTER and ZDIFF: a sorted set, a set, or an absent key. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { HalfSipHash } from '../../../native-free-shm/tables/half-siphash.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { reused } from '../../env/module-state.ts';
import { COMPACT } from '../../storage/keyspace/data-types/compact-value.ts';
import { TYPE_SET, TYPE_SORTED_SET } from '../../storage/keyspace/entry.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { SET_ENCODING, SetCursor } from '../../storage/types/sets/set-value.ts';
import type { ScoreCollector } from '../../storage/types/sorted-sets/score-collector.ts';
import { listpackIndex } from '../sets/listpack-indexes.ts';

/** The score assigned to the members of a plain set. */
const MEMBER_SCORE = 1;
/**
 * One cursor is shared by all inputs, because a cursor takes about a kilobyte of heap and only one input is iterated at
 * a time.
 */
const cursor = reused(new SetCursor());

/**
 * Callback for `CombineInput.visit`. `element` is called for each element and returns false to stop the iteration.
 * Inside it, members may be looked up only through `CombineInput.find`.
 */
export interface ElementVisitor {
  element(buf: Buffer, start: number, end: number, score: number): boolean;
}

/**
 * A uniform read-only view of a sorted set, a set or a missing key. After `open`, it is valid while the latch is held
 * and the key is unchanged.
 */
export class CombineInput implements ElementVisitor {
  /** Number of members. */
  count = 0;
  weight = 1;
  /** The score of the member that `find` has found. */
  score = 0;
  private ks: Keyspace | null = null;
  private root: Handle = 0;
  private encoding = 0;
  private type = TYPE_SORTED_SET;
  /** A temporary hash index of the elements (see `listpackIndex`), or null. */
  private index: ScoreCollector | null = null;

  /** Looks up key argument `arg`. Returns false if it is neither a set nor a sorted set. */
  open(ctx: CommandContext, arg: number): boolean {
    const h = ctx.findRead(arg);
    const { ks } = ctx;
    this.ks = ks;
    this.weight = 1;
    this.count = 0;
    this.index = null;
    if (h === 0) return true;
    this.type = ks.typeOf(h);
    if (this.type !== TYPE_SORTED_SET && this.type !== TYPE_SET) return false;
    this.root = ks.structure(h);
    this.encoding = ks.encodingOf(h);
    this.count = ks.values.kind(this.type).count(this.root, this.encoding);
    return true;
  }

  private get space(): Keyspace {
    if (this.ks === null) throw new Error('the input was not opened');
    return this.ks;
  }

  get hasher(): HalfSipHash {
    return this.space.hasher;
  }

  /** Visits all elements; the visitor may look members up in any input, this one included. */
  visit(visitor: ElementVisitor): void {
    if (this.count === 0) return;
    if (this.type === TYPE_SET) return this.visitMembers(visitor);
    const sets = this.space.values.sortedSets;
    sets.seekRank(this.root, this.encoding, 0);
    do sets.loadElement();
    while (visitor.element(sets.mBuf, sets.mStart, sets.mEnd, sets.score) && sets.next());
  }

  private visitMembers(visitor: ElementVisitor): void {
    for (let more = cursor.open(this.space.values.sets, this.root, this.encoding); more; more = cursor.next()) {
      if (!visitor.element(cursor.mBuf, cursor.mStart, cursor.mEnd, MEMBER_SCORE)) return;
    }
  }

  /**
   * Builds a hash index for this input, number `position`, if it is a listpack and about `lookUps` calls of `find` make
   * that worthwhile. Must not be called while any input is inside `visit`.
   */
  expectLookUps(position: number, lookUps: number): void {
    if (this.count === 0 || this.encoding !== (this.type === TYPE_SET ? SET_ENCODING.list : COMPACT)) return;
    this.index = listpackIndex(position, this.count, this.space.arena.blockBytes(this.root), lookUps);
    if (this.index !== null) this.visit(this);
  }

  /** Adds an element to the index. */
  element(buf: Buffer, start: number, end: number, score: number): boolean {
    this.index!.append(buf, start, end, score);
    return true;
  }

  /** Looks a member up. Returns true if it exists; its score is then in `score`. */
  find(buf: Buffer, start: number, end: number): boolean {
    if (this.count === 0) return false;
    if (this.index !== null) {
      const found = this.index.find(this.hasher, buf, start, end);
      if (found >= 0) this.score = this.index.scores[found];
      return found >= 0;
    }
    const { values } = this.space;
    if (this.type === TYPE_SET) {
      this.score = MEMBER_SCORE;
      return values.sets.has(this.root, this.encoding, buf, start, end);
    }
    const sets = values.sortedSets;
    if (!sets.find(this.root, this.encoding, buf, start, end)) return false;
    this.score = sets.score;
    return true;
  }
}
