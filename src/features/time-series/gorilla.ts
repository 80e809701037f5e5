/**
 * The compressed chunks of a time series: delta-of-delta timestamps and XORed values, as in Pelkonen et al., "Gorilla"
 * (VLDB 2015). The bit stream has the format that Redis saves. Bits fill each byte from its lowest bit upwards.
 *
 *   chunk       | header (CHUNK), with the first sample | for each further sample: timestamp, value |
 *   timestamp   0 if the delta is unchanged. Otherwise 1 to 6 ones, a zero unless there are six, and the signed
 *               difference of the deltas in DELTA_BITS bits
 *   value       0 if it is unchanged | 1 0 and the XOR's bits in the previous window
 *               | 1 1, leading zeros (5 bits), length - 1 (6 bits), and the XOR's bits in that new window
 *
 * Invariant: the bits of a chunk depend only on its samples, so a chunk is the same after a save and a load.
 */

/** Byte offsets in the header. The fields before `count` are doubles, and the others 32-bit integers. */
export const CHUNK = {
  firstTimestamp: 0,
  firstValue: 8,
  lastTimestamp: 16,
  lastValue: 24,
  lastDelta: 32,
  /** The value before the last. With `previousWindow` and `valueBit`, it lets `replaceLastValue` rewind the encoder. */
  previousValue: 40,
  count: 48,
  bits: 52,
  /** The number of leading zeros of the XOR window, and from bit 8 the number of trailing zeros. */
  window: 56,
  previousWindow: 60,
  valueBit: 64,
} as const;
export const CHUNK_HEADER_BYTES = 72;
/** The longest bit stream of a chunk, in bytes. It bounds the work of inserting a sample out of order. */
export const MAX_STREAM_BYTES = 4096 - CHUNK_HEADER_BYTES;
/** A sample takes at least two bits. */
export const MAX_CHUNK_SAMPLES = 4 * MAX_STREAM_BYTES;
export const MAX_SAMPLE_BITS = 6 + 64 + 13 + 64;
/** The window of a chunk in which no value has changed yet. No XOR fits into it. */
export const EMPTY_WINDOW = 32 | (32 << 8);

const DELTA_BITS = [0, 5, 8, 11, 15, 32, 64];
const DELTA_LIMITS = DELTA_BITS.map((bits) => 2 ** (bits - 1));
const LONGEST_DELTA = DELTA_BITS.length - 1;
const WINDOW_HEADER_BITS = 11;
const TWO_32 = 2 ** 32;
const NAN_HIGH_WORD = 0x7ff80000;

/** One sample. Timestamps are integers from 0 to 2^53 - 1. */
export interface Sample {
  readonly timestamp: number;
  readonly value: number;
}

const double = new Float64Array(1);
const words = new Int32Array(double.buffer);

/** Stores the bits of `value` in `words`. All NaNs get the same bits, because JavaScript need not preserve them. */
function splitBits(value: number): void {
  if (Number.isNaN(value)) words.set([0, NAN_HIGH_WORD]);
  else double[0] = value;
}

/** Returns the 64 bits of a value. */
export function bitsOf(value: number): bigint {
  splitBits(value);
  return (BigInt(words[1] >>> 0) << 32n) | BigInt(words[0] >>> 0);
}

const trailingZeros = (word: number): number => 31 - Math.clz32(word & -word);

/**
 * Writes the lowest `count` bits of `value` (1 to 32) at position `bit` of the chunk at `at`, and zeroes the rest of
 * the last word. Returns the next position.
 */
function writeBits(view: DataView, at: number, bit: number, value: number, count: number): number {
  const word = at + CHUNK_HEADER_BYTES + 4 * (bit >>> 5);
  const shift = bit & 31;
  const masked = value & (-1 >>> (32 - count));
  view.setInt32(word, (view.getInt32(word, true) & ~(-1 << shift)) | (masked << shift), true);
  if (shift + count > 32) view.setInt32(word + 4, masked >>> (32 - shift), true);
  return bit + count;
}

function writeDelta(view: DataView, at: number, bit: number, difference: number): number {
  if (difference === 0) return writeBits(view, at, bit, 0, 1);
  let ones = 1;
  while (difference < -DELTA_LIMITS[ones] || difference >= DELTA_LIMITS[ones]) ones++;
  bit = writeBits(view, at, bit, (1 << ones) - 1, Math.min(ones + 1, LONGEST_DELTA));
  bit = writeBits(view, at, bit, difference | 0, Math.min(DELTA_BITS[ones], 32));
  return ones === LONGEST_DELTA ? writeBits(view, at, bit, Math.floor(difference / TWO_32), 32) : bit;
}

/** Encodes the last value of a chunk, starting from the state that the header has saved for it. */
function writeValue(view: DataView, at: number, value: number): void {
  splitBits(view.getFloat64(at + CHUNK.previousValue, true));
  let low = words[0];
  let high = words[1];
  splitBits(value);
  low ^= words[0];
  high ^= words[1];
  let window = view.getInt32(at + CHUNK.previousWindow, true);
  let bit = view.getInt32(at + CHUNK.valueBit, true);
  if ((low | high) === 0) bit = writeBits(view, at, bit, 0, 1);
  else {
    const leading = Math.min(Math.clz32(high), 31);
    const trailing = low === 0 ? 32 + trailingZeros(high) : trailingZeros(low);
    const spareLeading = leading - (window & 255);
    const spareTrailing = trailing - (window >> 8);
    if (spareLeading >= 0 && spareTrailing >= 0 && spareLeading + spareTrailing <= WINDOW_HEADER_BITS)
      bit = writeBits(view, at, bit, 0b01, 2);
    else {
      window = leading | (trailing << 8);
      bit = writeBits(view, at, bit, 0b11 | (leading << 2) | ((63 - leading - trailing) << 7), 2 + WINDOW_HEADER_BITS);
    }
    const shift = window >> 8;
    const length = 64 - (window & 255) - shift;
    const first = shift >= 32 ? high >>> shift : shift === 0 ? low : (low >>> shift) | (high << -shift);
    bit = writeBits(view, at, bit, first, Math.min(length, 32));
    if (length > 32) bit = writeBits(view, at, bit, high >>> shift, length - 32);
  }
  view.setInt32(at + CHUNK.window, window, true);
  view.setInt32(at + CHUNK.bits, bit, true);
  view.setFloat64(at + CHUNK.lastValue, value, true);
}

/** Writes the header of a chunk with one sample at byte `at`. */
export function startChunk(view: DataView, at: number, timestamp: number, value: number): void {
  view.setFloat64(at + CHUNK.firstTimestamp, timestamp, true);
  view.setFloat64(at + CHUNK.lastTimestamp, timestamp, true);
  view.setFloat64(at + CHUNK.lastDelta, 0, true);
  view.setInt32(at + CHUNK.count, 1, true);
  view.setInt32(at + CHUNK.bits, 0, true);
  view.setInt32(at + CHUNK.window, EMPTY_WINDOW, true);
  replaceLastValue(view, at, value);
}

/** Appends a sample that is later than the chunk's last. The chunk must have room for MAX_SAMPLE_BITS. */
export function appendSample(view: DataView, at: number, timestamp: number, value: number): void {
  const delta = timestamp - view.getFloat64(at + CHUNK.lastTimestamp, true);
  const difference = delta - view.getFloat64(at + CHUNK.lastDelta, true);
  view.setInt32(at + CHUNK.valueBit, writeDelta(view, at, view.getInt32(at + CHUNK.bits, true), difference), true);
  view.setFloat64(at + CHUNK.lastTimestamp, timestamp, true);
  view.setFloat64(at + CHUNK.lastDelta, delta, true);
  view.setFloat64(at + CHUNK.previousValue, view.getFloat64(at + CHUNK.lastValue, true), true);
  view.setInt32(at + CHUNK.previousWindow, view.getInt32(at + CHUNK.window, true), true);
  view.setInt32(at + CHUNK.count, view.getInt32(at + CHUNK.count, true) + 1, true);
  writeValue(view, at, value);
}

/** Replaces the value of the last sample in constant time. The chunk must have the room that `appendSample` needed. */
export function replaceLastValue(view: DataView, at: number, value: number): void {
  if (view.getInt32(at + CHUNK.count, true) > 1) return writeValue(view, at, value);
  view.setFloat64(at + CHUNK.firstValue, value, true);
  view.setFloat64(at + CHUNK.lastValue, value, true);
}

/** Returns true if any further sample fits into a bit stream of `streamBytes` bytes. */
export function hasRoom(view: DataView, at: number, streamBytes: number): boolean {
  return view.getInt32(at + CHUNK.bits, true) + MAX_SAMPLE_BITS <= 8 * streamBytes;
}

/** Returns the size of the header and the bit stream in bytes, after `moreBits` bits, rounded up to whole words. */
export function chunkBytes(view: DataView, at: number, moreBits = 0): number {
  return CHUNK_HEADER_BYTES + 4 * ((view.getInt32(at + CHUNK.bits, true) + moreBits + 31) >>> 5);
}

/** Decodes the samples of one chunk in ascending order. Call `open`, and then `next` until it returns false. */
export class ChunkReader implements Sample {
  timestamp = 0;
  value = 0;
  /** The number of bits that have been read. */
  bit = 0;
  private view!: DataView;
  private streamAt = 0;
  private count = 0;
  private index = 0;
  private delta = 0;
  private low = 0;
  private high = 0;
  private length = 0;
  private shift = 0;

  open(view: DataView, at: number): void {
    const timestamp = view.getFloat64(at + CHUNK.firstTimestamp, true);
    const value = view.getFloat64(at + CHUNK.firstValue, true);
    splitBits(value);
    this.openStream(
      view,
      at + CHUNK_HEADER_BYTES,
      view.getInt32(at + CHUNK.count, true),
      timestamp,
      words[0],
      words[1],
    );
  }

  /**
   * Opens a bit stream without a header. `low` and `high` are the words of the first value. Any bits decode to some
   * samples, and `next` reads at most MAX_SAMPLE_BITS and one more word.
   */
  openStream(view: DataView, streamAt: number, count: number, timestamp: number, low: number, high: number): void {
    this.view = view;
    this.streamAt = streamAt;
    this.count = count;
    this.timestamp = timestamp;
    this.low = low;
    this.high = high;
    this.index = this.bit = this.delta = this.length = this.shift = 0;
  }

  /** Moves to the next sample. Returns false after the last. */
  next(): boolean {
    if (this.index === this.count) return false;
    if (this.index++ > 0) {
      if (this.read(1) !== 0) this.delta += this.readDifference();
      this.timestamp += this.delta;
      if (this.read(1) === 0) return true;
      this.readXor();
    }
    words[0] = this.low;
    words[1] = this.high;
    this.value = double[0];
    return true;
  }

  private readDifference(): number {
    let ones = 1;
    while (ones < LONGEST_DELTA && this.read(1) !== 0) ones++;
    if (ones === LONGEST_DELTA) return (this.read(32) >>> 0) + this.read(32) * TWO_32;
    const bits = DELTA_BITS[ones];
    return (this.read(bits) << (32 - bits)) >> (32 - bits);
  }

  private readXor(): void {
    if (this.read(1) !== 0) {
      const header = this.read(WINDOW_HEADER_BITS);
      this.length = (header >> 5) + 1;
      this.shift = 64 - (header & 31) - this.length;
    }
    const { length, shift } = this;
    const first = this.read(Math.min(length, 32));
    const second = length > 32 ? this.read(length - 32) : 0;
    if (shift < 32) this.low ^= first << shift;
    this.high ^= shift >= 32 ? first << shift : shift === 0 ? second : (second << shift) | (first >>> -shift);
  }

  private read(count: number): number {
    const { view, bit } = this;
    const word = this.streamAt + 4 * (bit >>> 5);
    const shift = bit & 31;
    let bits = view.getInt32(word, true) >>> shift;
    if (shift + count > 32) bits |= view.getInt32(word + 4, true) << (32 - shift);
    this.bit = bit + count;
    return bits & (-1 >>> (32 - count));
  }
}
