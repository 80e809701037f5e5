/**
 * The arithmetic of handles, the int32 addresses of blocks in a pool.
 *
 *   handle   | segment: 6 bits | 16-byte granule inside the segment: 26 bits |      0 = null
 *
 * The build replaces each call of these functions with the function's body (build/inline-functions.ts), so that they
 * use none of V8's inlining budget. Each must therefore be one arithmetic expression that uses its only parameter once.
 */

const SEGMENT_SHIFT = 26;
const OFFSET_MASK = 0x3ffffff;
const PAGE_SHIFT = 8;

/** Returns the number of the block's segment, which is the index into `arena.i32`, `arena.buf` and the other views. */
export const segmentOf = (handle: number): number => handle >>> SEGMENT_SHIFT;
/** Returns the index of the block's first byte in its segment, for `arena.u8`, `arena.buf` and `arena.view`. */
export const byteIndex = (handle: number): number => (handle & OFFSET_MASK) << 4;
/** Returns the index of the block's first 32-bit word in its segment, for `arena.i32`. */
export const wordIndex = (handle: number): number => (handle & OFFSET_MASK) << 2;
/** Returns the index of the block's first double in its segment, for `arena.f64`. */
export const doubleIndex = (handle: number): number => (handle & OFFSET_MASK) << 1;
/** Returns the pool-wide number (24 bits) of the 4 KiB page in which the block starts. */
export const pageOf = (handle: number): number => handle >>> PAGE_SHIFT;
/** Returns the handle of the first granule of a page. */
export const pageHandle = (page: number): number => page << PAGE_SHIFT;
