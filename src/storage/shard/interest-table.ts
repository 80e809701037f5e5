/**
 * The keys of one shard that clients watch (WATCH) or block on (BLPOP and similar commands). The table is stored in an
 * arena separate from the data (rule "control memory is apart"), and is accessed under the shard's latch
 * (rule "serve before release", rule "watches live in the shard"). The queues of blocked clients are in
 * waiter-queues.ts.
 *
 *   roots (Int32)   table root per database │ counts of: watches, waiters, keys with waiters,
 *                   keys with `group` waiters, watched keys, locks
 *   entry           word 0 hash │ 1 key bytes │ 2 database │ 3 first watch │ 4 first waiter │ 5 last waiter │ 6 locks
 *                   7 bit 0: to be served at the end of this operation, higher bits: number of `group` waiters │ key
 *   watch           word 0 entry │ 1 next │ 2 previous │ 3 index of the client's watch word │ 4 the client's ticket
 *                   5 the key was already expired when the watch began
 *
 * A client's watch word contains an even *ticket* until a watched key changes, and then the ticket plus one (the watch
 * is *marked*). To cancel its watches, the client stores a new ticket. Watches with the old ticket have no effect, and
 * are removed when the latch is free.
 *
 * Invariant 1: an entry exists if and only if its key has a watch, a waiter or a lock.
 * Invariant 2: INTEREST.watches and INTEREST.waiters are set in SHARD.interest if and only if the shard has a watch or
 *              a waiter, respectively.
 * Invariant 3: a watch word changes from ticket to ticket + 1 by compare-exchange under the latch of the modified
 *              shard, and only the client's own thread stores a new ticket. A thread that holds the latches of all keys
 *              that a client watches sees every mark.
 */
import type { GrowingMemory } from '../../../native-free-shm/growing-memory.ts';
import { Arena } from '../../../native-free-shm/memory/arena.ts';
import { byteIndex, type Handle, type HandleField, segmentOf } from '../../../native-free-shm/memory/handle.ts';
import { HashTable } from '../../../native-free-shm/tables/hash-table.ts';
import type { Keyspace } from '../keyspace/keyspace.ts';
import type { InterestMemory } from './interest-memory.ts';
import { INTEREST, SHARD } from './shared-memory.ts';

const KEY_BYTES_MASK = 0xffffff;
const ENTRY_BYTES = 32;
const WATCH_BYTES = 32;
/** The largest allocation other than an entry, which is a hash table page. */
export const LARGEST_BLOCK_BYTES = 128 * 1024;

const KEY_BYTES = 1;
export const DB = 2;
const FIRST_WATCH = 3 as HandleField;
/** FIRST_WAITER, LAST_WAITER and ENTRY_STATE are maintained by waiter-queues.ts. */
export const FIRST_WAITER = 4 as HandleField;
export const LAST_WAITER = 5 as HandleField;
const LOCKS = 6;
export const ENTRY_STATE = 7;

const ENTRY = 0 as HandleField;
const NEXT = 1 as HandleField;
const PREVIOUS = 2 as HandleField;
const WATCH_INDEX = 3;
const TICKET = 4;
const WAS_EXPIRED = 5;

/** One thread's access to the watches, waiters and MIGRATE locks of a shard's keys. The shard's latch must be held. */
export class InterestTable {
  readonly arena: Arena;
  private readonly table: HashTable;
  readonly roots: Int32Array;
  readonly ks: Keyspace;
  readonly header: Int32Array;
  /** The watch words of all clients. */
  private readonly watchWords: GrowingMemory;
  private readonly watchesRoot: number;
  private readonly watchedKeysRoot: number;
  private readonly locksRoot: number;
  readonly found: Handle[] = [];

  /**
   * `ks` is the keyspace of the same shard, and `header` the Int32 words of its header. `watchWords` are the watch
   * words of all clients.
   */
  constructor(memory: InterestMemory, ks: Keyspace, header: Int32Array, watchWords: GrowingMemory) {
    this.arena = new Arena(memory.arena);
    this.table = new HashTable(this.arena, ENTRY_BYTES, ENTRY_BYTES);
    this.roots = new Int32Array(memory.roots);
    this.ks = ks;
    this.header = header;
    this.watchWords = watchWords;
    this.watchesRoot = ks.databases;
    this.watchedKeysRoot = ks.databases + 4;
    this.locksRoot = ks.databases + 5;
  }

  // ---- entries

  /** Returns the entry of a key, or 0 if there is none. */
  find(db: number, hash: number, buf: Buffer, start: number, end: number): Handle {
    const root = this.roots[db] as Handle;
    this.arena.pool.follow();
    return root === 0 ? 0 : this.table.find(root, hash, buf, start, end);
  }

  /** Works like `find`, but creates a missing entry. Returns 0 if the arena is full. */
  open(db: number, hash: number, buf: Buffer, start: number, end: number): Handle {
    const { arena, table, roots } = this;
    const old = this.find(db, hash, buf, start, end);
    if (old !== 0) return old;
    const bytes = ENTRY_BYTES + end - start;
    const needed = bytes + table.growthBytes(roots[db] as Handle, 1);
    if (!arena.reserve(needed, bytes + LARGEST_BLOCK_BYTES)) return 0;
    if (roots[db] === 0) roots[db] = table.create();
    const h = arena.allocate(bytes);
    for (let word = 0; word < ENTRY_BYTES / 4; word++) this.arena.setWord(h, word, 0);
    this.arena.setWord(h, 0, hash);
    this.arena.setWord(h, KEY_BYTES, end - start);
    this.arena.setWord(h, DB, db);
    buf.copy(arena.buf[segmentOf(h)], byteIndex(h) + ENTRY_BYTES, start, end);
    table.insert(roots[db] as Handle, hash, h);
    return h;
  }

  /** Removes the entry if it has no watches, waiters or locks. */
  closeIfIdle(h: Handle): void {
    if (this.arena.word(h, LOCKS) !== 0) return;
    if (
      this.arena.word(h, FIRST_WATCH) !== 0 ||
      this.arena.word(h, FIRST_WAITER) !== 0 ||
      this.arena.word(h, ENTRY_STATE) !== 0
    )
      return;
    this.table.remove(this.roots[this.arena.word(h, DB)] as Handle, this.arena.word(h, 0), h);
    this.arena.release(h);
  }

  /** Returns the keyspace entry of the same key in database `db`, or 0 if it is absent. */
  keyOf(h: Handle, db: number): Handle {
    const start = byteIndex(h) + ENTRY_BYTES;
    const end = start + (this.arena.word(h, KEY_BYTES) & KEY_BYTES_MASK);
    return this.ks.find(db, this.arena.word(h, 0), this.arena.buf[segmentOf(h)], start, end);
  }

  private isExpired(key: Handle, nowMs: number): boolean {
    if (key === 0) return false;
    const expiry = this.ks.expiryOf(key);
    return expiry >= 0 && expiry <= nowMs;
  }

  // ---- locks of MIGRATE

  // Locks are stored as entries of database 0 and apply to all databases, so SELECT, MOVE and COPY need no special
  // case.

  /** Locks a key. Returns the handle to pass to `unlock`, or 0 if the arena is full. */
  lock(key: Buffer): Handle {
    const h = this.open(0, this.ks.hasher.hash(key, 0, key.length), key, 0, key.length);
    if (h === 0) return 0;
    this.arena.setWord(h, LOCKS, this.arena.word(h, LOCKS) + 1);
    this.roots[this.locksRoot]++;
    this.header[SHARD.interest] |= INTEREST.locks;
    return h;
  }

  unlock(lock: Handle): void {
    this.arena.setWord(lock, LOCKS, this.arena.word(lock, LOCKS) - 1);
    this.closeIfIdle(lock);
    if (--this.roots[this.locksRoot] === 0) this.header[SHARD.interest] &= ~INTEREST.locks;
  }

  get lockCount(): number {
    return this.roots[this.locksRoot];
  }

  /** Returns true if the key has a lock other than `ignored`. */
  isLocked(buf: Buffer, start: number, end: number, ignored = 0): boolean {
    const h = this.find(0, this.ks.hasher.hash(buf, start, end), buf, start, end);
    return h !== 0 && this.arena.word(h, LOCKS) > Number(h === ignored);
  }

  // ---- watches

  /**
   * Adds a watch for the client whose watch word is at `watchIndex` and contains `ticket`. Returns the watch's handle,
   * 0 if the arena is full, or null if the client already watches the key.
   */
  watch(
    db: number,
    hash: number,
    buf: Buffer,
    start: number,
    end: number,
    watchIndex: number,
    ticket: number,
    nowMs: number,
  ): Handle | null {
    const h = this.open(db, hash, buf, start, end);
    if (h === 0) return 0;
    const first = this.arena.word(h, FIRST_WATCH);
    for (let w = first; w !== 0; w = this.arena.word(w, NEXT)) {
      if (this.arena.word(w, WATCH_INDEX) === watchIndex && this.arena.word(w, TICKET) === ticket) return null;
    }
    if (!this.arena.reserve(WATCH_BYTES)) {
      this.closeIfIdle(h);
      return 0;
    }
    const watch = this.arena.allocate(WATCH_BYTES);
    this.arena.setWord(watch, ENTRY, h);
    this.arena.setWord(watch, NEXT, first);
    this.arena.setWord(watch, PREVIOUS, 0);
    this.arena.setWord(watch, WATCH_INDEX, watchIndex);
    this.arena.setWord(watch, TICKET, ticket);
    this.arena.setWord(watch, WAS_EXPIRED, this.isExpired(this.keyOf(h, db), nowMs) ? 1 : 0);
    if (first !== 0) this.arena.setWord(first, PREVIOUS, watch);
    this.arena.setWord(h, FIRST_WATCH, watch);
    this.roots[this.watchesRoot]++;
    if (first === 0) this.roots[this.watchedKeysRoot]++;
    this.header[SHARD.interest] |= INTEREST.watches;
    return watch;
  }

  /** Removes a watch. */
  unwatch(watch: Handle): void {
    const h = this.arena.word(watch, ENTRY);
    const next = this.arena.word(watch, NEXT);
    const previous = this.arena.word(watch, PREVIOUS);
    if (next !== 0) this.arena.setWord(next, PREVIOUS, previous);
    if (previous !== 0) this.arena.setWord(previous, NEXT, next);
    else this.arena.setWord(h, FIRST_WATCH, next);
    if (previous === 0 && next === 0) this.roots[this.watchedKeysRoot]--;
    this.arena.release(watch);
    this.closeIfIdle(h);
    if (--this.roots[this.watchesRoot] === 0) this.header[SHARD.interest] &= ~INTEREST.watches;
  }

  /** Returns true if the watched key has expired since the watch began, without being removed yet. */
  watchExpired(watch: Handle, nowMs: number): boolean {
    if (this.arena.word(watch, WAS_EXPIRED) !== 0) return false;
    const h = this.arena.word(watch, ENTRY);
    return this.isExpired(this.keyOf(h, this.arena.word(h, DB)), nowMs);
  }

  watchCount(): number {
    return this.roots[this.watchesRoot];
  }

  watchedKeyCount(): number {
    return this.roots[this.watchedKeysRoot];
  }

  /** Returns the number of entries. Tests use it. */
  liveEntries(): number {
    let entries = 0;
    for (let db = 0; db < this.ks.databases; db++)
      if (this.roots[db] !== 0) entries += this.table.count(this.roots[db] as Handle);
    return entries;
  }

  private mark(watch: Handle): void {
    const ticket = this.arena.word(watch, TICKET);
    Atomics.compareExchange(this.watchWords.i32, this.arena.word(watch, WATCH_INDEX), ticket, (ticket + 1) | 0);
  }

  /**
   * Marks the watches of a modified key, which makes their clients' EXEC fail. Removing a key that was already expired
   * when the watch began does not count as a modification.
   */
  touched(db: number, hash: number, buf: Buffer, start: number, end: number): void {
    const h = this.find(db, hash, buf, start, end);
    if (h === 0) return;
    const isAbsent = this.keyOf(h, db) === 0;
    for (let watch = this.arena.word(h, FIRST_WATCH); watch !== 0; watch = this.arena.word(watch, NEXT)) {
      if (isAbsent && this.arena.word(watch, WAS_EXPIRED) !== 0) this.arena.setWord(watch, WAS_EXPIRED, 0);
      else this.mark(watch);
    }
  }

  /** Marks the watches of all existing keys in `db`. Call it before the database is flushed. */
  flushing(db: number): void {
    if (this.roots[db] === 0) return;
    this.collect(db);
    for (const h of this.found) {
      if (this.keyOf(h, db) === 0) continue;
      for (let watch = this.arena.word(h, FIRST_WATCH); watch !== 0; watch = this.arena.word(watch, NEXT)) {
        if (this.arena.word(watch, WAS_EXPIRED) !== 0) this.arena.setWord(watch, WAS_EXPIRED, 0);
        else this.mark(watch);
      }
    }
  }

  /** Marks the watches that SWAPDB affects. Call it before databases `a` and `b` are swapped. */
  swapping(a: number, b: number, nowMs: number): void {
    this.swappingOne(a, b, nowMs);
    if (b < this.ks.databases) this.swappingOne(b, a, nowMs);
  }

  /** Marks the watches of `db`, whose keys are replaced by those of `other`. */
  private swappingOne(db: number, other: number, nowMs: number): void {
    if (this.roots[db] === 0) return;
    this.collect(db);
    for (const h of this.found) {
      const before = this.keyOf(h, db);
      const after = this.keyOf(h, other);
      if (before === 0 && after === 0) continue;
      for (let watch = this.arena.word(h, FIRST_WATCH); watch !== 0; watch = this.arena.word(watch, NEXT)) {
        this.swapWatched(watch, before, after, this.isExpired(after, nowMs));
      }
    }
  }

  /**
   * Updates one watch for SWAPDB. The key does not count as modified if it is expired in both databases, or absent in
   * one and expired in the other.
   */
  private swapWatched(watch: Handle, before: Handle, after: Handle, afterExpired: boolean): void {
    if (this.arena.word(watch, WAS_EXPIRED) !== 0) {
      if (after === 0) this.arena.setWord(watch, WAS_EXPIRED, 0);
      else if (!afterExpired) this.mark(watch);
    } else if (before === 0 && afterExpired) {
      this.arena.setWord(watch, WAS_EXPIRED, 1);
    } else {
      this.mark(watch);
    }
  }

  /** Fills `found` with the entries of a database. */
  collect(db: number): void {
    this.found.length = 0;
    if (this.roots[db] === 0) return;
    let cursor = 0;
    do cursor = this.table.scan(this.roots[db] as Handle, cursor, this.addFound);
    while (cursor !== 0);
  }

  private readonly addFound = (entry: Handle): void => {
    this.found.push(entry);
  };
}
