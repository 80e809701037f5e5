/**
 * The segments of a pool. All buffers are reserved at startup, so every thread has a reference to them. *Opening* a
 * buffer commits all of it and assigns it the next segment number. A segment therefore never changes size, and its
 * views stay valid.
 *
 *   buffers   | page 0 | data: 16, 16, 32, 64 … 1024, 1024 … MiB | spare: 16, 16, 32 … MiB |
 *   buffer    | pages | their page table entries |
 *   words     | open segments | open data pages | open spare pages | … | from word 16: the buffer of each segment |
 *
 * Invariant 1: one thread at a time opens segments. The count of open segments is incremented before any page of the
 *              new segment enters a free list.
 * Invariant 2: before a data segment is opened, spare pages are opened up to a quarter of the data pages, if the pool
 *              has that many. So the spare pages are already committed when the OS runs out of memory.
 */

import { HEAP_HEADROOM_BYTES } from '../available-memory.ts';
import { commitBytes, PROCESS_HEADROOM_BYTES, reserveBytes } from '../shared-bytes.ts';
import { SHM_THRESHOLDS } from '../thresholds.ts';
import {
  MAX_SEGMENTS,
  PAGE_BYTES,
  PAGE_WORDS,
  PAGES_PER_SEGMENT,
  SEGMENT_BYTES,
  SEGMENT_LEAD_BYTES,
  SLAB_BYTES,
} from './arena-layout.ts';
import { PageTable, SegmentViews } from './segment-views.ts';

/** Size of the first segment: enough for the pages that an arena sets aside for an ordinary command. */
const FIRST_SEGMENT_BYTES = 16 * 2 ** 20;
/** The target ratio of open spare pages to open data pages. */
export const SPARE_SHARE = 1 / 4;
/** The maximum size of a pool without spare pages. Page 0 and the first GiB together use eight segment numbers. */
export const MAX_POOL_BYTES = (MAX_SEGMENTS - 7) * SEGMENT_BYTES;

const OPEN = 0;
const DATA_PAGES = 1;
const SPARE_PAGES = 2;
const BUFFERS = 16;

export interface SegmentMemory {
  segmentWords: SharedArrayBuffer;
  segments: SharedArrayBuffer[];
  /** The number of pages in each buffer. */
  segmentPages: number[];
  /** The index of the first buffer that contains spare pages. All later buffers are also spare. */
  firstSpare: number;
}

/** Reserves the segment buffers of a new pool. See createPoolMemory for the parameters and errors. */
export function createSegments(dataBytes: number, spareBytes: number): SegmentMemory {
  const data = [PAGE_BYTES, ...segmentSizes(dataBytes)];
  const segmentPages = [...data, ...segmentSizes(spareBytes)].map((bytes) => bytes / PAGE_BYTES);
  if (segmentPages.length > MAX_SEGMENTS)
    throw new RangeError(`pool: ${dataBytes + spareBytes} bytes are more than ${MAX_SEGMENTS} segments`);
  const segments = segmentPages.map((pages, buffer) =>
    buffer === 0 ? new SharedArrayBuffer(SEGMENT_LEAD_BYTES + bufferBytes(pages)) : reserveBytes(bufferBytes(pages), 0),
  );
  const segmentWords = new SharedArrayBuffer((BUFFERS + MAX_SEGMENTS) * 4);
  new Int32Array(segmentWords)[OPEN] = SHM_THRESHOLDS.firstSegment;
  return { segmentWords, segments, segmentPages, firstSpare: data.length };
}

/**
 * Splits `allBytes` into segment sizes. Each segment is as large as all previous segments together, up to 1 GiB, so the
 * newest segment accounts for about half of the committed memory at most.
 */
function segmentSizes(allBytes: number): number[] {
  const sizes: number[] = [];
  const total = Math.ceil(allBytes / SLAB_BYTES) * SLAB_BYTES;
  for (let sum = 0; sum < total && sizes.length <= MAX_SEGMENTS; sum += sizes[sizes.length - 1]) {
    const bytes = Math.max(sum, FIRST_SEGMENT_BYTES);
    sizes.push(Math.min(total - sum < bytes + FIRST_SEGMENT_BYTES ? total - sum : bytes, SEGMENT_BYTES));
  }
  return sizes;
}

function bufferBytes(pages: number): number {
  return pages * (PAGE_BYTES + PAGE_WORDS * 4);
}

/** One thread's views of the segments. Any thread may read through them; only `open` needs a lock. */
export class PoolSegments {
  readonly follow = (): void => {
    while (this.u8.length < Atomics.load(this.words, OPEN)) this.addViews(this.words[BUFFERS + this.u8.length]);
  };
  readonly u8 = new SegmentViews<Uint8Array>(this.follow);
  readonly i32 = new SegmentViews<Int32Array>(this.follow);
  readonly f64 = new SegmentViews<Float64Array>(this.follow);
  readonly buf = new SegmentViews<Buffer>(this.follow);
  readonly view = new SegmentViews<DataView>(this.follow);
  private readonly tableParts = new SegmentViews<Int32Array>(this.follow);
  readonly table = new PageTable(this.tableParts);
  /** The total number of pages in all data buffers and in all spare buffers, whether open or not. */
  readonly maxDataPages: number;
  readonly maxSparePages: number;
  private readonly memory: SegmentMemory;
  private readonly words: Int32Array;
  private readonly onOpen: (page: number, pages: number) => void;

  /** `onOpen` is called with the page range of each segment that this thread opens. */
  constructor(memory: SegmentMemory, onOpen: (page: number, pages: number) => void) {
    const sum = (all: number[]): number => all.reduce((total, pages) => total + pages, 0);
    this.memory = memory;
    this.words = new Int32Array(memory.segmentWords);
    this.onOpen = onOpen;
    this.maxDataPages = sum(memory.segmentPages.slice(1, memory.firstSpare));
    this.maxSparePages = sum(memory.segmentPages.slice(memory.firstSpare));
    this.follow();
  }

  /**
   * True if other threads have opened segments for which this thread has no views yet. The read is not atomic, so the
   * result is only a hint.
   */
  get isBehind(): boolean {
    return this.words[OPEN] !== this.u8.length;
  }

  get dataPages(): number {
    return this.words[DATA_PAGES];
  }

  get sparePages(): number {
    return this.words[SPARE_PAGES];
  }

  isSpare(page: number): boolean {
    return this.words[BUFFERS + Math.floor(page / PAGES_PER_SEGMENT)] >= this.memory.firstSpare;
  }

  /** Returns the size in pages of the largest unopened data segment, or 0 if all are open. */
  longestClosed(): number {
    return Math.max(0, ...this.closed(false).map((buffer) => this.memory.segmentPages[buffer]));
  }

  /**
   * Opens the smallest unopened data segment of at least `pages` pages, after the spare segments that invariant 2
   * requires. Returns false if there is no such segment or the memory cannot be committed.
   */
  open(pages: number): boolean {
    const { segmentPages } = this.memory;
    const buffer = this.closed(false).find((one) => segmentPages[one] >= pages);
    if (buffer === undefined) return false;
    const wantedSpare = (this.dataPages + segmentPages[buffer]) * SPARE_SHARE;
    for (const spare of this.closed(true)) if (this.sparePages < wantedSpare && !this.openBuffer(spare)) return false;
    return this.openBuffer(buffer);
  }

  /** Returns the indexes of the unopened data or spare buffers, smallest buffer first. */
  private closed(isSpare: boolean): number[] {
    const { segmentPages, firstSpare } = this.memory;
    const open = this.words.subarray(BUFFERS, BUFFERS + this.words[OPEN]);
    return [...segmentPages.keys()]
      .filter((buffer) => buffer >= firstSpare === isSpare && !open.includes(buffer))
      .sort((a, b) => segmentPages[a] - segmentPages[b]);
  }

  private openBuffer(buffer: number): boolean {
    const { words, memory } = this;
    const pages = memory.segmentPages[buffer];
    const count = buffer >= memory.firstSpare ? SPARE_PAGES : DATA_PAGES;
    if (!commitBytes(memory.segments[buffer], bufferBytes(pages), this.requiredHeadroom(words[count] + pages)))
      return false;
    const segment = words[OPEN];
    words[BUFFERS + segment] = buffer;
    words[count] += pages;
    Atomics.store(words, OPEN, segment + 1);
    this.follow();
    this.onOpen(segment * PAGES_PER_SEGMENT, pages);
    return true;
  }

  /** Returns how many bytes must remain available to the process when the open data or spare pages grow to `pages`. */
  private requiredHeadroom(pages: number): number {
    if (pages * PAGE_BYTES > FIRST_SEGMENT_BYTES) return PROCESS_HEADROOM_BYTES;
    // The pool with spare pages stores the keys, and the server is useless without its first segments, so they need no
    // headroom. Other pools store tables, some of them one per shard, whose first segments together could leave no
    // memory for the JavaScript heap.
    return this.maxSparePages > 0 ? 0 : HEAP_HEADROOM_BYTES;
  }

  private addViews(buffer: number): void {
    const segment = this.memory.segments[buffer];
    const pages = this.memory.segmentPages[buffer];
    // A growable buffer is mapped directly from the OS rather than allocated by libc, so it is already page-aligned.
    const lead = segment.growable ? 0 : SEGMENT_LEAD_BYTES;
    const bytes = pages * PAGE_BYTES;
    this.i32.add(new Int32Array(segment, lead, bytes / 4));
    this.f64.add(new Float64Array(segment, lead, bytes / 8));
    this.buf.add(Buffer.from(segment, lead, bytes));
    this.view.add(new DataView(segment, lead, bytes));
    this.tableParts.add(new Int32Array(segment, lead + bytes, pages * PAGE_WORDS));
    this.u8.add(new Uint8Array(segment, lead, bytes));
  }
}
