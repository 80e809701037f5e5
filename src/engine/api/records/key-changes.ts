/**
 * Collects the keys that the running operation changes, and enters them into the change tables when it publishes its
 * records (rule "replies wait for their keys"). One object per thread.
 *
 * Invariant 1: if an operation has records in a shard and has named no key there, they count as a change of all keys of
 *              the shard.
 */
import { type Journal, publishTransaction } from '../../../storage/journal/journal.ts';
import { POLICY } from '../../../storage/journal/journal-memory.ts';

/**
 * An operation that changes more keys of a shard counts as a change of all of them. This bounds memory and the time
 * under the latch.
 */
export const MAX_NAMED_KEYS = 1024;
const ALL_KEYS = MAX_NAMED_KEYS + 1;

/** The hashes of the keys that the running operation has changed, by shard. */
export class KeyChanges {
  /** Some policy can hold replies. If it is false by mistake, replies only wait longer. */
  isOn = false;
  /** A counter that changes with each call of `addKey` and `addAll`. */
  additions = 0;
  /** A shard of the last publication, and the position behind its records there. */
  lastShard = 0;
  lastEnd = 0;
  /** The hashes of each shard's keys, and their number or ALL_KEYS. */
  private readonly hashes: (Int32Array | null)[];
  private readonly counts: Int32Array;
  /** Shards whose count is not 0; the first `shardCount`. */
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
    if (count >= MAX_NAMED_KEYS) return this.addAll(shard);
    (this.hashes[shard] ??= new Int32Array(MAX_NAMED_KEYS))[count] = hash;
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
   * Calls publishTransaction and enters the keys. `isRuled` means that a durability rule can hold replies in shards of
   * every policy.
   */
  publish(journals: readonly Journal[], count: number, isRuled: boolean): void {
    const { starts } = this;
    for (let i = 0; i < count; i++) starts[i] = journals[i].latchedHead();
    publishTransaction(journals, count);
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

  /** Forgets the keys when the operation has ended. */
  clear(): void {
    while (this.shardCount > 0) this.counts[this.shards[--this.shardCount]] = 0;
  }
}
