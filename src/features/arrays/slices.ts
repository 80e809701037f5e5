/** The layout of a slice (see sparse-arrays.ts), and reading its elements. */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { BlockView } from '../../../native-free-shm/snapshots/block-view.ts';
import { popcount } from '../../storage/types/strings/bit-ranges.ts';

/** The number of indexes that a slice covers: one for each bit of its mask. */
export const SLICE_SIZE = 32;
/** The word indexes of the fields of a slice. */
export const SLICE = { low: 0, high: 1, mask: 2, slots: 3 };
/** The flag in the last byte of a slot that contains its value. It is the sign bit of the slot's second word. */
export const INLINE = 0x80;
const LAST_BIT = BigInt(SLICE_SIZE - 1);

/** Returns the size of a slice with `count` slots. */
export function sliceBytes(count: number): number {
  return 4 * SLICE.slots + 8 * count;
}

/** Returns the word index of the slot for position `bit`, in a slice with this mask. */
export function slotWord(mask: number, bit: number): number {
  return SLICE.slots + 2 * popcount(mask & ~(-1 << bit));
}

/** Returns the mask of the indexes from `min` to `max` in the slice whose first index is `first`. */
export function bitsBetween(first: bigint, min: bigint, max: bigint): number {
  const last = first + LAST_BIT;
  if (first > max || last < min) return 0;
  return (min > first ? -1 << Number(min - first) : -1) & (max < last ? -1 >>> Number(last - max) : -1);
}

/** One element at a time. After `open`, its value is buf[start, end). */
export class Element {
  buf: Buffer;
  start = 0;
  end = 0;
  slice: Handle = 0;
  /** The word index of the element's slot. */
  word = 0;
  private mask = 0;
  private bit = 0;
  private readonly slices: BlockView;
  private readonly values: BlockView;

  constructor(blocks: BlockView) {
    this.slices = blocks.another();
    this.values = blocks.another();
    this.buf = blocks.buf;
  }

  /** Selects a slice, whose elements `open` then selects. Returns its mask. */
  openSlice(slice: Handle): number {
    this.slice = slice;
    this.mask = this.slices.word(slice, SLICE.mask);
    return this.mask;
  }

  /** Selects the element at position `bit` of the slice. It must exist. */
  open(bit: number): this {
    const { slices, values } = this;
    this.bit = bit;
    this.word = slotWord(this.mask, bit);
    const at = (slices.byte >> 2) + this.word;
    const length = slices.i32[at + 1];
    if (length >= 0) values.open(slices.i32[at] as Handle);
    const { buf } = length >= 0 ? values : slices;
    // Storing a reference costs a write barrier, and most elements are in the same buffer as the last one.
    if (this.buf !== buf) this.buf = buf;
    this.start = length >= 0 ? values.byte : 4 * at;
    this.end = this.start + (length >= 0 ? length : (length >>> 24) - INLINE);
    return this;
  }

  get index(): bigint {
    return this.slices.view.getBigUint64(this.slices.byte, true) + BigInt(this.bit);
  }
}
