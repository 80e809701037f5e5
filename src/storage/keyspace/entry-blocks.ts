/**
 * Creates, reads and modifies the arena blocks of entries (layout: entry.ts). This module is independent of databases:
 * keyspace.ts links entries into tables and expiry heaps.
 *
 * Byte ranges are returned in fields called registers: `value` fills the v registers (vBuf, vView, vStart, vEnd), and
 * `key` fills the k registers (kBuf, kStart, kEnd). Registers are valid until the next allocation or release. A
 * compressed string is decompressed into a buffer of the thread, which the next such string of any shard overwrites.
 */

import { copyByView, LastView, MAX_VIEW_COPY } from '../../../native-free-shm/bytes.ts';
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import { byteIndex, type Handle, segmentOf, wordIndex } from '../../../native-free-shm/memory/handle.ts';
import type { BlockMover } from '../../../native-free-shm/tables/block-mover.ts';
import type { StringCompressor } from '../types/compression/string-compressor.ts';
import {
  boundedCopy,
  isLongFrame,
  MAX_COMPRESSED_STRING_BYTES,
  stringBytesOfFrame,
  viewOf,
} from '../types/compression/string-frames.ts';
import {
  CLOCK_MASK,
  canEmbed,
  canHoldExpiry,
  ENCODING_MASK,
  ENCODING_SHIFT,
  expiryOf,
  HAS_EXPIRY,
  headerBytesOf,
  isCompressed,
  keyBytesOf,
  LARGE,
  markCompressed,
  NO_EXPIRY,
  RAW,
  SIZE_CLASS_SHIFT,
  stringMeta,
  TYPE_MASK,
  TYPE_SHIFT,
  TYPE_STRING,
  valueWordOf,
  WORD_CLOCK,
  WORD_HASH,
  WORD_META,
  WORD_VALUE,
  writeExpiry,
  writeHeader,
  writeValueBytes,
} from './entry.ts';
import { sizeClass } from './key-sizes.ts';
import { type KeyUsage, USAGE } from './key-usage.ts';
import { isInternalKey } from './own-keys.ts';

/** The maximum spare capacity, in bytes, that is allocated for a growing string. */
const MAX_SPARE_BYTES = 1 << 20;

/** One thread's access to the entries of a shard, under its latch. `h` is the handle of an entry, and must not be 0. */
export class EntryBlocks {
  readonly arena: Arena;
  /** The usage bits for a key that is accessed at the current time (KeyUsage.clockAt). */
  clock = 0;
  readonly usage: KeyUsage;
  /** Null in a private keyspace, which has no compressed strings. */
  compressor: StringCompressor | null = null;
  /** The result of `value`: the string is vBuf[vStart, vEnd). */
  vBuf: Buffer;
  /** The same bytes as vBuf. */
  vView: DataView;
  vStart = 0;
  vEnd = 0;
  /** The result of `key`: the key is kBuf[kStart, kEnd). */
  kBuf: Buffer;
  kStart = 0;
  kEnd = 0;
  private readonly views = new LastView();

  constructor(arena: Arena, usage: KeyUsage) {
    this.arena = arena;
    this.usage = usage;
    this.vBuf = arena.buf[0];
    this.vView = arena.view[0];
    this.kBuf = arena.buf[0];
  }

  protected meta(h: Handle): number {
    return this.arena.i32[segmentOf(h)][wordIndex(h) + WORD_META];
  }

  typeOf(h: Handle): number {
    return (this.meta(h) >>> TYPE_SHIFT) & TYPE_MASK;
  }

  isRaw(h: Handle): boolean {
    return (this.meta(h) & RAW) !== 0;
  }

  hashOf(h: Handle): number {
    return this.arena.i32[segmentOf(h)][wordIndex(h) + WORD_HASH];
  }

  /** Fills the k registers with the key of the entry. */
  key(h: Handle): void {
    const segment = segmentOf(h);
    const base = byteIndex(h);
    const i32 = this.arena.i32[segment];
    const meta = i32[(base >> 2) + WORD_META];
    this.kBuf = this.arena.buf[segment];
    this.kStart = base + headerBytesOf(meta);
    this.kEnd = this.kStart + keyBytesOf(i32, base >> 2, meta);
  }

  /** Returns true if the entry's key is an internal key (own-keys.ts). Does not modify the registers. */
  isInternal(h: Handle): boolean {
    const segment = segmentOf(h);
    const base = byteIndex(h);
    const i32 = this.arena.i32[segment];
    const meta = i32[(base >> 2) + WORD_META];
    const start = base + headerBytesOf(meta);
    return isInternalKey(this.arena.buf[segment], start, start + keyBytesOf(i32, base >> 2, meta));
  }

  /** Returns the expiry time in unix ms, or NO_EXPIRY. */
  expiryOf(h: Handle): number {
    const i32 = this.arena.i32[segmentOf(h)];
    const w = wordIndex(h);
    return expiryOf(i32, w, i32[w + WORD_META]);
  }

  // ---- usage bits (key-usage.ts). Neither snapshots nor undo need the old bits, so willChange is not called.

  /** Records that a command reads the value. */
  touch(h: Handle): void {
    const i32 = this.arena.i32[segmentOf(h)];
    const w = wordIndex(h) + WORD_CLOCK;
    // Usually the key was already used in the same second.
    if ((i32[w] & CLOCK_MASK) !== this.clock && this.usage.mode !== USAGE.modification) this.updateUsage(i32, w);
  }

  /** Records that a command may change the value. */
  touchWritten(h: Handle): void {
    const i32 = this.arena.i32[segmentOf(h)];
    const w = wordIndex(h) + WORD_CLOCK;
    if ((i32[w] & CLOCK_MASK) !== this.clock) this.updateUsage(i32, w);
  }

  private updateUsage(i32: Int32Array, w: number): void {
    const bits = i32[w] & CLOCK_MASK;
    const next = this.usage.mode === USAGE.frequency ? this.usage.used(bits, this.clock) : this.clock;
    i32[w] = (i32[w] & ~CLOCK_MASK) | (next & CLOCK_MASK);
  }

  /**
   * Returns the key's LFU counter: its access frequency from 0 to 255, on a logarithmic scale. Valid only under an LFU
   * policy.
   */
  frequency(h: Handle): number {
    return this.usage.frequencyOf(this.clockOf(h), this.clock);
  }

  setClock(h: Handle, clock: number): void {
    const i32 = this.arena.i32[segmentOf(h)];
    const w = wordIndex(h) + WORD_CLOCK;
    i32[w] = (i32[w] & ~CLOCK_MASK) | (clock & CLOCK_MASK);
  }

  clockOf(h: Handle): number {
    return this.arena.i32[segmentOf(h)][wordIndex(h) + WORD_CLOCK] & CLOCK_MASK;
  }

  /** Returns the whole seconds since the last use or change. It is not valid under an LFU policy. */
  idleSeconds(h: Handle): number {
    return (this.clock - this.clockOf(h)) & CLOCK_MASK;
  }

  // ---- strings

  /** Returns the length of a string value in bytes. */
  valueBytes(h: Handle): number {
    const i32 = this.arena.i32[segmentOf(h)];
    const w = wordIndex(h);
    const meta = i32[w + WORD_META];
    if (!isCompressed(i32, w, meta)) return valueWordOf(i32, w, meta);
    const block = this.frameBlock(h);
    return stringBytesOfFrame(this.arena.view[segmentOf(block)], this.frameStart(h, block));
  }

  /** Returns true if the string `h` is stored as a frame (string-frames.ts). */
  isCompressed(h: Handle): boolean {
    const i32 = this.arena.i32[segmentOf(h)];
    const w = wordIndex(h);
    return isCompressed(i32, w, i32[w + WORD_META]);
  }

  /** Returns the block that holds the frame of a compressed string. */
  protected frameBlock(h: Handle): Handle {
    return this.largeBlock(h) || h;
  }

  /** Returns the offset of the frame in the segment of its block. */
  protected frameStart(h: Handle, block: Handle): number {
    if (block !== h) return byteIndex(block);
    const meta = this.meta(h);
    return byteIndex(h) + headerBytesOf(meta) + keyBytesOf(this.arena.i32[segmentOf(h)], wordIndex(h), meta);
  }

  /** Fills the v registers with the string value of the entry. Only a RAW string may be modified through them. */
  value(h: Handle): void {
    if (this.storedValue(h)) this.decompress(0, MAX_COMPRESSED_STRING_BYTES);
  }

  /** Works like `value`, but only bytes [from, to) of the string are sure to be valid, which can take less time. */
  valuePart(h: Handle, from: number, to: number): void {
    if (this.storedValue(h)) this.decompress(from, to);
  }

  /** Works like `value`, for a caller that needs the bytes while other strings are read. */
  keptValue(h: Handle): void {
    if (!this.storedValue(h)) return;
    this.decompress(0, MAX_COMPRESSED_STRING_BYTES);
    this.vBuf = boundedCopy(this.vBuf, 0, this.vEnd);
    this.vView = viewOf(this.vBuf);
  }

  /**
   * Works like `value` and returns true, unless the string has a long frame, which should not be decompressed under the
   * latch. The v registers then hold that frame.
   */
  quickValue(h: Handle): boolean {
    if (!this.storedValue(h)) return true;
    if (isLongFrame(this.vView, this.vStart)) return false;
    this.decompress(0, MAX_COMPRESSED_STRING_BYTES);
    return true;
  }

  /** Replaces the frame in the v registers with its string. */
  private decompress(from: number, to: number): void {
    const { decoder } = this.compressor!;
    this.vEnd = decoder.decode(this.vBuf, this.vView, this.vStart, this.vEnd, from, to);
    this.vBuf = decoder.buf;
    this.vView = decoder.view;
    this.vStart = 0;
  }

  /** Fills the v registers with the bytes that the entry stores. Returns true if they are a frame. */
  storedValue(h: Handle): boolean {
    const arena = this.arena;
    const segment = segmentOf(h);
    const base = byteIndex(h);
    const i32 = arena.i32[segment];
    const meta = i32[(base >> 2) + WORD_META];
    const at = base + headerBytesOf(meta) + keyBytesOf(i32, base >> 2, meta);
    if ((meta & LARGE) === 0) {
      this.vBuf = arena.buf[segment];
      this.vView = arena.view[segment];
      this.vStart = at;
      this.vEnd = at + valueWordOf(i32, base >> 2, meta);
      return isCompressed(i32, base >> 2, meta);
    }
    const block = i32[(at + 3) >> 2] as Handle;
    this.vBuf = arena.buf[segmentOf(block)];
    this.vView = arena.view[segmentOf(block)];
    this.vStart = byteIndex(block);
    this.vEnd = this.vStart + i32[(base >> 2) + WORD_VALUE];
    return isCompressed(i32, base >> 2, meta);
  }

  /** Returns the handle of the block that holds a LARGE value, else 0. */
  largeBlock(h: Handle): Handle {
    const meta = this.meta(h);
    if ((meta & LARGE) === 0) return 0;
    return this.arena.i32[segmentOf(h)][this.largeWord(h, meta)] as Handle;
  }

  private largeWord(h: Handle, meta: number): number {
    const w = wordIndex(h);
    return w + ((headerBytesOf(meta) + keyBytesOf(this.arena.i32[segmentOf(h)], w, meta) + 3) >> 2);
  }

  /**
   * Allocates an entry of a string with `length` value bytes, which the caller writes to the v registers. `given` is
   * the block of a LARGE value, or 0 to allocate one.
   */
  protected newString(
    hash: number,
    kBuf: Buffer,
    kStart: number,
    kEnd: number,
    length: number,
    expiry: number,
    raw: boolean,
    given: Handle = 0,
  ): Handle {
    const arena = this.arena;
    const keyBytes = kEnd - kStart;
    const meta = stringMeta(keyBytes, length, expiry) | (raw ? RAW : 0);
    const header = headerBytesOf(meta);
    const large = (meta & LARGE) !== 0;
    const block = given !== 0 ? given : large ? arena.allocate(length) : 0;
    const h = arena.allocate(large ? ((header + keyBytes + 3) & ~3) + 4 : header + keyBytes + length);
    const segment = segmentOf(h);
    const base = byteIndex(h);
    const i32 = arena.i32[segment];
    const w = base >> 2;
    i32[w + WORD_HASH] = hash;
    writeHeader(i32, w, meta, this.clock & CLOCK_MASK, keyBytes, length);
    if (expiry >= 0) writeExpiry(i32, w, expiry);
    this.copyTo(kBuf, kStart, segment, base + header, keyBytes);
    const at = base + header + keyBytes;
    if (large) {
      i32[(at + 3) >> 2] = block;
      this.vBuf = arena.buf[segmentOf(block)];
      this.vView = arena.view[segmentOf(block)];
      this.vStart = byteIndex(block);
    } else {
      this.vBuf = arena.buf[segment];
      this.vView = arena.view[segment];
      this.vStart = at;
    }
    this.vEnd = this.vStart + length;
    return h;
  }

  /**
   * Reuses the block of `old` for a string of `length` bytes, which the caller then writes to the v registers. Returns
   * the old length, or -1 if the string or `expiry` does not fit, or `old` is not compressed exactly if `isFrame`. The
   * caller also sets a new expiry time.
   */
  protected overwrite(old: Handle, expiry: number, length: number, raw: boolean, isFrame = false): number {
    const arena = this.arena;
    const segment = segmentOf(old);
    const base = byteIndex(old);
    const i32 = arena.i32[segment];
    const w = base >> 2;
    const meta = i32[w + WORD_META];
    if (((meta >>> TYPE_SHIFT) & TYPE_MASK) !== TYPE_STRING || (meta & LARGE) !== 0 || !canEmbed(meta, length))
      return -1;
    if (isCompressed(i32, w, meta) !== isFrame) return -1;
    if (expiry >= 0 ? !canHoldExpiry(meta, expiry) : expiry === NO_EXPIRY && (meta & HAS_EXPIRY) !== 0) return -1;
    const at = base + headerBytesOf(meta) + keyBytesOf(i32, base >> 2, meta);
    const oldBytes = valueWordOf(i32, w, meta);
    if (oldBytes !== length && !arena.fits(old, at - base + length)) return -1;
    arena.willChange(old);
    writeValueBytes(i32, w, raw ? meta | RAW : meta & ~RAW, length);
    this.vBuf = arena.buf[segment];
    this.vView = arena.view[segment];
    this.vStart = at;
    this.vEnd = at + length;
    return oldBytes;
  }

  /** Resizes a LARGE string to a length that is also LARGE. Bytes beyond the old length are undefined. */
  protected resizeLarge(h: Handle, block: Handle, oldBytes: number, newBytes: number): void {
    const arena = this.arena;
    const i32 = arena.i32[segmentOf(h)];
    const w = wordIndex(h);
    arena.willChange(h);
    if (arena.fits(block, newBytes) && !arena.isPinned(block)) {
      arena.willChange(block);
    } else {
      // Over-allocate for a growing string, to amortize the copying over repeated APPENDs.
      const capacity = newBytes > oldBytes ? Math.min(newBytes * 2, newBytes + MAX_SPARE_BYTES) : newBytes;
      const next = arena.allocate(capacity);
      arena.buf[segmentOf(block)].copy(
        arena.buf[segmentOf(next)],
        byteIndex(next),
        byteIndex(block),
        byteIndex(block) + Math.min(oldBytes, newBytes),
      );
      i32[this.largeWord(h, i32[w + WORD_META])] = next;
      arena.release(block);
    }
    writeValueBytes(i32, w, i32[w + WORD_META] | RAW, newBytes);
  }

  // ---- values of other types

  /** Returns the root handle of a structure. */
  structure(h: Handle): Handle {
    return this.arena.i32[segmentOf(h)][wordIndex(h) + WORD_VALUE] as Handle;
  }

  /** Returns the encoding number of a structure, 0 … 7. */
  encodingOf(h: Handle): number {
    return (this.arena.i32[segmentOf(h)][wordIndex(h) + WORD_CLOCK] >>> ENCODING_SHIFT) & ENCODING_MASK;
  }

  /** Returns the size class (key-sizes.ts) of an entry of any type. */
  sizeClassOf(h: Handle): number {
    if (this.typeOf(h) === TYPE_STRING) return sizeClass(this.valueBytes(h));
    return this.arena.i32[segmentOf(h)][wordIndex(h) + WORD_CLOCK] >>> SIZE_CLASS_SHIFT;
  }

  /** Stores the root, encoding and size class of a structure in its entry. Returns the previous size class. */
  protected writeStructure(h: Handle, root: Handle, encoding: number, sizeClass: number): number {
    const i32 = this.arena.i32[segmentOf(h)];
    const w = wordIndex(h);
    const old = i32[w + WORD_CLOCK];
    const word = (old & CLOCK_MASK) | (encoding << ENCODING_SHIFT) | (sizeClass << SIZE_CLASS_SHIFT);
    if (i32[w + WORD_VALUE] === root && word === old) return sizeClass;
    this.arena.willChange(h);
    i32[w + WORD_VALUE] = root;
    i32[w + WORD_CLOCK] = word;
    return old >>> SIZE_CLASS_SHIFT;
  }

  /** Allocates an entry whose value is a structure. */
  protected newStructure(
    hash: number,
    kBuf: Buffer,
    kStart: number,
    kEnd: number,
    type: number,
    root: Handle,
    encoding: number,
    sizeClass: number,
    expiry: number,
  ): Handle {
    const keyBytes = kEnd - kStart;
    const meta = (type << TYPE_SHIFT) | (expiry >= 0 ? HAS_EXPIRY : 0);
    const header = headerBytesOf(meta);
    const h = this.arena.allocate(header + keyBytes);
    const i32 = this.arena.i32[segmentOf(h)];
    const w = wordIndex(h);
    i32[w + WORD_HASH] = hash;
    const word = (this.clock & CLOCK_MASK) | (encoding << ENCODING_SHIFT) | (sizeClass << SIZE_CLASS_SHIFT);
    writeHeader(i32, w, meta, word, keyBytes, root);
    if (expiry >= 0) writeExpiry(i32, w, expiry);
    this.copyTo(kBuf, kStart, segmentOf(h), (w << 2) + header, keyBytes);
    return h;
  }

  // ---- copies

  /** Moves the block of a LARGE string, or the root of a structure, out of a sparse slab. */
  moveValueBlock(h: Handle, mover: BlockMover): void {
    const meta = this.meta(h);
    if (this.typeOf(h) !== TYPE_STRING) mover.moveAt(h, WORD_VALUE);
    else if ((meta & LARGE) !== 0) mover.moveAt(h, this.largeWord(h, meta) - wordIndex(h));
  }

  /**
   * Allocates a shallow copy of the entry with another key and expiry time. Both entries then refer to the same LARGE
   * value or structure. Overwrites the v registers.
   */
  protected copyEntry(h: Handle, hash: number, kBuf: Buffer, kStart: number, kEnd: number, expiry: number): Handle {
    const type = this.typeOf(h);
    const next =
      type === TYPE_STRING
        ? this.copyString(h, hash, kBuf, kStart, kEnd, expiry)
        : this.newStructure(
            hash,
            kBuf,
            kStart,
            kEnd,
            type,
            this.structure(h),
            this.encodingOf(h),
            this.sizeClassOf(h),
            expiry,
          );
    this.setClock(next, this.clockOf(h));
    return next;
  }

  private copyString(h: Handle, hash: number, kBuf: Buffer, kStart: number, kEnd: number, expiry: number): Handle {
    const large = this.largeBlock(h);
    const isFrame = this.storedValue(h);
    const { vBuf, vStart, vEnd } = this;
    const next = this.newString(hash, kBuf, kStart, kEnd, vEnd - vStart, expiry, this.isRaw(h), large);
    if (large === 0) this.fillValue(vBuf, vStart, vEnd - vStart);
    if (isFrame) this.markCompressed(next);
    return next;
  }

  protected markCompressed(h: Handle): void {
    markCompressed(this.arena.i32[segmentOf(h)], wordIndex(h));
  }

  /** Copies bytes into a segment. */
  private copyTo(from: Buffer, fromStart: number, segment: number, toStart: number, length: number): void {
    if (length > MAX_VIEW_COPY) from.copy(this.arena.buf[segment], toStart, fromStart, fromStart + length);
    else copyByView(this.arena.view[segment], toStart, this.views.of(from), fromStart, length);
  }

  /** Copies bytes into the string value that the v registers point to. */
  protected fillValue(from: Buffer, fromStart: number, length: number): void {
    if (length > MAX_VIEW_COPY) from.copy(this.vBuf, this.vStart, fromStart, fromStart + length);
    else copyByView(this.vView, this.vStart, this.views.of(from), fromStart, length);
  }
}
