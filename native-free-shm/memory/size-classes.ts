/**
 * Size classes of blocks up to 16 KiB; longer blocks are runs of whole pages.
 *
 *   16 … 512     in steps of 16                           32 classes
 *   … 4096       8 per doubling                           24 classes
 *   … 16384      65536/n for n = 15 … 4, rounded down     12 classes, which fill a slab of 64 KiB almost completely
 *
 * Invariant 1: class sizes are multiples of 16 and ascend; CLASS_OF[granules] is the smallest class that holds them.
 */
import { GRANULE_BYTES, PAGE_BYTES, SLAB_BYTES } from './arena-layout.ts';

function classSizes(): number[] {
  const sizes: number[] = [];
  for (let bytes = 16; bytes <= 512; bytes += 16) sizes.push(bytes);
  for (let from = 512; from < 4096; from *= 2) {
    for (let step = 1; step <= 8; step++) sizes.push(from + (from / 8) * step);
  }
  for (let blocks = 15; blocks >= 4; blocks--)
    sizes.push(Math.floor(SLAB_BYTES / blocks / GRANULE_BYTES) * GRANULE_BYTES);
  return sizes;
}

const SIZES = classSizes();
export const CLASS_COUNT = SIZES.length;
/** Longest block in a slab, in bytes. */
export const MAX_SMALL_BYTES = SIZES[CLASS_COUNT - 1];
/** Block size of each class, in bytes. */
export const CLASS_BYTES = new Int32Array(SIZES);
export const CLASS_GRANULES = CLASS_BYTES.map((bytes) => bytes / GRANULE_BYTES);
export const CLASS_BLOCKS = CLASS_BYTES.map((bytes) => Math.floor(SLAB_BYTES / bytes));
/** The size class for each number of granules, 0 … MAX_SMALL_BYTES / 16. */
export const CLASS_OF = buildClassOf();

function buildClassOf(): Uint8Array {
  const table = new Uint8Array(MAX_SMALL_BYTES / GRANULE_BYTES + 1);
  let sizeClass = 0;
  for (let granules = 1; granules < table.length; granules++) {
    if (granules > CLASS_GRANULES[sizeClass]) sizeClass++;
    table[granules] = sizeClass;
  }
  return table;
}

/** Returns the size of the block that an arena allocates for `bytes` bytes. */
export function blockBytesFor(bytes: number): number {
  if (bytes > MAX_SMALL_BYTES) return Math.ceil(bytes / PAGE_BYTES) * PAGE_BYTES;
  return CLASS_BYTES[CLASS_OF[Math.ceil(bytes / GRANULE_BYTES)]];
}

/**
 * The worst-case ratio of the memory that a block occupies (its share of a slab, or its pages) to the requested size.
 * Requests count as at least 16 bytes.
 */
export const WORST_INFLATION = worstInflation();

function worstInflation(): number {
  let worst = (5 * PAGE_BYTES) / (MAX_SMALL_BYTES + 1);
  for (let i = 0; i < CLASS_COUNT; i++) {
    const min = i === 0 ? GRANULE_BYTES : CLASS_BYTES[i - 1] + 1;
    worst = Math.max(worst, SLAB_BYTES / CLASS_BLOCKS[i] / min);
  }
  return worst;
}
