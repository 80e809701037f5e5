/**
 * XXH3 with seed 0: the 64-bit digest of DIGEST and IFDEQ, and the 128-bit hash of XADD IDMPAUTO. Clients and Redis
 * also compute them, so they must match the reference bit for bit. The loops over the input use 64-bit accumulators,
 * stored as 32-bit halves. Inputs of up to 16 bytes, and the final mixing, use bigints.
 */

const MASK = (1n << 64n) - 1n;
const TWO_32 = 4294967296;
const PRIME32_1 = 0x9e3779b1;
const PRIME32_2 = 0x85ebca77n;
const PRIME64_1 = 0x9e3779b185ebca87n;
const PRIME64_2 = 0xc2b2ae3d27d4eb4fn;
const PRIME64_3 = 0x165667b19e3779f9n;
const PRIME64_4 = 0x85ebca77c2b2ae63n;
const MIX_1 = 0x165667919e3779f9n;
const MIX_2 = 0x9fb21c651e98df25n;

/** The default secret of the specification. */
const SECRET = Buffer.from(
  'b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671fcb79e64eccc0e578825ad07dccff7221b8084674f743248ee03590e6813a264c' +
    '3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8a8fa763fe39c343ff9dcbbc7c70b4f1d8a51e04bcdb45931c89f7ec9d9787364' +
    'eac5ac8334d3ebc3c581a0fffa1363eb170ddd51b7f0da49d316552629d4689e2b16be587d47a1fc8ff8b8d17ad031ce45cb3a8f95160428afd7fbcabb4b407e',
  'hex',
);

const MAX_SHORT_BYTES = 240;
const STRIPE_BYTES = 64;
const STRIPES_PER_BLOCK = 16;
/** The offsets in the secret of the keys for the last stripe, for a block's end and for the result. */
const LAST_KEY = SECRET.length - STRIPE_BYTES - 7;
const BLOCK_KEY = SECRET.length - STRIPE_BYTES;
const RESULT_KEY = 11;
const HIGH_RESULT_KEY = BLOCK_KEY - RESULT_KEY;

const SECRET_VIEW = new DataView(SECRET.buffer, SECRET.byteOffset, SECRET.length);

/** Returns the 64-bit word at a byte of the secret. */
const secret = (at: number): bigint => SECRET_VIEW.getBigUint64(at, true);

/** Returns the XOR of the high and low halves of the 128-bit product (XXH3_mul128_fold64). */
function foldedProduct(a: bigint, b: bigint): bigint {
  const product = a * b;
  return (product & MASK) ^ (product >> 64n);
}

function avalanche(hash: bigint): bigint {
  const mixed = ((hash ^ (hash >> 37n)) * MIX_1) & MASK;
  return mixed ^ (mixed >> 32n);
}

/** The final mix of XXH64 (XXH64_avalanche), which XXH3 uses for inputs of up to three bytes. */
function xxh64Avalanche(hash: bigint): bigint {
  let mixed = ((hash ^ (hash >> 33n)) * PRIME64_2) & MASK;
  mixed = ((mixed ^ (mixed >> 29n)) * PRIME64_3) & MASK;
  return mixed ^ (mixed >> 32n);
}

/** Rotates a 64-bit word to the left. */
export const rotated = (value: bigint, bits: bigint): bigint => ((value << bits) | (value >> (64n - bits))) & MASK;

function swapped(value: bigint): bigint {
  let result = 0n;
  for (let i = 0n; i < 64n; i += 8n) result = (result << 8n) | ((value >> i) & 0xffn);
  return result;
}

/** Hashes up to 16 bytes. */
function hashTiny(view: DataView): bigint {
  const length = view.byteLength;
  if (length > 8) {
    const low = view.getBigUint64(0, true) ^ secret(24) ^ secret(32);
    const high = view.getBigUint64(length - 8, true) ^ secret(40) ^ secret(48);
    return avalanche((BigInt(length) + swapped(low) + high + foldedProduct(low, high)) & MASK);
  }
  if (length >= 4) {
    const value = BigInt(view.getUint32(length - 4, true)) | (BigInt(view.getUint32(0, true)) << 32n);
    let hash = value ^ secret(8) ^ secret(16);
    hash = ((hash ^ rotated(hash, 49n) ^ rotated(hash, 24n)) * MIX_2) & MASK;
    hash = ((hash ^ ((hash >> 35n) + BigInt(length))) * MIX_2) & MASK;
    return hash ^ (hash >> 28n);
  }
  if (length === 0) return xxh64Avalanche(secret(56) ^ secret(64));
  const [first, middle, last] = [view.getUint8(0), view.getUint8(length >> 1), view.getUint8(length - 1)];
  const value = (first << 16) | (middle << 24) | last | (length << 8);
  return xxh64Avalanche(BigInt((value ^ SECRET.readUInt32LE(0) ^ SECRET.readUInt32LE(4)) >>> 0));
}

// ---- accumulators

const SECRET_WORDS = new Int32Array(SECRET.length);
/** Precompute the 32-bit word that starts at each byte offset of the secret. */
for (let at = 0; at + 4 <= SECRET.length; at++) SECRET_WORDS[at] = SECRET.readInt32LE(at);

/** The eight accumulators, as 32-bit halves. */
const low = new Int32Array(8);
const high = new Int32Array(8);

function add(i: number, lowPart: number, highPart: number): void {
  const sum = (low[i] + lowPart) | 0;
  // There is a carry if the sum is less than one of its terms, both unsigned.
  high[i] = (high[i] + highPart + (sum >>> 0 < lowPart >>> 0 ? 1 : 0)) | 0;
  low[i] = sum;
}

/** Returns the upper half of the 64-bit product of two unsigned numbers. */
function highProduct(a: number, b: number): number {
  const a0 = a & 0xffff;
  const a1 = a >>> 16;
  const b0 = b & 0xffff;
  const b1 = b >>> 16;
  const crossed = Math.imul(a1, b0);
  const other = Math.imul(a0, b1);
  const middle = (Math.imul(a0, b0) >>> 16) + (crossed & 0xffff) + (other & 0xffff);
  return (Math.imul(a1, b1) + (crossed >>> 16) + (other >>> 16) + (middle >>> 16)) | 0;
}

const sumAt = (i: number): bigint => (BigInt(high[i] >>> 0) << 32n) | BigInt(low[i] >>> 0);

// ---- 17 to 240 bytes

/** Adds the folded product of 16 bytes of the input, keyed with 16 bytes of the secret, to accumulator 0. */
function mix16(view: DataView, at: number, key: number): void {
  const a0 = view.getInt32(at, true) ^ SECRET_WORDS[key];
  const a1 = view.getInt32(at + 4, true) ^ SECRET_WORDS[key + 4];
  const b0 = view.getInt32(at + 8, true) ^ SECRET_WORDS[key + 8];
  const b1 = view.getInt32(at + 12, true) ^ SECRET_WORDS[key + 12];
  // The second and third words of the 128-bit product, each with its carry.
  const second = (highProduct(a0, b0) >>> 0) + (Math.imul(a0, b1) >>> 0) + (Math.imul(a1, b0) >>> 0);
  const crossed = (highProduct(a0, b1) >>> 0) + (highProduct(a1, b0) >>> 0);
  const third = crossed + (Math.imul(a1, b1) >>> 0) + Math.floor(second / TWO_32);
  add(0, Math.imul(a0, b0) ^ third, second ^ (highProduct(a1, b1) + Math.floor(third / TWO_32)));
}

/** Returns the sum that the calls of `mix16` in `mix` add up to. */
function sumOf(mix: () => void): bigint {
  low[0] = high[0] = 0;
  mix();
  return sumAt(0);
}

function hashShort(view: DataView): bigint {
  const length = view.byteLength;
  const first = sumOf(() => {
    if (length > 128) for (let at = 0; at < 128; at += 16) mix16(view, at, at);
    // Mix pairs from both ends inwards.
    else
      for (let at = 0; 2 * at < length; at += 16) {
        mix16(view, at, 2 * at);
        mix16(view, length - at - 16, 2 * at + 16);
      }
  });
  const hash = avalanche((BigInt(length) * PRIME64_1 + first) & MASK);
  if (length <= 128) return hash;
  const rest = sumOf(() => {
    for (let at = 128; at + 16 <= length; at += 16) mix16(view, at, at - 128 + 3);
    mix16(view, length - 16, 119);
  });
  return avalanche((hash + rest) & MASK);
}

// ---- more than 240 bytes

const START_LOW = Int32Array.of(
  ...[0xc2b2ae3d, 0x85ebca87, 0x27d4eb4f, 0x9e3779f9],
  ...[0xc2b2ae63, 0x85ebca77, 0x165667c5, 0x9e3779b1],
);
const START_HIGH = Int32Array.of(0, 0x9e3779b1, 0xc2b2ae3d, 0x165667b1, 0x85ebca77, 0, 0x27d4eb2f, 0);

function addStripe(view: DataView, at: number, key: number): void {
  for (let i = 0; i < 8; i++, at += 8, key += 8) {
    const valueLow = view.getInt32(at, true);
    const valueHigh = view.getInt32(at + 4, true);
    const a = valueLow ^ SECRET_WORDS[key];
    const b = valueHigh ^ SECRET_WORDS[key + 4];
    add(i ^ 1, valueLow, valueHigh);
    add(i, Math.imul(a, b), highProduct(a, b));
  }
}

/** Scrambles the accumulators at the end of a block. */
function scramble(): void {
  for (let i = 0, key = BLOCK_KEY; i < 8; i++, key += 8) {
    const mixedLow = low[i] ^ (high[i] >>> 15) ^ SECRET_WORDS[key];
    const mixedHigh = high[i] ^ SECRET_WORDS[key + 4];
    low[i] = Math.imul(mixedLow, PRIME32_1);
    high[i] = (highProduct(mixedLow, PRIME32_1) + Math.imul(mixedHigh, PRIME32_1)) | 0;
  }
}

function accumulate(view: DataView): void {
  const length = view.byteLength;
  low.set(START_LOW);
  high.set(START_HIGH);
  const stripes = Math.floor((length - 1) / STRIPE_BYTES);
  for (let i = 0, inBlock = 0; i < stripes; i++) {
    addStripe(view, i * STRIPE_BYTES, inBlock * 8);
    if (++inBlock < STRIPES_PER_BLOCK) continue;
    scramble();
    inBlock = 0;
  }
  addStripe(view, length - STRIPE_BYTES, LAST_KEY);
}

/** Merges the accumulators into `hash`, with the secret from byte `firstKey` on. */
function merge(hash: bigint, firstKey: number): bigint {
  for (let i = 0; i < 8; i += 2) {
    const key = firstKey + i * 8;
    hash += foldedProduct(sumAt(i) ^ secret(key), sumAt(i + 1) ^ secret(key + 8));
  }
  return avalanche(hash & MASK);
}

function hashLong(view: DataView): bigint {
  accumulate(view);
  return merge(BigInt(view.byteLength) * PRIME64_1, RESULT_KEY);
}

/** Returns the digest of bytes[start, end), as 16 lower-case hexadecimal digits. */
export function digestText(bytes: Uint8Array, start: number, end: number): string {
  const length = end - start;
  const hash = length <= 16 ? hashTiny : length <= MAX_SHORT_BYTES ? hashShort : hashLong;
  const view = new DataView(bytes.buffer, bytes.byteOffset + start, length);
  return hash(view).toString(16).padStart(16, '0');
}

// ---- 128 bits

type Halves = [low: bigint, high: bigint];

/** Hashes 4 to 16 bytes. */
function hashTiny128(view: DataView): Halves {
  const length = view.byteLength;
  if (length <= 8) {
    const value = BigInt(view.getUint32(0, true)) | (BigInt(view.getUint32(length - 4, true)) << 32n);
    const product = (value ^ secret(16) ^ secret(24)) * (PRIME64_1 + BigInt(4 * length));
    const upper = ((product >> 64n) + (product << 1n)) & MASK;
    let lower = (product & MASK) ^ (upper >> 3n);
    lower = ((lower ^ (lower >> 35n)) * MIX_2) & MASK;
    return [lower ^ (lower >> 28n), avalanche(upper)];
  }
  const last = view.getBigUint64(length - 8, true);
  const product = (view.getBigUint64(0, true) ^ last ^ secret(32) ^ secret(40)) * PRIME64_1;
  const keyed = last ^ secret(48) ^ secret(56);
  const upper = ((product >> 64n) + keyed + (keyed & 0xffffffffn) * (PRIME32_2 - 1n)) & MASK;
  const lower = ((product + (BigInt(length - 1) << 54n)) & MASK) ^ swapped(upper);
  const mixed = ((upper << 64n) | lower) * PRIME64_2;
  return [avalanche(mixed & MASK), avalanche((mixed >> 64n) & MASK)];
}

/** Hashes 17 to 240 bytes. */
function hashShort128(view: DataView): Halves {
  const length = view.byteLength;
  let [lower, upper] = [BigInt(length) * PRIME64_1, 0n];
  const sum16 = (at: number): bigint => view.getBigUint64(at, true) + view.getBigUint64(at + 8, true);
  const mix32 = (first: number, second: number, key: number): void => {
    lower = ((lower + sumOf(() => mix16(view, first, key))) ^ sum16(second)) & MASK;
    upper = ((upper + sumOf(() => mix16(view, second, key + 16))) ^ sum16(first)) & MASK;
  };
  if (length <= 128) {
    // Mix pairs from the middle outwards.
    for (let i = (length - 1) >> 5; i >= 0; i--) mix32(i * 16, length - (i + 1) * 16, i * 32);
  } else {
    for (let at = 0; at < 128; at += 32) mix32(at, at + 16, at);
    [lower, upper] = [avalanche(lower), avalanche(upper)];
    for (let at = 128; at + 32 <= length; at += 32) mix32(at, at + 16, at - 128 + 3);
    mix32(length - 16, length - 32, 103);
  }
  const mixed = lower * PRIME64_1 + upper * PRIME64_4 + BigInt(length) * PRIME64_2;
  return [avalanche((lower + upper) & MASK), -avalanche(mixed & MASK) & MASK];
}

function hashLong128(view: DataView): Halves {
  return [hashLong(view), merge(~(BigInt(view.byteLength) * PRIME64_2), HIGH_RESULT_KEY)];
}

/** Returns XXH3-128 of `bytes`, which must be at least 4 bytes long. */
export function hash128(bytes: Uint8Array): Halves {
  const { length } = bytes;
  const hash = length <= 16 ? hashTiny128 : length <= MAX_SHORT_BYTES ? hashShort128 : hashLong128;
  return hash(new DataView(bytes.buffer, bytes.byteOffset, length));
}
