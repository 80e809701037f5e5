/**
 * Offsets and bit fields in the shared memory of pools and arenas. layout-doc.ts prints the tables into
 * docs/internals/memory-layout.md. The bits of a handle are in handle.ts.
 *
 *   arena memory     control area: Int32 words, then Float64 words from byte CONTROL_F64_BYTE
 *   pool memory      control words; segments of at most 1 GiB, each with its own section of the page table, which
 *                    contains PAGE_WORDS Int32 words per 4 KiB page
 *
 * The build inlines these constants, because V8 would load an imported constant from memory at each use.
 */

/** One row of a layout table in the generated documentation. `at` is the field's offset in words. */
export interface LayoutField {
  at: number;
  name: string;
  text: string;
}

/** `page >>> PAGE_SEGMENT_SHIFT` is the segment of a page, and `page & PAGE_INDEX_MASK` its index there. */
export const PAGE_SEGMENT_SHIFT = 18;
export const PAGE_INDEX_MASK = 0x3ffff;
export const GRANULE_BYTES = 16;
export const SEGMENT_BYTES = 2 ** 30;
export const MAX_SEGMENTS = 64;
/**
 * Byte offset of the first page in a segment buffer that libc allocated. malloc returns large blocks 16 bytes past a
 * page boundary, so this offset aligns pool pages with OS pages, and a 64-byte bucket costs one cache miss instead of
 * two. It affects only speed and resident size, not correctness.
 */
export const SEGMENT_LEAD_BYTES = 4080;
export const PAGE_BYTES = 4096;
export const GRANULES_PER_PAGE = PAGE_BYTES / GRANULE_BYTES;
export const PAGES_PER_SEGMENT = SEGMENT_BYTES / PAGE_BYTES;
export const SLAB_PAGES = 16;
export const SLAB_BYTES = SLAB_PAGES * PAGE_BYTES;

// ---- control words of an arena; each free list of a pool uses the same offsets for its free-run words

export const CTL_OWNER = 0;
export const CTL_USED_PAGES = 1;
export const CTL_FREE_PAGES = 2;
export const CTL_FREE_SLOTS = 3;
export const CTL_SURE_PAGES = 4;
export const CTL_CAPTURE = 5;
export const CTL_ANCHOR = 6;
export const CTL_ORPHANS = 7;
export const CTL_BITMAP = 8;
export const BITMAP_WORDS = 5;
/** The number of bins, which group free runs by length. See free-runs.ts. */
export const BINS = 129;
export const CTL_BIN_HEAD = 128;
export const CTL_BIN_RUNS = CTL_BIN_HEAD + 136;
export const CTL_BIN_PAGES = CTL_BIN_RUNS + 136;
export const FREE_RUNS_WORDS = CTL_BIN_PAGES + 136;
/**
 * Heads of the lists of partially used slabs, one word per size class (size-classes.ts). They follow the free-run
 * words. @alias
 */
export const CTL_PARTIAL = FREE_RUNS_WORDS;
export const CONTROL_WORDS = 640;
export const CONTROL_F64_BYTE = CONTROL_WORDS * 4;
/** Indexes of the Float64 counters that follow the Int32 control words. */
export const F64_LIVE = 0;
export const F64_LIVE_BLOCKS = 1;
export const CONTROL_BYTES = CONTROL_F64_BYTE + 8 * 8;

export const CONTROL_FIELDS: readonly LayoutField[] = [
  { at: CTL_OWNER, name: 'owner', text: 'the number of this arena in its pool' },
  { at: CTL_USED_PAGES, name: 'used pages', text: 'pages of slabs and live runs' },
  { at: CTL_FREE_PAGES, name: 'free pages', text: 'pages in the runs that are set aside for this arena' },
  {
    at: CTL_FREE_SLOTS,
    name: 'free slots',
    text: 'sum of floor(pages / 16) over the free runs: number of slabs that fit into them',
  },
  { at: CTL_SURE_PAGES, name: 'sure pages', text: 'lower bound on the longest set-aside run; used by reserve()' },
  {
    at: CTL_CAPTURE,
    name: 'capture',
    text: 'number of active captures of old bytes (capture.ts); 0 = willChange costs nothing',
  },
  { at: CTL_ANCHOR, name: 'anchor', text: 'a handle for structures that must be found without a key, 0 = none' },
  { at: CTL_ORPHANS, name: 'orphans', text: 'first page of the first orphan (pinned-blocks.ts), 0 = none' },
  { at: CTL_BITMAP, name: 'bin bitmap', text: 'one bit per bin that has a free run, 5 words' },
  { at: CTL_BIN_HEAD, name: 'bin heads', text: 'per bin: first page of its first free run, 0 = none' },
  { at: CTL_BIN_RUNS, name: 'bin runs', text: 'per bin: number of runs' },
  { at: CTL_BIN_PAGES, name: 'bin pages', text: 'per bin: pages in these runs' },
  { at: CTL_PARTIAL, name: 'partial slabs', text: 'per size class: first slab with a free block, 0 = none' },
];

export const COUNTER_FIELDS: readonly LayoutField[] = [
  { at: F64_LIVE, name: 'live bytes', text: 'sum of the block sizes of all live blocks' },
  { at: F64_LIVE_BLOCKS, name: 'live blocks', text: 'number of live blocks' },
];

// ---- page table

export const PAGE_WORDS = 4;
/**
 * Word 0 of a page table entry. Bits 0..2 are the page's kind (KIND_*), which determines the meaning of the other bits
 * and words.
 */
export const PAGE_META = 0;
export const PAGE_NEXT = 1;
export const PAGE_PREV = 2;
export const PAGE_FREE_HEAD = 3;
export const PAGE_PINS = 3;
export const PAGE_IS_DIRTY = 3;
/** Words of a slab that are stored in the page table entry of its second page. */
export const PAGE2_LIVE = PAGE_WORDS + 1;
export const PAGE2_BUMP = PAGE_WORDS + 2;
/** The id of the owning arena. Both slabs and live runs store it in the entry of their second page. */
export const PAGE2_OWNER = PAGE_WORDS + 3;

/** Mask of the page kind in PAGE_META. The kind is 0 for an interior page of a run, whether free or in use. */
export const KIND_MASK = 7;
/** Marks the first and last page of a free run whose pages may be resident. Bits 3 and up are its length in pages. */
export const KIND_DIRTY = 1;
/** Marks the first page of a live block that consists of whole pages. Bits 3 and up are its length in pages. */
export const KIND_RUN = 2;
/** Marks every page of a slab. Bits 3..6 are the page's index in the slab, and bits 7..13 are the size class. */
export const KIND_SLAB = 3;
/** Marks page 0, which is never allocated, so that handle 0 can mean null. */
export const KIND_RESERVED = 4;
/** Like KIND_DIRTY, for pages that were never used or have been returned to the OS. */
export const KIND_CLEAN = 5;
/** Like KIND_DIRTY, for pages that are set aside for one arena. */
export const KIND_SET_ASIDE = 6;
/**
 * Marks the first page of a run that was taken from the pool but is not an arena block, such as a log block. Bits 3 and
 * up are its length in pages.
 */
export const KIND_TAKEN = 7;
export const RUN_PAGES_SHIFT = 3;
export const SLAB_PAGE_SHIFT = 3;
export const SLAB_PAGE_MASK = 15;
export const SLAB_CLASS_SHIFT = 7;

export const PAGE_FIELDS: readonly LayoutField[] = [
  {
    at: PAGE_META,
    name: 'meta',
    text: 'bits 0..2 kind: 0 inner, 1 dirty, 2 live run, 3 slab, 4 reserved, 5 clean, 6 set aside, 7 taken',
  },
  {
    at: PAGE_META,
    name: '',
    text: 'dirty, clean, set aside (first and last page), live, taken (first page): bits 3.. length in pages',
  },
  { at: PAGE_META, name: '', text: 'slab (all 16 pages): bits 3..6 page inside the slab, bits 7..13 size class' },
  {
    at: PAGE_NEXT,
    name: 'next',
    text: 'free run: next of its bin; slab: next partial slab of its class; orphan: next one; 0 = none',
  },
  { at: PAGE_PREV, name: 'previous', text: 'previous page of the same list' },
  { at: PAGE_FREE_HEAD, name: 'free head', text: 'slab: 1 + granule of the first free block, 0 = none' },
  { at: PAGE_PINS, name: 'pins', text: 'live run: number of threads that copy from it or into it without the latch' },
  { at: PAGE_IS_DIRTY, name: 'is dirty', text: 'run that is set aside: 1 if its pages may be resident' },
  { at: PAGE2_LIVE, name: 'live', text: 'slab, in the words of its second page: number of live blocks' },
  {
    at: PAGE2_BUMP,
    name: 'bump',
    text: 'slab, in the words of its second page: first granule never allocated',
  },
  {
    at: PAGE2_OWNER,
    name: 'owner',
    text: 'slab or live run, in the words of its second page: the number of its arena',
  },
];

/** Word offsets within a free block of a slab. */
export const FREE_NEXT = 0;
export const FREE_MARK = 1;
/** A free block stores `FREE_MAGIC ^ handle` in its FREE_MARK word, to detect double frees. */
export const FREE_MAGIC = 0x5ca1ab1e;
export const FREE_BLOCK_FIELDS: readonly LayoutField[] = [
  { at: FREE_NEXT, name: 'next', text: '1 + granule (inside the slab) of the next free block, 0 = none' },
  { at: FREE_MARK, name: 'mark', text: '0x5ca1ab1e xor the handle: detects a double release' },
];
