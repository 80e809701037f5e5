/**
 * The longest common subsequence of two byte ranges (LCS): its length, or its parts.
 *
 * length(i, j) is the length for the first i bytes of a and the first j bytes of b. Neighbours in a row of this table
 * differ by 0 or 1, so a row is a vector of bits, and one addition computes 32 cells of the next row (Crochemore,
 * Iliopoulos, Pinzon and Reid, "A fast and practical bit-vector algorithm for the longest common subsequence problem",
 * 2001). The table is filled in strips of 32 columns, so the match masks have a fixed size.
 */

import { newArray } from '../../../../native-free-shm/available-memory.ts';

export interface ByteRange {
  buf: Buffer;
  start: number;
  end: number;
}

/** For each byte value, the columns of the current strip in which b has that byte. All are 0 between strips. */
const matches = new Int32Array(256);

/** Returns the length of the longest common subsequence. Takes O(a × b / 32) time and O(a) memory. */
export function commonLength(a: ByteRange, b: ByteRange): number {
  return fillTable(a, b, null);
}

/**
 * Returns the length of the longest common subsequence. `steps` receives a word for each strip and row, at index
 * strip × rows + row. Its bits are set for the cells that are longer than their left neighbours.
 */
function fillTable(a: ByteRange, b: ByteRange, steps: Int32Array | null): number {
  const height = a.end - a.start;
  // For each row, the carry of the addition in the previous strip.
  const carries = newArray(Uint8Array, height);
  let length = 0;
  for (let start = b.start, at = 0; start < b.end; start += 32) {
    const end = Math.min(start + 32, b.end);
    for (let j = start; j < end; j++) matches[b.buf[j]] |= 1 << (j - start);
    let level = -1;
    for (let i = 0; i < height; i++) {
      const matched = level & matches[a.buf[a.start + i]];
      const sum = (level + matched + carries[i]) | 0;
      carries[i] = (matched | (level & ~sum)) >>> 31;
      level = sum | (level & ~matched);
      if (steps !== null) steps[at++] = ~level;
    }
    for (let j = start; j < end; j++) matches[b.buf[j]] = 0;
    for (let bits = ~level; bits !== 0; bits &= bits - 1) length++;
  }
  return length;
}

/** A common subsequence as runs of consecutive bytes, the last run first. */
export interface CommonRuns {
  length: number;
  /** Three numbers for each run: its start in a, its start in b, and its length. */
  runs: number[];
}

/**
 * Returns a longest common subsequence. If there are several, it is the one found from the end of the table, moving
 * left (in b) if both neighbours are equally long, as Redis does. Takes about a × b / 8 bytes of memory.
 */
export function commonRuns(a: ByteRange, b: ByteRange): CommonRuns {
  const steps = newArray(Int32Array, Math.ceil((b.end - b.start) / 32) * (a.end - a.start));
  return { length: fillTable(a, b, steps), runs: readRuns(a, b, steps) };
}

function readRuns(a: ByteRange, b: ByteRange, steps: Int32Array): number[] {
  const height = a.end - a.start;
  const runs: number[] = [];
  let run = 0;
  let i = height;
  let j = b.end - b.start;
  while (i > 0 && j > 0) {
    if (a.buf[a.start + i - 1] === b.buf[b.start + j - 1]) {
      run++;
      i--;
      j--;
      continue;
    }
    if (run > 0) runs.push(i, j, run);
    run = 0;
    // Without a match, a cell is longer than its left neighbour only if the upper neighbour is.
    if ((steps[((j - 1) >> 5) * height + i - 1] & (1 << ((j - 1) & 31))) !== 0) i--;
    else j--;
  }
  if (run > 0) runs.push(i, j, run);
  return runs;
}
