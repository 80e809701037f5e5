/**
 * A *frame* is the compressed form of a string. It exists only in memory, and its first byte says how to read it:
 *
 *   short   | slot of the dictionary, or 0 | length: u16 | LZ77 sequences |
 *   long    | LONG_FRAME | length: u32 | serial: f64 | end of each chunk: u32 … | chunks … |
 *
 * The length is that of the string. Each chunk is a Zstandard frame of its own, so that reading a part of a long string
 * costs at most two chunks. The serial number is unique in the server, and identifies the string in the decoder's
 * cache.
 */
import { THRESHOLDS } from '../../../thresholds.ts';
import type { DictionaryStore } from './dictionary-store.ts';
import { LZ77_SLACK_BYTES, lz77Decode, MAX_LZ77_BYTES } from './lz77.ts';
import { zstdDecode, zstdEncode } from './zstd.ts';

/** The length of the longest string that is compressed. */
export const MAX_COMPRESSED_STRING_BYTES = 2 ** 20;
export const SHORT_HEADER_BYTES = 3;
const LONG_FRAME = 255;
const SERIAL_AT = 5;
const CHUNK_ENDS_AT = 13;

/** Returns true if the frame at `at` is a long one. */
export function isLongFrame(view: DataView, at: number): boolean {
  return view.getUint8(at) === LONG_FRAME;
}

/** Returns the slot of the dictionary that the frame at `at` needs, or 0. */
export function slotOfFrame(view: DataView, at: number): number {
  return isLongFrame(view, at) ? 0 : view.getUint8(at);
}

/** Returns the length of the string in the frame at `at`. */
export function stringBytesOfFrame(view: DataView, at: number): number {
  return isLongFrame(view, at) ? view.getUint32(at + 1, true) : view.getUint16(at + 1, true);
}

/**
 * Returns the length of the string if byte `at` of `words` begins a long frame, else 0. It never throws, so the frame
 * may be changing.
 */
export function guessLongStringBytes(words: Int32Array, at: number): number {
  const shift = (at & 3) * 8;
  // A shift by 32 would shift by 0.
  const head = (words[at >> 2] >>> shift) | ((words[(at >> 2) + 1] << 1) << (31 - shift));
  return (head & 0xff) === LONG_FRAME ? head >>> 8 : 0;
}

/** Writes the header of a short frame at offset 0. */
export function writeShortHeader(view: DataView, slot: number, length: number): void {
  view.setUint8(0, slot);
  view.setUint16(1, length, true);
}

/** Returns the long frame of a string, or null if it is longer than `maxBytes`, which is less than the string. */
export function longFrameOf(bytes: Buffer, serial: number, maxBytes: number): Buffer | null {
  const chunks: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += THRESHOLDS.compressedChunkBytes)
    chunks.push(zstdEncode(bytes.subarray(at, at + THRESHOLDS.compressedChunkBytes)));
  let end = CHUNK_ENDS_AT + 4 * chunks.length;
  const frameBytes = chunks.reduce((sum, { length }) => sum + length, end);
  if (frameBytes > maxBytes) return null;
  const frame = boundedBuffer(frameBytes);
  frame[0] = LONG_FRAME;
  frame.writeUInt32LE(bytes.length, 1);
  frame.writeDoubleLE(serial, SERIAL_AT);
  for (const [i, chunk] of chunks.entries())
    frame.writeUInt32LE((end += chunk.copy(frame, end)), CHUNK_ENDS_AT + 4 * i);
  return frame;
}

function boundedBuffer(bytes: number): Buffer {
  return Buffer.allocUnsafe(Math.min(bytes, MAX_COMPRESSED_STRING_BYTES));
}

/** Copies a frame or its string. Their size is bounded, so this is never refused (rule "refuse or exit"). */
export function boundedCopy(buf: Buffer, start: number, end: number): Buffer {
  const copy = boundedBuffer(end - start);
  buf.copy(copy, 0, start, end);
  return copy;
}

/** Returns a new view of the same bytes. */
export function viewOf(bytes: Buffer): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

const NO_BYTES = Buffer.alloc(0);

/** Decompresses frames into buffers of its thread. A result is valid until the next call. */
export class FrameDecoder {
  /** The result of `decode`: the string is buf[0, length), and `view` has the same bytes. */
  buf: Buffer = NO_BYTES;
  view = viewOf(NO_BYTES);
  private readonly store: DictionaryStore;
  private short: { buf: Buffer; view: DataView } | null = null;
  private long: { buf: Buffer; view: DataView } | null = null;
  /** The serial number of the string in `long`, and the chunks of it that are there. */
  private serial = 0;
  private readonly chunks = new Set<number>();

  constructor(store: DictionaryStore) {
    this.store = store;
  }

  /**
   * Decompresses the frame source[start, end), and returns the length of its string. Only bytes [from, to) of the
   * result are sure to be valid. `view` has the same bytes as `source`. Throws if the frame is damaged.
   */
  decode(source: Buffer, view: DataView, start: number, end: number, from: number, to: number): number {
    const length = stringBytesOfFrame(view, start);
    if (isLongFrame(view, start)) {
      this.decodeChunks(source.subarray(start, end), length, from, Math.min(to, length));
      return length;
    }
    this.show((this.short ??= withView(Buffer.alloc(MAX_LZ77_BYTES + LZ77_SLACK_BYTES))));
    const slot = view.getUint8(start);
    const dictionary = slot === 0 ? null : this.store.slot(slot);
    if (!lz77Decode(view, start + SHORT_HEADER_BYTES, end, dictionary, this.view, 0, length))
      throw new Error('a compressed value is damaged');
    return length;
  }

  private show({ buf, view }: { buf: Buffer; view: DataView }): void {
    this.buf = buf;
    this.view = view;
  }

  private decodeChunks(frame: Buffer, length: number, from: number, to: number): void {
    this.show((this.long ??= withView(Buffer.alloc(MAX_COMPRESSED_STRING_BYTES))));
    const serial = frame.readDoubleLE(SERIAL_AT);
    if (serial !== this.serial) this.chunks.clear();
    this.serial = serial;
    if (from >= to) return;
    const size = THRESHOLDS.compressedChunkBytes;
    const endOf = (chunk: number): number =>
      chunk < 0 ? CHUNK_ENDS_AT + 4 * Math.ceil(length / size) : frame.readUInt32LE(CHUNK_ENDS_AT + 4 * chunk);
    for (let chunk = Math.floor(from / size); chunk * size < to; chunk++) {
      if (this.chunks.has(chunk)) continue;
      const bytes = zstdDecode(frame.subarray(endOf(chunk - 1), endOf(chunk)), Math.min(size, length - chunk * size));
      bytes.copy(this.buf, chunk * size);
      this.chunks.add(chunk);
    }
  }

  /** Overwrites the results. */
  erase(): void {
    this.short?.buf.fill(0);
    this.long?.buf.fill(0);
    this.serial = 0;
  }
}

function withView(buf: Buffer): { buf: Buffer; view: DataView } {
  return { buf, view: viewOf(buf) };
}

/** A long frame that stays unchanged without a latch: a private copy, or a pinned block. It needs no dictionary. */
export class DetachedFrame {
  private readonly decoder: FrameDecoder;
  private readonly frame: Buffer;

  constructor(decoder: FrameDecoder, frame: Buffer) {
    this.decoder = decoder;
    this.frame = frame;
  }

  /** Returns bytes [from, to) of the string, which are valid until the decoder's next call. */
  bytes(from = 0, to = MAX_COMPRESSED_STRING_BYTES): Buffer {
    const { decoder, frame } = this;
    const length = decoder.decode(frame, viewOf(frame), 0, frame.length, from, to);
    return decoder.buf.subarray(from, Math.min(to, length));
  }

  /** Works like `Buffer.copy` on the string. */
  copy(target: Buffer, at: number, from: number, to: number): number {
    return this.bytes(from, to).copy(target, at);
  }
}
