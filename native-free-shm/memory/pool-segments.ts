/**
 * The segments of a pool. All buffers are reserved at the start, so every thread has them. *Opening* one commits it as
 * a whole and gives it the next segment number. So a segment never changes its size, and its views stay right.
 *
 *   buffers   | page 0 | data: 16, 16, 32, 64 … 1024, 1024 … MiB | spare: 16, 16, 32 … MiB |
 *   buffer    | pages | their part of the page table |
 *   words     | open segments | open pages for data | open spare pages | … | from word 16: the buffer of each segment |
 *
 * Invariant 1: one thread at a time opens segments. The number of open ones rises before any page of a new one is free.
 * Invariant 2: data is opened only after a quarter as many spare pages, as far as the pool has them. So they are
 *              committed when the system begins to refuse.
 */
import { commitBytes, PROCESS_ROOM_BYTES, reserveBytes } from '../shared-bytes.ts';
import { HEAP_ROOM_BYTES } from '../system-room.ts';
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

/** It holds what an arena sets aside for an ordinary command. */
const FIRST_SEGMENT_BYTES = 16 * 2 ** 20;
/** The open spare pages, as a share of those for data. */
export const SPARE_SHARE = 1 / 4;
/** The most that the segments of a pool without spare pages hold. Page 0 and the first GiB take eight numbers. */
export const MAX_POOL_BYTES = (MAX_SEGMENTS - 7) * SEGMENT_BYTES;

const OPEN = 0;
const DATA_PAGES = 1;
const SPARE_PAGES = 2;
const BUFFERS = 16;

export interface SegmentMemory {
  segmentWords: SharedArrayBuffer;
  segments: SharedArrayBuffer[];
  /** The pages of each buffer. */
  segmentPages: number[];
  /** The buffers from this one on are spare. */
  firstSpare: number;
}

let usesLibc = false;

/**
 * Makes the pools that this thread creates from now on take their segments from the C library, which commits them at
 * once. That is the only way to huge pages without `node:ffi`.
 */
export function takeSegmentsFromLibc(): void {
  usesLibc = true;
}

/** See createPoolMemory. */
export function createSegments(dataBytes: number, spareBytes: number): SegmentMemory {
  const data = [PAGE_BYTES, ...segmentSizes(dataBytes)];
  const segmentPages = [...data, ...segmentSizes(spareBytes)].map((bytes) => bytes / PAGE_BYTES);
  if (segmentPages.length > MAX_SEGMENTS)
    throw new RangeError(`pool: ${dataBytes + spareBytes} bytes are more than ${MAX_SEGMENTS} segments`);
  const segments = segmentPages.map((pages, buffer) =>
    usesLibc || buffer === 0
      ? new SharedArrayBuffer(SEGMENT_LEAD_BYTES + bufferBytes(pages))
      : reserveBytes(bufferBytes(pages), 0),
  );
  const segmentWords = new SharedArrayBuffer((BUFFERS + MAX_SEGMENTS) * 4);
  new Int32Array(segmentWords)[OPEN] = 1;
  return { segmentWords, segments, segmentPages, firstSpare: data.length };
}

/** Each segment is as long as all before it, so at most half of what is committed lies in the newest one. */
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
  /** The pages of all buffers for data, open or not, and of all spare ones. */
  readonly maxDataPages: number;
  readonly maxSparePages: number;
  private readonly memory: SegmentMemory;
  private readonly words: Int32Array;
  private readonly onOpen: (page: number, pages: number) => void;

  /** `onOpen` gets the pages of each segment that this thread opens. */
  constructor(memory: SegmentMemory, onOpen: (page: number, pages: number) => void) {
    const sum = (all: number[]): number => all.reduce((total, pages) => total + pages, 0);
    this.memory = memory;
    this.words = new Int32Array(memory.segmentWords);
    this.onOpen = onOpen;
    this.maxDataPages = sum(memory.segmentPages.slice(1, memory.firstSpare));
    this.maxSparePages = sum(memory.segmentPages.slice(memory.firstSpare));
    this.follow();
  }

  /** True if other threads have opened segments that this one has not fetched. It is a hint. */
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

  /** Returns the pages of the longest segment for data that is not open, or 0. */
  longestClosed(): number {
    return Math.max(0, ...this.closed(false).map((buffer) => this.memory.segmentPages[buffer]));
  }

  /** Opens the shortest segment for data that has `pages` pages. Returns false if there is none to be had. */
  open(pages: number): boolean {
    const { segmentPages } = this.memory;
    const buffer = this.closed(false).find((one) => segmentPages[one] >= pages);
    if (buffer === undefined) return false;
    const wantedSpare = (this.dataPages + segmentPages[buffer]) * SPARE_SHARE;
    for (const spare of this.closed(true)) if (this.sparePages < wantedSpare && !this.openBuffer(spare)) return false;
    return this.openBuffer(buffer);
  }

  /** Returns the buffers that are not open, the shortest first. */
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
    if (!commitBytes(memory.segments[buffer], bufferBytes(pages), this.roomToLeave(words[count] + pages))) return false;
    const segment = words[OPEN];
    words[BUFFERS + segment] = buffer;
    words[count] += pages;
    Atomics.store(words, OPEN, segment + 1);
    this.follow();
    this.onOpen(segment * PAGES_PER_SEGMENT, pages);
    return true;
  }

  /** Returns the bytes that must stay free when the open data pages or spare pages grow to `pages`. */
  private roomToLeave(pages: number): number {
    if (pages * PAGE_BYTES > FIRST_SEGMENT_BYTES) return PROCESS_ROOM_BYTES;
    // The pool with spare pages holds the keys, and a server is useless without its first segments. Other pools hold
    // tables, some of them one per shard, whose first segments together could take all the memory of the heap.
    return this.maxSparePages > 0 ? 0 : HEAP_ROOM_BYTES;
  }

  private addViews(buffer: number): void {
    const segment = this.memory.segments[buffer];
    const pages = this.memory.segmentPages[buffer];
    // A buffer that can grow comes from the system and not from the C library, so it begins on a page.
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
