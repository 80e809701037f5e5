/**
 * The sets of one shard.
 *
 *   encoding 0, "intset"      an IntSet: only integers, up to the limit of the settings
 *   encoding 1, "listpack"    a compact list of the members, up to the limits of the settings
 *   encoding 2, "hashtable"   a HashTable of entries
 *
 *   entry:  | hash | bits 0..23 member bytes | member from byte 8 |
 *
 * After a change, `root` and `encoding` are the set's new root and encoding, which the caller stores in the entry.
 * Reads and writes require the shard's latch.
 *
 * Invariant 1: encoding 0 changes to 1 or 2, and 1 to 2, but never back. Only a command that stores a whole new set
 *              chooses again.
 * Invariant 2: looking up members changes neither the registers of a SetCursor nor those of the last loaded member.
 */

import { copyInto } from '../../../../native-free-shm/bytes.ts';
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import type { Handle, HandleArray } from '../../../../native-free-shm/memory/handle.ts';
import { byteIndex, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import type { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import { HashTable } from '../../../../native-free-shm/tables/hash-table.ts';
import { reused } from '../../../env/module-state.ts';
import { CompactList } from '../encodings/compact-list.ts';
import { IntSet, MAX_INT_SET_ENTRIES } from '../encodings/int-set.ts';
import type { SizeLimits } from '../size-limits.ts';
import type { ValueKind } from '../value-kind.ts';

const MEMBER_BYTES_MASK = 0xffffff;
const MEMBER_AT = 8;
/** The longest member, in bytes. */
export const MAX_SET_MEMBER_BYTES = 0xfffffe;
/** The maximum size of a compact list in bytes. */
const MAX_LIST_BYTES = 2 ** 30;
/** The maximum bytes that a member needs in a list besides its data. */
const LIST_ELEMENT_BYTES = 12;

export const SET_ENCODING = { integers: 0, list: 1, table: 2 } as const;
// Module-private copies of the constants, which V8 compiles to immediates.
const INTEGERS = SET_ENCODING.integers;
const LIST = SET_ENCODING.list;
const TABLE = SET_ENCODING.table;
const ENCODING_NAMES = ['intset', 'listpack', 'hashtable'];

/**
 * Reads and changes the sets of a shard. The caller holds the latch, and stores `root` and `encoding` after a change.
 */
export class Sets implements ValueKind {
  readonly arena: Arena;
  readonly hasher: HalfSipHash;
  readonly integers: IntSet;
  readonly list: CompactList;
  readonly table: HashTable;
  /** The root and encoding of the set after the last change. */
  root: Handle = 0;
  encoding: number = INTEGERS;
  /** The bytes of the member that was loaded last. */
  mBuf: Buffer;
  mView: DataView;
  mStart = 0;
  mEnd = 0;
  private readonly limits: SizeLimits;

  constructor(arena: Arena, hasher: HalfSipHash, limits: SizeLimits) {
    this.arena = arena;
    this.hasher = hasher;
    this.limits = limits;
    this.integers = new IntSet(arena);
    this.list = new CompactList(arena);
    this.table = new HashTable(arena, MEMBER_AT, MEMBER_AT);
    this.mBuf = arena.buf[0];
    this.mView = arena.view[0];
  }

  // ---- ValueKind

  encodingName(encoding: number): string {
    return ENCODING_NAMES[encoding];
  }

  count(root: Handle, encoding: number): number {
    if (encoding === TABLE) return this.table.count(root);
    return encoding === INTEGERS ? this.integers.count(root) : this.list.count(root);
  }

  freeEffort(root: Handle, encoding: number): number {
    return encoding === TABLE ? this.table.count(root) + 1 : 1;
  }

  releaseStep(root: Handle, encoding: number, budget: number): boolean {
    // The budget is converted from blocks to buckets, and a bucket contains about nine entries.
    if (encoding === TABLE) return this.table.releaseStep(root, Math.ceil(budget / 8), this.releaseEntry);
    this.arena.release(root);
    return false;
  }

  private readonly releaseEntry = (entry: Handle): void => this.arena.release(entry);

  memoryBytes(root: Handle, encoding: number, samples: number): number {
    if (encoding !== TABLE) return this.arena.blockBytes(root);
    const count = this.table.count(root);
    const wanted = samples === 0 ? count : Math.min(samples, count);
    this.sampled = 0;
    this.sampledBytes = 0;
    let cursor = 0;
    do cursor = this.table.scan(root, cursor, this.sampleEntry);
    while (cursor !== 0 && this.sampled < wanted);
    const entries = this.sampled === 0 ? 0 : (this.sampledBytes / this.sampled) * count;
    return Math.round(entries + this.table.bytes(root));
  }

  private sampled = 0;
  private sampledBytes = 0;
  private readonly sampleEntry = (entry: Handle): void => {
    this.sampled++;
    this.sampledBytes += this.arena.blockBytes(entry);
  };

  // ---- creation

  /**
   * Creates an empty set in `root` and `encoding`, in the encoding for up to `members` members. bytes[start, end) is
   * the first one.
   */
  create(bytes: Buffer, start: number, end: number, members: number): void {
    const { limits } = this;
    if (members <= limits.setMaxIntsetEntries && this.integers.probeText(bytes, start, end)) {
      this.createIn(INTEGERS);
    } else {
      this.createIn(members <= limits.setMaxListpackEntries ? LIST : TABLE);
    }
  }

  /** Creates an empty set of this encoding in `root` and `encoding`. */
  createIn(encoding: number): void {
    this.encoding = encoding;
    if (encoding === INTEGERS) this.root = this.integers.create();
    else this.root = encoding === LIST ? this.list.create() : this.table.create();
  }

  /**
   * Returns the maximum bytes that adding `members` members of `memberBytes` bytes in all may allocate, including a
   * change of encoding. `root` 0 means a new set.
   */
  growthBytes(root: Handle, encoding: number, members: number, memberBytes: number): number {
    if (root !== 0 && encoding === TABLE)
      return entriesBytes(members, memberBytes) + this.table.growthBytes(root, members);
    const present = root === 0 ? 0 : this.count(root, encoding);
    // Integers are at most 20 bytes as text.
    const presentBytes = root === 0 ? 0 : encoding === INTEGERS ? present * 20 : this.list.bytes(root);
    const all = present + members;
    const allBytes = presentBytes + memberBytes;
    const compact = Math.max(all * 8, allBytes + all * LIST_ELEMENT_BYTES);
    return entriesBytes(all, allBytes) + this.table.growthBytes(0, all) + compact * 2;
  }

  /**
   * Converts the set to a hash table if `members` new members alone exceed the limit of its encoding. Call it before
   * adding them in bulk.
   */
  expect(root: Handle, encoding: number, members: number): void {
    this.root = root;
    this.encoding = encoding;
    const { limits } = this;
    if (encoding === LIST && members > limits.setMaxListpackEntries) this.convert(TABLE);
    else if (encoding === INTEGERS && members > limits.setMaxIntsetEntries) this.convert(TABLE);
  }

  /** Changes the encoding of the set in `root` and `encoding`. The new encoding must allow all its members. */
  private convert(encoding: number): void {
    const { integers, list } = this;
    const from = this.root;
    const count = this.count(from, this.encoding);
    const isIntegers = this.encoding === INTEGERS;
    this.createIn(encoding);
    let at = isIntegers ? 0 : list.first(from);
    for (let i = 0; i < count; i++) {
      if (isIntegers) {
        integers.read(from, i);
        this.appendMissing(integers.tBuf, integers.tStart, integers.tEnd);
      } else {
        list.read(from, at);
        this.appendMissing(list.vBuf, list.vStart, list.vEnd);
        at = list.next(from, at);
      }
    }
    this.arena.release(from);
  }

  /** Adds a member that is known not to be in the set, without checking the limits of the encoding. */
  private appendMissing(bytes: Buffer, start: number, end: number): void {
    if (this.encoding === LIST) this.root = this.list.append(this.root, bytes, start, end);
    else this.insertEntry(this.root, this.hasher.hash(bytes, start, end), bytes, start, end);
  }

  private insertEntry(root: Handle, hash: number, bytes: Buffer, start: number, end: number): void {
    const length = end - start;
    const entry = this.arena.allocate(MEMBER_AT + length);
    const segment = segmentOf(entry);
    const words = this.arena.i32[segment];
    words[wordIndex(entry)] = hash;
    words[wordIndex(entry) + 1] = length;
    copyInto(this.arena.buf[segment], byteIndex(entry) + MEMBER_AT, bytes, start, length);
    this.table.insert(root, hash, entry);
  }

  // ---- members

  /** Returns true if bytes[start, end) is a member. */
  has(root: Handle, encoding: number, bytes: Buffer, start: number, end: number): boolean {
    if (encoding === TABLE) return this.table.find(root, this.hasher.hash(bytes, start, end), bytes, start, end) !== 0;
    if (encoding === LIST) return this.list.find(root, this.list.first(root), bytes, start, end, 0) !== 0;
    return this.integers.probeText(bytes, start, end) && this.integers.find(root);
  }

  /** Returns true if the set contains the current member of `cursor`, which may iterate over a set in another shard. */
  hasMember(root: Handle, encoding: number, cursor: SetCursor): boolean {
    if (encoding === INTEGERS && cursor.isInteger) {
      this.integers.probeHalves(cursor.high, cursor.low);
      return this.integers.find(root);
    }
    cursor.load();
    if (encoding === TABLE) return this.table.find(root, cursor.hash(), cursor.mBuf, cursor.mStart, cursor.mEnd) !== 0;
    return this.has(root, encoding, cursor.mBuf, cursor.mStart, cursor.mEnd);
  }

  /** Adds a member. Returns false if the set already has it. The bytes must not be in this set. */
  add(root: Handle, encoding: number, bytes: Buffer, start: number, end: number): boolean {
    this.root = root;
    this.encoding = encoding;
    if (encoding === TABLE) {
      const hash = this.hasher.hash(bytes, start, end);
      if (this.table.find(root, hash, bytes, start, end) !== 0) return false;
      this.insertEntry(root, hash, bytes, start, end);
      return true;
    }
    if (encoding === INTEGERS) return this.addToIntegers(bytes, start, end);
    if (this.has(root, LIST, bytes, start, end)) return false;
    this.addMissingToList(bytes, start, end);
    return true;
  }

  /** Adds an absent member to the set in `root` and `encoding`. The bytes must not be in this set. */
  addMissing(bytes: Buffer, start: number, end: number): void {
    if (this.encoding === TABLE) this.insertEntry(this.root, this.hasher.hash(bytes, start, end), bytes, start, end);
    else if (this.encoding === LIST) this.addMissingToList(bytes, start, end);
    else this.addToIntegers(bytes, start, end);
  }

  private addMissingToList(bytes: Buffer, start: number, end: number): void {
    const { list, limits } = this;
    const root = this.root;
    const length = end - start;
    if (
      list.count(root) >= limits.setMaxListpackEntries ||
      length > limits.setMaxListpackValue ||
      list.bytes(root) + length + LIST_ELEMENT_BYTES > MAX_LIST_BYTES
    )
      this.convert(TABLE);
    this.appendMissing(bytes, start, end);
  }

  /**
   * Converts an intset to a hash table if it exceeds the size limit. Call it after copying the set from a file or
   * payload.
   */
  expectIntegers(): void {
    const max = Math.min(this.limits.setMaxIntsetEntries, MAX_INT_SET_ENTRIES);
    if (this.integers.count(this.root) > max) this.convert(TABLE);
  }

  private addToIntegers(bytes: Buffer, start: number, end: number): boolean {
    const { integers, limits } = this;
    if (integers.probeText(bytes, start, end)) {
      if (integers.find(this.root)) return false;
      this.root = integers.add(this.root);
      const max = Math.min(limits.setMaxIntsetEntries, MAX_INT_SET_ENTRIES);
      if (integers.count(this.root) > max) this.convert(TABLE);
      return true;
    }
    const length = end - start;
    const count = integers.count(this.root);
    const longest = count === 0 ? 0 : integers.longestText(this.root);
    const fits =
      count < limits.setMaxListpackEntries &&
      length <= limits.setMaxListpackValue &&
      longest <= limits.setMaxListpackValue &&
      (count + 1) * (longest + LIST_ELEMENT_BYTES) + length <= MAX_LIST_BYTES;
    this.convert(fits ? LIST : TABLE);
    this.appendMissing(bytes, start, end);
    return true;
  }

  /** Converts the set in `root` and `encoding` to an intset if its size allows that. All members must be integers. */
  preferIntegers(): void {
    if (this.encoding === INTEGERS) return;
    const from = this.root;
    const { encoding, integers } = this;
    if (this.count(from, encoding) > Math.min(this.limits.setMaxIntsetEntries, MAX_INT_SET_ENTRIES)) return;
    let root = integers.create();
    for (let more = ownCursor.open(this, from, encoding); more; more = ownCursor.next()) {
      if (!integers.probeText(ownCursor.mBuf, ownCursor.mStart, ownCursor.mEnd) || integers.find(root))
        throw new Error('set: a member is not an integer or is duplicated');
      root = integers.add(root);
    }
    while (this.releaseStep(from, encoding, 1024));
    this.root = root;
    this.encoding = INTEGERS;
  }

  /** Removes a member. Returns false if it is absent. If the set is empty then, the caller removes its key. */
  remove(root: Handle, encoding: number, bytes: Buffer, start: number, end: number): boolean {
    this.root = root;
    this.encoding = encoding;
    if (encoding === TABLE) {
      const hash = this.hasher.hash(bytes, start, end);
      const entry = this.table.find(root, hash, bytes, start, end);
      if (entry === 0) return false;
      this.removeEntry(entry);
      return true;
    }
    if (encoding === LIST) {
      const at = this.list.find(root, this.list.first(root), bytes, start, end, 0);
      if (at === 0) return false;
      this.root = this.list.remove(root, at);
      return true;
    }
    if (!this.integers.probeText(bytes, start, end) || !this.integers.find(root)) return false;
    this.root = this.integers.remove(root);
    return true;
  }

  private removeEntry(entry: Handle): void {
    this.table.remove(this.root, this.arena.i32[segmentOf(entry)][wordIndex(entry)], entry);
    this.arena.release(entry);
  }

  // ---- random members, all equally likely

  /** The member that `pick` or `loadIndex` loaded: an entry, an offset in the list, or an index. */
  private picked = 0;

  /** Loads a random member of a set that is not empty. Returns its entry, or 0 if the set is not a table. */
  pick(root: Handle, encoding: number, random32: () => number): number {
    if (encoding === TABLE) {
      this.picked = this.table.randomEntry(root, random32);
      this.loadEntry(this.picked as Handle);
      return this.picked;
    }
    this.loadIndex(root, encoding, Math.floor((random32() / 2 ** 32) * this.count(root, encoding)));
    return 0;
  }

  /** Removes the picked member. The set must not have changed since it was picked. */
  removePicked(root: Handle, encoding: number): void {
    this.root = root;
    this.encoding = encoding;
    if (encoding === TABLE) this.removeEntry(this.picked as Handle);
    else if (encoding === LIST) this.root = this.list.remove(root, this.picked);
    else this.root = this.integers.removeAt(root, this.picked);
  }

  /** Loads the member at `index` of an intset or listpack set. */
  loadIndex(root: Handle, encoding: number, index: number): void {
    if (encoding === INTEGERS) {
      this.picked = index;
      this.integers.read(root, index);
      this.mBuf = this.integers.tBuf;
      this.mView = this.integers.tView;
      this.mStart = this.integers.tStart;
      this.mEnd = this.integers.tEnd;
      return;
    }
    const { list } = this;
    this.picked = list.seek(root, index);
    list.read(root, this.picked);
    this.mBuf = list.vBuf;
    this.mView = list.vView;
    this.mStart = list.vStart;
    this.mEnd = list.vEnd;
  }

  /** Loads the member of an entry of a hash table set. */
  loadEntry(entry: Handle): void {
    const segment = segmentOf(entry);
    this.mBuf = this.arena.buf[segment];
    this.mView = this.arena.view[segment];
    this.mStart = byteIndex(entry) + MEMBER_AT;
    this.mEnd = this.mStart + (this.arena.i32[segment][wordIndex(entry) + 1] & MEMBER_BYTES_MASK);
  }

  /** Throws on a broken invariant. For tests and DEBUG. */
  check(root: Handle, encoding: number): void {
    if (encoding === INTEGERS) return this.integers.check(root);
    if (encoding === LIST) return this.list.check(root);
    this.table.check(root);
    for (let more = ownCursor.open(this, root, encoding); more; more = ownCursor.next())
      if (!this.has(root, encoding, ownCursor.mBuf, ownCursor.mStart, ownCursor.mEnd))
        throw new Error('set: a lookup does not find a stored member');
  }
}

/** Returns the maximum bytes of the blocks of `members` entries, including what their size classes waste. */
function entriesBytes(members: number, memberBytes: number): number {
  // Block sizes up to 512 bytes are rounded up to a multiple of 16. Larger blocks waste at most an eighth, or up to a
  // page.
  return Math.ceil(members * (MEMBER_AT + 16) + memberBytes * 1.25 + Math.min(members, memberBytes / 4096) * 4096);
}

/**
 * Iterates over the members of a set, which must not change meanwhile. The registers hold the current member until
 * `next`, even if members are looked up in this or other sets.
 */
export class SetCursor {
  mBuf: Buffer = Buffer.alloc(0);
  mView: DataView = new DataView(new ArrayBuffer(0));
  mStart = 0;
  mEnd = 0;
  /** True if the set is an intset. The member is then high * 2^32 + low. */
  isInteger = false;
  high = 0;
  low = 0;
  private sets: Sets | null = null;
  private root: Handle = 0;
  private encoding: number = INTEGERS;
  /** The member's index in an intset, or its offset in a listpack. */
  private at = 0;
  private count = 0;
  /** For a hash table set: the scan cursor and the entries of the current bucket. */
  private scanAt = 0;
  private scanned = false;
  private bucket = new Int32Array(64) as HandleArray;
  private bucketCount = 0;
  private isLoaded = false;
  private hashValue = 0;
  private isHashed = false;
  /**
   * The decimal string of an integer member. It is copied here because other reads of the set overwrite the shared
   * scratch buffer.
   */
  private readonly text = Buffer.alloc(24);
  private readonly textView = new DataView(this.text.buffer, this.text.byteOffset, this.text.length);

  /** Moves to the first member. Returns false if there is none. */
  open(sets: Sets, root: Handle, encoding: number): boolean {
    this.sets = sets;
    this.root = root;
    this.encoding = encoding;
    this.isInteger = encoding === INTEGERS;
    this.bucketCount = 0;
    this.scanAt = 0;
    this.scanned = false;
    if (encoding === INTEGERS) {
      this.at = -1;
      this.count = sets.integers.count(root);
    } else if (encoding === LIST) {
      this.at = sets.list.first(root);
      if (this.at === 0) return false;
      this.isLoaded = false;
      this.load();
      return true;
    }
    return this.next();
  }

  /** Moves to the next member. Returns false if there is none. */
  next(): boolean {
    if (!this.skip(1)) return false;
    this.load();
    return true;
  }

  /**
   * Advances by `members` members, at least one. Returns false if that passes the end. Only `high` and `low` are valid
   * until `load` is called.
   */
  skip(members: number): boolean {
    const sets = this.sets!;
    this.isLoaded = this.encoding === TABLE;
    if (this.encoding === TABLE) {
      for (; members > 0; members--) if (!this.nextEntry(sets)) return false;
      return true;
    }
    if (this.encoding === LIST) {
      this.at = sets.list.next(this.root, this.at, members);
      return this.at !== 0;
    }
    this.at += members;
    if (this.at >= this.count) return false;
    sets.integers.load(this.root, this.at);
    this.high = sets.integers.high;
    this.low = sets.integers.low;
    return true;
  }

  /** Fills the registers with the bytes of the current member. */
  load(): void {
    if (this.isLoaded) return;
    this.isLoaded = true;
    if (this.encoding === LIST) this.loadElement(this.sets!);
    else this.loadInteger(this.sets!);
  }

  private loadElement(sets: Sets): void {
    const { list } = sets;
    list.read(this.root, this.at);
    this.isHashed = false;
    if (list.isInteger) {
      this.takeText(list.vBuf, list.vStart, list.vEnd);
      return;
    }
    this.mBuf = list.vBuf;
    this.mView = list.vView;
    this.mStart = list.vStart;
    this.mEnd = list.vEnd;
  }

  private loadInteger(sets: Sets): void {
    const { integers } = sets;
    integers.read(this.root, this.at);
    this.isHashed = false;
    this.takeText(integers.tBuf, integers.tStart, integers.tEnd);
  }

  private takeText(from: Buffer, start: number, end: number): void {
    const { text } = this;
    for (let i = start; i < end; i++) text[i - start] = from[i];
    this.mBuf = text;
    this.mView = this.textView;
    this.mStart = 0;
    this.mEnd = end - start;
  }

  private nextEntry(sets: Sets): boolean {
    while (this.bucketCount === 0) {
      if (this.scanned) return false;
      this.scanAt = sets.table.scan(this.root, this.scanAt, this.keepEntry);
      this.scanned = this.scanAt === 0;
    }
    const entry = this.bucket[--this.bucketCount];
    const segment = segmentOf(entry);
    const { arena } = sets;
    const words = arena.i32[segment];
    this.mBuf = arena.buf[segment];
    this.mView = arena.view[segment];
    this.mStart = byteIndex(entry) + MEMBER_AT;
    this.mEnd = this.mStart + (words[wordIndex(entry) + 1] & MEMBER_BYTES_MASK);
    this.hashValue = words[wordIndex(entry)];
    this.isHashed = true;
    return true;
  }

  private readonly keepEntry = (entry: Handle): void => {
    if (this.bucketCount === this.bucket.length) {
      const wider = new Int32Array(this.bucketCount * 2) as HandleArray;
      wider.set(this.bucket);
      this.bucket = wider;
    }
    this.bucket[this.bucketCount++] = entry;
  };

  /** Returns the hash of the current member. It is the same in all shards. */
  hash(): number {
    if (!this.isHashed) {
      this.hashValue = this.sets!.hasher.hash(this.mBuf, this.mStart, this.mEnd);
      this.isHashed = true;
    }
    return this.hashValue;
  }
}

const ownCursor = reused(new SetCursor());
