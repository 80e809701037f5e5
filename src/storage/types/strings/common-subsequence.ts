/**
 * The longest common subsequence of two byte ranges (LCS): its length, or its parts.
 *
 * Fills the table of lengths row by row: length(i, j) is that of the first i bytes of a and the first j bytes of b.
 * Keeps only one row, and, if the parts are needed, one bit per cell: which neighbour was longer.
 */

import { newArray } from '../../../../native-free-shm/system-room.ts';

export interface ByteRange {
  buf: Buffer;
  start: number;
  end: number;
}

/** Returns the length of the longest common subsequence. Takes O(a × b) time and O(b) memory. */
export function commonLength(a: ByteRange, b: ByteRange): number {
  const width = b.end - b.start;
  const row = newArray(Uint32Array, width + 1);
  for (let i = a.start; i < a.end; i++) fillRow(row, a.buf[i], b, width);
  return row[width];
}

/** Turns the row of length(i - 1, ·) into that of length(i, ·), `byte` being byte i of a. */
function fillRow(row: Uint32Array, byte: number, b: ByteRange, width: number): void {
  const { buf, start } = b;
  let diagonal = 0;
  let left = 0;
  for (let j = 1; j <= width; j++) {
    const up = row[j];
    left = buf[start + j - 1] === byte ? diagonal + 1 : up > left ? up : left;
    row[j] = left;
    diagonal = up;
  }
}

/**
 * Works like fillRow, and sets the bit of each cell whose upper neighbour is longer than its left one, from up[upStart]
 * on.
 */
function fillRowAndBits(row: Uint32Array, byte: number, b: ByteRange, width: number, up: Uint8Array, upStart: number) {
  const { buf, start } = b;
  let diagonal = 0;
  let left = 0;
  for (let j = 1; j <= width; j++) {
    const above = row[j];
    if (above > left) {
      up[upStart + (j >> 3)] |= 1 << (j & 7);
      left = buf[start + j - 1] === byte ? diagonal + 1 : above;
    } else if (buf[start + j - 1] === byte) {
      left = diagonal + 1;
    }
    row[j] = left;
    diagonal = above;
  }
}

/** A common subsequence as runs of consecutive bytes, the last run first. */
export interface CommonRuns {
  length: number;
  /** Three numbers for each run: its start in a, its start in b, and its length. */
  runs: number[];
}

/**
 * Returns a longest common subsequence. If there are several, it is the one found from the end of the table, moving
 * left (in b) if both neighbours are equally long, as Redis does. Takes O(a × b) time and a × b / 8 bytes of memory.
 */
export function commonRuns(a: ByteRange, b: ByteRange): CommonRuns {
  const height = a.end - a.start;
  const width = b.end - b.start;
  const rowBytes = (width >> 3) + 1;
  const up = newArray(Uint8Array, rowBytes * height);
  const row = newArray(Uint32Array, width + 1);
  for (let i = 0; i < height; i++) fillRowAndBits(row, a.buf[a.start + i], b, width, up, rowBytes * i);
  return { length: row[width], runs: readRuns(a, b, up, rowBytes) };
}

function readRuns(a: ByteRange, b: ByteRange, up: Uint8Array, rowBytes: number): number[] {
  const runs: number[] = [];
  let run = 0;
  let i = a.end - a.start;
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
    if ((up[rowBytes * (i - 1) + (j >> 3)] & (1 << (j & 7))) !== 0) i--;
    else j--;
  }
  if (run > 0) runs.push(i, j, run);
  return runs;
}
