/**
 * The memory layout of a table of scalar-quantized vectors (rows) in an arena.
 *
 *   root        | dimensions | metric | directory | blocks | samples | count | bytes of the blocks f64 |
 *               | graph | M | efConstruction | unused | centre: a float32 per dimension |
 *   directory   a handle per block, or 0 if the block contains no vector
 *   block       | vectors | capacity | rows … |             up to 16 KiB, or one row; only block 0 starts smaller
 *   row         | kind, squares | scale f32 | error f32 | length f32 | term f64 | an int8 per dimension | fingerprint |
 *
 * A row stores its vector minus an origin, which its kind selects: zero (plain) or the table's centre (centred).
 * `length` is the norm of this difference, and `error` is the norm of its quantization error. `term` is the part of a
 * distance that does not depend on the query (vector-scan.ts). The bits above the two kind bits store the sum of the
 * squared codes.
 * The fingerprint is a 64-bit hash of the unquantized vector. Saved graphs identify their nodes by it (cache/).
 * M is 0 in a table that never gets a graph (graph-layout.ts).
 *
 * Invariant 1: the centre is the mean of the first CENTRE_SAMPLES vectors. No row uses the centre before it is
 *              complete, and it never changes afterwards.
 * Invariant 2: `error` and `length` are upper bounds. A vector whose norm is too large for quantization has an infinite
 *              error.
 */
import type { HandleField } from '../../../native-free-shm/memory/handle.ts';
import { MAX_SMALL_BYTES } from '../../../native-free-shm/memory/size-classes.ts';

export const ROOT = {
  dimensions: 0,
  metric: 1,
  directory: 2 as HandleField,
  blocks: 3,
  samples: 4,
  count: 5,
  graph: 8 as HandleField,
  m: 9,
  efConstruction: 10,
} as const;
/** The position, in doubles from the start of the root, of the total bytes of all blocks. */
export const ROOT_BLOCK_BYTES = 3;
export const ROOT_HEADER_BYTES = 48;
export const BLOCK = { vectors: 0, capacity: 1 } as const;
export const BLOCK_HEADER_BYTES = 8;
/** Byte offsets within a row. kernel.wat hard-codes `kind` and `codes`. */
export const ROW = { kind: 0, scale: 4, error: 8, length: 12, term: 16, codes: 24 } as const;
export const KIND = { empty: 0, plain: 1, centred: 2 } as const;
export const KIND_BITS = 2;
export const KIND_MASK = 3;
export const MAX_ROW_SQUARES = 2 ** (32 - KIND_BITS) - 1;
/**
 * The greatest magnitude of a code that quantization produces. Codes that an owner supplies (`setCodes`) can also be
 * -128.
 */
export const MAX_ROW_CODE = 127;
/**
 * The number of vectors whose mean becomes the centre. With this many, the centred vectors are only 3 % longer than
 * with the true mean.
 */
export const CENTRE_SAMPLES = 16;

export const FINGERPRINT_BYTES = 8;

/** Returns the bytes of a row, including its header and fingerprint. The result is a multiple of 8. */
export function rowBytesFor(dimensions: number): number {
  return ROW.codes + ((dimensions + 7) & ~7) + FINGERPRINT_BYTES;
}

/** Returns the number of rows in a full block. It is at least 1, even if one row exceeds MAX_SMALL_BYTES. */
export function rowsPerBlockFor(dimensions: number): number {
  return Math.max(1, Math.floor((MAX_SMALL_BYTES - BLOCK_HEADER_BYTES) / rowBytesFor(dimensions)));
}
