/**
 * The hashes of one shard.
 *
 *   encoding 0, "listpack"    root = a compact list of field, value, field, value …, up to the size limits of the
 *                             settings
 *   encoding 1, "hashtable"   root = a hash table of fields                                      hash-fields.ts
 *   encoding 2, "hashtable"   some field has an expiry time; the root is a block of four words:
 *                             | hash table | heap of the fields with expiry times | position in the database's heap, -1 = none | key's entry |
 *
 * One hash is open at a time (`open`, `create`). After a change, `root` and `encoding` are its new root and encoding,
 * which the caller stores in the entry. A `location` is a field's offset in the list, or its entry handle, until the
 * next change.
 *
 * Invariant 1: encoding 0 changes to 1 or 2, and never back to 0.
 * Invariant 2: only field-expiries.ts of the keyspace uses words 2 and 3 of an encoding-2 root.
 * Invariant 3: a field is *lapsed* from its expiry time until it is removed: `locate` finds it, `find` and the cursor
 *              do not.
 */

import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { type Handle, type HandleField, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import type { BlockMover } from '../../../../native-free-shm/tables/block-mover.ts';
import type { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import { CompactList } from '../encodings/compact-list.ts';
import type { SizeLimits } from '../size-limits.ts';
import type { ValueKind } from '../value-kind.ts';
import { HashFields, MAX_EMBEDDED_BYTES, NO_FIELD_EXPIRY } from './hash-fields.ts';

export const HASH_ENCODING = { list: 0, table: 1, timed: 2 } as const;

const LIST = 0;
const TABLE = 1;
const TIMED = 2;
const ROOT_BYTES = 16;
const WORD_HEAP = 1 as HandleField;
const WORD_POSITION = 2;
/** The maximum size of a compact list in bytes. */
const MAX_LIST_BYTES = 2 ** 30;
/** The maximum overhead of a pair, and the size of an empty list, in bytes. */
const LIST_PAIR_BYTES = 20;
const LIST_OWN_BYTES = 7;

/** The number of slots in the filter that lets `set` skip the search for fields of a newly created hash. */
const FILTER_SLOTS = 256;

/**
 * Reads and changes the hashes of a shard, one at a time. The caller holds the latch, and stores `root` and `encoding`
 * after a change.
 */
export class Hashes implements ValueKind {
  readonly fields: HashFields;
  readonly list: CompactList;
  /** The open hash. */
  root: Handle = 0;
  encoding = LIST;
  /** The current time in unix ms. A field whose expiry time is not later is lapsed: expired, but not yet removed. */
  nowMs = 0;
  /** The name of a field, set by `loadField`. */
  fBuf: Buffer;
  fView: DataView;
  fStart = 0;
  fEnd = 0;
  /** The value of a field, set by `loadValue`. `block` is the handle of the block of a LARGE value, else 0. */
  vBuf: Buffer;
  vView: DataView;
  vStart = 0;
  vEnd = 0;
  block: Handle = 0;
  /** The location of the field at the cursor: its offset in the list, or its entry handle in a hash table. */
  at = 0;

  private readonly arena: Arena;
  private readonly limits: SizeLimits;
  /**
   * The state of the cursor over a table: the entries of the current bucket, and the scan cursor of the next bucket.
   */
  private readonly bucket: Handle[] = [];
  private bucketAt = 0;
  private scanCursor = 0;
  private begun = false;
  /** The offset in a list after the last pair that was set, or 0 if unknown. `set` searches there first. */
  private nextPair = 0;
  /**
   * True if the open hash came from `create` rather than `open`. In that case the `filter` slot of each of its fields
   * contains `freshVersion` (rule "counters outlast 32 bits").
   */
  private isFresh = false;
  private freshVersion = THRESHOLDS.firstCount;
  private readonly filter = new Float64Array(FILTER_SLOTS);

  constructor(arena: Arena, hasher: HalfSipHash, limits: SizeLimits) {
    this.arena = arena;
    this.limits = limits;
    this.fields = new HashFields(arena, hasher);
    this.list = new CompactList(arena);
    this.fBuf = this.vBuf = arena.buf[0];
    this.fView = this.vView = arena.view[0];
  }

  // ---- ValueKind

  encodingName(encoding: number): string {
    return encoding === LIST ? 'listpack' : 'hashtable';
  }

  /** Returns the number of fields, including expired fields that are not yet removed. */
  count(root: Handle, encoding: number): number {
    if (encoding === LIST) return this.list.count(root) >> 1;
    return this.fields.table.count(this.tableOf(root, encoding));
  }

  freeEffort(root: Handle, encoding: number): number {
    return encoding === LIST ? 1 : this.count(root, encoding) + 4;
  }

  releaseStep(root: Handle, encoding: number, budget: number): boolean {
    if (encoding !== LIST) {
      // `budget` counts blocks, but the table counts buckets. Assume 8 entries per bucket (the table grows above 9).
      const { table, heap, releaseEntry } = this.fields;
      if (table.releaseStep(this.tableOf(root, encoding), Math.ceil(budget / 8), releaseEntry)) return true;
      if (encoding === TABLE) return false;
      heap.releaseAll(this.arena.word(root, WORD_HEAP));
    }
    this.arena.release(root);
    return false;
  }

  memoryBytes(root: Handle, encoding: number, samples: number): number {
    if (encoding === LIST) return this.arena.blockBytes(root);
    const { table, heap } = this.fields;
    const count = this.count(root, encoding);
    const looked = samples === 0 ? count : Math.min(samples, count);
    const tableRoot = this.tableOf(root, encoding);
    let bytes = 0;
    let seen = 0;
    let cursor = 0;
    do {
      this.bucket.length = 0;
      cursor = table.scan(tableRoot, cursor, this.collect);
      for (let i = 0; i < this.bucket.length && seen < looked; i++, seen++) {
        bytes += this.fields.entryBytes(this.bucket[i]);
      }
    } while (cursor !== 0 && seen < looked);
    const entries = seen === 0 ? 0 : (bytes / seen) * count;
    const timed = encoding === TIMED ? ROOT_BYTES + heap.bytes(this.arena.word(root, WORD_HEAP)) : 0;
    return Math.round(entries + table.bytes(tableRoot) + timed);
  }

  /** See DataType.defragment. */
  defragment(root: Handle, encoding: number, mover: BlockMover): boolean {
    if (encoding === LIST) return false;
    const { fields } = this;
    const table = encoding === TIMED ? mover.moveAt(root, 0) : root;
    const heap = encoding === TIMED ? mover.moveAt(root, WORD_HEAP) : 0;
    if (heap !== 0) fields.heap.moveDirectory(heap, mover);
    return mover.moveTable(fields.table, table, (entry) => fields.moveEntry(heap, entry, mover));
  }

  /** Throws on a broken invariant. For tests and DEBUG. */
  check(root: Handle, encoding: number): void {
    if (encoding === LIST) {
      this.list.check(root);
      if (this.list.count(root) % 2 !== 0) throw new Error('hash: a field without a value');
      return;
    }
    this.fields.table.check(this.tableOf(root, encoding));
    let expiries = 0;
    this.open(root, encoding, 0);
    for (this.rewind(); this.next();) {
      if (this.expiryAt(this.at) === NO_FIELD_EXPIRY) continue;
      expiries++;
      const position = this.fields.heapPosition(this.at as Handle);
      if (this.fields.heap.entryAtPosition(this.arena.word(root, WORD_HEAP), position) !== this.at)
        throw new Error('hash: the heap has another entry at the position of a field');
    }
    if (encoding === TIMED) this.fields.heap.check(this.arena.word(root, WORD_HEAP));
    const timed = encoding === TIMED ? this.fields.heap.count(this.arena.word(root, WORD_HEAP)) : 0;
    if (timed !== expiries) throw new Error(`hash: ${expiries} fields with expiry times, the heap has ${timed}`);
  }

  private tableOf(root: Handle, encoding: number): Handle {
    return encoding === TIMED ? (this.arena.word(root, 0) as Handle) : root;
  }

  // ---- the open hash

  open(root: Handle, encoding: number, nowMs: number): void {
    this.root = root;
    this.encoding = encoding;
    this.nowMs = nowMs;
    this.nextPair = 0;
    this.isFresh = false;
  }

  /**
   * Opens a new, empty hash in the encoding for `fields` fields. `longestBytes` is the length of the longest field or
   * value. `listBytes` is the sum of `elementBytes`, so that a list does not have to grow.
   */
  create(fields: number, longestBytes: number, listBytes: number, nowMs: number): void {
    const { limits } = this;
    this.nowMs = nowMs;
    const isList =
      fields <= limits.hashMaxListpackEntries &&
      longestBytes <= limits.hashMaxListpackValue &&
      listBytes + LIST_OWN_BYTES <= MAX_LIST_BYTES;
    this.encoding = isList ? LIST : TABLE;
    this.root = isList ? this.list.create(LIST_OWN_BYTES + listBytes) : this.fields.table.create();
    this.nextPair = 0;
    this.isFresh = true;
    this.freshVersion++;
  }

  /** Returns the bytes that a field or value needs in a list. */
  elementBytes(buf: Buffer, start: number, end: number): number {
    return this.list.elementBytes(buf, start, end);
  }

  /** Returns the maximum bytes that setting fields in the open hash may allocate, including a change of encoding. */
  growthBytes(fields: number, bytes: number): number {
    if (this.encoding !== LIST) {
      const heap = this.encoding === TIMED ? this.arena.word(this.root, WORD_HEAP) : 0;
      const table = this.tableOf(this.root, this.encoding);
      return this.fields.growthBytes(table, fields, bytes) + this.fields.heap.growthBytes(heap, fields) + ROOT_BYTES;
    }
    const listBytes = this.list.bytes(this.root);
    const all = (this.list.count(this.root) >> 1) + fields;
    const asTable = this.fields.growthBytes(0, all, listBytes + bytes) + this.fields.heap.growthBytes(0, all);
    // A field or value that is too long for the list goes only into the table.
    const listed = Math.min(bytes, 2 * fields * this.limits.hashMaxListpackValue);
    return asTable + (listBytes + listed + fields * LIST_PAIR_BYTES) * 2 + ROOT_BYTES;
  }

  /**
   * Returns an upper bound on the value bytes that reallocating the entries of `fields` fields copies. LARGE values are
   * not copied.
   */
  embeddedBytes(fields: number): number {
    return this.encoding === LIST ? 0 : fields * MAX_EMBEDDED_BYTES;
  }

  /** Returns the number of bytes that reallocating this field's entry would copy, or 0 if it has no entry. */
  entryBytes(buf: Buffer, start: number, end: number): number {
    const entry = this.encoding === LIST ? 0 : (this.locate(buf, start, end) as Handle);
    return entry === 0 ? 0 : this.arena.blockBytes(entry);
  }

  /** Works like `growthBytes`, for a new hash. */
  newBytes(fields: number, bytes: number): number {
    return this.fields.growthBytes(0, fields, bytes) + (bytes + fields * LIST_PAIR_BYTES) * 2;
  }

  /** Counts the fields of the open hash, including expired fields that are not yet removed. */
  allFields(): number {
    return this.count(this.root, this.encoding);
  }

  /** Counts the fields of the open hash that have not expired. */
  liveFields(): number {
    const all = this.count(this.root, this.encoding);
    return this.encoding === TIMED ? all - this.lapsedFrom(this.arena.word(this.root, WORD_HEAP), 0) : all;
  }

  hasLapsed(): boolean {
    return this.encoding === TIMED && this.firstExpiry() <= this.nowMs;
  }

  /**
   * Counts the expired fields in the heap's subtree at `position`. The search stops at the first unexpired field of
   * each branch.
   */
  private lapsedFrom(heapRoot: Handle, position: number): number {
    const { heap } = this.fields;
    if (position >= heap.count(heapRoot) || heap.expiryAtPosition(heapRoot, position) > this.nowMs) return 0;
    let lapsed = 1;
    for (let child = position * 4 + 1; child <= position * 4 + 4; child++) lapsed += this.lapsedFrom(heapRoot, child);
    return lapsed;
  }

  // ---- fields

  /** Returns the `location` of a field, even if it has expired, or 0. */
  locate(buf: Buffer, start: number, end: number): number {
    if (this.encoding !== LIST) {
      return this.fields.find(this.tableOf(this.root, this.encoding), buf, start, end);
    }
    const { list, root } = this;
    return list.find(root, list.first(root), buf, start, end, 1);
  }

  /** Returns the `location` of a field that has not expired, or 0. */
  find(buf: Buffer, start: number, end: number): number {
    const location = this.locate(buf, start, end);
    return location !== 0 && this.encoding === TIMED && this.isLapsed(location) ? 0 : location;
  }

  isLapsed(location: number): boolean {
    const expiry = this.expiryAt(location);
    return expiry !== NO_FIELD_EXPIRY && expiry <= this.nowMs;
  }

  /** Returns the expiry time in unix ms, or NO_FIELD_EXPIRY. */
  expiryAt(location: number): number {
    return this.encoding === TIMED ? this.fields.expiryOf(location as Handle) : NO_FIELD_EXPIRY;
  }

  loadField(location: number): void {
    if (this.encoding !== LIST) {
      const { fields } = this;
      fields.loadField(location as Handle);
      this.fBuf = fields.fBuf;
      this.fView = fields.fView;
      this.fStart = fields.fStart;
      this.fEnd = fields.fEnd;
      return;
    }
    const { list } = this;
    list.read(this.root, location);
    this.fBuf = list.vBuf;
    this.fView = list.isInteger ? list.vView : this.arena.view[segmentOf(this.root)];
    this.fStart = list.vStart;
    this.fEnd = list.vEnd;
  }

  loadValue(location: number): void {
    if (this.encoding !== LIST) {
      const { fields } = this;
      fields.loadValue(location as Handle);
      this.vBuf = fields.vBuf;
      this.vView = fields.vView;
      this.vStart = fields.vStart;
      this.vEnd = fields.vEnd;
      this.block = fields.block;
      return;
    }
    const { list } = this;
    list.read(this.root, list.next(this.root, location));
    this.vBuf = list.vBuf;
    this.vView = list.isInteger ? list.vView : this.arena.view[segmentOf(this.root)];
    this.vStart = list.vStart;
    this.vEnd = list.vEnd;
    this.block = 0;
  }

  // ---- changes

  /** Prepares the open hash for `fields` more fields. */
  expect(fields: number): void {
    if (this.encoding === LIST && fields > this.limits.hashMaxListpackEntries) this.toTable();
  }

  /**
   * Sets a field, and returns true if it was missing or expired. Removes the field's expiry time, unless `keepsExpiry`
   * is true and the field has not expired. `given` is a private block that already contains the value, or 0. The bytes
   * must not be in the arena. Without `replaces`, an existing field stays unchanged.
   */
  set(
    fBuf: Buffer,
    fStart: number,
    fEnd: number,
    vBuf: Buffer,
    vStart: number,
    vEnd: number,
    given: Handle = 0,
    keepsExpiry = false,
    replaces = true,
  ): boolean {
    if (this.encoding === LIST) {
      const longest = this.limits.hashMaxListpackValue;
      if (given === 0 && fEnd - fStart <= longest && vEnd - vStart <= longest) {
        return this.setInList(fBuf, fStart, fEnd, vBuf, vStart, vEnd, replaces);
      }
      this.toTable();
    }
    return this.setInTable(fBuf, fStart, fEnd, vBuf, vStart, vEnd, given, keepsExpiry, replaces);
  }

  private setInList(
    fBuf: Buffer,
    fStart: number,
    fEnd: number,
    vBuf: Buffer,
    vStart: number,
    vEnd: number,
    replaces: boolean,
  ): boolean {
    const { list, root } = this;
    const max = this.limits.hashMaxListpackEntries;
    const at = this.surelyAbsent(fBuf, fStart, fEnd) ? 0 : list.findNear(root, this.nextPair, fBuf, fStart, fEnd);
    const count = list.count(root) >> 1;
    if (at !== 0) {
      if (!replaces) return false;
      const valueAt = list.next(root, at);
      this.root = list.replace(root, valueAt, vBuf, vStart, vEnd);
      this.nextPair = list.next(this.root, valueAt);
      if (count > max) this.toTable();
      return false;
    }
    if (count >= max || list.bytes(root) + fEnd - fStart + vEnd - vStart + LIST_PAIR_BYTES > MAX_LIST_BYTES) {
      this.toTable();
      return this.setInTable(fBuf, fStart, fEnd, vBuf, vStart, vEnd, 0, false, replaces);
    }
    this.root = list.append(list.append(root, fBuf, fStart, fEnd), vBuf, vStart, vEnd);
    return true;
  }

  /**
   * Returns true if the field is certainly absent: the hash is newly created, and no earlier field maps to the same
   * filter slot. Marks that slot as taken.
   */
  private surelyAbsent(buf: Buffer, start: number, end: number): boolean {
    if (!this.isFresh || end === start) return false;
    const slot = (end - start + buf[start] * 5 + buf[end - 1] * 31) & (FILTER_SLOTS - 1);
    if (this.filter[slot] === this.freshVersion) return false;
    this.filter[slot] = this.freshVersion;
    return true;
  }

  private setInTable(
    fBuf: Buffer,
    fStart: number,
    fEnd: number,
    vBuf: Buffer,
    vStart: number,
    vEnd: number,
    given: Handle,
    keepsExpiry: boolean,
    replaces: boolean,
  ): boolean {
    const { fields } = this;
    const isTimed = this.encoding === TIMED;
    const table = isTimed ? (this.arena.word(this.root, 0) as Handle) : this.root;
    const entry = fields.find(table, fBuf, fStart, fEnd);
    if (entry === 0) {
      fields.insertMissing(table, fBuf, fStart, fEnd, vBuf, vStart, vEnd, given);
      return true;
    }
    if (!replaces) return false;
    const lapsed = isTimed && this.isLapsed(entry);
    const heap = isTimed ? this.arena.word(this.root, WORD_HEAP) : 0;
    fields.setValue(table, heap, entry, vBuf, vStart, vEnd, given, keepsExpiry && !lapsed);
    return lapsed;
  }

  /** Removes the field at `location`. If the hash is empty then, the caller removes its key. */
  remove(location: number): void {
    if (this.encoding === LIST) {
      this.nextPair = 0;
      this.root = this.list.remove(this.root, location, 2);
      return;
    }
    const heap = this.encoding === TIMED ? this.arena.word(this.root, WORD_HEAP) : 0;
    this.fields.remove(this.tableOf(this.root, this.encoding), heap, location as Handle);
  }

  private toTable(): void {
    const { list, fields, root } = this;
    const to = fields.table.create();
    for (let at = list.first(root); at !== 0;) {
      list.read(root, at);
      const { vBuf, vStart, vEnd } = list;
      const value = list.next(root, at);
      list.read(root, value);
      fields.find(to, vBuf, vStart, vEnd);
      fields.insertMissing(to, vBuf, vStart, vEnd, list.vBuf, list.vStart, list.vEnd, 0);
      at = list.next(root, value);
    }
    this.arena.release(root);
    this.root = to;
    this.encoding = TABLE;
  }

  // ---- expiry times

  /** Changes the open hash to the encoding with expiry times. Every `location` becomes invalid. */
  makeTimed(): void {
    if (this.encoding === TIMED) return;
    if (this.encoding === LIST) this.toTable();
    const root = this.arena.allocate(ROOT_BYTES);
    const i32 = this.arena.i32[segmentOf(root)];
    const w = wordIndex(root);
    i32[w] = this.root;
    i32[w + WORD_HEAP] = this.fields.heap.create();
    i32[w + WORD_POSITION] = -1;
    i32[w + 3] = 0;
    this.root = root;
    this.encoding = TIMED;
  }

  /**
   * Converts the open hash, which must have no field expiry times left, to the plain table encoding. The root must not
   * be in the database's expiry heap.
   */
  makeUntimed(): void {
    const { root } = this;
    this.root = this.arena.word(root, 0) as Handle;
    this.encoding = TABLE;
    this.fields.heap.releaseAll(this.arena.word(root, WORD_HEAP));
    this.arena.release(root);
  }

  /** Returns true if the open hash has the encoding with expiry times. */
  canBeTimed(): boolean {
    return this.encoding === TIMED;
  }

  /**
   * Sets the expiry time of a field in unix ms, or removes it (NO_FIELD_EXPIRY). Requires `makeTimed`. Every `location`
   * becomes invalid.
   */
  setExpiry(location: number, expiry: number): void {
    const table = this.arena.word(this.root, 0) as Handle;
    const heap = this.arena.word(this.root, WORD_HEAP);
    if (expiry >= 0) this.fields.setExpiry(table, heap, location as Handle, expiry);
    else if (this.fields.expiryOf(location as Handle) >= 0) this.fields.clearExpiry(table, heap, location as Handle);
  }

  /** Returns the earliest expiry time of a field in unix ms, or Infinity. */
  firstExpiry(): number {
    if (this.encoding !== TIMED) return Number.POSITIVE_INFINITY;
    return this.fields.heap.firstExpiry(this.arena.word(this.root, WORD_HEAP));
  }

  /** Fills `out` with the entries of up to `max` expired fields, in any order. */
  collectLapsed(max: number, out: number[]): void {
    out.length = 0;
    if (this.encoding === TIMED) this.collectLapsedFrom(this.arena.word(this.root, WORD_HEAP), 0, max, out);
  }

  private collectLapsedFrom(heapRoot: Handle, position: number, max: number, out: number[]): void {
    const { heap } = this.fields;
    if (out.length >= max || position >= heap.count(heapRoot)) return;
    if (heap.expiryAtPosition(heapRoot, position) > this.nowMs) return;
    out.push(heap.entryAtPosition(heapRoot, position));
    for (let child = position * 4 + 1; child <= position * 4 + 4; child++) {
      this.collectLapsedFrom(heapRoot, child, max, out);
    }
  }

  // ---- cursor over the unexpired fields; valid until the next change

  rewind(): void {
    this.at = 0;
    this.begun = false;
    this.bucket.length = 0;
    this.bucketAt = 0;
    this.scanCursor = 0;
  }

  /** Moves `at` to the next field. Returns false if there is none. */
  next(): boolean {
    if (this.encoding === LIST) return this.nextInList();
    for (;;) {
      while (this.bucketAt < this.bucket.length) {
        this.at = this.bucket[this.bucketAt++];
        if (this.encoding !== TIMED || !this.isLapsed(this.at)) return true;
      }
      if (this.begun && this.scanCursor === 0) return false;
      this.begun = true;
      this.bucket.length = 0;
      this.bucketAt = 0;
      this.scanCursor = this.fields.table.scan(this.tableOf(this.root, this.encoding), this.scanCursor, this.collect);
    }
  }

  private nextInList(): boolean {
    const { list, root } = this;
    this.at = this.begun ? list.next(root, list.next(root, this.at)) : list.first(root);
    this.begun = true;
    return this.at !== 0;
  }

  private readonly collect = (entry: Handle): void => {
    this.bucket.push(entry);
  };

  /** Returns the `location` of a random field, which may have expired, or 0 if the hash is empty. */
  randomLocation(random32: () => number): number {
    const { list, root } = this;
    if (this.encoding !== LIST) return this.fields.table.randomEntry(this.tableOf(root, this.encoding), random32);
    const count = list.count(root) >> 1;
    return count === 0 ? 0 : list.seek(root, 2 * Math.floor((random32() / 2 ** 32) * count));
  }

  /**
   * Visits the fields of one bucket, including expired ones. The hash must have a table encoding. The cursor and the
   * result are those of HashTable.scan.
   */
  scan(cursor: number, visit: (location: Handle) => void): number {
    return this.fields.table.scan(this.tableOf(this.root, this.encoding), cursor, visit);
  }
}
