/**
 * Collects the keys that the running operation changes, and adds them to the journals' change tables when the operation
 * publishes its records (rule "replies wait for their keys"). There is one instance per thread.
 *
 * Invariant 1: if an operation has records in a shard but has reported no key there, the records count as a change to
 *              all keys of that shard.
 */
import { type Journal, publishTransaction } from '../../../storage/journal/journal.ts';
import { POLICY } from '../../../storage/journal/journal-memory.ts';
import { THRESHOLDS } from '../../../thresholds.ts';

const ALL_KEYS = THRESHOLDS.namedKeys + 1;

/** The hashes of the keys that the running operation has changed, by shard. */
export class KeyChanges {
  /**
   * True if some sync policy can delay replies, so changes are tracked per key. A stale false is safe: replies just
   * wait longer.
   */
  isOn = false;
  /** A wrapping counter that is incremented by each call of `addKey` and `addAll`. */
  additions = 0;
  /**
   * The shard most recently added to a change table, and the journal position after the operation's records in that
   * shard.
   */
  lastShard = 0;
  lastEnd = 0;
  /** Per shard: the hashes of the changed keys, and (in `counts`) their number or ALL_KEYS. */
  private readonly hashes: (Int32Array | null)[];
  private readonly counts: Int32Array;
  /** The shards whose count is not 0. Only the first `shardCount` elements are valid. */
  private readonly shards: Int32Array;
  private shardCount = 0;
  private readonly starts: Float64Array;

  constructor(shards: number) {
    this.hashes = new Array(shards).fill(null);
    this.counts = new Int32Array(shards);
    this.shards = new Int32Array(shards);
    this.starts = new Float64Array(shards);
  }

  addKey(shard: number, hash: number): void {
    const count = this.counts[shard];
    if (count >= THRESHOLDS.namedKeys) return this.addAll(shard);
    (this.hashes[shard] ??= new Int32Array(THRESHOLDS.namedKeys))[count] = hash;
    this.setCount(shard, count + 1);
  }

  addAll(shard: number): void {
    this.setCount(shard, ALL_KEYS);
  }

  private setCount(shard: number, count: number): void {
    if (this.counts[shard] === 0) this.shards[this.shardCount++] = shard;
    this.counts[shard] = count;
    this.additions = (this.additions + 1) | 0;
  }

  /**
   * Publishes the records with publishTransaction, then adds the changed keys to the change tables of the journals
   * whose policy is `always`. If `isRuled` is true, a durability rule can delay replies in any shard, so all change
   * tables are updated.
   */
  publish(journals: readonly Journal[], count: number, epoch: number, isRuled: boolean): void {
    const { starts } = this;
    for (let i = 0; i < count; i++) starts[i] = journals[i].latchedHead();
    publishTransaction(journals, count, epoch);
    for (let i = 0; i < count; i++)
      if (isRuled || journals[i].policy === POLICY.always) this.enter(journals[i], starts[i]);
  }

  private enter(journal: Journal, start: number): void {
    const { changes, shard } = journal;
    const count = this.counts[shard];
    changes.cover(start, journal.latchedHead());
    this.lastShard = shard;
    this.lastEnd = journal.latchedHead();
    if (count === 0 || count === ALL_KEYS) changes.setAll();
    else for (let i = 0; i < count; i++) changes.setKey(this.hashes[shard]![i]);
  }

  /** Clears the collected keys at the end of the operation. */
  clear(): void {
    while (this.shardCount > 0) this.counts[this.shards[--this.shardCount]] = 0;
  }
}
