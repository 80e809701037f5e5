/**
 * The layout of an entry: the arena block of one key. The hash table finds it by its key bytes.
 *
 *   word 0  hash of the key
 *   word 1  bits 0..23 key bytes | 24..27 type | 28 HAS_EXPIRY | 29 RAW | 30 LARGE
 *   word 2  string: bytes of the value; other types: handle of the structure
 *   word 3  bits 0..23 usage (key-usage.ts) | 24..31 encoding of a structure
 *   words 4..6 (only with HAS_EXPIRY)  expiry time in unix ms, low and high word; position in the expiry heap
 *   the key from byte 16 (28 with an expiry time); then the value, unaligned
 *   LARGE: after the key, on the next multiple of 4, the handle of the block with the value
 *
 * Invariant 1: only the thread that holds the shard's latch writes to a block.
 * Invariant 2: the expiry heap has exactly the entries with HAS_EXPIRY, each at the position in its word 6.
 */
export const WORD_HASH = 0;
export const WORD_META = 1;
export const WORD_VALUE = 2;
export const WORD_CLOCK = 3;
export const WORD_EXPIRY_LOW = 4;
export const WORD_EXPIRY_HIGH = 5;
export const WORD_HEAP_POSITION = 6;

export const KEY_BYTES_MASK = 0xffffff;
/** The longest key, in bytes. */
export const MAX_KEY_BYTES = 0xfffffe;
export const TYPE_SHIFT = 24;
export const TYPE_MASK = 15;
export const HAS_EXPIRY = 1 << 28;
/** APPEND, SETRANGE or SETBIT changed the string: OBJECT ENCODING returns raw. */
export const RAW = 1 << 29;
export const LARGE = 1 << 30;

export const HEADER_BYTES = 16;
export const HEADER_BYTES_WITH_EXPIRY = 28;
/** Longer string values have a separate block, so that RENAME, EXPIRE and growth do not copy them. */
export const MAX_EMBEDDED_BYTES = 4096;
/** Longer copies are made outside the latch where possible (rule "nothing fails under a latch"). */
export const MAX_LATCHED_COPY_BYTES = 64 * 1024;

export const CLOCK_MASK = 0xffffff;
export const ENCODING_SHIFT = 24;

/** Value types, with the numbers of Redis. */
export const TYPE_STRING = 0;
export const TYPE_LIST = 1;
export const TYPE_SET = 2;
export const TYPE_SORTED_SET = 3;
export const TYPE_HASH = 4;
export const TYPE_STREAM = 6;

/** The expiry time of a key that does not expire. */
export const NO_EXPIRY = -1;
/** The latest expiry time that a key can have, in unix ms. A later one is lowered to it: a double would round it, even beyond 64 bits. */
export const MAX_EXPIRY_MS = Number.MAX_SAFE_INTEGER;
/** Pass this as the expiry time to keep that of the overwritten entry. */
export const KEEP_EXPIRY = -2;
