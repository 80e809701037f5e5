/**
 * Presizes hash tables before the keys of an RDB file are loaded, using the key count that the file announces. A table
 * that grew during the load would rehash every entry at each doubling, and stall on cache misses.
 *
 * A file may contain the keys of all shards interleaved, one shard after another (each section then has its own count),
 * or only some shards per section, if it was written with a different number of shards. The first keys of a section are
 * therefore sampled, and only the shards that occur among them are presized.
 */

import { THRESHOLDS } from '../../thresholds.ts';
import type { Keyspace } from '../keyspace/keyspace.ts';

const KEYS_LOOKED_AT_PER_SHARD = 8;
/**
 * The size of the smallest RDB entry (type, key length, value length). It bounds the memory allocated for a corrupt key
 * count.
 */
const MIN_ENTRY_BYTES = 3;

/**
 * Call `expect` at the start of each section. For its keys, set `seenShards` and call `record`. Call `step` until it
 * returns false.
 */
export class TablePlan {
  /** 1 for each shard that has received a key from the current section. */
  readonly seenShards: Uint8Array;
  private readonly spaces: readonly Keyspace[];
  private readonly owns: (shard: number) => boolean;
  private db = 0;
  private expected = 0;
  private unseen = 0;
  /**
   * `totals` is the expected number of keys in each shard's table. `pending` lists the shards whose tables still have
   * to be presized.
   */
  private readonly totals: number[];
  private pending: number[] = [];

  constructor(spaces: readonly Keyspace[], owns: (shard: number) => boolean) {
    this.spaces = spaces;
    this.owns = owns;
    this.seenShards = new Uint8Array(spaces.length);
    this.totals = spaces.map(() => 0);
  }

  /** Begins a section with `keys` keys of database `db`. */
  expect(db: number, keys: number, bytesLeft: number): void {
    this.db = db;
    this.expected = Math.min(keys, bytesLeft / MIN_ENTRY_BYTES);
    this.unseen = KEYS_LOOKED_AT_PER_SHARD * this.seenShards.length;
    this.pending = [];
    this.seenShards.fill(0);
  }

  /** Counts `keys` more keys of the section. Once enough have been sampled, it schedules the presizing. */
  record(keys: number): void {
    if (this.unseen > 0 && (this.unseen -= keys) <= 0) this.share();
  }

  private share(): void {
    let seenShards = 0;
    for (const one of this.seenShards) seenShards += one;
    for (let shard = 0; shard < this.seenShards.length; shard++) {
      if (this.seenShards[shard] === 0 || !this.owns(shard)) continue;
      this.totals[shard] = this.spaces[shard].count(this.db) + Math.floor(this.expected / seenShards);
      this.pending.push(shard);
    }
  }

  /**
   * Allocates a bounded number of buckets. The caller must hold the latches. Returns true if it must be called again.
   */
  step(): boolean {
    if (this.pending.length === 0) return false;
    const shard = this.pending[this.pending.length - 1];
    const ks = this.spaces[shard];
    const goesOn =
      ks.reserve(ks.table.growthBytes(0, 1)) &&
      ks.table.prepareStep(ks.openRoot(this.db), this.totals[shard], THRESHOLDS.presizedBucketsPerStep);
    if (!goesOn) this.pending.pop();
    return true;
  }
}
