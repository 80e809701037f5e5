/**
 * Creates the buckets of hash tables before the keys of a file are loaded, for the number of keys that the file
 * announces. A table that grows during the load would touch every entry again with each doubling, and wait for memory.
 *
 * A file may hold the keys of all shards mixed, or of one shard after the other (then each section has its own number),
 * or of some shards, if it was written with another number of shards. So the first keys of a section decide: shards
 * without one of them get no buckets.
 */
import type { Keyspace } from '../keyspace/keyspace.ts';

const KEYS_LOOKED_AT_PER_SHARD = 8;
const BUCKETS_PER_STEP = 2048;
/** Smallest entry: type, key length, value length. Limits the memory for a damaged number of keys. */
const MIN_ENTRY_BYTES = 3;

/** Call `expect` for each section, set `met` and call `note` for its keys, and call `step` until it returns false. */
export class TablePlan {
  /** Holds 1 for each shard of which the section has had a key. */
  readonly met: Uint8Array;
  private readonly spaces: readonly Keyspace[];
  private readonly owns: (shard: number) => boolean;
  private db = 0;
  private expected = 0;
  private unseen = 0;
  /** The number of keys each table will have, and the shards whose tables are not ready. */
  private readonly totals: number[];
  private pending: number[] = [];

  constructor(spaces: readonly Keyspace[], owns: (shard: number) => boolean) {
    this.spaces = spaces;
    this.owns = owns;
    this.met = new Uint8Array(spaces.length);
    this.totals = spaces.map(() => 0);
  }

  /** Begins a section with `keys` keys of database `db`. */
  expect(db: number, keys: number, bytesLeft: number): void {
    this.db = db;
    this.expected = Math.min(keys, bytesLeft / MIN_ENTRY_BYTES);
    this.unseen = KEYS_LOOKED_AT_PER_SHARD * this.met.length;
    this.pending = [];
    this.met.fill(0);
  }

  /** Counts keys of the section. */
  record(keys: number): void {
    if (this.unseen > 0 && (this.unseen -= keys) <= 0) this.share();
  }

  private share(): void {
    let met = 0;
    for (const one of this.met) met += one;
    for (let shard = 0; shard < this.met.length; shard++) {
      if (this.met[shard] === 0 || !this.owns(shard)) continue;
      this.totals[shard] = this.spaces[shard].count(this.db) + Math.floor(this.expected / met);
      this.pending.push(shard);
    }
  }

  /** Creates some buckets, under the latches. Returns true if it must be called again. */
  step(): boolean {
    if (this.pending.length === 0) return false;
    const shard = this.pending[this.pending.length - 1];
    const ks = this.spaces[shard];
    const goesOn =
      ks.reserve(ks.table.growthBytes(0, 1)) &&
      ks.table.prepareStep(ks.openRoot(this.db), this.totals[shard], BUCKETS_PER_STEP);
    if (!goesOn) this.pending.pop();
    return true;
  }
}
