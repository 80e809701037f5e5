/**
 * One pass of active defragmentation over the keys of a shard (rule "only the data refers to a block that moves").
 *
 * The roots, directories and pages of the databases' tables and heaps are not moved: they are few, and INFO reads them
 * without the latch. Hidden databases and dropped values are skipped, because they are soon replaced or freed.
 */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import { BlockMover } from '../../../native-free-shm/tables/block-mover.ts';
import { dataTypeOf } from './data-type-table.ts';
import { TYPE_STRING } from './entry.ts';
import type { Keyspace } from './keyspace.ts';

/**
 * Visits every key once. Call `step` under the shard's latch until it returns false. Commands may run between two
 * steps.
 */
export class DefragPass {
  readonly mover: BlockMover;
  /** The number of keys with at least one moved block (hits), and of keys with none (misses). */
  keyHits = 0;
  keyMisses = 0;
  private readonly ks: Keyspace;
  private db = 0;
  /** The value of `mover.hits` before the current key was visited. */
  private hitsBefore = 0;

  constructor(ks: Keyspace) {
    this.ks = ks;
    this.mover = new BlockMover(ks.arena);
  }

  /** Visits about `budget` blocks. Returns true if there is more to do. */
  step(budget: number): boolean {
    const { ks, mover } = this;
    mover.budget = budget;
    return mover.repeat((db) => {
      this.db = db;
      const hasMore = mover.inSequence(
        () => mover.moveChains(ks.table, ks.root(db), this.moveEntry, this.moveContents),
        () => ks.slots?.defragment(db, mover) === true,
      );
      return hasMore ? null : (db + 1) % ks.databases;
    });
  }

  private readonly moveEntry = (old: Handle): Handle => {
    const { ks, mover, db } = this;
    this.hitsBefore = mover.hits;
    const h = mover.move(old);
    ks.moveValueBlock(h, mover);
    if (h !== old) {
      ks.slots?.replace(db, ks.hashOf(h), old, h);
      if (ks.expiryOf(h) >= 0) ks.expiries.moved(db, h);
    }
    if (mover.hits !== this.hitsBefore) ks.fieldExpiries.moved(db, h);
    return h;
  };

  private readonly moveContents = (h: Handle): boolean => {
    const { ks, mover } = this;
    const type = ks.typeOf(h);
    if (type !== TYPE_STRING && dataTypeOf(type).defragment(ks, ks.structure(h), ks.encodingOf(h), mover)) return true;
    if (mover.hits === this.hitsBefore) this.keyMisses++;
    else this.keyHits++;
    return false;
  };
}
