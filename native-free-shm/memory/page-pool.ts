/**
 * The pages that arenas and logs share, so that memory which one of them frees serves any other.
 *
 *   segments   | data … | spare … |         all are created at once: every thread knows a segment before a handle into it exists
 *
 *   clean ──► take ──► an arena or a log ──► give ──► dirty ──► take …
 *     ▲ └───────────────── prefault ─────────────────► │
 *     └────────────────────  purge  ◄──────────────────┘
 *
 * *Dirty* pages are free and resident, and are used first. *Clean* ones cost only address space. *Spare* pages are for
 * those who cannot refuse, which are logs and the old bytes of snapshots, after the data has taken all others.
 *
 * Invariant 1: the three lists are used under the pool's lock. It is taken last, and held for no system call or page
 *              fault in a segment.
 * Invariant 2: a page is in one list, or belongs to the caller that took it. `purge` and `prefault` take the pages that
 *              they work on, so a page that is in use is never returned to the system.
 */

import { sharedBytes, sparseBytes, wordsOf } from '../shared-bytes.ts';
import { lockWord, unlockWord } from '../sync/word-lock.ts';
import {
  FREE_RUNS_WORDS,
  KIND_CLEAN,
  KIND_DIRTY,
  KIND_RESERVED,
  KIND_TAKEN,
  MAX_SEGMENTS,
  PAGE_BYTES,
  PAGE_IS_DIRTY,
  PAGE_WORDS,
  PAGES_PER_SEGMENT,
  RUN_PAGES_SHIFT,
  SEGMENT_BYTES,
  SEGMENT_LEAD_BYTES,
  SLAB_BYTES,
  SLAB_PAGES,
} from './arena-layout.ts';
import { FreeRuns, pagesInOneRun } from './free-runs.ts';

/** What other threads need to attach to a pool; can be sent with postMessage. */
export interface PoolMemory {
  control: SharedArrayBuffer;
  pageTable: SharedArrayBuffer;
  segments: SharedArrayBuffer[];
  /** The segments from this one on are spare. */
  firstSpare: number;
}

export interface PoolSizes {
  /** The pages that arenas and logs use. */
  readonly usedBytes: number;
  /** The pages that can be taken, also the spare ones. */
  readonly freeBytes: number;
  /** The free pages that are resident. */
  readonly dirtyBytes: number;
  /** The part of the dirty pages that slabs fit into. */
  readonly readyBytes: number;
}

/** Tells the system that it may take the pages behind `bytes`. Returns false if it has refused. */
export type DiscardPages = (bytes: Uint8Array) => boolean;

const LOCK = 0;
const LAST_OWNER = 1;
/** The min number of dirty pages since the last call of `unusedBytes`. */
const LOW_WATER = 2;
/** The pages that are set aside and clean. */
const CLEAN_SET_ASIDE = 3;
/** The offsets of the lists in the control words. */
export const POOL_LISTS = { dirty: 16, clean: 16 + FREE_RUNS_WORDS, spare: 16 + 2 * FREE_RUNS_WORDS } as const;
const CONTROL_WORDS = POOL_LISTS.spare + FREE_RUNS_WORDS;

/** An arena gets at least this many pages set aside, so that ordinary commands need no more. */
export const MIN_SET_ASIDE_PAGES = pagesInOneRun(2 ** 20);

/**
 * Creates a pool with `maxBytes` for data and `spareBytes` of spare pages. Each is rounded up to 64 KiB. The system
 * commits pages when they are first touched. Throws a RangeError if they need more than 64 segments, or if the system
 * has no address space for them.
 */
export function createPoolMemory(maxBytes: number, spareBytes = 0): PoolMemory {
  const data = segmentSizes(Math.max(maxBytes, 1));
  const sizes = [...data, ...segmentSizes(spareBytes)];
  if (sizes.length > MAX_SEGMENTS)
    throw new RangeError(`pool: ${maxBytes + spareBytes} bytes are more than ${MAX_SEGMENTS} segments of 1 GiB`);
  const pages = (sizes.length - 1) * PAGES_PER_SEGMENT + sizes[sizes.length - 1] / PAGE_BYTES;
  const memory = {
    control: new SharedArrayBuffer(CONTROL_WORDS * 4),
    pageTable: sparseBytes(pages * PAGE_WORDS * 4),
    segments: sizes.map((bytes) => sharedBytes(SEGMENT_LEAD_BYTES + bytes)),
    firstSpare: data.length,
  };
  PagePool.of(memory).addSegments();
  return memory;
}

function segmentSizes(maxBytes: number): number[] {
  const sizes: number[] = [];
  let left = Math.ceil(maxBytes / SLAB_BYTES) * SLAB_BYTES;
  for (; left > 0 && sizes.length <= MAX_SEGMENTS; left -= SEGMENT_BYTES) sizes.push(Math.min(left, SEGMENT_BYTES));
  return sizes;
}

const attached = new WeakMap<PoolMemory, PagePool>();

/** One thread's access to a pool. Its methods take the lock themselves. */
export class PagePool {
  /** The views of the segments, indexed by segment number. */
  readonly u8: Uint8Array[] = [];
  readonly i32: Int32Array[] = [];
  readonly f64: Float64Array[] = [];
  readonly buf: Buffer[] = [];
  readonly view: DataView[] = [];
  readonly table: Int32Array;
  readonly memory: PoolMemory;
  /** The address space for data in bytes, used or not. */
  readonly capacityBytes: number;
  private readonly totalBytes: number;
  private readonly firstSparePage: number;
  private readonly ctl: Int32Array;
  private readonly dirty: FreeRuns;
  private readonly clean: FreeRuns;
  private readonly spare: FreeRuns;

  /**
   * Returns this thread's object for the pool. Arenas and logs share it, so that each segment has its views only once.
   */
  static of(memory: PoolMemory): PagePool {
    let pool = attached.get(memory);
    if (pool === undefined) attached.set(memory, (pool = new PagePool(memory)));
    return pool;
  }

  private constructor(memory: PoolMemory) {
    for (const segment of memory.segments) {
      // A buffer that can grow comes from the system and not from the C library, so it begins on a page.
      const lead = segment.growable ? 0 : SEGMENT_LEAD_BYTES;
      const bytes = segment.byteLength - SEGMENT_LEAD_BYTES;
      this.u8.push(new Uint8Array(segment, lead, bytes));
      this.i32.push(new Int32Array(segment, lead, bytes / 4));
      this.f64.push(new Float64Array(segment, lead, bytes / 8));
      this.buf.push(Buffer.from(segment, lead, bytes));
      this.view.push(new DataView(segment, lead, bytes));
    }
    const bytesOf = (segments: Uint8Array[]): number => segments.reduce((sum, { length }) => sum + length, 0);
    this.capacityBytes = bytesOf(this.u8.slice(0, memory.firstSpare));
    this.totalBytes = bytesOf(this.u8);
    this.firstSparePage = memory.firstSpare * PAGES_PER_SEGMENT;
    this.memory = memory;
    this.table = wordsOf(memory.pageTable);
    this.ctl = new Int32Array(memory.control);
    const list = (at: number, kind: number) => new FreeRuns(this.ctl.subarray(at), this.table, kind);
    this.dirty = list(POOL_LISTS.dirty, KIND_DIRTY);
    this.clean = list(POOL_LISTS.clean, KIND_CLEAN);
    this.spare = list(POOL_LISTS.spare, KIND_CLEAN);
  }

  /** Makes all pages of a new pool free. Only createPoolMemory calls it. */
  addSegments(): void {
    // Page 0 is reserved, so that no handle is 0.
    this.table[0] = KIND_RESERVED;
    for (let segment = this.u8.length - 1; segment >= 0; segment--) {
      const first = segment * PAGES_PER_SEGMENT;
      const start = Math.max(first, 1);
      this.listFor(start, false).link(start, first + this.u8[segment].length / PAGE_BYTES - start);
    }
  }

  /** Returns a number that no other arena of the pool has. */
  newOwner(): number {
    return Atomics.add(this.ctl, LAST_OWNER, 1) + 1;
  }

  /** Returns the first of `pages` adjacent pages with undefined contents, or 0 if there are none. */
  take(pages: number, usesSpare: boolean): number {
    const { ctl, dirty } = this;
    lockWord(ctl, LOCK);
    let page = dirty.take(pages);
    if (page === 0) page = this.widenDirtyRun(pages) ? dirty.take(pages) : this.clean.take(pages);
    if (page === 0 && usesSpare) page = this.spare.take(pages);
    if (page !== 0) this.markTaken(page, pages);
    if (dirty.pages < ctl[LOW_WATER]) ctl[LOW_WATER] = dirty.pages;
    unlockWord(ctl, LOCK);
    return page;
  }

  /**
   * Frees pages that `take` has returned. The caller has cleared word 0 of all but the first of them in the page table.
   */
  give(page: number, pages: number): void {
    this.giveAs(page, pages, true);
  }

  private giveAs(page: number, pages: number, isDirty: boolean): void {
    lockWord(this.ctl, LOCK);
    this.table[page << 2] = 0;
    this.listFor(page, isDirty).give(page, pages);
    unlockWord(this.ctl, LOCK);
  }

  private listFor(page: number, isDirty: boolean): FreeRuns {
    if (page >= this.firstSparePage) return this.spare;
    return isDirty ? this.dirty : this.clean;
  }

  private markTaken(page: number, pages: number): void {
    this.table[page << 2] = KIND_TAKEN | (pages << RUN_PAGES_SHIFT);
  }

  /**
   * Extends a long dirty run to `pages` pages with the clean ones before it. Returns false if there are too few.
   * Without this, a value that is a little longer than the one just freed would get new pages only.
   */
  private widenDirtyRun(pages: number): boolean {
    const { dirty, clean } = this;
    const run = dirty.headOfLongest();
    const before = clean.runBefore(run);
    const missing = pages - dirty.lengthOf(run);
    if (before === 0 || missing <= 0 || missing > run - before) return false;
    dirty.give(clean.cutEnd(before, missing), missing);
    return true;
  }

  // ---- runs that are set aside for an arena

  /**
   * Replaces the runs in `own` with runs that can serve the requests, see FreeRuns.canServe. Returns false if the pool
   * has none. `own` is then as good as before, because a command goes on under its first reservation when an optional
   * one fails.
   */
  setAside(own: FreeRuns, bytes: number, largestBytes: number, usesSpare: boolean): boolean {
    if (Math.min(bytes, largestBytes) > SEGMENT_BYTES) return false;
    const [oldPages, oldLongest] = [own.pages, own.longest];
    lockWord(this.ctl, LOCK);
    const isPossible = bytes <= this.freeBytes(usesSpare) + oldPages * PAGE_BYTES;
    const lend = (): boolean => this.lendRuns(own, bytes, largestBytes, usesSpare);
    const serves = isPossible && (lend() || (this.joinCleanAndDirty() && lend()));
    // The old runs are in the lists, perhaps as parts of longer ones, and the longest are taken first.
    if (!serves) while (own.pages < oldPages && this.lendRun(own, oldLongest, usesSpare));
    unlockWord(this.ctl, LOCK);
    return serves;
  }

  /** Takes all runs out of `own`. */
  takeBack(own: FreeRuns): void {
    if (own.pages === 0) return;
    lockWord(this.ctl, LOCK);
    this.returnRuns(own);
    unlockWord(this.ctl, LOCK);
  }

  /** Cuts `pages` pages from the runs in `own`. Returns the first of them, or 0. */
  takeSetAside(own: FreeRuns, pages: number): number {
    const run = own.findRun(pages);
    if (run === 0) return 0;
    if (this.table[(run << 2) + PAGE_IS_DIRTY] === 0) Atomics.sub(this.ctl, CLEAN_SET_ASIDE, pages);
    return own.cutEnd(run, pages);
  }

  /** Works like `setAside`, but leaves `own` empty if it fails. */
  private lendRuns(own: FreeRuns, bytes: number, largestBytes: number, usesSpare: boolean): boolean {
    this.returnRuns(own);
    const wanted = Math.max(pagesInOneRun(bytes) + 1, MIN_SET_ASIDE_PAGES);
    if (this.clean.longest < wanted) this.widenDirtyRun(wanted);
    while (this.lendRun(own, wanted, usesSpare)) if (own.canServe(bytes, largestBytes)) return true;
    this.returnRuns(own);
    return false;
  }

  /** Moves up to `wanted` pages of the longest run to `own`. Returns false if no run holds a slab. */
  private lendRun(own: FreeRuns, wanted: number, usesSpare: boolean): boolean {
    const { clean, dirty, spare } = this;
    // Clean pages are best, because what is set aside is rarely used.
    let list = clean.longest >= Math.min(wanted, dirty.longest) ? clean : dirty;
    if (usesSpare && list.longest < Math.min(wanted, spare.longest)) list = spare;
    const run = list.headOfLongest();
    const pages = Math.min(list.longest, wanted);
    if (pages < SLAB_PAGES) return false;
    list.cutStart(run, pages);
    own.link(run, pages);
    this.table[(run << 2) + PAGE_IS_DIRTY] = list === dirty ? 1 : 0;
    if (list !== dirty) Atomics.add(this.ctl, CLEAN_SET_ASIDE, pages);
    return true;
  }

  /**
   * Counts the clean runs beside dirty ones as dirty, so that they form longer runs. It is the last resort of a pool
   * that is nearly full. Returns false if there were none.
   */
  private joinCleanAndDirty(): boolean {
    const { clean, dirty } = this;
    const runs = clean.all().filter((run) => dirty.touches(run, clean.lengthOf(run)));
    for (const run of runs) {
      const pages = clean.lengthOf(run);
      clean.cutStart(run, pages);
      dirty.give(run, pages);
    }
    return runs.length > 0;
  }

  private returnRuns(own: FreeRuns): void {
    for (let run = own.headOfLongest(); run !== 0; run = own.headOfLongest()) {
      const pages = own.lengthOf(run);
      const isDirty = this.table[(run << 2) + PAGE_IS_DIRTY] !== 0;
      if (!isDirty) Atomics.sub(this.ctl, CLEAN_SET_ASIDE, pages);
      own.cutStart(run, pages);
      this.listFor(run, isDirty).give(run, pages);
    }
  }

  // ---- resident pages

  /**
   * Makes up to `maxBytes` of clean pages resident. The system finds and clears a page at its first write, which takes
   * 1 to 4 ms for a huge page, and a command should not wait for that. Returns the bytes, or 0 if no page is clean.
   */
  prefault(maxBytes: number): number {
    const { ctl, clean } = this;
    lockWord(ctl, LOCK);
    const pages = Math.min(Math.ceil(maxBytes / PAGE_BYTES), clean.longest);
    const page = pages === 0 ? 0 : clean.take(pages);
    if (page !== 0) this.markTaken(page, pages);
    unlockWord(ctl, LOCK);
    if (page === 0) return 0;
    const bytes = this.bytesOf(page, pages);
    for (let at = 0; at < bytes.length; at += PAGE_BYTES) bytes[at] = 0;
    this.giveAs(page, pages, true);
    return bytes.length;
  }

  /**
   * Returns up to `maxBytes` of dirty pages to the system. Returns the bytes, or 0 if no page is dirty or the system
   * has refused.
   */
  purge(maxBytes: number, discard: DiscardPages): number {
    const { ctl, dirty } = this;
    lockWord(ctl, LOCK);
    const page = dirty.headOfLongest();
    const pages = Math.min(Math.ceil(maxBytes / PAGE_BYTES), dirty.lengthOf(page));
    if (pages > 0) {
      dirty.cutStart(page, pages);
      this.markTaken(page, pages);
      ctl[LOW_WATER] = Math.max(ctl[LOW_WATER] - pages, 0);
    }
    unlockWord(ctl, LOCK);
    if (pages === 0) return 0;
    const isDiscarded = discard(this.bytesOf(page, pages));
    this.giveAs(page, pages, !isDiscarded);
    return isDiscarded ? pages * PAGE_BYTES : 0;
  }

  /** Returns the bytes of dirty pages that nobody has needed since the last call. */
  unusedBytes(): number {
    const { ctl, dirty } = this;
    lockWord(ctl, LOCK);
    const pages = Math.min(ctl[LOW_WATER], dirty.pages);
    ctl[LOW_WATER] = dirty.pages;
    unlockWord(ctl, LOCK);
    return pages * PAGE_BYTES;
  }

  private bytesOf(page: number, pages: number): Uint8Array {
    const start = (page % PAGES_PER_SEGMENT) * PAGE_BYTES;
    return this.u8[Math.floor(page / PAGES_PER_SEGMENT)].subarray(start, start + pages * PAGE_BYTES);
  }

  // ---- sizes

  /** Returns the sizes of one moment. It takes the lock, because a run leaves its list for a moment when it is cut. */
  sizes(): PoolSizes {
    const { ctl, dirty } = this;
    lockWord(ctl, LOCK);
    const freeBytes = this.freeBytes(true);
    const usedBytes = this.totalBytes - freeBytes - (ctl[CLEAN_SET_ASIDE] + 1) * PAGE_BYTES;
    const sizes = { usedBytes, freeBytes, dirtyBytes: dirty.pages * PAGE_BYTES, readyBytes: dirty.slots * SLAB_BYTES };
    unlockWord(ctl, LOCK);
    return sizes;
  }

  /**
   * Returns the bytes of all pages that are not free. It takes no lock, so pages that are just changing their list may
   * count wrongly.
   */
  takenBytes(): number {
    return this.totalBytes - this.freeBytes(true);
  }

  private freeBytes(withSpare: boolean): number {
    return (this.dirty.pages + this.clean.pages + (withSpare ? this.spare.pages : 0)) * PAGE_BYTES;
  }

  /** Returns the bytes of the pages that are used or dirty. */
  residentBytes(): number {
    const { usedBytes, dirtyBytes } = this.sizes();
    return usedBytes + dirtyBytes;
  }
}
