/**
 * Offsets and bit fields of an arena's shared memory. layout-doc.ts prints the tables into docs/internals/memory-layout.md.
 *
 *   handle (int32)   | segment: 6 bits | 16-byte granule inside the segment: 26 bits |      0 = null
 *   page number      handle >>> 8                                                            4 KiB pages, 24 bits
 *
 *   control          Int32 words, then Float64 words from byte CONTROL_F64_BYTE
 *   page table       PAGE_WORDS Int32 words per 4 KiB page
 *   segments         1 GiB each (the last may be smaller)
 *
 * Hot files repeat some of these numbers: V8 compiles a local constant into the code but loads an imported one from memory.
 * layout-doc.test.ts compares the copies.
 */

/** One row of a layout table; `at` counts in words. */
export interface LayoutField {
  at: number;
  name: string;
  text: string;
}

export const GRANULE_BYTES = 16;
export const SEGMENT_BYTES = 2 ** 30;
export const MAX_SEGMENTS = 64;
/**
 * The offset of a segment's views in its buffer. The C library returns large blocks 16 bytes past a page, so byte 48 begins a cache line
 * and a 64-byte bucket costs one cache miss instead of two. Only speed depends on it.
 */
export const SEGMENT_LEAD_BYTES = 48;
export const PAGE_BYTES = 4096;
export const GRANULES_PER_PAGE = PAGE_BYTES / GRANULE_BYTES;
export const PAGES_PER_SEGMENT = SEGMENT_BYTES / PAGE_BYTES;
export const SLAB_PAGES = 16;
export const SLAB_BYTES = SLAB_PAGES * PAGE_BYTES;

// ---- control words

export const CTL_SEGMENTS = 0;
export const CTL_PAGES = 1;
export const CTL_FREE_PAGES = 2;
export const CTL_FREE_SLOTS = 3;
export const CTL_BIG_RUN = 4;
export const CTL_CAPTURE = 5;
export const CTL_TOUCHED_PAGES = 6;
export const CTL_ORPHANS = 7;
export const CTL_BITMAP = 8;
export const BITMAP_WORDS = 5;
/** The number of bins, which group free runs by length. See page-pool.ts. */
export const BINS = 129;
export const CTL_LOWEST = 64;
export const CTL_BIN_HEAD = 128;
export const CTL_BIN_RUNS = CTL_BIN_HEAD + 136;
export const CTL_BIN_PAGES = CTL_BIN_RUNS + 136;
/** One word per size class, see size-classes.ts. */
export const CTL_PARTIAL = CTL_BIN_PAGES + 136;
export const CONTROL_WORDS = 640;
export const CONTROL_F64_BYTE = CONTROL_WORDS * 4;
/** Index of the Float64 counters behind the control words. */
export const F64_LIVE = 0;
export const F64_PEAK = 1;
export const F64_LIVE_BLOCKS = 2;
export const CONTROL_BYTES = CONTROL_F64_BYTE + 8 * 8;

export const CONTROL_FIELDS: readonly LayoutField[] = [
  { at: CTL_SEGMENTS, name: 'segments', text: 'number of segments' },
  {
    at: CTL_PAGES,
    name: 'pages',
    text: 'number of 4 KiB pages in opened segments; a segment is opened when it is needed',
  },
  { at: CTL_FREE_PAGES, name: 'free pages', text: 'pages in free runs' },
  {
    at: CTL_FREE_SLOTS,
    name: 'free slots',
    text: 'sum of floor(pages / 16) over the free runs: number of slabs that fit into them',
  },
  { at: CTL_BIG_RUN, name: 'big run', text: 'first page of some long free run, a hint for reserve()' },
  {
    at: CTL_CAPTURE,
    name: 'capture',
    text: 'number of active captures of old bytes (capture.ts); 0 = willChange costs nothing',
  },
  {
    at: CTL_TOUCHED_PAGES,
    name: 'touched pages',
    text: 'pages ever handed out: the system may keep them resident',
  },
  { at: CTL_ORPHANS, name: 'orphans', text: 'first page of the first orphan (pinned-blocks.ts), 0 = none' },
  { at: CTL_BITMAP, name: 'bin bitmap', text: 'one bit per bin that has a free run, 5 words' },
  {
    at: CTL_LOWEST,
    name: 'lowest page',
    text: 'per segment: the lowest page ever handed out (runs are cut from their end), 64 words',
  },
  { at: CTL_BIN_HEAD, name: 'bin heads', text: 'per bin: first page of its first free run, 0 = none' },
  { at: CTL_BIN_RUNS, name: 'bin runs', text: 'per bin: number of runs' },
  { at: CTL_BIN_PAGES, name: 'bin pages', text: 'per bin: pages in these runs' },
  { at: CTL_PARTIAL, name: 'partial slabs', text: 'per size class: first slab with a free block, 0 = none' },
];

export const COUNTER_FIELDS: readonly LayoutField[] = [
  { at: F64_LIVE, name: 'live bytes', text: 'sum of the block sizes of all live blocks' },
  { at: F64_PEAK, name: 'peak bytes', text: 'highest value of live bytes' },
  { at: F64_LIVE_BLOCKS, name: 'live blocks', text: 'number of live blocks' },
];

// ---- page table

export const PAGE_WORDS = 4;
/** Word 0 of a page: bits 0..2 are its kind; the kind determines the rest. */
export const PAGE_META = 0;
export const PAGE_NEXT = 1;
export const PAGE_PREV = 2;
export const PAGE_FREE_HEAD = 3;
export const PAGE_PINS = 3;
/** Words of a slab that are stored in the page table entry of its second page. */
export const PAGE2_LIVE = PAGE_WORDS + 1;
export const PAGE2_BUMP = PAGE_WORDS + 2;

export const KIND_MASK = 7;
/** A page inside a run, free or used. */
export const KIND_INNER = 0;
/** First and last page of a free run; bits 3.. its length in pages. */
export const KIND_FREE = 1;
/** First page of a live block of whole pages; bits 3.. its length in pages. */
export const KIND_RUN = 2;
/** Each page of a slab; bits 3..6 page inside the slab, bits 7..13 size class. */
export const KIND_SLAB = 3;
/** Page 0, which is never handed out, so that no handle is 0. */
export const KIND_RESERVED = 4;
export const RUN_PAGES_SHIFT = 3;
export const SLAB_PAGE_SHIFT = 3;
export const SLAB_PAGE_MASK = 15;
export const SLAB_CLASS_SHIFT = 7;

export const PAGE_FIELDS: readonly LayoutField[] = [
  { at: PAGE_META, name: 'meta', text: 'bits 0..2 kind: 0 inner, 1 free run, 2 live run, 3 slab, 4 reserved' },
  { at: PAGE_META, name: '', text: 'free run (first and last page), live run (first page): bits 3.. length in pages' },
  { at: PAGE_META, name: '', text: 'slab (all 16 pages): bits 3..6 page inside the slab, bits 7..13 size class' },
  {
    at: PAGE_NEXT,
    name: 'next',
    text: 'free run: next of its bin; slab: next partial slab of its class; orphan: next one; 0 = none',
  },
  { at: PAGE_PREV, name: 'previous', text: 'previous page of the same list' },
  { at: PAGE_FREE_HEAD, name: 'free head', text: 'slab: 1 + granule of the first free block, 0 = none' },
  { at: PAGE_PINS, name: 'pins', text: 'live run: number of threads that copy from it or into it without the latch' },
  { at: PAGE2_LIVE, name: 'live', text: 'slab, in the words of its second page: number of live blocks' },
  {
    at: PAGE2_BUMP,
    name: 'bump',
    text: 'slab, in the words of its second page: first granule never handed out',
  },
];

/** The words of a free block in a slab. */
export const FREE_NEXT = 0;
export const FREE_MARK = 1;
/** The mark of a free block is this number xor its handle. */
export const FREE_MAGIC = 0x5ca1ab1e;
export const FREE_BLOCK_FIELDS: readonly LayoutField[] = [
  { at: FREE_NEXT, name: 'next', text: '1 + granule (inside the slab) of the next free block, 0 = none' },
  { at: FREE_MARK, name: 'mark', text: '0x5ca1ab1e xor the handle: detects a double release' },
];
