/** Reads an entry through a BlockView (layout: entry.ts). The decoded fields are valid while the latch is held. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { BlockView } from '../../../native-free-shm/snapshots/block-view.ts';
import { type FrameDecoder, MAX_COMPRESSED_STRING_BYTES } from '../types/compression/string-frames.ts';
import {
  CLOCK_MASK,
  ENCODING_MASK,
  ENCODING_SHIFT,
  expiryOf,
  headerBytesOf,
  isCompressed,
  keyBytesOf,
  LARGE,
  NO_EXPIRY,
  RAW,
  TYPE_MASK,
  TYPE_SHIFT,
  TYPE_STRING,
  valueWordOf,
  WORD_CLOCK,
  WORD_META,
} from './entry.ts';

/** Decodes the header and key of an entry from a BlockView, which may show a snapshot of an earlier point in time. */
export class ViewedEntry {
  keyBuf: Buffer;
  keyStart = 0;
  keyEnd = 0;
  type = 0;
  encoding = 0;
  /** The expiry time in unix ms, or NO_EXPIRY. */
  expiry = NO_EXPIRY;
  /** The usage bits (key-usage.ts). */
  clock = 0;
  /** The number of bytes that a string stores, or the root of a structure. */
  word = 0;
  protected meta = 0;
  protected readonly blocks: BlockView;
  protected isCompressed = false;
  protected readonly decoder: FrameDecoder | undefined;

  /** `decoder` is that of the keyspace's compressor. Only the bytes of compressed strings need it. */
  constructor(blocks: BlockView, decoder: FrameDecoder | undefined) {
    this.decoder = decoder;
    this.blocks = blocks;
    this.keyBuf = blocks.buf;
  }

  /** Selects entry `h`, and fills the fields. */
  entry(h: Handle): void {
    const { blocks } = this;
    blocks.open(h);
    const { i32 } = blocks;
    const w = blocks.byte >> 2;
    const meta = (this.meta = i32[w + WORD_META]);
    this.type = (meta >>> TYPE_SHIFT) & TYPE_MASK;
    this.word = valueWordOf(i32, w, meta);
    this.encoding = this.type === TYPE_STRING ? 0 : (i32[w + WORD_CLOCK] >>> ENCODING_SHIFT) & ENCODING_MASK;
    this.isCompressed = this.type === TYPE_STRING && isCompressed(i32, w, meta);
    this.clock = i32[w + WORD_CLOCK] & CLOCK_MASK;
    this.expiry = expiryOf(i32, w, meta);
    this.keyBuf = blocks.buf;
    this.keyStart = blocks.byte + headerBytesOf(meta);
    this.keyEnd = this.keyStart + keyBytesOf(i32, w, meta);
  }

  get isRaw(): boolean {
    return (this.meta & RAW) !== 0;
  }

  isExpiredAt(ms: number): boolean {
    return this.expiry !== NO_EXPIRY && this.expiry <= ms;
  }

  /**
   * Opens the block with the bytes of a string, and returns their offset in the view's buffer. Call it only once after
   * `entry`.
   */
  protected openString(): number {
    const { blocks } = this;
    if ((this.meta & LARGE) === 0) return this.keyEnd;
    blocks.open(blocks.i32[(this.keyEnd + 3) >> 2] as Handle);
    return blocks.byte;
  }

  /**
   * Returns the bytes of a string without copying them. Only bytes [from, to) of a compressed string are sure to be
   * valid, until the next one is read. Call it only once after `entry`.
   */
  stringBytes(from = 0, to = MAX_COMPRESSED_STRING_BYTES): Buffer {
    const start = this.openString();
    const { buf, view } = this.blocks;
    if (!this.isCompressed) return buf.subarray(start, start + this.word);
    const length = this.decoder!.decode(buf, view, start, start + this.word, from, to);
    return this.decoder!.buf.subarray(0, length);
  }
}
