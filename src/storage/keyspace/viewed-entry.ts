/** An entry as a view of blocks shows it (layout: entry.ts). The fields are valid while the latch is held. */
import type { BlockView } from '../../../native-free-shm/block-view.ts';
import {
  CLOCK_MASK,
  ENCODING_SHIFT,
  HAS_EXPIRY,
  HEADER_BYTES,
  HEADER_BYTES_WITH_EXPIRY,
  KEY_BYTES_MASK,
  LARGE,
  NO_EXPIRY,
  RAW,
  TYPE_MASK,
  TYPE_SHIFT,
  WORD_CLOCK,
  WORD_EXPIRY_HIGH,
  WORD_EXPIRY_LOW,
  WORD_META,
  WORD_VALUE,
} from './entry.ts';

const TWO_32 = 4294967296;

/** Decodes the header and key of an entry from a BlockView, which may show an earlier moment. */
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
  /** The length of a string in bytes, or the root of a structure. */
  word = 0;
  protected meta = 0;
  protected readonly blocks: BlockView;

  constructor(blocks: BlockView) {
    this.blocks = blocks;
    this.keyBuf = blocks.buf;
  }

  /** Selects entry `h`, and fills the fields. */
  entry(h: number): void {
    const { blocks } = this;
    blocks.open(h);
    const { i32 } = blocks;
    const w = blocks.byte >> 2;
    const meta = (this.meta = i32[w + WORD_META]);
    const has = (meta & HAS_EXPIRY) !== 0;
    this.type = (meta >>> TYPE_SHIFT) & TYPE_MASK;
    this.word = i32[w + WORD_VALUE];
    this.encoding = i32[w + WORD_CLOCK] >>> ENCODING_SHIFT;
    this.clock = i32[w + WORD_CLOCK] & CLOCK_MASK;
    this.expiry = has ? i32[w + WORD_EXPIRY_HIGH] * TWO_32 + (i32[w + WORD_EXPIRY_LOW] >>> 0) : NO_EXPIRY;
    this.keyBuf = blocks.buf;
    this.keyStart = blocks.byte + (has ? HEADER_BYTES_WITH_EXPIRY : HEADER_BYTES);
    this.keyEnd = this.keyStart + (meta & KEY_BYTES_MASK);
  }

  get isRaw(): boolean {
    return (this.meta & RAW) !== 0;
  }

  isExpiredAt(ms: number): boolean {
    return this.expiry !== NO_EXPIRY && this.expiry <= ms;
  }

  /** Opens the block with the bytes of a string, and returns their offset in the view's buffer. Call it only once after `entry`. */
  protected openString(): number {
    const { blocks } = this;
    if ((this.meta & LARGE) === 0) return this.keyEnd;
    blocks.open(blocks.i32[(this.keyEnd + 3) >> 2]);
    return blocks.byte;
  }

  /** Returns the bytes of a string without copying them. Call it only once after `entry`. */
  stringBytes(): Buffer {
    const start = this.openString();
    return this.blocks.buf.subarray(start, start + this.word);
  }
}
