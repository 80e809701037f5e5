/**
 * The page allocator that all arenas and logs share, so that memory freed by one of them can be reused by any other.
 *
 *   segments   | data … | spare … |         a segment is opened when the open ones are exhausted (pool-segments.ts)
 *
 *   clean ──► take ──► an arena or a log ──► give ──► dirty ──► take …
 *     ▲ └───────────────── prefault ─────────────────► │
 *     └────────────────────  purge  ◄──────────────────┘
 *
 * *Dirty* pages are free and resident, and are used first. *Clean* pages are free and committed, but not resident.
 * *Spare* pages are a reserve for logs and for the copy-on-write data of snapshots, used when the data occupies all
 * other pages and no segment can be opened. While spare pages are needed, the pool is *tight*, and logs and snapshots
 * retain less (rule "memory can be refused").
 *
 * Invariant 1: the pool's lock protects the three free lists. It is last in the lock order, and is never held during a
 *              system call or a page fault in a segment. Opening a segment takes a separate lock, which directly
 *              precedes it in the lock order.
 * Invariant 2: a page is in exactly one list, or belongs to the caller that took it. `purge` and `prefault` take the
 *              pages that they work on, so a page that is in use is never returned to the OS.
 * Invariant 3: arenas leave half of the open spare pages to the logs, because an append to a log must not fail.
 */

import { lockWord, underWordLock, unlockWord } from '../sync/word-lock.ts';
import {
  FREE_RUNS_WORDS,
  KIND_CLEAN,
  KIND_DIRTY,
  KIND_RESERVED,
  KIND_TAKEN,
  PAGE_BYTES,
  PAGE_IS_DIRTY,
  PAGE_META,
  PAGES_PER_SEGMENT,
  RUN_PAGES_SHIFT,
  SEGMENT_BYTES,
  SLAB_BYTES,
  SLAB_PAGES,
} from './arena-layout.ts';
import { FreeRuns, pagesInOneRun } from './free-runs.ts';
import { createSegments, PoolSegments, type SegmentMemory } from './pool-segments.ts';
import type { PageTable } from './segment-views.ts';

/** What other threads need to attach to a pool; can be sent with postMessage. */
export interface PoolMemory extends SegmentMemory {
  control: SharedArrayBuffer;
}

export interface PoolSizes {
  /** Bytes in the pages that arenas and logs use. */
  readonly usedBytes: number;
  /**
   * Bytes that can still be allocated, including spare pages, assuming that the OS commits the segments that are not
   * open yet.
   */
  readonly freeBytes: number;
  /** Bytes in free pages that are resident. */
  readonly dirtyBytes: number;
  /** The portion of `dirtyBytes` that can be allocated as whole slabs. */
  readonly readyBytes: number;
}

/** Releases the physical pages that back `bytes` to the OS. Returns false on failure. */
export type DiscardPages = (bytes: Uint8Array) => boolean;

const LOCK = 0;
const LAST_OWNER = 1;
/** Control word: the minimum number of dirty pages since the last call of `unusedBytes`. */
const LOW_WATER = 2;
/** Control word: the number of clean pages that are set aside for arenas. */
const CLEAN_SET_ASIDE = 3;
const OPENING_LOCK = 4;
/**
 * Control word: 1 while the pool is tight. Write commands read this word and the next, so both are kept away from the
 * cache line of frequently modified words.
 */
const IS_TIGHT = 32;
/** Control word: the total number of pages in the opened segments. */
const OPEN_PAGES = 33;
/** The offsets of the lists in the control words. */
export const POOL_LISTS = { dirty: 48, clean: 48 + FREE_RUNS_WORDS, spare: 48 + 2 * FREE_RUNS_WORDS } as const;
const CONTROL_WORDS = POOL_LISTS.spare + FREE_RUNS_WORDS;

/** The minimum number of pages to set aside for an arena, chosen so that ordinary commands need no more. */
export const MIN_SET_ASIDE_PAGES = pagesInOneRun(2 ** 20);

/**
 * Creates a pool with `maxBytes` for data and `spareBytes` of spare pages. Both are rounded up to 64 KiB, and are
 * reserved but not committed. Throws a RangeError if they need more than 64 segments, or if there is not enough address
 * space.
 */
export function createPoolMemory(maxBytes: number, spareBytes = 0): PoolMemory {
  const control = new SharedArrayBuffer(CONTROL_WORDS * 4);
  const memory = { control, ...createSegments(Math.max(maxBytes, 1), spareBytes) };
  // Page 0 is reserved, so that no handle is 0.
  PagePool.of(memory).table.set(0, PAGE_META, KIND_RESERVED);
  return memory;
}

const attached = new WeakMap<PoolMemory, PagePool>();

/** One thread's access to a page pool. Its methods acquire the pool's lock themselves. */
export class PagePool {
  /** The views of the segments, indexed by segment number. */
  readonly u8: readonly Uint8Array[];
  readonly i32: readonly Int32Array[];
  readonly f64: readonly Float64Array[];
  readonly buf: readonly Buffer[];
  readonly view: readonly DataView[];
  readonly table: PageTable;
  readonly memory: PoolMemory;
  /** The address space for data in bytes, used or not. */
  readonly capacityBytes: number;
  private readonly segments: PoolSegments;
  private readonly ctl: Int32Array;
  private readonly dirty: FreeRuns;
  private readonly clean: FreeRuns;
  private readonly spare: FreeRuns;

  /**
   * Returns this thread's PagePool for `memory`. Arenas and logs share the instance, so that each segment's views are
   * created only once per thread.
   */
  static of(memory: PoolMemory): PagePool {
    let pool = attached.get(memory);
    if (pool === undefined) attached.set(memory, (pool = new PagePool(memory)));
    return pool;
  }

  private constructor(memory: PoolMemory) {
    const segments = new PoolSegments(memory, (page, pages) => this.addPages(page, pages));
    this.segments = segments;
    this.u8 = segments.u8;
    this.i32 = segments.i32;
    this.f64 = segments.f64;
    this.buf = segments.buf;
    this.view = segments.view;
    this.table = segments.table;
    this.capacityBytes = segments.maxDataPages * PAGE_BYTES;
    this.memory = memory;
    this.ctl = new Int32Array(memory.control);
    const list = (at: number, kind: number) => new FreeRuns(this.ctl.subarray(at), this.table, kind);
    this.dirty = list(POOL_LISTS.dirty, KIND_DIRTY);
    this.clean = list(POOL_LISTS.clean, KIND_CLEAN);
    this.spare = list(POOL_LISTS.spare, KIND_CLEAN);
  }

  /**
   * Creates this thread's views of segments that other threads have opened. This is only an optimization: a missing
   * view is also created on first access (segment-views.ts).
   */
  follow(): void {
    if (this.segments.isBehind) this.segments.follow();
  }

  private lock(): void {
    lockWord(this.ctl, LOCK);
    this.follow();
  }

  /** True while ordinary pages are exhausted, so that logs and snapshots depend on spare pages. */
  get isTight(): boolean {
    return this.ctl[IS_TIGHT] !== 0;
  }

  /**
   * The maximum number of bytes that a log of past changes, or all file snapshots together, may currently retain: an
   * eighth of the spare pages if the pool is tight, otherwise Infinity.
   */
  get shareBytes(): number {
    return this.isTight ? (this.segments.sparePages * PAGE_BYTES) / 8 : Number.POSITIVE_INFINITY;
  }

  /** Returns a new arena id, unique within this pool. */
  newOwner(): number {
    return Atomics.add(this.ctl, LAST_OWNER, 1) + 1;
  }

  /**
   * Allocates `pages` contiguous, uninitialized pages for an arena. Returns the first page, or 0 if there is no memory.
   * With `usesSpare`, it may use up to half of the spare pages.
   */
  take(pages: number, usesSpare: boolean): number {
    return this.takeData(pages, usesSpare) || (usesSpare ? this.takeSpare(pages, this.segments.sparePages / 2) : 0);
  }

  /** Like `take`, but for a log, which may use all spare pages. */
  takeForLog(pages: number): number {
    return this.takeData(pages, true) || this.takeSpare(pages, 0);
  }

  /** Like `take`, but allocates only dirty (resident) pages. */
  takeDirty(pages: number): number {
    const { ctl, dirty } = this;
    this.lock();
    const page = dirty.take(pages);
    if (page !== 0) this.markTaken(page, pages);
    if (dirty.pages < ctl[LOW_WATER]) ctl[LOW_WATER] = dirty.pages;
    unlockWord(ctl, LOCK);
    return page;
  }

  /**
   * Returns true if logs can currently allocate `bytes` in blocks of `pages` pages, opening segments if necessary.
   * Unlike `setAside`, it reserves nothing.
   */
  hasCapacityForLogs(bytes: number, pages: number): boolean {
    const lists = [this.dirty, this.clean, this.spare];
    const countPages = () => lists.reduce((sum, list) => sum + list.pagesInChunks(pages), 0);
    const hasCapacity = () => underWordLock(this.ctl, LOCK, countPages) * PAGE_BYTES >= bytes;
    return hasCapacity() || (bytes <= this.sizes().freeBytes && this.openUntil(hasCapacity, () => pages));
  }

  private takeData(pages: number, mayEndTightness: boolean): number {
    const take = () => this.takeOpen(pages, mayEndTightness);
    return take() || this.openUntil(take, () => pages);
  }

  private takeOpen(pages: number, mayEndTightness: boolean): number {
    const { ctl, dirty, clean } = this;
    this.lock();
    let page = dirty.take(pages);
    if (page === 0) page = this.widenDirtyRun(pages) ? dirty.take(pages) : clean.take(pages);
    if (page !== 0) this.markTaken(page, pages);
    if (dirty.pages < ctl[LOW_WATER]) ctl[LOW_WATER] = dirty.pages;
    if (page !== 0 && mayEndTightness && this.isTight && dirty.pages + clean.pages >= this.segments.sparePages / 2)
      ctl[IS_TIGHT] = 0;
    unlockWord(ctl, LOCK);
    return page;
  }

  private takeSpare(pages: number, leftPages: number): number {
    const { ctl, spare } = this;
    this.lock();
    const page = spare.pages - pages >= leftPages ? spare.take(pages) : 0;
    if (page !== 0) {
      this.markTaken(page, pages);
      ctl[IS_TIGHT] = 1;
    }
    unlockWord(ctl, LOCK);
    return page;
  }

  /**
   * Tries to open segments until there is a clean run of `pages` pages, or of the length of the longest unopened
   * segment if that is shorter. Failure is not reported.
   */
  openCleanRun(pages: number): void {
    const longest = () => underWordLock(this.ctl, LOCK, () => this.clean.longest);
    const pagesToOpen = () => Math.min(pages, this.segments.longestClosed());
    if (longest() < pages) this.openUntil(() => longest() >= pagesToOpen(), pagesToOpen);
  }

  /**
   * Opens segments of at least `pages()` pages until `attempt` succeeds or no more segments can be opened. Returns the
   * last result of `attempt`.
   */
  private openUntil<T extends number | boolean>(attempt: () => T, pages: () => number): T {
    const { ctl, segments } = this;
    return underWordLock(ctl, OPENING_LOCK, () => {
      // Retry first, because another thread may have opened a segment while this thread waited for the lock.
      let result = attempt();
      while (!result && segments.open(pages())) result = attempt();
      if (!result && segments.sparePages === 0 && segments.maxSparePages > 0) ctl[IS_TIGHT] = 1;
      return result;
    });
  }

  /**
   * Returns pages from `take` to the pool as dirty pages. The caller must have cleared word 0 of their page table
   * entries, except for the first page.
   */
  give(page: number, pages: number): void {
    this.giveAs(page, pages, true);
  }

  private addPages(page: number, pages: number): void {
    this.lock();
    this.ctl[OPEN_PAGES] += pages;
    this.listFor(page, false).link(page, pages);
    unlockWord(this.ctl, LOCK);
  }

  /** Like `give`. Pass `isDirty` = false for pages that were clean when taken and have not been written. */
  giveAs(page: number, pages: number, isDirty: boolean): void {
    this.lock();
    this.table.set(page, PAGE_META, 0);
    this.listFor(page, isDirty).give(page, pages);
    unlockWord(this.ctl, LOCK);
  }

  private listFor(page: number, isDirty: boolean): FreeRuns {
    if (this.segments.isSpare(page)) return this.spare;
    return isDirty ? this.dirty : this.clean;
  }

  private markTaken(page: number, pages: number): void {
    this.table.set(page, PAGE_META, KIND_TAKEN | (pages << RUN_PAGES_SHIFT));
  }

  /**
   * Extends the longest dirty run to `pages` pages with the clean pages that precede it. Returns false if there are too
   * few. Without this, a value slightly longer than a value that was just freed would be allocated entirely from
   * non-resident pages.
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
   * Replaces the runs in `own`, an arena's set-aside list, with runs that can satisfy allocations totalling `bytes`
   * (see FreeRuns.canServe). Returns false if the pool has no such runs. `own` then still covers the previous
   * reservation, because a command continues under its first reservation when an optional second one fails.
   */
  setAside(own: FreeRuns, bytes: number, largestBytes: number, usesSpare: boolean): boolean {
    if (Math.min(bytes, largestBytes) > SEGMENT_BYTES) return false;
    if (bytes > this.sizes().freeBytes + own.pages * PAGE_BYTES) return false;
    const { ctl, segments } = this;
    const wanted = Math.max(pagesInOneRun(bytes) + 1, MIN_SET_ASIDE_PAGES);
    const pagesToOpen = () => Math.min(wanted, segments.longestClosed());
    const replace = (mayUseSpare: boolean) => this.replaceRuns(own, wanted, bytes, largestBytes, mayUseSpare);
    // Open a segment first if necessary, so that clean pages are set aside rather than resident ones.
    this.openCleanRun(wanted);
    if (replace(false) || this.openUntil(() => replace(false), pagesToOpen) || (usesSpare && replace(true)))
      return true;
    return underWordLock(ctl, LOCK, () => this.joinCleanAndDirty()) && replace(usesSpare);
  }

  /** Like `setAside`, but uses only segments that are already open. Takes runs of up to `wanted` pages. */
  private replaceRuns(own: FreeRuns, wanted: number, bytes: number, largestBytes: number, usesSpare: boolean): boolean {
    const [oldPages, oldLongest] = [own.pages, own.longest];
    const hadSpare = own.all().some((run) => this.segments.isSpare(run));
    let serves = false;
    this.lock();
    this.returnRuns(own);
    const isPossible = bytes <= (this.dirty.pages + this.clean.pages + (usesSpare ? this.spare.pages : 0)) * PAGE_BYTES;
    if (this.clean.longest < wanted) this.widenDirtyRun(wanted);
    while (isPossible && !serves && this.lendRun(own, wanted, usesSpare)) serves = own.canServe(bytes, largestBytes);
    if (!serves) this.returnRuns(own);
    // On failure, restore an equivalent reservation. The old runs are back in the free lists, possibly coalesced into
    // longer runs, and `lendRun` takes the longest first.
    if (!serves) while (own.pages < oldPages && this.lendRun(own, oldLongest, hadSpare));
    unlockWord(this.ctl, LOCK);
    return serves;
  }

  /** Returns all runs in `own`, an arena's set-aside list, to the pool. */
  takeBack(own: FreeRuns): void {
    if (own.pages === 0) return;
    this.lock();
    this.returnRuns(own);
    unlockWord(this.ctl, LOCK);
  }

  /**
   * Allocates `pages` contiguous pages from `own`, an arena's set-aside list. Returns the first page, or 0 if no run is
   * long enough.
   */
  takeSetAside(own: FreeRuns, pages: number): number {
    const run = own.findRun(pages);
    if (run === 0) return 0;
    if (this.table.get(run, PAGE_IS_DIRTY) === 0) Atomics.sub(this.ctl, CLEAN_SET_ASIDE, pages);
    return own.cutEnd(run, pages);
  }

  /** Moves up to `wanted` pages of the longest free run to `own`. Returns false if no run is long enough for a slab. */
  private lendRun(own: FreeRuns, wanted: number, usesSpare: boolean): boolean {
    const { clean, dirty, spare } = this;
    // Prefer clean pages: set-aside pages are rarely used, so they should not occupy physical memory.
    let list = clean.longest >= Math.min(wanted, dirty.longest) ? clean : dirty;
    const sparePages = usesSpare ? Math.min(wanted, spare.longest, spare.pages - (this.segments.sparePages >> 1)) : 0;
    if (list.longest < sparePages) list = spare;
    const run = list.headOfLongest();
    const pages = list === spare ? sparePages : Math.min(list.longest, wanted);
    if (pages < SLAB_PAGES) return false;
    if (list === spare) this.ctl[IS_TIGHT] = 1;
    list.cutStart(run, pages);
    own.link(run, pages);
    this.table.set(run, PAGE_IS_DIRTY, list === dirty ? 1 : 0);
    if (list !== dirty) Atomics.add(this.ctl, CLEAN_SET_ASIDE, pages);
    return true;
  }

  /**
   * Reclassifies the clean runs that are adjacent to dirty runs as dirty, so that they coalesce into longer runs. This
   * is the last resort when the pool is nearly full. Returns false if there are no such runs.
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
      const isDirty = this.table.get(run, PAGE_IS_DIRTY) !== 0;
      if (!isDirty) Atomics.sub(this.ctl, CLEAN_SET_ASIDE, pages);
      own.cutStart(run, pages);
      this.listFor(run, isDirty).give(run, pages);
    }
  }

  // ---- resident pages

  /**
   * Makes up to `maxBytes` of clean pages resident by writing to them. The first write to a page causes a page fault,
   * which takes 1 to 4 ms for a huge page and should not delay a command. Returns the number of bytes prefaulted, or 0
   * if there are no clean pages.
   */
  prefault(maxBytes: number): number {
    const { ctl, clean } = this;
    const hasClean = () => clean.pages > 0;
    if (!hasClean()) this.openUntil(hasClean, () => 1);
    this.lock();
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
   * Releases up to `maxBytes` of dirty pages to the OS. Returns the number of bytes released, or 0 if no page is dirty
   * or `discard` fails.
   */
  purge(maxBytes: number, discard: DiscardPages): number {
    const { ctl, dirty } = this;
    this.lock();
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

  /**
   * Returns the low-water mark of dirty bytes since the last call, which is the amount that was never needed in that
   * period, and resets the mark.
   */
  unusedBytes(): number {
    const { ctl, dirty } = this;
    this.lock();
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

  /**
   * Returns a consistent set of sizes. It takes the lock, because a run is briefly removed from its list while it is
   * split.
   */
  sizes(): PoolSizes {
    const { ctl, dirty, segments } = this;
    this.lock();
    const takenBytes = this.takenBytes();
    const freeBytes = (segments.maxDataPages + segments.maxSparePages) * PAGE_BYTES - takenBytes;
    const usedBytes = takenBytes - ctl[CLEAN_SET_ASIDE] * PAGE_BYTES;
    const sizes = { usedBytes, freeBytes, dirtyBytes: dirty.pages * PAGE_BYTES, readyBytes: dirty.slots * SLAB_BYTES };
    unlockWord(ctl, LOCK);
    return sizes;
  }

  /** Like `PoolSizes.freeBytes` without the spare pages. It takes no lock, so it is an estimate. */
  get freeDataBytes(): number {
    return this.segments.maxDataPages * PAGE_BYTES - this.takenBytes();
  }

  /**
   * Returns the bytes of all pages that are not free. It takes no lock, so pages that are concurrently moving between
   * lists may be miscounted.
   */
  takenBytes(): number {
    return (this.ctl[OPEN_PAGES] - this.dirty.pages - this.clean.pages - this.spare.pages) * PAGE_BYTES;
  }

  /** Returns the bytes of the pages that are used or dirty. */
  residentBytes(): number {
    const { usedBytes, dirtyBytes } = this.sizes();
    return usedBytes + dirtyBytes;
  }
}
