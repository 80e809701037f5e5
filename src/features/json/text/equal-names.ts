/**
 * Detects and removes duplicate member names in an object. In these functions, `starts` contains the offset of each
 * member in compact text.
 */

import { newArray } from '../../../../native-free-shm/available-memory.ts';
import { equalBytes } from '../../../../native-free-shm/bytes.ts';
import type { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import { COMMA } from '../../../resp/ascii.ts';
import { skipString } from './compact-text.ts';
import { TextBuffer } from './text-buffer.ts';

/**
 * Up to FEW_MEMBERS name hashes are screened with a 32-bit bitmap, and up to MANY_MEMBERS with the bitmap `seenBits`.
 * Larger objects always use the hash table in `keptMembers`.
 */
const FEW_MEMBERS = 16;
const MANY_MEMBERS = 512;
/**
 * The maximum number of linear searches for an equal hash, because a client can choose names whose bitmap bits collide.
 */
const MAX_SEARCHES = 32;
const seenBits = new Int32Array(512);

/**
 * Returns false only if an object certainly has no duplicate names. The array's range [first, end) contains a cheap
 * hash of each name.
 */
export function mayHaveEqualNames(nameHashes: Int32Array, first: number, end: number): boolean {
  if (end - first > FEW_MEMBERS) return end - first > MANY_MEMBERS || mayHaveEqualAmongMany(nameHashes, first, end);
  // Each hash sets one bit. A hash is compared with the earlier hashes only if its bit is already set.
  let seen = 0;
  for (let i = first; i < end; i++) {
    const bit = 1 << (Math.imul(nameHashes[i], 0x9e3779b1) >>> 27);
    if ((seen & bit) !== 0) for (let k = first; k < i; k++) if (nameHashes[k] === nameHashes[i]) return true;
    seen |= bit;
  }
  return false;
}

function mayHaveEqualAmongMany(nameHashes: Int32Array, first: number, end: number): boolean {
  seenBits.fill(0);
  for (let i = first, searches = 0; i < end; i++) {
    const index = Math.imul(nameHashes[i] ^ (nameHashes[i] >>> 15), 0x9e3779b1) >>> 18;
    const bit = 1 << (index & 31);
    const isSeen = (seenBits[index >> 5] & bit) !== 0;
    if (isSeen && (++searches > MAX_SEARCHES || nameHashes.indexOf(nameHashes[i], first) < i)) return true;
    seenBits[index >> 5] |= bit;
  }
  return false;
}

/**
 * Resolves duplicate names. Returns, for each member position, the index of the member to write there: the last
 * duplicate takes the position of the first, and the other positions get -1. Returns null if there are no duplicates.
 * The hash function has a secret key, so clients cannot choose colliding names.
 */
export function keptMembers(buf: Buffer, starts: Int32Array, hasher: HalfSipHash): Int32Array | null {
  const count = starts.length;
  const mask = 2 ** (33 - Math.clz32(count)) - 1;
  const slots = newArray(Int32Array, mask + 1);
  let kept: Int32Array | null = null;
  for (let i = 0; i < count; i++) {
    const start = starts[i];
    const end = skipString(buf, start, buf.length);
    let slot = hasher.hash(buf, start, end) & mask;
    while (slots[slot] !== 0 && !hasName(buf, starts[slots[slot] - 1], start, end)) slot = (slot + 1) & mask;
    if (slots[slot] === 0) {
      slots[slot] = i + 1;
      continue;
    }
    kept ??= starts.map((_, member) => member);
    kept[slots[slot] - 1] = i;
    kept[i] = -1;
  }
  return kept;
}

function hasName(buf: Buffer, earlier: number, start: number, end: number): boolean {
  return equalBytes(buf, earlier, buf, start, end - start);
}

/** Rewrites the members at the end of `out` according to `kept`, the result of `keptMembers`. */
export function keepMembers(out: TextBuffer, starts: Int32Array, kept: Int32Array): void {
  const members = new TextBuffer(out.end - starts[0]);
  for (const member of kept) {
    if (member < 0) continue;
    if (members.end > 0) members.byte(COMMA);
    members.raw(out.buf, starts[member], member + 1 < starts.length ? starts[member + 1] - 1 : out.end);
  }
  out.end = starts[0];
  out.add(members);
}
