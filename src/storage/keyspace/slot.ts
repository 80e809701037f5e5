/**
 * Hash slots: CRC16 (XMODEM) of the key, or of its `{hash tag}`, modulo 16 384, as Redis Cluster defines them.
 */
import { CLOSE_BRACE, OPEN_BRACE } from '../../resp/ascii.ts';

export const SLOTS = 16384;

/** Returns true if an integer is a valid slot number. Returns false for NaN. */
export function isSlot(number: number): boolean {
  return number >= 0 && number < SLOTS;
}

const CRC16 = new Uint16Array(256);
for (let i = 0; i < 256; i++) {
  let crc = i << 8;
  for (let bit = 0; bit < 8; bit++) crc = crc & 0x8000 ? (crc << 1) ^ 0x1021 : crc << 1;
  CRC16[i] = crc;
}

/** Tables for four bytes at a time: Td[b] is the contribution of byte b, d bytes before the end of a group of four. */
const T1 = new Uint16Array(256);
const T2 = new Uint16Array(256);
const T3 = new Uint16Array(256);
for (let i = 0; i < 256; i++) {
  const once = (crc: number): number => ((crc << 8) & 0xffff) ^ CRC16[crc >> 8];
  T1[i] = once(CRC16[i]);
  T2[i] = once(T1[i]);
  T3[i] = once(T2[i]);
}

/** CRC16/XMODEM of bytes[start, end). */
function crc16(bytes: Uint8Array, start: number, end: number): number {
  let crc = 0;
  let i = start;
  for (; i + 4 <= end; i += 4) {
    crc = T3[(crc >> 8) ^ bytes[i]] ^ T2[(crc & 0xff) ^ bytes[i + 1]] ^ T1[bytes[i + 2]] ^ CRC16[bytes[i + 3]];
  }
  for (; i < end; i++) crc = ((crc << 8) & 0xffff) ^ CRC16[(crc >> 8) ^ bytes[i]];
  return crc;
}

/** Returns the slot of the key bytes[start, end). */
export function slotOf(bytes: Uint8Array, start: number, end: number): number {
  // Most keys have no hash tag, so one pass both computes the CRC of the whole key and looks for a tag.
  let crc = 0;
  let i = start;
  for (; i + 4 <= end; i += 4) {
    const a = bytes[i];
    const b = bytes[i + 1];
    const c = bytes[i + 2];
    const d = bytes[i + 3];
    if (a === OPEN_BRACE || b === OPEN_BRACE || c === OPEN_BRACE || d === OPEN_BRACE)
      return slotByTag(bytes, start, i, end);
    crc = T3[(crc >> 8) ^ a] ^ T2[(crc & 0xff) ^ b] ^ T1[c] ^ CRC16[d];
  }
  for (; i < end; i++) {
    if (bytes[i] === OPEN_BRACE) return slotByTag(bytes, start, i, end);
    crc = ((crc << 8) & 0xffff) ^ CRC16[(crc >> 8) ^ bytes[i]];
  }
  return crc & (SLOTS - 1);
}

/** Works like `slotOf` for a key that has no '{' before `from`. */
function slotByTag(bytes: Uint8Array, start: number, from: number, end: number): number {
  for (let open = from; open < end; open++) {
    if (bytes[open] !== OPEN_BRACE) continue;
    let close = open + 1;
    while (close < end && bytes[close] !== CLOSE_BRACE) close++;
    // Only the first '{' can start a hash tag, and only if a '}' follows with at least one byte in between.
    if (close < end && close > open + 1) return crc16(bytes, open + 1, close) & (SLOTS - 1);
    break;
  }
  return crc16(bytes, start, end) & (SLOTS - 1);
}

/**
 * Returns the shard of each slot, one byte per slot: contiguous ranges of equal size, as `redis-cli --cluster create`
 * assigns them to nodes. The journals of a data set are partitioned by this map. With `isStriped`, slots are assigned
 * round-robin instead, so that the slot range of one node uses all shards.
 */
export function createSlotMap(shards: number, isStriped = false): SharedArrayBuffer {
  const memory = new SharedArrayBuffer(SLOTS);
  const map = new Uint8Array(memory);
  if (shards === 1) return memory;
  for (let slot = 0; slot < SLOTS; slot++) map[slot] = isStriped ? slot % shards : shardOfSlot(slot, shards);
  return memory;
}

/** Returns the shard of a slot in a map of contiguous ranges. Regions and the ports of nodes need this map. */
export function shardOfSlot(slot: number, shards: number): number {
  return Math.floor((slot * shards) / SLOTS);
}

/**
 * Matches the part of a glob pattern that determines the slot: everything up to the end of a hash tag, or else the
 * whole pattern, provided that this part contains no wildcard.
 */
const FIXED_PART = /^[^*?[\\{]*(\{[^*?[\\}]+\}|$)/;

/**
 * Returns the slot of all keys that match a glob pattern (latin1), or -1 if matching keys can be in different slots.
 */
export function slotOfPattern(pattern: string): number {
  const fixed = FIXED_PART.exec(pattern)?.[0];
  return fixed === undefined ? -1 : slotOf(Buffer.from(fixed, 'latin1'), 0, fixed.length);
}
