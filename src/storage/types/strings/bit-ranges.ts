/**
 * Counts and finds bits in ranges of bytes. Bit 0 is the most significant bit of the first byte, as in Redis bitmaps.
 */

/** The lengths of the blocks that `firstOther` skips by native comparisons: first long blocks, then short ones. */
const LONG_BLOCK_BYTES = 16384;
const SHORT_BLOCK_BYTES = 1024;
/** A loop over this many bytes costs as much as one native call. */
const LOOP_BYTES = 48;

const ZEROS = Buffer.alloc(LONG_BLOCK_BYTES);
const ALL_ONES = Buffer.alloc(LONG_BLOCK_BYTES, 0xff);

/** Counts the set bits of an int32. */
export function popcount(word: number): number {
  const pairs = (word - ((word >>> 1) & 0x55555555)) | 0;
  const nibbles = ((pairs & 0x33333333) + ((pairs >>> 2) & 0x33333333)) | 0;
  return Math.imul((nibbles + (nibbles >>> 4)) & 0x0f0f0f0f, 0x01010101) >>> 24;
}

/** Returns the carry of adding three words bit by bit: the bits that are set in at least two of them. */
function carry(a: number, b: number, c: number): number {
  return (a & b) | ((a ^ b) & c);
}

/**
 * Counts the set bits in the bytes [start, end) by the Harley-Seal method: carry-save adders sum each bit position in
 * `ones` and `twos`, so four words need only one popcount.
 */
function onesInBytes(view: DataView, start: number, end: number): number {
  let ones = 0;
  let twos = 0;
  let fourCount = 0;
  let at = start;
  for (; at <= end - 16; at += 16) {
    const a = view.getInt32(at, true);
    const b = view.getInt32(at + 4, true);
    const c = view.getInt32(at + 8, true);
    const d = view.getInt32(at + 12, true);
    const firstCarry = carry(a, b, ones);
    ones ^= a ^ b;
    const secondCarry = carry(c, d, ones);
    ones ^= c ^ d;
    fourCount += popcount(carry(firstCarry, secondCarry, twos));
    twos ^= firstCarry ^ secondCarry;
  }
  let count = 4 * fourCount + 2 * popcount(twos) + popcount(ones);
  for (; at < end; at++) count += popcount(view.getUint8(at));
  return count;
}

/** Counts the set bits among the bits `firstBit` to `lastBit` (both included, counted from byte `start`). */
export function countBits(view: DataView, start: number, firstBit: number, lastBit: number): number {
  if (firstBit > lastBit) return 0;
  const first = start + Math.floor(firstBit / 8);
  const last = start + Math.floor(lastBit / 8);
  const head = 0xff >> (firstBit & 7);
  const tail = (0xff00 >> ((lastBit & 7) + 1)) & 0xff;
  const firstByte = view.getUint8(first) & head;
  if (first === last) return popcount(firstByte & tail);
  return popcount(firstByte) + onesInBytes(view, first + 1, last) + popcount(view.getUint8(last) & tail);
}

/** Returns the start of the first block of buf[start, end) that differs from `pattern`, or `end`. */
function skipBlocks(buf: Buffer, start: number, end: number, pattern: Buffer, blockBytes: number): number {
  for (let at = start; at < end; at += blockBytes) {
    const length = Math.min(blockBytes, end - at);
    if (buf.compare(pattern, 0, length, at, at + length) !== 0) return at;
  }
  return end;
}

/** Returns the index of the first byte of buf[start, end) that is not `skipped` (0 or 255), or `end`. */
function firstOther(buf: Buffer, start: number, end: number, skipped: number): number {
  const shortEnd = Math.min(end, start + LOOP_BYTES);
  for (let i = start; i < shortEnd; i++) if (buf[i] !== skipped) return i;
  const pattern = skipped === 0 ? ZEROS : ALL_ONES;
  let at = skipBlocks(buf, shortEnd, end, pattern, LONG_BLOCK_BYTES);
  at = skipBlocks(buf, at, end, pattern, SHORT_BLOCK_BYTES);
  while (at < end && buf[at] === skipped) at++;
  return at;
}

/**
 * Returns the position of the first bit that is `bit` (0 or 1) among the bits `firstBit` to `lastBit` (both included,
 * counted from buf[start]), or -1.
 */
export function findBit(buf: Buffer, start: number, firstBit: number, lastBit: number, bit: number): number {
  if (firstBit > lastBit) return -1;
  // To find a clear bit, search for a set bit in the complement.
  const flip = bit === 1 ? 0 : 0xff;
  const first = start + Math.floor(firstBit / 8);
  const last = start + Math.floor(lastBit / 8);
  const head = (buf[first] ^ flip) & (0xff >> (firstBit & 7));
  let at = first;
  let byte = head;
  if (head === 0) {
    at = firstOther(buf, first + 1, last + 1, flip);
    if (at > last) return -1;
    byte = buf[at] ^ flip;
  }
  const position = (at - start) * 8 + Math.clz32(byte) - 24;
  return position > lastBit ? -1 : position;
}
