/**
 * Tracked keys (CLIENT TRACKING) in shared memory. Each shard has a table that maps the hash of a key to the workers
 * whose clients have read the key. A command that changes a key removes the key from the table and appends an
 * invalidation to the event log. The workers store the clients and the key names (tracking-clients.ts). Keys with equal
 * hashes are invalidated together, which costs clients an extra read but is always correct.
 *
 *   table of a shard    slots of three Int32: hash | workers 0 … 31 | workers 32 … 63        both 0: a free slot
 *   counts              16 Int32 per shard: keys in its table | slot where eviction continues
 *
 * The tables use linear probing with backward-shift deletion, so there are no tombstones.
 *
 * Invariant 1: a shard's table is accessed only under that shard's latch. Its count may be read without the latch.
 * Invariant 2: a key is registered within the same latch acquisition that reads it, and invalidated within the same
 *              latch acquisition that changes it. So either the client reads the new value, or the change finds the key
 *              in the table.
 */

import { tableCapacity } from '../../../native-free-shm/available-memory.ts';
import { createGrowingMemory, GrowingMemory } from '../../../native-free-shm/growing-memory.ts';

const SLOT_WORDS = 3;
const LINE_WORDS = 16;
const COUNT = 0;
const HAND = 1;
/** The size of one shard's table. The whole table is committed when its first key is registered. */
const TABLE_BYTES = 2 ** 21 * SLOT_WORDS * 4;

export interface TrackingMemory {
  tables: SharedArrayBuffer[];
  counts: SharedArrayBuffer;
  /** 16 Int32 per worker: see TRACKED. */
  clients: SharedArrayBuffer;
}

/** The statistics of a worker: clients with tracking, pairs of key and client, and prefixes. */
export const TRACKED = { clients: 0, items: 1, prefixes: 2 } as const;
const WORKER_WORDS = 16;

/** Returns the memory of empty tables: one of a fixed size for each shard, and statistics for each worker. */
export function createTrackingTable(workers: number, shards: number): TrackingMemory {
  return {
    tables: Array.from({ length: shards }, () => createGrowingMemory(tableCapacity(TABLE_BYTES, shards))),
    counts: new SharedArrayBuffer(shards * LINE_WORDS * 4),
    clients: new SharedArrayBuffer(workers * WORKER_WORDS * 4),
  };
}

/**
 * One thread's view of the tracking tables. The tables do not grow: before `register`, check `isFull` and call `evict`
 * if necessary.
 */
export class TrackingTable {
  private readonly tables: readonly GrowingMemory[];
  private readonly counts: Int32Array;
  private readonly clients: Int32Array;
  private readonly slots: number;

  constructor(memory: TrackingMemory) {
    this.tables = memory.tables.map((table) => new GrowingMemory(table));
    this.counts = new Int32Array(memory.counts);
    this.clients = new Int32Array(memory.clients);
    this.slots = Math.floor(this.tables[0].capacityBytes / (SLOT_WORDS * 4));
  }

  get shards(): number {
    return this.tables.length;
  }

  /** Returns the number of keys in the table of a shard. Needs no latch. */
  countOf(shard: number): number {
    return this.counts[shard * LINE_WORDS + COUNT];
  }

  /** Returns the number of keys in all tables. Needs no latch, so the sum may be slightly outdated. */
  keys(): number {
    let sum = 0;
    for (let shard = 0; shard < this.tables.length; shard++) sum += this.countOf(shard);
    return sum;
  }

  /** Adds to one of a worker's statistics (TRACKED). Only that worker's thread may call it. */
  addTo(worker: number, figure: number, by: number): void {
    this.clients[worker * WORKER_WORDS + figure] += by;
  }

  /** Returns the sum of a statistic (TRACKED) over all workers. */
  figure(figure: number): number {
    let sum = 0;
    for (let at = figure; at < this.clients.length; at += WORKER_WORDS) sum += this.clients[at];
    return sum;
  }

  // ---- under the shard's latch

  /** Returns true if a key must be evicted before another one is registered. */
  isFull(shard: number): boolean {
    return this.countOf(shard) >= this.slots / 2;
  }

  /** Records that a client of this worker reads the key with this hash. Returns false if there is no memory. */
  register(shard: number, hash: number, worker: number): boolean {
    if (!this.tables[shard].reach(this.slots * SLOT_WORDS * 4)) return false;
    const table = this.tables[shard].i32;
    const at = this.slotOf(table, hash);
    if ((table[at + 1] | table[at + 2]) === 0) {
      table[at] = hash;
      this.counts[shard * LINE_WORDS + COUNT]++;
    }
    table[at + 1 + (worker >>> 5)] |= 1 << (worker & 31);
    return true;
  }

  /** Removes the key with this hash. Returns false if no client has read it. */
  take(shard: number, hash: number): boolean {
    if (this.countOf(shard) === 0) return false;
    const table = this.tables[shard].i32;
    const at = this.slotOf(table, hash);
    if ((table[at + 1] | table[at + 2]) === 0) return false;
    this.free(shard, at / SLOT_WORDS);
    return true;
  }

  /** Empties a shard's table. Used for FLUSHALL, which invalidates all keys at once instead of individually. */
  clear(shard: number): void {
    if (this.countOf(shard) === 0) return;
    this.tables[shard].i32.fill(0);
    this.counts[shard * LINE_WORDS + COUNT] = 0;
  }

  /** Removes an arbitrary key and returns its hash, or returns null if the table is empty. */
  evict(shard: number): number | null {
    if (this.countOf(shard) === 0) return null;
    const table = this.tables[shard].i32;
    const hand = shard * LINE_WORDS + HAND;
    let slot = this.counts[hand];
    while ((table[slot * SLOT_WORDS + 1] | table[slot * SLOT_WORDS + 2]) === 0) slot = (slot + 1) % this.slots;
    this.counts[hand] = slot;
    const hash = table[slot * SLOT_WORDS];
    this.free(shard, slot);
    return hash;
  }

  /** Returns the Int32 index of the slot with this hash, or of the free slot where it belongs. */
  private slotOf(table: Int32Array, hash: number): number {
    let slot = this.home(hash);
    for (;;) {
      const at = slot * SLOT_WORDS;
      if ((table[at + 1] | table[at + 2]) === 0 || table[at] === hash) return at;
      slot = (slot + 1) % this.slots;
    }
  }

  private home(hash: number): number {
    return (hash >>> 0) % this.slots;
  }

  /**
   * Frees a slot, and shifts back the following keys that probing would otherwise no longer find (backward-shift
   * deletion).
   */
  private free(shard: number, freed: number): void {
    const table = this.tables[shard].i32;
    this.counts[shard * LINE_WORDS + COUNT]--;
    let hole = freed;
    for (let slot = (hole + 1) % this.slots; ; slot = (slot + 1) % this.slots) {
      const at = slot * SLOT_WORDS;
      if ((table[at + 1] | table[at + 2]) === 0) break;
      const home = this.home(table[at]);
      // A key stays in place if its home slot lies in the cyclic range (hole, slot].
      const staysInPlace = hole <= slot ? home > hole && home <= slot : home > hole || home <= slot;
      if (staysInPlace) continue;
      table.copyWithin(hole * SLOT_WORDS, at, at + SLOT_WORDS);
      hole = slot;
    }
    table.fill(0, hole * SLOT_WORDS, (hole + 1) * SLOT_WORDS);
  }
}
