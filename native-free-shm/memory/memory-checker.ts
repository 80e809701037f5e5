/**
 * Walks the whole pool of an arena and throws on a broken invariant in the page table, the lists of free runs, or the
 * arena's slabs, free lists and counters. For tests; it takes time in proportion to the pages in use, and no thread may
 * use the pool meanwhile.
 */

import type { ArenaMemory } from './arena.ts';
import {
  BINS,
  CONTROL_F64_BYTE,
  CONTROL_WORDS,
  CTL_BIN_HEAD,
  CTL_BIN_PAGES,
  CTL_BIN_RUNS,
  CTL_BITMAP,
  CTL_FREE_PAGES,
  CTL_FREE_SLOTS,
  CTL_ORPHANS,
  CTL_OWNER,
  CTL_PARTIAL,
  CTL_USED_PAGES,
  F64_LIVE,
  F64_LIVE_BLOCKS,
  FREE_MAGIC,
  FREE_MARK,
  FREE_NEXT,
  GRANULES_PER_PAGE,
  KIND_CLEAN,
  KIND_DIRTY,
  KIND_MASK,
  KIND_RESERVED,
  KIND_RUN,
  KIND_SET_ASIDE,
  KIND_SLAB,
  KIND_TAKEN,
  PAGE_BYTES,
  PAGE_FREE_HEAD,
  PAGE_NEXT,
  PAGE_PREV,
  PAGE2_BUMP,
  PAGE2_LIVE,
  PAGE2_OWNER,
  PAGES_PER_SEGMENT,
  RUN_PAGES_SHIFT,
  SLAB_CLASS_SHIFT,
  SLAB_PAGE_MASK,
  SLAB_PAGE_SHIFT,
  SLAB_PAGES,
} from './arena-layout.ts';
import { BIN_LOWEST, binOf } from './free-runs.ts';
import { type Handle, segmentOf, wordIndex } from './handle.ts';
import { PagePool, POOL_LISTS } from './page-pool.ts';
import type { PageTable } from './segment-views.ts';
import { CLASS_BLOCKS, CLASS_BYTES, CLASS_COUNT, CLASS_GRANULES } from './size-classes.ts';

const MAX_CHECKED_PAGES = 65536;

const isFree = (kind: number): boolean => kind === KIND_DIRTY || kind === KIND_CLEAN || kind === KIND_SET_ASIDE;

export interface MemoryReport {
  liveBytes: number;
  liveBlocks: number;
  /** The pool's free pages, including set-aside pages, and the number of contiguous ranges that they form. */
  freePages: number;
  freeRuns: number;
  slabs: number;
}

/** Checks the arena. Calls `visit` with the handle of every live block. */
export function checkMemory(memory: ArenaMemory, visit: (handle: Handle) => void = () => {}): MemoryReport {
  return new Walk(memory, visit).run();
}

class Walk {
  private readonly ctl: Int32Array;
  private readonly counts: Float64Array;
  private readonly table: PageTable;
  private readonly segments: readonly Int32Array[];
  private readonly visit: (handle: Handle) => void;
  private readonly poolCtl: Int32Array;
  /** Maps first page to length for the free runs that were found in the page table but not yet in a free list. */
  private readonly freeRuns = new Map<number, number>();
  private usedPages = 0;
  private readonly openSlabs = new Map<number, number>();
  private readonly report: MemoryReport = { liveBytes: 0, liveBlocks: 0, freePages: 0, freeRuns: 0, slabs: 0 };

  constructor(memory: ArenaMemory, visit: (handle: Handle) => void) {
    this.ctl = new Int32Array(memory.control, 0, CONTROL_WORDS);
    this.counts = new Float64Array(memory.control, CONTROL_F64_BYTE);
    const pool = PagePool.of(memory.pool);
    pool.follow();
    this.table = pool.table;
    this.segments = pool.i32;
    this.poolCtl = new Int32Array(memory.pool.control);
    this.visit = visit;
  }

  run(): MemoryReport {
    for (const [number, words] of this.segments.entries()) {
      const first = number * PAGES_PER_SEGMENT;
      this.segment(first, first + words.byteLength / PAGE_BYTES);
    }
    this.checkList(this.poolCtl.subarray(POOL_LISTS.dirty), KIND_DIRTY);
    this.checkList(this.poolCtl.subarray(POOL_LISTS.clean), KIND_CLEAN);
    this.checkList(this.poolCtl.subarray(POOL_LISTS.spare), KIND_CLEAN);
    this.checkList(this.ctl, KIND_SET_ASIDE);
    // A set-aside run may remain unmatched, because it can belong to another arena's list.
    for (const page of this.freeRuns.keys())
      if ((this.word(page, 0) & KIND_MASK) !== KIND_SET_ASIDE) fail(page, 'a free run is in no bin');
    this.checkPartialLists();
    this.checkOrphans();
    this.checkCounters();
    return this.report;
  }

  private segment(page: number, end: number): void {
    let previousKind = KIND_RESERVED;
    while (page < end) {
      const kind = this.word(page, 0) & KIND_MASK;
      if (kind === previousKind && (kind === KIND_DIRTY || kind === KIND_CLEAN))
        fail(page, 'adjacent free runs are not coalesced');
      if (isFree(kind) && !isFree(previousKind)) this.report.freeRuns++;
      previousKind = kind;
      page += this.area(page, kind);
    }
    if (page !== end) fail(page, 'area passes the end of its segment');
  }

  private isOwn(page: number): boolean {
    return this.word(page, PAGE2_OWNER) === this.ctl[CTL_OWNER];
  }

  /** Checks the area that starts at a page; returns its length in pages. */
  private area(page: number, kind: number): number {
    const meta = this.word(page, 0);
    if (kind === KIND_RESERVED && page === 0) return 1;
    if (kind === KIND_SLAB) return this.isOwn(page) ? this.slab(page, meta) : SLAB_PAGES;
    if (!isFree(kind) && kind !== KIND_RUN && kind !== KIND_TAKEN) fail(page, `kind ${kind} at the start of an area`);
    const pages = meta >>> RUN_PAGES_SHIFT;
    if (pages < 1) fail(page, 'empty run');
    const last = page + pages - 1;
    // Most of a pool was never used, so check only the end of a long free run, from which pages are allocated.
    const from = isFree(kind) ? Math.max(page + 1, last - MAX_CHECKED_PAGES) : page + 1;
    for (let inner = from; inner < last; inner++)
      if (this.word(inner, 0) !== 0) fail(inner, 'an interior page of a run has a non-zero meta word');
    if (isFree(kind)) {
      if (this.word(last, 0) !== meta) fail(last, 'last page of a free run disagrees with the first');
      this.freeRuns.set(page, pages);
      this.report.freePages += pages;
      return pages;
    }
    if (pages > 1 && this.word(last, 0) !== 0) fail(last, 'an interior page of a run has a non-zero meta word');
    if (kind === KIND_TAKEN || !this.isOwn(page)) return pages;
    this.usedPages += pages;
    this.live(page * GRANULES_PER_PAGE, pages * PAGE_BYTES);
    return pages;
  }

  private slab(page: number, meta: number): number {
    const sizeClass = meta >>> SLAB_CLASS_SHIFT;
    for (let i = 0; i < SLAB_PAGES; i++) {
      const word = this.word(page + i, 0);
      if ((word & KIND_MASK) !== KIND_SLAB || ((word >>> SLAB_PAGE_SHIFT) & SLAB_PAGE_MASK) !== i)
        fail(page + i, 'not a page of its slab');
      if (word >>> SLAB_CLASS_SHIFT !== sizeClass || sizeClass >= CLASS_COUNT) fail(page + i, 'wrong size class');
    }
    const step = CLASS_GRANULES[sizeClass];
    const bump = this.word(page, PAGE2_BUMP);
    if (bump % step !== 0 || bump > step * CLASS_BLOCKS[sizeClass]) fail(page, `invalid bump pointer ${bump}`);
    const free = this.freeBlocks(page, bump, step);
    const live = bump / step - free.size;
    if (live !== this.word(page, PAGE2_LIVE) || live < 1)
      fail(page, `${live} live blocks, slab has ${this.word(page, PAGE2_LIVE)}`);
    for (let granule = 0; granule < bump; granule += step) {
      if (!free.has(granule)) this.live(page * GRANULES_PER_PAGE + granule, CLASS_BYTES[sizeClass]);
    }
    if (live < CLASS_BLOCKS[sizeClass]) this.openSlabs.set(page, sizeClass);
    this.report.slabs++;
    this.usedPages += SLAB_PAGES;
    return SLAB_PAGES;
  }

  private freeBlocks(page: number, bump: number, step: number): Set<number> {
    const free = new Set<number>();
    let link = this.word(page, PAGE_FREE_HEAD);
    while (link !== 0) {
      const granule = link - 1;
      if (granule % step !== 0 || granule >= bump || free.has(granule))
        fail(page, `invalid free block at granule ${granule}`);
      free.add(granule);
      const handle = ((page * GRANULES_PER_PAGE + granule) | 0) as Handle;
      const words = this.segments[segmentOf(handle)];
      const at = wordIndex(handle);
      if (words[at + FREE_MARK] !== (FREE_MAGIC ^ handle)) fail(page, `free block at granule ${granule} was written`);
      link = words[at + FREE_NEXT];
    }
    return free;
  }

  private live(granule: number, bytes: number): void {
    this.report.liveBlocks++;
    this.report.liveBytes += bytes;
    this.visit((granule | 0) as Handle);
  }

  private checkList(ctl: Int32Array, kind: number): void {
    let allPages = 0;
    let slots = 0;
    for (let bin = 0; bin < BINS; bin++) {
      let runs = 0;
      let pages = 0;
      let previous = 0;
      for (let page = ctl[CTL_BIN_HEAD + bin]; page !== 0; page = this.word(page, PAGE_NEXT)) {
        const length = this.freeRuns.get(page);
        if (length === undefined || (this.word(page, 0) & KIND_MASK) !== kind)
          fail(page, `bin ${bin} has a page that is not a free run of its list`);
        if (binOf(length) !== bin || length < BIN_LOWEST[bin] || length >= BIN_LOWEST[bin + 1])
          fail(page, `wrong bin ${bin}`);
        if (this.word(page, PAGE_PREV) !== previous) fail(page, 'broken back link');
        this.freeRuns.delete(page);
        allPages += length;
        slots += length >> 4;
        runs++;
        pages += length;
        previous = page;
      }
      if (runs !== ctl[CTL_BIN_RUNS + bin] || pages !== ctl[CTL_BIN_PAGES + bin]) fail(0, `bin ${bin} miscounted`);
      if (((ctl[CTL_BITMAP + (bin >> 5)] >>> (bin & 31)) & 1) !== (runs > 0 ? 1 : 0))
        fail(0, `wrong bitmap bit for bin ${bin}`);
    }
    if (allPages !== ctl[CTL_FREE_PAGES]) fail(0, `${allPages} free pages, control has ${ctl[CTL_FREE_PAGES]}`);
    if (slots !== ctl[CTL_FREE_SLOTS]) fail(0, `${slots} free slots, control has ${ctl[CTL_FREE_SLOTS]}`);
  }

  private checkPartialLists(): void {
    let listed = 0;
    for (let sizeClass = 0; sizeClass < CLASS_COUNT; sizeClass++) {
      let previous = 0;
      for (let slab = this.ctl[CTL_PARTIAL + sizeClass]; slab !== 0; slab = this.word(slab, PAGE_NEXT)) {
        if (this.openSlabs.get(slab) !== sizeClass) fail(slab, `not a partial slab of class ${sizeClass}`);
        if (this.word(slab, PAGE_PREV) !== previous) fail(slab, 'broken back link');
        if (++listed > this.openSlabs.size) fail(slab, 'partial list has a cycle');
        previous = slab;
      }
    }
    if (listed !== this.openSlabs.size) fail(0, 'a slab with free blocks is in no partial list');
  }

  private checkOrphans(): void {
    const seen = new Set<number>();
    let previous = 0;
    for (let page = this.ctl[CTL_ORPHANS]; page !== 0; page = this.word(page, PAGE_NEXT)) {
      if ((this.word(page, 0) & KIND_MASK) !== KIND_RUN || seen.has(page)) fail(page, 'not an orphan');
      if (this.word(page, PAGE_PREV) !== previous) fail(page, 'broken back link of an orphan');
      seen.add(page);
      previous = page;
    }
  }

  private checkCounters(): void {
    const { counts, report, ctl } = this;
    if (counts[F64_LIVE] !== report.liveBytes)
      fail(0, `${report.liveBytes} live bytes, counter is ${counts[F64_LIVE]}`);
    if (counts[F64_LIVE_BLOCKS] !== report.liveBlocks)
      fail(0, `${report.liveBlocks} live blocks, counter is ${counts[F64_LIVE_BLOCKS]}`);
    if (ctl[CTL_USED_PAGES] !== this.usedPages)
      fail(0, `${this.usedPages} used pages, control has ${ctl[CTL_USED_PAGES]}`);
  }

  private word(page: number, offset: number): number {
    return this.table.get(page, offset);
  }
}

function fail(page: number, what: string): never {
  throw new Error(`arena memory, page ${page}: ${what}`);
}
