/**
 * The bytes of rounded vectors in an arena.
 *
 *   root        | dimensions | metric | directory | blocks | samples | count | bytes of the blocks f64 |
 *               | graph | M | effort | unused | centre: a float32 per dimension |
 *   directory   a handle per block, or 0 if the block has no vector
 *   block       | vectors | capacity | rows … |                          up to 16 KiB, or one row; only block 0 begins smaller
 *   row         | kind, squares | scale f32 | error f32 | length f32 | term f64 | an int8 per dimension | fingerprint |
 *
 * A row stands for its vector minus an origin, which its kind names: zero, or the centre. `length` is that of this
 * difference, and `error` is the length of what rounding it has lost. `term` is the part of a distance that does not
 * depend on the query (vector-scan.ts). Above the two bits of the kind is the sum of the squares of the int8.
 * The fingerprint is a 64-bit hash of the unquantized vector. Saved graphs identify their nodes by it (cache/).
 * M is 0 in a table that never gets a graph (graph-layout.ts).
 *
 * Invariant 1: the centre is the mean of the first CENTRE_SAMPLES vectors. No row uses it before, and it never changes
 *              afterwards.
 * Invariant 2: `error` and `length` are never too small. A vector that is too long to be rounded has an infinite error.
 */
import { MAX_SMALL_BYTES } from '../../../native-free-shm/memory/size-classes.ts';

export const ROOT = {
  dimensions: 0,
  metric: 1,
  directory: 2,
  blocks: 3,
  samples: 4,
  count: 5,
  graph: 8,
  links: 9,
  effort: 10,
} as const;
/** The index of the blocks' bytes among the root's doubles. */
export const ROOT_BLOCK_BYTES = 3;
export const ROOT_HEADER_BYTES = 48;
export const BLOCK = { vectors: 0, capacity: 1 } as const;
export const BLOCK_HEADER_BYTES = 8;
/** Offsets in bytes. kernel.wat knows `kind` and `codes`. */
export const ROW = { kind: 0, scale: 4, error: 8, length: 12, term: 16, codes: 24 } as const;
export const KIND = { empty: 0, plain: 1, centred: 2 } as const;
export const KIND_BITS = 2;
export const KIND_MASK = 3;
export const MAX_ROW_SQUARES = 2 ** (32 - KIND_BITS) - 1;
/** Rounding keeps within this, but an owner's own codes (`setCodes`) can be -128. */
export const MAX_ROW_CODE = 127;
/** The mean of this many vectors makes the differences only 3 % longer than the true mean would. */
export const CENTRE_SAMPLES = 16;

export const FINGERPRINT_BYTES = 8;

/** Returns the length of a row with its header and fingerprint, which is a multiple of 8. */
export function rowBytesFor(dimensions: number): number {
  return ROW.codes + ((dimensions + 7) & ~7) + FINGERPRINT_BYTES;
}

/** Returns the number of rows in a full block. It is at least 1, also if a row is longer than a small block. */
export function rowsPerBlockFor(dimensions: number): number {
  return Math.max(1, Math.floor((MAX_SMALL_BYTES - BLOCK_HEADER_BYTES) / rowBytesFor(dimensions)));
}
