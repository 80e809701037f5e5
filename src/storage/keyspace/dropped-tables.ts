/**
 * The hash tables of flushed databases, whose entries are freed incrementally. All state is stored in root words of the
 * shard and protected by its latch:
 *
 *   [number of tables | root | database | root | database …]        DROPPED_TABLE_WORDS
 */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { HashTable } from '../../../native-free-shm/tables/hash-table.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import type { GarbageLimit } from './garbage-limit.ts';
import type { Values } from './values.ts';

export const DROPPED_TABLE_WORDS = 1 + 2 * THRESHOLDS.droppedTables;
/** Replaces the database number when the keys are charged to no account (key-accounts.ts). */
export const NO_DATABASE = -1;

/** A stack of at most THRESHOLDS.droppedTables tables. If it is full, `add` frees the new table at once. */
export class DroppedTables {
  private readonly table: HashTable;
  private readonly values: Values;
  private readonly garbage: GarbageLimit;
  private readonly roots: Int32Array;
  private readonly at: number;
  private readonly visit: (entry: Handle) => void;
  /** The database that contained the entries that are being freed. */
  private db = 0;

  /** `at` is the index of the first root word. `release` frees an entry of a database, and its value. */
  constructor(
    table: HashTable,
    values: Values,
    garbage: GarbageLimit,
    roots: Int32Array,
    at: number,
    release: (db: number, entry: Handle) => void,
  ) {
    this.table = table;
    this.values = values;
    this.garbage = garbage;
    this.roots = roots;
    this.at = at;
    this.visit = (entry) => {
      values.countFreed();
      release(this.db, entry);
    };
  }

  /**
   * Takes ownership of the table of the flushed database `db`, in order to free it, and frees as much of it at once as
   * the process has in excess (rule "garbage has a bound"). Returns the number of its entries.
   */
  add(root: Handle, db: number): number {
    const entries = this.table.count(root);
    const tables = this.roots[this.at];
    this.values.countDropped(entries);
    this.db = db;
    const releaseStep = (): boolean => this.table.releaseStep(root, THRESHOLDS.droppedBucketsPerStep, this.visit);
    if (tables >= THRESHOLDS.droppedTables) while (releaseStep());
    else if (this.garbage.freeExcess(releaseStep)) {
      this.roots[this.at + 1 + 2 * tables] = root;
      this.roots[this.at + 2 + 2 * tables] = db;
      this.roots[this.at] = tables + 1;
    }
    return entries;
  }

  get isEmpty(): boolean {
    return this.roots[this.at] === 0;
  }

  /** The root of the table that `freeStep` frees next, or 0. */
  get nextDropped(): Handle {
    return this.isEmpty ? 0 : (this.roots[this.at + 2 * this.roots[this.at] - 1] as Handle);
  }

  /** Frees up to `budget` buckets with their entries. Returns true while there is more. */
  freeStep(budget: number): boolean {
    const tables = this.roots[this.at];
    if (tables === 0) return false;
    this.db = this.roots[this.at + 2 * tables];
    if (this.table.releaseStep(this.nextDropped, budget, this.visit)) return true;
    this.roots[this.at] = tables - 1;
    return tables > 1;
  }

  /** Marks the dropped keys as charged to no account. Called after the memory rules have changed. */
  detachFromAccounts(): void {
    for (let table = 1; table <= this.roots[this.at]; table++) this.roots[this.at + 2 * table] = NO_DATABASE;
  }
}
