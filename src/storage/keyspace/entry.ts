/**
 * The layout of an entry: the arena block of one key. The hash table finds it by its key bytes. Most strings have the
 * short header.
 *
 *            long header: 16 bytes, 28 with an expiry time           SHORT header: 12 bytes, 20 with an expiry time
 *   word 0   hash of the key                                         the same
 *   word 1   bits 0..23 key bytes                                    bits 0..11 value bytes | 12..22 high bits of the expiry time
 *            24..27 type | 28 HAS_EXPIRY | 29 RAW | 30 LARGE         the same, 23 compressed, and 31 SHORT
 *   word 2   bits 0..23 usage (key-usage.ts) | 24..26 encoding       bits 0..23 usage | 24..31 key bytes
 *            27..31 size class of a structure (key-sizes.ts)
 *            A string's encoding is 1 if it is compressed
 *   word 3   string: value bytes; others: handle of the structure    HAS_EXPIRY: low word of the expiry time
 *   word 4   HAS_EXPIRY: position in the expiry heap                 the same
 *   5, 6     HAS_EXPIRY: expiry time in unix ms, low and high word
 *
 * The key follows the header, and the value follows the key, unaligned. With LARGE, the handle of the block with the
 * value follows the key, on the next multiple of 4. A compressed string is stored like any other, but its value and
 * value bytes are those of its frame (string-frames.ts). It is never RAW.
 *
 * The functions here take the words of a segment (`i32`), the index of an entry's word 0 in them (`w`), and its word 1
 * (`meta`).
 *
 * Invariant 1: only the thread that holds the shard's latch writes to a block.
 * Invariant 2: the expiry heap has exactly the entries with HAS_EXPIRY, each at the position in its word 4.
 * Invariant 3: a SHORT entry is a string that is not LARGE. A string that would fit the short header may have the long
 *              one.
 */
export const WORD_HASH = 0;
export const WORD_META = 1;
export const WORD_CLOCK = 2;
export const WORD_VALUE = 3;
export const WORD_HEAP_POSITION = 4;
const WORD_EXPIRY_LOW = 5;
const WORD_EXPIRY_HIGH = 6;
const SHORT_WORD_EXPIRY_LOW = 3;

export const KEY_BYTES_MASK = 0xffffff;
/** The longest key, in bytes. */
export const MAX_KEY_BYTES = 0xfffffe;
export const TYPE_SHIFT = 24;
export const TYPE_MASK = 15;
export const HAS_EXPIRY = 1 << 28;
/** Set if APPEND, SETRANGE or SETBIT has modified the string, so that OBJECT ENCODING returns `raw`. */
export const RAW = 1 << 29;
export const LARGE = 1 << 30;
const SHORT = 1 << 31;

export const HEADER_BYTES = 16;
export const HEADER_BYTES_WITH_EXPIRY = 28;
const SHORT_HEADER_BYTES = 12;
const SHORT_HEADER_BYTES_WITH_EXPIRY = 20;
const MAX_SHORT_KEY_BYTES = 0xff;
const SHORT_KEY_SHIFT = 24;
const MAX_SHORT_VALUE_BYTES = 0xfff;
const SHORT_EXPIRY_SHIFT = 12;
const SHORT_EXPIRY_MASK = 0x7ff;
const SHORT_COMPRESSED = 1 << 23;
/** The latest expiry time that the short header can store, in unix ms (the year 2248). */
const MAX_SHORT_EXPIRY_MS = 2 ** 43 - 1;
const TWO_32 = 4294967296;
/** Longer string values have a separate block, so that RENAME, EXPIRE and growth do not copy them. */
export const MAX_EMBEDDED_BYTES = 4096;

export const CLOCK_MASK = 0xffffff;
export const ENCODING_SHIFT = 24;
export const ENCODING_MASK = 7;
export const SIZE_CLASS_SHIFT = 27;

/** Value types, with the numbers of Redis. */
export const TYPE_STRING = 0;
export const TYPE_LIST = 1;
export const TYPE_SET = 2;
export const TYPE_SORTED_SET = 3;
export const TYPE_HASH = 4;
export const TYPE_STREAM = 6;

/** The expiry time of a key that does not expire. */
export const NO_EXPIRY = -1;
/**
 * The latest expiry time that a key can have, in unix ms. Later times are clamped to it, because a double would round
 * them, possibly to a value beyond the 64-bit range.
 */
export const MAX_EXPIRY_MS = Number.MAX_SAFE_INTEGER;
/** Pass this as the expiry time to keep the expiry time of the overwritten entry. */
export const KEEP_EXPIRY = -2;

/**
 * Returns header word 1 of a new string entry, without the length bits. SHORT is set if the lengths and the expiry time
 * (unix ms, or NO_EXPIRY) fit the short header.
 */
export function stringMeta(keyBytes: number, valueBytes: number, expiry: number): number {
  const meta = (TYPE_STRING << TYPE_SHIFT) | (expiry >= 0 ? HAS_EXPIRY : 0);
  if (valueBytes > MAX_EMBEDDED_BYTES) return meta | LARGE;
  const fits = keyBytes <= MAX_SHORT_KEY_BYTES && valueBytes <= MAX_SHORT_VALUE_BYTES && expiry <= MAX_SHORT_EXPIRY_MS;
  return fits ? meta | SHORT : meta;
}

/**
 * Writes words 1 to 3 of a new entry. `meta` has no lengths yet, and `value` is the length of a string or the handle of
 * a structure.
 */
export function writeHeader(
  i32: Int32Array,
  w: number,
  meta: number,
  clock: number,
  keyBytes: number,
  value: number,
): void {
  if ((meta & SHORT) !== 0) {
    i32[w + WORD_META] = meta | value;
    i32[w + WORD_CLOCK] = clock | (keyBytes << SHORT_KEY_SHIFT);
  } else {
    i32[w + WORD_META] = meta | keyBytes;
    i32[w + WORD_CLOCK] = clock;
    i32[w + WORD_VALUE] = value;
  }
}

/** Returns the length of the header, which is the offset of the key in the entry. */
export function headerBytesOf(meta: number): number {
  if ((meta & SHORT) !== 0) return (meta & HAS_EXPIRY) !== 0 ? SHORT_HEADER_BYTES_WITH_EXPIRY : SHORT_HEADER_BYTES;
  return (meta & HAS_EXPIRY) !== 0 ? HEADER_BYTES_WITH_EXPIRY : HEADER_BYTES;
}

/** Returns the length of an entry's key in bytes, for either kind of header. */
export function keyBytesOf(i32: Int32Array, w: number, meta: number): number {
  return (meta & SHORT) !== 0 ? i32[w + WORD_CLOCK] >>> SHORT_KEY_SHIFT : meta & KEY_BYTES_MASK;
}

/** Returns the length of a string, or the handle of a structure. */
export function valueWordOf(i32: Int32Array, w: number, meta: number): number {
  return (meta & SHORT) !== 0 ? meta & MAX_SHORT_VALUE_BYTES : i32[w + WORD_VALUE];
}

/** Returns true if a string is compressed. */
export function isCompressed(i32: Int32Array, w: number, meta: number): boolean {
  return ((meta & SHORT) !== 0 ? meta & SHORT_COMPRESSED : i32[w + WORD_CLOCK] & (1 << ENCODING_SHIFT)) !== 0;
}

/** Marks a new string as compressed. */
export function markCompressed(i32: Int32Array, w: number): void {
  if ((i32[w + WORD_META] & SHORT) !== 0) i32[w + WORD_META] |= SHORT_COMPRESSED;
  else i32[w + WORD_CLOCK] |= 1 << ENCODING_SHIFT;
}

/** Returns true if an entry with this header can store a value of this length inline, after the key. */
export function canEmbed(meta: number, valueBytes: number): boolean {
  return valueBytes <= ((meta & SHORT) !== 0 ? MAX_SHORT_VALUE_BYTES : MAX_EMBEDDED_BYTES);
}

/** Stores `meta` and a new string length in the header. For an inline value, `canEmbed` must be true. */
export function writeValueBytes(i32: Int32Array, w: number, meta: number, valueBytes: number): void {
  if ((meta & SHORT) !== 0) {
    i32[w + WORD_META] = (meta & ~MAX_SHORT_VALUE_BYTES) | valueBytes;
  } else {
    i32[w + WORD_META] = meta;
    i32[w + WORD_VALUE] = valueBytes;
  }
}

/** Returns the expiry time in unix ms, or NO_EXPIRY. */
export function expiryOf(i32: Int32Array, w: number, meta: number): number {
  if ((meta & HAS_EXPIRY) === 0) return NO_EXPIRY;
  if ((meta & SHORT) === 0) return i32[w + WORD_EXPIRY_HIGH] * TWO_32 + (i32[w + WORD_EXPIRY_LOW] >>> 0);
  return ((meta >>> SHORT_EXPIRY_SHIFT) & SHORT_EXPIRY_MASK) * TWO_32 + (i32[w + SHORT_WORD_EXPIRY_LOW] >>> 0);
}

/** Returns true if the header has space for this expiry time, in unix ms. */
export function canHoldExpiry(meta: number, expiry: number): boolean {
  return (meta & HAS_EXPIRY) !== 0 && ((meta & SHORT) === 0 || expiry <= MAX_SHORT_EXPIRY_MS);
}

/** Stores an expiry time in unix ms. `canHoldExpiry` must be true. */
export function writeExpiry(i32: Int32Array, w: number, expiry: number): void {
  const meta = i32[w + WORD_META];
  const high = Math.floor(expiry / TWO_32);
  if ((meta & SHORT) !== 0) {
    i32[w + WORD_META] = (meta & ~(SHORT_EXPIRY_MASK << SHORT_EXPIRY_SHIFT)) | (high << SHORT_EXPIRY_SHIFT);
    i32[w + SHORT_WORD_EXPIRY_LOW] = expiry >>> 0;
  } else {
    i32[w + WORD_EXPIRY_HIGH] = high;
    i32[w + WORD_EXPIRY_LOW] = expiry >>> 0;
  }
}
