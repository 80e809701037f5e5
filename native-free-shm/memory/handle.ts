/**
 * The type and the arithmetic of handles, the int32 addresses of blocks in a pool.
 *
 *   handle   | segment: 6 bits | 16-byte granule inside the segment: 26 bits |      0 = null
 *
 * The build replaces each call of these functions with the function's body (build/inline-functions.ts), so that they
 * use none of V8's inlining budget. Each must therefore be one arithmetic expression that uses its only parameter once.
 */

/**
 * The address of a block, or 0 for none. The brand exists only for the type checker, which then rejects a shard number,
 * an offset or a length in place of a handle. Write `as Handle` only where a handle is loaded from memory or computed
 * by the allocator.
 */
export type Handle = 0 | (number & { readonly brand: 'Handle' });
/** An Int32Array whose elements are all handles. */
export interface HandleArray extends Int32Array {
  [index: number]: Handle;
  [Symbol.iterator](): ArrayIterator<Handle>;
  subarray(begin?: number, end?: number): HandleArray;
}
/** The index of a word that contains a handle, in the layout of a block: `const NEXT = 1 as HandleField`. */
export type HandleField = number & { readonly brand: 'HandleField' };
/** The result of an accessor that loads the word with the index `Field` from a block. */
export type WordIn<Field extends number> = Field extends HandleField ? Handle : number;

const SEGMENT_SHIFT = 26;
const OFFSET_MASK = 0x3ffffff;
const PAGE_SHIFT = 8;

/** Returns the number of the block's segment, which is the index into `arena.i32`, `arena.buf` and the other views. */
export const segmentOf = (handle: Handle): number => handle >>> SEGMENT_SHIFT;
/** Returns the index of the block's first byte in its segment, for `arena.u8`, `arena.buf` and `arena.view`. */
export const byteIndex = (handle: Handle): number => (handle & OFFSET_MASK) << 4;
/** Returns the index of the block's first 32-bit word in its segment, for `arena.i32`. */
export const wordIndex = (handle: Handle): number => (handle & OFFSET_MASK) << 2;
/** Returns the index of the block's first double in its segment, for `arena.f64`. */
export const doubleIndex = (handle: Handle): number => (handle & OFFSET_MASK) << 1;
/** Returns the pool-wide number (24 bits) of the 4 KiB page in which the block starts. */
export const pageOf = (handle: Handle): number => handle >>> PAGE_SHIFT;
/** Returns the handle of the first granule of a page. */
export const pageHandle = (page: number): Handle => (page << PAGE_SHIFT) as Handle;
