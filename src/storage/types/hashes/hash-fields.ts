/**
 * The fields of a large hash: a table finds them by name, a heap orders those that have an expiry time.
 *
 *   entry   | hash | bits 0..23 field bytes, 28 HAS_EXPIRY, 30 LARGE | value bytes | field from byte 12, then the value |
 *   with an expiry time   words 3..5 are its low and high half (unix ms) and the position in the heap; the field begins
 *                         at byte 24
 *   LARGE   after the field, on the next multiple of 4, the handle of the block with the value
 *
 * Everything runs under the shard's latch, except reads of pinned blocks.
 *
 * Invariant 1: the heap has exactly the entries with HAS_EXPIRY, each at the position in its word 5.
 * Invariant 2: except for `moveEntry`, a method that moves an entry updates table and heap, and returns the new handle.
 */

import { copyInto } from '../../../../native-free-shm/bytes.ts';
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { byteIndex, type Handle, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import type { BlockMover } from '../../../../native-free-shm/tables/block-mover.ts';
import { ExpiryHeap } from '../../../../native-free-shm/tables/expiry-heap.ts';
import type { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import { HashTable } from '../../../../native-free-shm/tables/hash-table.ts';
import { copyBlock } from '../../../../native-free-shm/tables/table-copy.ts';

const TWO_32 = 4294967296;
export const WORD_META = 1;
export const WORD_VALUE = 2;
export const WORD_EXPIRY_LOW = 3;
export const WORD_EXPIRY_HIGH = 4;
const WORD_POSITION = 5;
export const FIELD_BYTES_MASK = 0xffffff;
export const HAS_EXPIRY = 1 << 28;
export const LARGE = 1 << 30;
export const FIELD_AT = 12;
export const TIMED_FIELD_AT = 24;
/** Longer values have a separate block, so that setting an expiry time does not copy them. */
export const MAX_EMBEDDED_BYTES = 4096;

/** The longest field, in bytes. */
export const MAX_FIELD_BYTES = 0xfffffe;
/** Stands for the expiry time of a field that has none. */
export const NO_FIELD_EXPIRY = -1;

/**
 * Operates on any large hash of one arena; a hash is identified by the roots of its table and heap. The registers point
 * into the arena.
 */
export class HashFields {
  readonly table: HashTable;
  readonly heap: ExpiryHeap;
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
  /** If not null, called after this thread has given an expiry time to a field that had none. */
  onExpiry: (() => void) | null = null;
  private readonly arena: Arena;
  private readonly hasher: HalfSipHash;
  /** Hash of the field in the last call of `find`. */
  private hash = 0;

  constructor(arena: Arena, hasher: HalfSipHash) {
    this.arena = arena;
    this.hasher = hasher;
    this.table = new HashTable(arena, FIELD_AT, TIMED_FIELD_AT);
    this.heap = new ExpiryHeap(arena, WORD_POSITION);
    this.fBuf = this.vBuf = arena.buf[0];
    this.fView = this.vView = arena.view[0];
  }

  // ---- reading

  /** Returns the entry of a field, or 0. */
  find(table: Handle, buf: Buffer, start: number, end: number): Handle {
    this.hash = this.hasher.hash(buf, start, end);
    return this.table.find(table, this.hash, buf, start, end);
  }

  /** Returns the expiry time in unix ms, or NO_FIELD_EXPIRY. */
  expiryOf(entry: Handle): number {
    const i32 = this.arena.i32[segmentOf(entry)];
    const w = wordIndex(entry);
    if ((i32[w + WORD_META] & HAS_EXPIRY) === 0) return NO_FIELD_EXPIRY;
    return i32[w + WORD_EXPIRY_HIGH] * TWO_32 + (i32[w + WORD_EXPIRY_LOW] >>> 0);
  }

  /** Returns the position in the heap of an entry that has an expiry time. */
  heapPosition(entry: Handle): number {
    return this.arena.i32[segmentOf(entry)][wordIndex(entry) + WORD_POSITION];
  }

  loadField(entry: Handle): void {
    const segment = segmentOf(entry);
    const base = byteIndex(entry);
    const meta = this.arena.i32[segment][(base >> 2) + WORD_META];
    this.fBuf = this.arena.buf[segment];
    this.fView = this.arena.view[segment];
    this.fStart = base + ((meta & HAS_EXPIRY) !== 0 ? TIMED_FIELD_AT : FIELD_AT);
    this.fEnd = this.fStart + (meta & FIELD_BYTES_MASK);
  }

  loadValue(entry: Handle): void {
    let segment = segmentOf(entry);
    const base = byteIndex(entry);
    const i32 = this.arena.i32[segment];
    const meta = i32[(base >> 2) + WORD_META];
    let at = base + ((meta & HAS_EXPIRY) !== 0 ? TIMED_FIELD_AT : FIELD_AT) + (meta & FIELD_BYTES_MASK);
    this.block = 0;
    if ((meta & LARGE) !== 0) {
      const block = (this.block = i32[(at + 3) >> 2] as Handle);
      segment = segmentOf(block);
      at = byteIndex(block);
    }
    this.vBuf = this.arena.buf[segment];
    this.vView = this.arena.view[segment];
    this.vStart = at;
    this.vEnd = at + i32[(base >> 2) + WORD_VALUE];
  }

  // ---- changing

  /**
   * Adds the field that the last `find` did not find, without an expiry time. `given` is a private block
   * (Arena.allocatePrivate) that already has the value, or 0.
   */
  insertMissing(
    table: Handle,
    fBuf: Buffer,
    fStart: number,
    fEnd: number,
    vBuf: Buffer,
    vStart: number,
    vEnd: number,
    given: Handle,
  ): Handle {
    const entry = this.newEntry(this.hash, fBuf, fStart, fEnd, vBuf, vStart, vEnd, NO_FIELD_EXPIRY, given);
    this.table.insert(table, this.hash, entry);
    return entry;
  }

  /**
   * Changes the value of a field, and removes its expiry time unless `keepsExpiry` is set. `heap` is 0 if no field of
   * the hash has an expiry time. Returns the entry, which may have been reallocated.
   */
  setValue(
    table: Handle,
    heap: Handle,
    entry: Handle,
    vBuf: Buffer,
    vStart: number,
    vEnd: number,
    given: Handle,
    keepsExpiry: boolean,
  ): Handle {
    const i32 = this.arena.i32[segmentOf(entry)];
    const w = wordIndex(entry);
    const has = (i32[w + WORD_META] & HAS_EXPIRY) !== 0;
    if ((keepsExpiry || !has) && this.overwrite(entry, vBuf, vStart, vEnd, given)) return entry;
    const expiry = keepsExpiry ? this.expiryOf(entry) : NO_FIELD_EXPIRY;
    this.loadField(entry);
    const next = this.newEntry(i32[w], this.fBuf, this.fStart, this.fEnd, vBuf, vStart, vEnd, expiry, given);
    this.table.replace(table, i32[w], entry, next);
    if (expiry >= 0) this.heap.moved(heap, i32[w + WORD_POSITION], next);
    else if (has) this.heap.remove(heap, i32[w + WORD_POSITION]);
    this.releaseEntry(entry);
    return next;
  }

  /** Changes the value without moving the entry, if possible. Returns false otherwise. */
  private overwrite(entry: Handle, vBuf: Buffer, vStart: number, vEnd: number, given: Handle): boolean {
    const { arena } = this;
    const segment = segmentOf(entry);
    const base = byteIndex(entry);
    const i32 = arena.i32[segment];
    const w = base >> 2;
    const meta = i32[w + WORD_META];
    const length = vEnd - vStart;
    const at = base + ((meta & HAS_EXPIRY) !== 0 ? TIMED_FIELD_AT : FIELD_AT) + (meta & FIELD_BYTES_MASK);
    if (((meta & LARGE) !== 0) !== length > MAX_EMBEDDED_BYTES) return false;
    if ((meta & LARGE) !== 0) {
      const old = i32[(at + 3) >> 2] as Handle;
      arena.willChange(entry);
      i32[(at + 3) >> 2] = this.valueBlock(vBuf, vStart, vEnd, given);
      i32[w + WORD_VALUE] = length;
      arena.release(old);
      return true;
    }
    if (i32[w + WORD_VALUE] !== length && !arena.fits(entry, at - base + length)) return false;
    arena.willChange(entry);
    i32[w + WORD_VALUE] = length;
    copyInto(arena.buf[segment], at, vBuf, vStart, length);
    return true;
  }

  /** Sets the expiry time in unix ms; returns the entry. */
  setExpiry(table: Handle, heap: Handle, entry: Handle, expiry: number): Handle {
    const i32 = this.arena.i32[segmentOf(entry)];
    const w = wordIndex(entry);
    if ((i32[w + WORD_META] & HAS_EXPIRY) !== 0) {
      this.arena.willChange(entry);
      writeExpiry(i32, w, expiry);
      this.heap.update(heap, i32[w + WORD_POSITION], expiry);
      return entry;
    }
    const next = this.reshape(table, entry, expiry);
    this.heap.push(heap, expiry, next);
    this.onExpiry?.();
    return next;
  }

  /** Removes the expiry time, which the field must have; returns the entry. */
  clearExpiry(table: Handle, heap: Handle, entry: Handle): Handle {
    this.heap.remove(heap, this.arena.i32[segmentOf(entry)][wordIndex(entry) + WORD_POSITION]);
    return this.reshape(table, entry, NO_FIELD_EXPIRY);
  }

  /** Reallocates an entry to add or remove the header words for an expiry time. Does not update the heap. */
  private reshape(table: Handle, entry: Handle, expiry: number): Handle {
    const i32 = this.arena.i32[segmentOf(entry)];
    const hash = i32[wordIndex(entry)];
    this.loadField(entry);
    this.loadValue(entry);
    const { fBuf, fStart, fEnd, vBuf, vStart, vEnd, block } = this;
    const next = this.openEntry(hash, fBuf, fStart, fEnd, vEnd - vStart, expiry, block);
    if (block === 0) copyInto(this.vBuf, this.vStart, vBuf, vStart, vEnd - vStart);
    this.table.replace(table, hash, entry, next);
    this.arena.release(entry);
    return next;
  }

  /** Removes a field and frees it. */
  remove(table: Handle, heap: Handle, entry: Handle): void {
    const i32 = this.arena.i32[segmentOf(entry)];
    const w = wordIndex(entry);
    if ((i32[w + WORD_META] & HAS_EXPIRY) !== 0) this.heap.remove(heap, i32[w + WORD_POSITION]);
    this.table.remove(table, i32[w], entry);
    this.releaseEntry(entry);
  }

  private newEntry(
    hash: number,
    fBuf: Buffer,
    fStart: number,
    fEnd: number,
    vBuf: Buffer,
    vStart: number,
    vEnd: number,
    expiry: number,
    given: Handle,
  ): Handle {
    const length = vEnd - vStart;
    const block = length > MAX_EMBEDDED_BYTES ? this.valueBlock(vBuf, vStart, vEnd, given) : 0;
    const entry = this.openEntry(hash, fBuf, fStart, fEnd, length, expiry, block);
    if (block === 0) copyInto(this.vBuf, this.vStart, vBuf, vStart, length);
    return entry;
  }

  /** Returns the block of a LARGE value: the given private one, which is adopted, or a new one. */
  private valueBlock(vBuf: Buffer, vStart: number, vEnd: number, given: Handle): Handle {
    if (given !== 0) {
      this.arena.adopt(given);
      return given;
    }
    const block = this.arena.allocate(vEnd - vStart);
    vBuf.copy(this.arena.buf[segmentOf(block)], byteIndex(block), vStart, vEnd);
    return block;
  }

  /** Allocates an entry with header and field. If `block` is 0, the caller writes the value to vBuf at vStart. */
  private openEntry(
    hash: number,
    fBuf: Buffer,
    fStart: number,
    fEnd: number,
    length: number,
    expiry: number,
    block: Handle,
  ): Handle {
    const { arena } = this;
    const fieldBytes = fEnd - fStart;
    const header = expiry >= 0 ? TIMED_FIELD_AT : FIELD_AT;
    const entry = arena.allocate(block !== 0 ? ((header + fieldBytes + 3) & ~3) + 4 : header + fieldBytes + length);
    const segment = segmentOf(entry);
    const base = byteIndex(entry);
    const i32 = arena.i32[segment];
    const w = base >> 2;
    i32[w] = hash;
    i32[w + WORD_META] = fieldBytes | (expiry >= 0 ? HAS_EXPIRY : 0) | (block !== 0 ? LARGE : 0);
    i32[w + WORD_VALUE] = length;
    if (expiry >= 0) writeExpiry(i32, w, expiry);
    copyInto(arena.buf[segment], base + header, fBuf, fStart, fieldBytes);
    const at = base + header + fieldBytes;
    if (block !== 0) {
      i32[(at + 3) >> 2] = block;
    } else {
      this.vBuf = arena.buf[segment];
      this.vStart = at;
    }
    return entry;
  }

  /**
   * Moves an entry and the block of its value out of sparse slabs. Returns the entry, which the caller stores in the
   * table.
   */
  moveEntry(heap: Handle, old: Handle, mover: BlockMover): Handle {
    const entry = mover.move(old);
    const i32 = this.arena.i32[segmentOf(entry)];
    const w = wordIndex(entry);
    if (entry !== old && (i32[w + WORD_META] & HAS_EXPIRY) !== 0) this.heap.moved(heap, i32[w + WORD_POSITION], entry);
    if ((i32[w + WORD_META] & LARGE) !== 0) mover.moveAt(entry, largeWord(i32, w) - w);
    return entry;
  }

  /** Copies the blocks of an entry without an expiry time from arena `from`. The copy is in no table. */
  copyEntry(from: Arena, entry: Handle): Handle {
    const copy = copyBlock(from, entry, this.arena);
    const i32 = this.arena.i32[segmentOf(copy)];
    const w = wordIndex(copy);
    if ((i32[w + WORD_META] & LARGE) !== 0)
      i32[largeWord(i32, w)] = copyBlock(from, i32[largeWord(i32, w)] as Handle, this.arena);
    return copy;
  }

  /** Frees the blocks of an entry that is no longer in the table. */
  readonly releaseEntry = (entry: Handle): void => {
    const i32 = this.arena.i32[segmentOf(entry)];
    const w = wordIndex(entry);
    if ((i32[w + WORD_META] & LARGE) !== 0) this.arena.release(i32[largeWord(i32, w)] as Handle);
    this.arena.release(entry);
  };

  /** Returns the bytes of the entry's blocks. */
  entryBytes(entry: Handle): number {
    const i32 = this.arena.i32[segmentOf(entry)];
    const w = wordIndex(entry);
    const own = this.arena.blockBytes(entry);
    return (i32[w + WORD_META] & LARGE) === 0 ? own : own + this.arena.blockBytes(i32[largeWord(i32, w)] as Handle);
  }

  /**
   * Returns an upper bound of the bytes that adding fields allocates. `bytes` counts their names and values. `table` 0
   * means a new table.
   */
  growthBytes(table: Handle, fields: number, bytes: number): number {
    // Block sizes are rounded up to multiples of 16 up to 512 bytes, then in steps of an eighth, then to whole pages. A
    // large value takes two blocks.
    const blocks = fields * (TIMED_FIELD_AT + 40) + bytes * 1.25 + Math.min(fields, bytes / MAX_EMBEDDED_BYTES) * 4096;
    return Math.ceil(blocks) + this.table.growthBytes(table, fields);
  }
}

/** Returns the index of the word with the block of a LARGE value. `w` is the first word of the entry. */
function largeWord(i32: Int32Array, w: number): number {
  const meta = i32[w + WORD_META];
  const header = (meta & HAS_EXPIRY) !== 0 ? TIMED_FIELD_AT : FIELD_AT;
  return ((w << 2) + header + (meta & FIELD_BYTES_MASK) + 3) >> 2;
}

function writeExpiry(i32: Int32Array, w: number, expiry: number): void {
  i32[w + WORD_EXPIRY_HIGH] = Math.floor(expiry / TWO_32);
  i32[w + WORD_EXPIRY_LOW] = expiry >>> 0;
}
