/**
 * One pass over the keys of a shard that gives its lists the form that list-compress-depth asks for. Like a move by
 * defragmentation, a conversion produces no record, event or version.
 */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { BlockMover } from '../../../../native-free-shm/tables/block-mover.ts';
import { LIST_ENCODING } from '../../types/lists/list-value.ts';
import type { SizeLimits } from '../../types/size-limits.ts';
import { TYPE_LIST } from '../entry.ts';
import { NO_KEY } from '../key-accounts.ts';
import type { Keyspace } from '../keyspace.ts';
import type { Growth } from './conversion-pass.ts';
import { COUNT, LISTS } from './frame-counts.ts';

/** Covers the nodes that one step creates. */
const SLACK_BYTES = 1 << 20;

/** Returns a number that changes whenever all lists need a visit. It is 0 while compression is off. */
export function listTargetOf(limits: SizeLimits): number {
  const depth = limits.listCompressDepth;
  return depth === 0 ? 0 : depth + 2 ** 31 * (limits.blindLists().id % 2 ** 22);
}

/** Returns true if a shard may have lists that are not in the form of `target`. It needs no latch. */
export function needsListConversion(settledTarget: number, compressedNodes: number, target: number): boolean {
  return target === 0 ? compressedNodes > 0 : settledTarget !== target;
}

/** Call `step` under the shard's latch until it returns false. Only the shard's owner creates a pass. */
export class ListConversionPass {
  readonly target: number;
  private readonly ks: Keyspace;
  private readonly growth: Growth;
  private readonly mover: BlockMover;
  private db = 0;
  /** The entry of the list in which the last step has stopped, or 0. */
  private interrupted: Handle = 0;
  /** True if the pass may have missed a node. */
  private isUnsure = false;

  constructor(ks: Keyspace, growth: Growth) {
    this.ks = ks;
    this.target = listTargetOf(ks.values.limits);
    this.growth = growth;
    this.mover = new BlockMover(ks.arena);
    // This needs no latch: the pass will visit any list for which an operation changes the word before the first step.
    ks.frameCounts!.words[COUNT.convertedLists] = LISTS.unsettled;
  }

  /** Visits about `budget` keys or nodes. Returns true if there is more to do. */
  step(budget: number): boolean {
    const { ks, mover } = this;
    const { words } = ks.frameCounts!;
    mover.budget = budget;
    const hasMore = mover.repeat((db) => {
      this.db = db;
      return mover.moveChains(ks.table, ks.root(db), (h) => h, this.visit) ? null : (db + 1) % ks.databases;
    });
    this.isUnsure ||= words[COUNT.convertedLists] === LISTS.outdated;
    if (!hasMore && !this.isUnsure && this.interrupted === 0) words[COUNT.convertedLists] = this.target;
    return hasMore;
  }

  private readonly visit = (h: Handle): boolean => {
    const { ks, mover, db } = this;
    mover.budget--;
    // The traversal does not resume in an entry that has moved.
    if (this.interrupted !== 0 && this.interrupted !== h) this.isUnsure = true;
    this.interrupted = 0;
    if (ks.typeOf(h) !== TYPE_LIST || ks.encodingOf(h) !== LIST_ENCODING.quick) return false;
    if (!ks.reserve(SLACK_BYTES)) {
      this.isUnsure = true;
      return false;
    }
    ks.key(h);
    // The entry stays where it is, so the key needs no copy, which could be refused.
    const key = ks.kBuf.subarray(ks.kStart, ks.kEnd);
    const { lists } = ks.values;
    ks.charge(db, h);
    lists.open(ks.structure(h), LIST_ENCODING.quick);
    lists.followKey(db, key, 0, key.length);
    mover.hits = mover.misses = 0;
    const { quick } = lists;
    const mayGrow = (bytes: number): boolean => {
      // A cache is always full, so a list that must stay plain cannot wait for free memory.
      const isAllowed = this.growth.allows(db, key, bytes, quick.staysPlain);
      this.isUnsure ||= !isAllowed;
      return isAllowed;
    };
    if (quick.convert(lists.root, mover, mayGrow)) this.interrupted = h;
    // A renamed list may be behind the cursor, so another pass follows one that has found work.
    this.isUnsure ||= mover.hits + mover.misses > 0;
    ks.arena.account = NO_KEY;
    return this.interrupted !== 0;
  };
}
