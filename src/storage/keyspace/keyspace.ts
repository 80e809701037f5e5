/**
 * The keys of one shard: finds, creates, changes, moves and removes the entries of its databases.
 *
 * Each thread has one Keyspace per shard. All its state is in shared memory (the arena and the root words), so the
 * objects of different threads are interchangeable. Every method is called under the shard's latch.
 *
 *   root words (Int32), R = rootCount:
 *     R  root of the table of each database
 *     R  root of the heap of its entries with an expiry time   database-expiries.ts
 *     R  root of the heap of its hashes with expiring fields   field-expiries.ts
 *     1  version of the set of tables, see `openDatabases`
 *     …  dropped tables                                        dropped-tables.ts
 *     …  dropped values, their counters, a word for each type  values.ts
 *     R… only with hasSlotIndex: the entries by hash slot        slot-index.ts
 *     …  the ceiling while there is garbage                    garbage-limit.ts
 *     …  bytes of keys by memory rule                          key-accounts.ts
 *
 * Clients can select databases 0 … `databases` - 1. The others, up to `rootCount` - 1, are hidden: commands, journal,
 * snapshots and active expiry do not see their keys. Their memory is counted and freed like any other, and `swap` makes
 * their keys visible.
 *
 * Invariant 1: a root word is 0 until the database needs what it refers to.
 * Invariant 2: no method throws after its first change, provided that `reserve` returned true for what it allocates.
 */

import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import { type Handle, segmentOf, wordIndex } from '../../../native-free-shm/memory/handle.ts';
import type { HalfSipHash } from '../../../native-free-shm/tables/half-siphash.ts';
import { HashTable } from '../../../native-free-shm/tables/hash-table.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { stringBytesOfFrame } from '../types/compression/string-frames.ts';
import { LIST_ENCODING } from '../types/lists/list-value.ts';
import { NO_BLIND_KEYS, type SizeLimits } from '../types/size-limits.ts';
import { COUNT, type FrameCounts, LISTS } from './compression/frame-counts.ts';
import { DatabaseExpiries } from './database-expiries.ts';
import { DROPPED_TABLE_WORDS, DroppedTables, NO_DATABASE } from './dropped-tables.ts';
import {
  canHoldExpiry,
  HAS_EXPIRY,
  HEADER_BYTES,
  HEADER_BYTES_WITH_EXPIRY,
  KEEP_EXPIRY,
  keyBytesOf,
  LARGE,
  MAX_EMBEDDED_BYTES,
  NO_EXPIRY,
  TYPE_HASH,
  TYPE_LIST,
  TYPE_MASK,
  TYPE_SHIFT,
  TYPE_STRING,
  valueWordOf,
  WORD_HEAP_POSITION,
  WORD_META,
  writeExpiry,
} from './entry.ts';
import { EntryBlocks } from './entry-blocks.ts';
import { FieldExpiries } from './field-expiries.ts';
import { GARBAGE_WORDS_BYTES, GarbageLimit } from './garbage-limit.ts';
import { ACCOUNTS_BYTES, KeyAccounts, NO_KEY } from './key-accounts.ts';
import type { KeyIndex } from './key-index.ts';
import { createKeySizes, KeySizes, SIZE_CLASSES, SIZED_TYPES, sizeClass } from './key-sizes.ts';
import type { KeyUsage } from './key-usage.ts';
import { SLOT_INDEX_WORDS, SlotIndex } from './slot-index.ts';
import { UndoableWords } from './undoable-words.ts';
import { VALUES_WORDS, Values } from './values.ts';

/** The number of root words that do not depend on the number of databases, without slot index and accounts. */
const FIXED_WORDS = 1 + DROPPED_TABLE_WORDS + VALUES_WORDS;

/** What a write may allocate after a frame for which it has not reserved memory. */
const FRAME_SLACK_BYTES = 1 << 20;

/** Returns the size of a shard's root words in bytes. */
export function rootsBytes(rootCount: number, hasSlotIndex = false): number {
  const words = rootCount * 3 + FIXED_WORDS + (hasSlotIndex ? rootCount + SLOT_INDEX_WORDS : 0);
  return Math.ceil(words / 2) * 8 + GARBAGE_WORDS_BYTES + ACCOUNTS_BYTES;
}

/** One thread's access to the databases of a shard. Entries are arena handles (`h`), and 0 means none. */
export class Keyspace extends EntryBlocks {
  readonly shard: number;
  readonly hasher: HalfSipHash;
  readonly table: HashTable;
  readonly roots: Int32Array;
  /** The number of databases, including hidden ones. Loops over tables and memory use it. */
  readonly rootCount: number;
  /** The number of databases that clients can select, at most `rootCount`. */
  readonly databases: number;
  /**
   * If not null, called after a key that did not exist before has been added. The callback must not change the
   * registers.
   */
  onNewKey: ((ks: Keyspace, db: number, h: Handle) => void) | null = null;
  /** The structures of this shard, by type. */
  readonly values: Values;
  readonly expiries: DatabaseExpiries;
  readonly fieldExpiries: FieldExpiries;
  readonly accounts: KeyAccounts;
  readonly sizes: KeySizes;
  readonly garbage: GarbageLimit;
  /** The index of keys by hash slot, or null unless cluster mode is on. */
  readonly slots: SlotIndex | null;
  /** The change queue and memory of the secondary index. Null in a private keyspace that is not a shard. */
  index: KeyIndex | null = null;
  /** Null unless the keyspace is a shard that this thread may change. */
  frameCounts: FrameCounts | null = null;
  private readonly dropped: DroppedTables;
  /** The roots of the tables and heaps. An undo restores only the changed ones, because there can be thousands. */
  private readonly databaseRoots: UndoableWords;
  /** The root words from the dropped tables on, and their copy from `beginUndoable`. */
  private readonly otherRoots: Int32Array;
  private readonly oldOtherRoots: Int32Array;
  private readonly tablesVersionAt: number;
  /** The databases that had a table at `version`, with and without the hidden ones. */
  private listed = { version: 0, all: [] as number[], visible: [] as number[] };

  /**
   * `hasher` hashes keys and the members of structures. `sizes` is the shared memory of the key size histogram; if it
   * is omitted, this object gets a private histogram.
   */
  constructor(
    shard: number,
    arena: Arena,
    roots: SharedArrayBuffer,
    databases: number,
    hasher: HalfSipHash,
    limits: SizeLimits,
    usage: KeyUsage,
    hasSlotIndex = false,
    sizes?: SharedArrayBuffer,
  ) {
    super(arena, usage);
    this.shard = shard;
    this.hasher = hasher;
    this.table = new HashTable(arena, HEADER_BYTES, HEADER_BYTES_WITH_EXPIRY);
    this.roots = new Int32Array(roots);
    const accountsAt = roots.byteLength - ACCOUNTS_BYTES;
    const garbageAt = accountsAt - GARBAGE_WORDS_BYTES;
    const words = garbageAt / 4 - FIXED_WORDS;
    const count = (this.rootCount = Math.floor(hasSlotIndex ? (words - SLOT_INDEX_WORDS) / 4 : words / 3));
    this.tablesVersionAt = count * 3;
    const droppedAt = count * 3 + 1;
    this.databaseRoots = new UndoableWords(this.roots.subarray(0, count * 3));
    this.otherRoots = this.roots.subarray(droppedAt);
    this.oldOtherRoots = this.otherRoots.slice();
    const indexAt = count * 3 + FIXED_WORDS;
    this.slots = hasSlotIndex ? new SlotIndex(arena, this.table, this.roots, indexAt, count) : null;
    this.databases = databases;
    this.accounts = new KeyAccounts(arena, new Float64Array(roots, accountsAt));
    this.sizes = new KeySizes(sizes ?? createKeySizes(count));
    this.garbage = new GarbageLimit(arena, roots, garbageAt);
    this.values = new Values(arena, hasher, limits, this.roots, droppedAt + DROPPED_TABLE_WORDS, this.garbage);
    this.expiries = new DatabaseExpiries(arena, WORD_HEAP_POSITION, this.databaseRoots, count);
    this.fieldExpiries = new FieldExpiries(arena, this.values.hashes, this.databaseRoots, count * 2);
    this.dropped = new DroppedTables(this.table, this.values, this.garbage, this.roots, droppedAt, (db, h) => {
      arena.account = db === NO_DATABASE ? NO_KEY : this.accountOf(db, h);
      this.releaseEntry(h);
      arena.account = NO_KEY;
    });
  }

  /** Returns the root of a database's table, or 0. */
  root(db: number): Handle {
    return this.roots[db] as Handle;
  }

  /** Returns the root of a database's table, and creates the table if needed. Call `reserve` first. */
  openRoot(db: number): Handle {
    if (this.roots[db] === 0) this.setRoot(db, this.table.create());
    return this.roots[db] as Handle;
  }

  private setRoot(db: number, root: Handle): void {
    this.databaseRoots.set(db, root);
    Atomics.add(this.roots, this.tablesVersionAt, 1);
  }

  /**
   * The visible databases that have a table, in ascending order. Frequent work loops over these, so that its cost does
   * not depend on the setting `databases`. Without the latch, the result may be outdated.
   */
  get openDatabases(): readonly number[] {
    return this.listDatabases().visible;
  }

  private listDatabases(): Keyspace['listed'] {
    const version = Atomics.load(this.roots, this.tablesVersionAt);
    if (version === this.listed.version) return this.listed;
    const all: number[] = [];
    for (let db = 0; db < this.rootCount; db++) if (this.roots[db] !== 0) all.push(db);
    return (this.listed = { version, all, visible: all.filter((db) => db < this.databases) });
  }

  /**
   * Returns the entry of a key, or 0. Does not check the expiry time: an expired entry is found until it is removed.
   */
  find(db: number, hash: number, bytes: Buffer, start: number, end: number): Handle {
    const root = this.roots[db] as Handle;
    return root === 0 ? 0 : this.table.find(root, hash, bytes, start, end);
  }

  /**
   * Returns true if allocations of up to `bytes` in total, none over `largestBytes`, will succeed
   * (rule "nothing fails under a latch").
   */
  reserve(bytes: number, largestBytes: number = bytes): boolean {
    return this.arena.reserve(bytes, largestBytes);
  }

  /**
   * Inserts the new entry `h` into a database. If `old` is not 0, `h` replaces it, and `old` and its value are freed.
   */
  private link(db: number, hash: number, h: Handle, expiry: number, old: Handle): void {
    if (this.index?.isFollowing === true) {
      this.markChange(db, h);
      if (old !== 0) this.markChange(db, old);
    }
    if (old === 0) {
      const { account } = this.arena;
      this.arena.account = NO_KEY;
      this.table.insert(this.openRoot(db), hash, h);
      this.arena.account = account;
      if (this.slots !== null) this.slots.add(db, hash, h);
      if (this.isInternal(h)) this.sizes.addInternal(db, 1);
      if (this.onNewKey !== null) this.onNewKey(this, db, h);
    } else {
      this.table.replace(this.roots[db] as Handle, hash, old, h);
      if (this.slots !== null) this.slots.replace(db, hash, old, h);
      this.setClock(h, this.clockOf(old));
      this.forgetExpiry(db, old);
      this.countSize(db, old, -1);
      this.releaseEntry(old);
    }
    this.countSize(db, h, 1);
    if (expiry >= 0) this.expiries.add(db, expiry, h);
  }

  /** Enqueues the entry's key as changed for the secondary index. Preserves the registers. */
  private markChange(db: number, h: Handle): void {
    if (db !== 0 || this.index?.followsType(this.typeOf(h)) !== true) return;
    const { kBuf, kStart, kEnd } = this;
    this.key(h);
    this.index.record(this.hashOf(h), this.kBuf, this.kStart, this.kEnd, this.count(0));
    this.kBuf = kBuf;
    this.kStart = kStart;
    this.kEnd = kEnd;
  }

  private countSize(db: number, h: Handle, keys: number): void {
    this.sizes.add(db, this.typeOf(h), this.sizeClassOf(h), keys);
  }

  private forgetExpiry(db: number, h: Handle): void {
    const i32 = this.arena.i32[segmentOf(h)];
    const w = wordIndex(h);
    const meta = i32[w + WORD_META];
    if ((meta & HAS_EXPIRY) !== 0) this.expiries.remove(db, i32[w + WORD_HEAP_POSITION]);
    if (((meta >>> TYPE_SHIFT) & TYPE_MASK) === TYPE_HASH) this.fieldExpiries.detach(db, h);
  }

  /** Frees the entry's blocks. */
  private releaseEntry(h: Handle): void {
    const meta = this.meta(h);
    const type = (meta >>> TYPE_SHIFT) & TYPE_MASK;
    if (type === TYPE_STRING && this.isCompressed(h)) this.countFrame(h, -1);
    if (type !== TYPE_STRING) this.values.drop(type, this.structure(h), this.encodingOf(h));
    else if ((meta & LARGE) !== 0) this.arena.release(this.largeBlock(h));
    this.arena.release(h);
  }

  private countFrame(h: Handle, sign: number): void {
    const block = this.frameBlock(h);
    const start = this.frameStart(h, block);
    const bytes = valueWordOf(this.arena.i32[segmentOf(h)], wordIndex(h), this.meta(h));
    this.frameCounts!.addFrame(this.arena.view[segmentOf(block)], start, start + bytes, sign);
  }

  /** Removes an entry from its database, and frees the entry and its value. */
  remove(db: number, h: Handle): void {
    const { arena } = this;
    const { account } = arena;
    const own = this.accountOf(db, h);
    this.unlink(db, h);
    arena.account = own;
    this.releaseEntry(h);
    arena.account = account;
  }

  /** Removes an entry from the table, the slot index and the expiry heaps. */
  private unlink(db: number, h: Handle): void {
    if (this.index?.isFollowing === true) this.markChange(db, h);
    this.arena.account = NO_KEY;
    this.table.remove(this.roots[db] as Handle, this.hashOf(h), h);
    if (this.slots !== null) this.slots.remove(db, this.hashOf(h), h);
    this.forgetExpiry(db, h);
    this.countSize(db, h, -1);
    if (this.isInternal(h)) this.sizes.addInternal(db, -1);
  }

  // ---- values

  /**
   * Creates or overwrites a string. `old` is the entry that `find` returned for this key, or 0. `expiry` is unix ms,
   * NO_EXPIRY or KEEP_EXPIRY. The value bytes must not be in this arena. Unless the string is `raw`, it is compressed
   * if string-compression is on. Returns the entry.
   */
  setString(
    db: number,
    hash: number,
    kBuf: Buffer,
    kStart: number,
    kEnd: number,
    vBuf: Buffer,
    vStart: number,
    vEnd: number,
    expiry: number,
    old: Handle,
    raw = false,
  ): Handle {
    const length = vEnd - vStart;
    if (this.compressor?.isOn === true && !raw) {
      const bytes = this.compress(db, kBuf, kStart, kEnd, vBuf, vStart, vEnd);
      if (bytes > 0)
        return this.setStored(db, hash, kBuf, kStart, kEnd, this.compressor.frame, bytes, true, expiry, old);
    }
    this.accounts.charge(db, kBuf, kStart, kEnd);
    const oldBytes = old === 0 ? -1 : this.overwrite(old, expiry, length, raw);
    if (oldBytes >= 0) {
      if (oldBytes !== length) this.sizes.move(db, TYPE_STRING, sizeClass(oldBytes), sizeClass(length));
      this.fillValue(vBuf, vStart, length);
      return expiry >= 0 ? this.setExpiry(db, old, expiry) : old;
    }
    if (expiry === KEEP_EXPIRY) expiry = old === 0 ? NO_EXPIRY : this.expiryOf(old);
    const h = this.newString(hash, kBuf, kStart, kEnd, length, expiry, raw);
    this.fillValue(vBuf, vStart, length);
    this.link(db, hash, h, expiry, old);
    return h;
  }

  /** Works like `StringCompressor.compress` for the value of a key. Returns 0 while string-compression is off. */
  compress(db: number, kBuf: Buffer, kStart: number, kEnd: number, vBuf: Buffer, vStart: number, vEnd: number): number {
    const { compressor } = this;
    if (compressor?.isOn !== true || vEnd - vStart < THRESHOLDS.minCompressedBytes) return 0;
    const rules = compressor.rules();
    // A full sync loads into hidden databases, whose keys get the permissions of the visible ones.
    const scope = rules.scopeOf(db % this.databases, kBuf, kStart, kEnd);
    return compressor.compress(vBuf, vStart, vEnd, scope, rules);
  }

  /** Like `setString`, but stores bytes[0, length) as they are. `isFrame` is true if they are a compressed string. */
  setStored(
    db: number,
    hash: number,
    kBuf: Buffer,
    kStart: number,
    kEnd: number,
    bytes: Buffer,
    length: number,
    isFrame: boolean,
    expiry: number,
    old: Handle,
  ): Handle {
    this.accounts.charge(db, kBuf, kStart, kEnd);
    if (isFrame && old !== 0 && this.overwriteFrame(db, old, bytes, length, expiry))
      return expiry >= 0 ? this.setExpiry(db, old, expiry) : old;
    if (expiry === KEEP_EXPIRY) expiry = old === 0 ? NO_EXPIRY : this.expiryOf(old);
    const h = this.newString(hash, kBuf, kStart, kEnd, length, expiry, false);
    this.fillValue(bytes, 0, length);
    if (isFrame) {
      this.markCompressed(h);
      this.frameCounts!.addFrame(this.vView, this.vStart, this.vEnd, 1);
    }
    this.link(db, hash, h, expiry, old);
    return h;
  }

  /** Replaces the frame of `old` with frame[0, length). Returns false unless it has one, and the new one fits. */
  private overwriteFrame(db: number, old: Handle, frame: Buffer, length: number, expiry: number): boolean {
    const oldLength = this.overwrite(old, expiry, length, false, true);
    if (oldLength < 0) return false;
    const { vView, vStart, vEnd } = this;
    const oldClass = sizeClass(stringBytesOfFrame(vView, vStart));
    this.frameCounts!.addFrame(vView, vStart, vStart + oldLength, -1);
    this.fillValue(frame, 0, length);
    this.frameCounts!.addFrame(vView, vStart, vEnd, 1);
    this.sizes.move(db, TYPE_STRING, oldClass, sizeClass(stringBytesOfFrame(vView, vStart)));
    return true;
  }

  /**
   * Like `setString`, for a value of more than MAX_EMBEDDED_BYTES that is already in a private block of this arena
   * (Arena.allocatePrivate). The entry takes ownership of the block, unless a compressed copy replaces it.
   */
  setPrivate(
    db: number,
    hash: number,
    kBuf: Buffer,
    kStart: number,
    kEnd: number,
    block: Handle,
    length: number,
    expiry: number,
    old: Handle,
  ): Handle {
    const bytes = this.compress(db, kBuf, kStart, kEnd, this.arena.bytesOf(block, length), 0, length);
    if (bytes > 0 && this.reserve(kEnd - kStart + bytes + FRAME_SLACK_BYTES)) {
      this.arena.unpin(block);
      return this.setStored(db, hash, kBuf, kStart, kEnd, this.compressor!.frame, bytes, true, expiry, old);
    }
    if (expiry === KEEP_EXPIRY) expiry = old === 0 ? NO_EXPIRY : this.expiryOf(old);
    this.accounts.charge(db, kBuf, kStart, kEnd);
    const h = this.newString(hash, kBuf, kStart, kEnd, length, expiry, false, block);
    this.arena.adopt(block);
    this.link(db, hash, h, expiry, old);
    return h;
  }

  /**
   * Resizes a string: keeps the existing bytes, zero-fills any added bytes, and sets the RAW flag. Returns the entry,
   * which may have been reallocated. The v registers then point to the new value, which the caller may modify.
   */
  resizeString(db: number, hash: number, h: Handle, newBytes: number): Handle {
    const oldBytes = this.valueBytes(h);
    const large = this.largeBlock(h);
    const staysLarge = large !== 0 && newBytes > MAX_EMBEDDED_BYTES && !this.isCompressed(h);
    if (staysLarge) this.resizeLarge(h, large, oldBytes, newBytes);
    if (staysLarge || this.overwrite(h, KEEP_EXPIRY, newBytes, true) >= 0)
      this.sizes.move(db, TYPE_STRING, sizeClass(oldBytes), sizeClass(newBytes));
    else h = this.moveString(db, hash, h, newBytes);
    this.value(h);
    if (newBytes > oldBytes) this.vBuf.fill(0, this.vStart + oldBytes, this.vEnd);
    this.arena.willChange(h);
    return h;
  }

  private moveString(db: number, hash: number, h: Handle, newBytes: number): Handle {
    const expiry = this.expiryOf(h);
    this.key(h);
    const next = this.newString(hash, this.kBuf, this.kStart, this.kEnd, newBytes, expiry, true);
    const toBuf = this.vBuf;
    const toStart = this.vStart;
    this.value(h);
    this.vBuf.copy(toBuf, toStart, this.vStart, this.vStart + Math.min(newBytes, this.vEnd - this.vStart));
    this.link(db, hash, next, expiry, h);
    return next;
  }

  /**
   * Stores a structure as the value of a key. If `old` is not 0, that entry is replaced and its value is freed.
   * `expiry` is unix ms or NO_EXPIRY. The new entry takes ownership of the structure. Returns the new entry.
   */
  createStructure(
    db: number,
    hash: number,
    kBuf: Buffer,
    kStart: number,
    kEnd: number,
    type: number,
    root: Handle,
    encoding: number,
    expiry: number,
    old: Handle,
  ): Handle {
    this.accounts.charge(db, kBuf, kStart, kEnd);
    const h = this.newStructure(
      hash,
      kBuf,
      kStart,
      kEnd,
      type,
      root,
      encoding,
      this.classOf(type, root, encoding),
      expiry,
    );
    this.link(db, hash, h, expiry, old);
    if (type === TYPE_HASH) this.fieldExpiries.attach(db, h);
    else this.values.kind(type).afterLink?.(root, hash);
    if (type === TYPE_LIST) this.checkListForm(db, h, kBuf, kStart, kEnd);
    return h;
  }

  /**
   * Asks for a ListConversionPass if the list `h`, which was built without regard to its key, may have compressed nodes
   * although it must stay plain (rule "sizes keep secrets").
   */
  private checkListForm(db: number, h: Handle, kBuf: Buffer, kStart: number, kEnd: number): void {
    const { compressedNodes, limits, lists } = this.values;
    if (compressedNodes.values === 0 || this.encodingOf(h) !== LIST_ENCODING.quick) return;
    if (limits.blindLists().has(db, kBuf, kStart, kEnd) && lists.quick.mayHaveCompressed(this.structure(h)))
      this.frameCounts?.set(COUNT.convertedLists, LISTS.outdated);
  }

  /**
   * Stores the current root and encoding of a structure in its entry, and updates the key size histogram. Call it after
   * every change of a structure.
   */
  setStructure(db: number, h: Handle, root: Handle, encoding: number): void {
    if (this.index?.isFollowing === true) this.markChange(db, h);
    const type = this.typeOf(h);
    const now = this.classOf(type, root, encoding);
    this.sizes.move(db, type, this.writeStructure(h, root, encoding, now), now);
  }

  private classOf(type: number, root: Handle, encoding: number): number {
    return type < SIZED_TYPES ? sizeClass(this.values.kind(type).count(root, encoding)) : 0;
  }

  /** Throws if the key size histogram of a database does not match its keys. For tests and DEBUG. */
  checkSizes(db: number): void {
    const found = new KeySizes(createKeySizes(1));
    this.forEach(db, (h) => {
      const type = this.typeOf(h);
      const isString = type === TYPE_STRING;
      found.add(0, type, isString ? this.sizeClassOf(h) : this.classOf(type, this.structure(h), this.encodingOf(h)), 1);
    });
    for (let type = 0; type < SIZED_TYPES; type++) {
      for (let size = 0; size < SIZE_CLASSES; size++) {
        const [counted, keys] = [this.sizes.count(db, type, size), found.count(0, type, size)];
        if (counted !== keys)
          throw new Error(`key sizes: found ${keys} keys of type ${type} in class ${size}, but counted ${counted}`);
      }
    }
  }

  // ---- expiry times and names

  /**
   * Counts what is still unexpired in entry `h` at unix ms `ms`: the live fields of a hash, 1 for any other type, and 0
   * if the key is missing or expired. The result therefore decreases whenever the key or one of its fields expires.
   */
  unexpiredParts(h: Handle, ms: number): number {
    if (h === 0 || (this.expiryOf(h) >= 0 && this.expiryOf(h) <= ms)) return 0;
    if (this.typeOf(h) !== TYPE_HASH) return 1;
    this.values.hashes.open(this.structure(h), this.encodingOf(h), ms);
    return this.values.hashes.liveFields();
  }

  /**
   * Sets (unix ms) or removes (NO_EXPIRY) the expiry time. Returns the entry, which moves when its header grows or
   * shrinks.
   */
  setExpiry(db: number, h: Handle, expiry: number): Handle {
    if (this.index?.isFollowing === true) this.markChange(db, h);
    const i32 = this.arena.i32[segmentOf(h)];
    const w = wordIndex(h);
    const meta = i32[w + WORD_META];
    if (expiry < 0) return (meta & HAS_EXPIRY) === 0 ? h : this.reshape(db, h, expiry);
    if (!canHoldExpiry(meta, expiry)) return this.reshape(db, h, expiry);
    this.arena.willChange(h);
    writeExpiry(i32, w, expiry);
    this.expiries.update(db, i32[w + WORD_HEAP_POSITION], expiry);
    return h;
  }

  /** Moves an entry to a block whose header fits the expiry time. */
  private reshape(db: number, h: Handle, expiry: number): Handle {
    const hash = this.hashOf(h);
    this.key(h);
    const next = this.copyEntry(h, hash, this.kBuf, this.kStart, this.kEnd, expiry);
    this.table.replace(this.roots[db] as Handle, hash, h, next);
    if (this.slots !== null) this.slots.replace(db, hash, h, next);
    this.forgetExpiry(db, h);
    if (expiry >= 0) this.expiries.add(db, expiry, next);
    this.fieldExpiries.attach(db, next);
    this.arena.release(h);
    return next;
  }

  /**
   * Moves an entry of any type to another key or database of this shard. The destination key must not exist. The value,
   * expiry time and usage bits are preserved. Returns the new entry.
   */
  rename(dbFrom: number, h: Handle, dbTo: number, newHash: number, kBuf: Buffer, kStart: number, kEnd: number): Handle {
    const { accounts, arena } = this;
    const expiry = this.expiryOf(h);
    const from = this.accountOf(dbFrom, h);
    accounts.charge(dbTo, kBuf, kStart, kEnd);
    const to = arena.account;
    if (from !== to) accounts.move(from, to, this.memoryOf(h, 0) - arena.blockBytes(h));
    const next = this.copyEntry(h, newHash, kBuf, kStart, kEnd, expiry);
    this.unlink(dbFrom, h);
    arena.account = from;
    arena.release(h);
    arena.account = to;
    this.link(dbTo, newHash, next, expiry, 0);
    this.fieldExpiries.attach(dbTo, next);
    if (this.typeOf(next) !== TYPE_STRING)
      this.values.kind(this.typeOf(next)).afterLink?.(this.structure(next), newHash);
    if (this.typeOf(next) === TYPE_LIST) this.checkListForm(dbTo, next, kBuf, kStart, kEnd);
    return next;
  }

  // ---- whole databases

  /** Returns the number of keys in a database, including expired ones that are not removed yet. */
  count(db: number): number {
    const root = this.roots[db] as Handle;
    return root === 0 ? 0 : this.table.count(root);
  }

  /** Works like `count`, without the internal keys (own-keys.ts). */
  visibleCount(db: number): number {
    return this.count(db) - this.sizes.internalKeys(db);
  }

  /** Returns the number of keys with an expiry time, excluding internal keys, which are stored with an expiry time. */
  visibleExpiries(db: number): number {
    return Math.max(this.expiries.count(db) - this.sizes.internalKeys(db), 0);
  }

  /** Visits one home bucket; the cursor and the result are those of HashTable.scan. */
  scan(db: number, cursor: number, visit: (entry: Handle) => void): number {
    const root = this.roots[db] as Handle;
    return root === 0 ? 0 : this.table.scan(root, cursor, visit);
  }

  /** Calls `visit` for every entry of a database; the table must not change meanwhile. */
  forEach(db: number, visit: (entry: Handle) => void): void {
    let cursor = 0;
    do cursor = this.scan(db, cursor, visit);
    while (cursor !== 0);
  }

  randomEntry(db: number, random32: () => number): Handle {
    const root = this.roots[db] as Handle;
    return root === 0 ? 0 : this.table.randomEntry(root, random32);
  }

  /** Fills `into` with up to `max` entries, see HashTable.sampleEntries. The database must not be empty. */
  sampleEntries(db: number, random: number, into: Int32Array, max: number): number {
    return this.table.sampleEntries(this.roots[db] as Handle, random, into, max);
  }

  /** Exchanges two databases. */
  swap(a: number, b: number): void {
    if (a !== b && (a === 0 || b === 0)) this.index?.reset();
    const isCounted = this.accounts.rules?.hasDatabases === true;
    if (isCounted) for (const db of [a, b]) this.countKeys(db, -1);
    const root = this.root(a);
    this.setRoot(a, this.root(b));
    this.setRoot(b, root);
    this.expiries.swap(a, b);
    this.fieldExpiries.swap(a, b);
    this.slots?.swap(a, b);
    this.sizes.swap(a, b);
    // The lists get other permissions, or become visible to a ListConversionPass.
    if (this.values.compressedNodes.values > 0 && this.values.limits.blindLists() !== NO_BLIND_KEYS)
      this.frameCounts?.set(COUNT.convertedLists, LISTS.outdated);
    if (isCounted) for (const db of [a, b]) this.countKeys(db, 1);
  }

  /**
   * Empties a database immediately; `freeDropped` later frees its table incrementally. Returns the number of removed
   * keys.
   */
  flush(db: number): number {
    if (db === 0) this.index?.reset();
    const table = this.roots[db] as Handle;
    if (table === 0) return 0;
    this.arena.account = NO_KEY;
    this.expiries.clear(db);
    this.fieldExpiries.clear(db);
    this.slots?.clear(db);
    this.sizes.clear(db);
    this.setRoot(db, 0);
    const keys = this.dropped.add(table, db);
    this.garbage.update(this.hasDropped);
    return keys;
  }

  /**
   * Retires the dictionaries of all shards, because they hold samples of flushed values. With `afterLoad`, that waits
   * for the end of the load: each shard replays a flush by itself, and the others would have to learn again each time.
   */
  forgetSamples(afterLoad = false): void {
    if (this.compressor?.isOn !== true) return;
    if (afterLoad) this.frameCounts!.set(COUNT.hasReplayedFlush, 1);
    else this.compressor.store.retireAll();
  }

  /**
   * Continues the incremental rehashing of a table that is growing or shrinking. Returns true if there is more to do.
   */
  rehash(steps: number): boolean {
    this.arena.account = NO_KEY;
    for (const db of this.listDatabases().all) {
      const root = this.roots[db] as Handle;
      if (this.table.rehashing(root)) return this.table.rehashStep(root, steps);
    }
    return false;
  }

  // ---- rule "scripts can be undone"

  /**
   * Starts undo logging for the state outside the arena, which needs an UndoLog of its own. `keep` or `undo` must
   * follow before the latch is released.
   */
  beginUndoable(): void {
    this.databaseRoots.beginUndoable();
    this.oldOtherRoots.set(this.otherRoots);
    this.sizes.changes.beginUndoable();
    this.frameCounts?.beginUndoable();
    this.index?.beginUndoable(this.arena.mutations);
  }

  keep(): void {
    this.databaseRoots.keep();
    this.sizes.changes.keep();
    this.frameCounts?.keep();
    this.index?.keep();
  }

  /** Restores the state at `beginUndoable`. The arena must have been restored. */
  undo(): void {
    this.databaseRoots.undo();
    Atomics.add(this.roots, this.tablesVersionAt, 1);
    this.otherRoots.set(this.oldOtherRoots);
    this.sizes.changes.undo();
    this.frameCounts?.undo();
    this.index?.undo(this.count(0));
  }

  // ---- memory

  /** Returns the account that an entry is charged to. */
  private accountOf(db: number, h: Handle): number {
    if (this.accounts.rules === null) return NO_KEY;
    this.key(h);
    return this.accounts.of(db, this.kBuf, this.kStart, this.kEnd);
  }

  /** Charges what is allocated and freed from now on to this entry's account (memory rules). */
  charge(db: number, h: Handle): void {
    this.arena.account = this.accountOf(db, h);
  }

  /** Adds the bytes of all keys of a database to their accounts (`sign` 1), or subtracts them (-1). */
  private countKeys(db: number, sign: number): void {
    this.forEach(db, (h) => this.accounts.add(this.accountOf(db, h), sign * this.memoryOf(h, 0)));
  }

  /** Recomputes the memory accounts from all keys. Called after the memory rules have changed. */
  recount(): void {
    this.accounts.clear();
    this.values.detachFromAccounts();
    this.dropped.detachFromAccounts();
    if (this.accounts.rules !== null) for (let db = 0; db < this.rootCount; db++) this.countKeys(db, 1);
  }

  /**
   * Returns the bytes of the entry and its value. A large structure is estimated from `samples` elements; 0 means all.
   */
  memoryOf(h: Handle, samples: number): number {
    const type = this.typeOf(h);
    const own = this.arena.blockBytes(h);
    if (type !== TYPE_STRING)
      return own + this.values.kind(type).memoryBytes(this.structure(h), this.encodingOf(h), samples);
    const large = this.largeBlock(h);
    return own + (large === 0 ? 0 : this.arena.blockBytes(large));
  }

  /**
   * Works like `memoryOf`, as if nothing were compressed. Use it for the size of a value's payload, and for the work of
   * reading the value.
   */
  uncompressedMemoryOf(h: Handle, samples: number): number {
    // This estimate also applies to a string that has stayed uncompressed, so that it does not tell which is the case.
    if (this.typeOf(h) === TYPE_STRING && (this.compressor?.isOn === true || this.isCompressed(h))) {
      const keyBytes = keyBytesOf(this.arena.i32[segmentOf(h)], wordIndex(h), this.meta(h));
      return HEADER_BYTES_WITH_EXPIRY + keyBytes + this.valueBytes(h);
    }
    if (this.typeOf(h) !== TYPE_LIST) return this.memoryOf(h, samples);
    return (
      this.arena.blockBytes(h) + this.values.lists.uncompressedBytes(this.structure(h), this.encodingOf(h), samples)
    );
  }

  /** True if there is dropped memory for `freeDropped` to free. It may be read without the latch. */
  get hasDropped(): boolean {
    return this.values.objectsPending !== 0 || !this.dropped.isEmpty || (this.slots?.nextDropped ?? 0) !== 0;
  }

  /**
   * Frees up to `budget` blocks of dropped values, or buckets of dropped tables with their entries. Returns true while
   * there is more.
   */
  freeDropped(budget: number): boolean {
    const hasMore = this.freeStep(budget);
    this.garbage.update(hasMore);
    return hasMore;
  }

  /** Works like `freeDropped`, but returns false instead of freeing what a running snapshot would retain. */
  freeInBackground(budget: number): boolean {
    const next = this.values.nextDropped || this.dropped.nextDropped || (this.slots?.nextDropped ?? 0);
    return next !== 0 && !this.garbage.postpones(next) && this.freeDropped(budget);
  }

  /**
   * Frees as much garbage as the shard has grown, if the process is above its ceiling (rule "garbage has a bound").
   * Call it between commands, because it overwrites all registers. It does not count as a mutation.
   */
  payForGrowth(): void {
    if (!this.garbage.hasGrown) return;
    const { mutations } = this.arena;
    this.garbage.payForGrowth(this.freeForWrite);
    this.arena.mutations = mutations;
  }

  private readonly freeForWrite = (): boolean => this.freeStep(THRESHOLDS.freedPerWriteStep);

  private freeStep(budget: number): boolean {
    this.arena.account = NO_KEY;
    if (this.values.nextDropped !== 0) this.values.freeStep(budget);
    else if (!this.dropped.isEmpty) this.dropped.freeStep(budget);
    else this.slots?.freeStep(budget);
    return this.hasDropped;
  }
}
