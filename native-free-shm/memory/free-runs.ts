/**
 * A segregated free list of runs (contiguous ranges of 4 KiB pages): allocation, release with coalescing, and the
 * worst-case calculation for Arena.reserve().
 *
 *   bins      free runs by length: one bin each for 1…15 pages, then 8 bins per doubling
 *
 * All state is in the list's control words and the page table. Several lists share one page table; a run's kind
 * identifies its list. The caller must hold the lock that protects the list.
 *
 * Invariant 1: no run crosses a segment boundary, and `give` leaves no two runs of a list adjacent.
 * Invariant 2: word 0 of a page is 0 unless the page is the first or last of a free run, the first of an allocated run,
 *              in a slab, or reserved.
 * Invariant 3: a run in bin b has at least BIN_LOWEST[b] and fewer than BIN_LOWEST[b + 1] pages.
 * Invariant 4: bin runs, bin pages, free pages, free slots and the bitmap are consistent with the lists.
 */
import {
  BINS,
  BITMAP_WORDS,
  CTL_BIN_HEAD,
  CTL_BIN_PAGES,
  CTL_BIN_RUNS,
  CTL_BITMAP,
  CTL_FREE_PAGES,
  CTL_FREE_SLOTS,
  KIND_MASK,
  PAGE_BYTES,
  PAGES_PER_SEGMENT,
  SLAB_BYTES,
  SLAB_PAGES,
} from './arena-layout.ts';
import type { PageTable } from './segment-views.ts';
import { CLASS_COUNT, MAX_SMALL_BYTES, WORST_INFLATION } from './size-classes.ts';

const META = 0;
const NEXT = 1;
const PREV = 2;
const LENGTH_SHIFT = 3;
/** The number of runs that an allocation examines in the bin for its size before it tries a bin of longer runs. */
const BIN_TRIES = 8;
/** The bin of the shortest runs that are long enough for a slab. */
const SLAB_BIN = 16;

/** Returns the bin of a run of `pages` pages. */
export function binOf(pages: number): number {
  if (pages < 8) return pages;
  const exponent = 31 - Math.clz32(pages);
  return ((exponent - 2) << 3) + ((pages >> (exponent - 3)) & 7);
}

/** The minimum run length of each bin, in pages, followed by one sentinel entry. */
export const BIN_LOWEST = new Int32Array(BINS + 1);
for (let bin = 0; bin <= BINS; bin++) {
  BIN_LOWEST[bin] = bin < 8 ? bin : (8 + (bin & 7)) << ((bin >> 3) - 1);
}

/** One thread's view of one free list. A run is identified by its first page, and page 0 means none. */
export class FreeRuns {
  readonly kind: number;
  private readonly ctl: Int32Array;
  private readonly table: PageTable;

  /** `ctl` has FREE_RUNS_WORDS words. `kind` marks the runs in the page table. */
  constructor(ctl: Int32Array, table: PageTable, kind: number) {
    this.ctl = ctl;
    this.table = table;
    this.kind = kind;
  }

  get pages(): number {
    return this.ctl[CTL_FREE_PAGES];
  }

  /** The number of slabs that fit into the runs. */
  get slots(): number {
    return this.ctl[CTL_FREE_SLOTS];
  }

  /** The number of runs in the bin of exactly one slab's length (16 or 17 pages). */
  get singleSlabs(): number {
    return this.ctl[CTL_BIN_RUNS + SLAB_BIN];
  }

  /**
   * The length in pages of the run that `headOfLongest` returns. This approximates the longest run: no run is more than
   * an eighth longer.
   */
  get longest(): number {
    return this.lengthOf(this.headOfLongest());
  }

  /** Returns a lower bound on the total number of pages that repeated calls of `take(pages)` can allocate. */
  pagesInChunks(pages: number): number {
    let sum = 0;
    for (let bin = binOf(pages); bin < BINS; bin++)
      sum += Math.max(this.ctl[CTL_BIN_PAGES + bin] - this.ctl[CTL_BIN_RUNS + bin] * (pages - 1), 0);
    return sum;
  }

  /** Returns the pages of the run that begins or ends at `page`, or 0 if `page` is 0. */
  lengthOf(page: number): number {
    return this.table.get(page, META) >>> LENGTH_SHIFT;
  }

  /**
   * Allocates `pages` pages from the end of a good-fit run. Returns the first allocated page, or 0 if no run is long
   * enough.
   */
  take(pages: number): number {
    const run = this.findRun(pages);
    return run === 0 ? 0 : this.cutEnd(run, pages);
  }

  /** Removes the last `pages` pages of a run. Returns the first of them. */
  cutEnd(run: number, pages: number): number {
    const length = this.lengthOf(run);
    this.unlink(run, length);
    if (length > pages) this.link(run, length - pages);
    return run + length - pages;
  }

  /** Removes the first `pages` pages of a run. `take` allocates from the end, so it would use these pages last. */
  cutStart(run: number, pages: number): void {
    const length = this.lengthOf(run);
    this.unlink(run, length);
    if (length > pages) this.link(run + pages, length - pages);
  }

  /** Returns true if a run of this list is directly adjacent to the `pages` pages that start at `page`. */
  touches(page: number, pages: number): boolean {
    return this.runBefore(page) !== 0 || this.beginsAfter(page + pages - 1);
  }

  private beginsAfter(page: number): boolean {
    return !this.table.isLast(page) && (this.table.get(page + 1, META) & KIND_MASK) === this.kind;
  }

  /** Returns the first pages of all runs. */
  all(): number[] {
    const runs: number[] = [];
    for (let bin = 0; bin < BINS; bin++)
      for (let run = this.ctl[CTL_BIN_HEAD + bin]; run !== 0; run = this.table.get(run, NEXT)) runs.push(run);
    return runs;
  }

  /** Returns the first page of the run that ends just before `page` in the same segment, or 0. */
  runBefore(page: number): number {
    if ((page & (PAGES_PER_SEGMENT - 1)) === 0) return 0;
    const meta = this.table.get(page - 1, META);
    return (meta & KIND_MASK) === this.kind ? page - (meta >>> LENGTH_SHIFT) : 0;
  }

  /**
   * Adds a free run and coalesces it with adjacent runs. The caller must have cleared word 0 of its page table entries.
   */
  give(page: number, pages: number): void {
    const before = this.runBefore(page);
    if (before !== 0) {
      this.unlink(before, page - before);
      pages += page - before;
      page = before;
    }
    const after = page + pages;
    if (this.beginsAfter(after - 1)) {
      const length = this.lengthOf(after);
      this.unlink(after, length);
      pages += length;
    }
    this.link(page, pages);
  }

  /** Finds a good-fit run of at least `pages` pages. Returns its first page, or 0 if there is none. */
  findRun(pages: number): number {
    const ctl = this.ctl;
    const bin = binOf(pages);
    // In a bin whose shortest length is `pages`, every run fits.
    if (BIN_LOWEST[bin] === pages) return this.headFrom(bin);
    const near = this.firstFit(bin, pages, BIN_TRIES);
    if (near !== 0) return near;
    const longer = bin + 1 < BINS ? this.headFrom(bin + 1) : 0;
    if (longer !== 0) return longer;
    return this.firstFit(bin, pages, ctl[CTL_BIN_RUNS + bin]);
  }

  private firstFit(bin: number, pages: number, tries: number): number {
    const table = this.table;
    let run = this.ctl[CTL_BIN_HEAD + bin];
    while (run !== 0 && tries-- > 0) {
      if (table.get(run, META) >>> LENGTH_SHIFT >= pages) return run;
      run = table.get(run, NEXT);
    }
    return 0;
  }

  /** Returns the first run of the first non-empty bin from `bin` on, or 0. */
  private headFrom(bin: number): number {
    const ctl = this.ctl;
    let word = bin >> 5;
    let bits = ctl[CTL_BITMAP + word] & (-1 << (bin & 31));
    while (bits === 0) {
      if (++word === BITMAP_WORDS) return 0;
      bits = ctl[CTL_BITMAP + word];
    }
    return ctl[CTL_BIN_HEAD + (word << 5) + (31 - Math.clz32(bits & -bits))];
  }

  /**
   * Adds a run without coalescing. It does not read the adjacent pages, so they may belong to lists that other locks
   * protect.
   */
  link(page: number, pages: number): void {
    const { ctl, table } = this;
    const bin = binOf(pages);
    const head = ctl[CTL_BIN_HEAD + bin];
    table.set(page, META, this.kind | (pages << LENGTH_SHIFT));
    table.set(page + pages - 1, META, this.kind | (pages << LENGTH_SHIFT));
    table.set(page, NEXT, head);
    table.set(page, PREV, 0);
    if (head !== 0) table.set(head, PREV, page);
    ctl[CTL_BIN_HEAD + bin] = page;
    ctl[CTL_BIN_RUNS + bin]++;
    ctl[CTL_BIN_PAGES + bin] += pages;
    ctl[CTL_BITMAP + (bin >> 5)] |= 1 << (bin & 31);
    ctl[CTL_FREE_PAGES] += pages;
    ctl[CTL_FREE_SLOTS] += pages >> 4;
  }

  private unlink(page: number, pages: number): void {
    const { ctl, table } = this;
    const bin = binOf(pages);
    const next = table.get(page, NEXT);
    const previous = table.get(page, PREV);
    table.set(page, META, 0);
    table.set(page + pages - 1, META, 0);
    if (next !== 0) table.set(next, PREV, previous);
    if (previous !== 0) table.set(previous, NEXT, next);
    else ctl[CTL_BIN_HEAD + bin] = next;
    if (--ctl[CTL_BIN_RUNS + bin] === 0) ctl[CTL_BITMAP + (bin >> 5)] &= ~(1 << (bin & 31));
    ctl[CTL_BIN_PAGES + bin] -= pages;
    ctl[CTL_FREE_PAGES] -= pages;
    ctl[CTL_FREE_SLOTS] -= pages >> 4;
  }

  /**
   * Returns true if any sequence of allocations of `bytes` bytes in total (each counts as at least 16 bytes), none
   * longer than `largestBytes`, will succeed. This is the slow path of Arena.reserve. It is conservative and may return
   * false too early.
   */
  canServe(bytes: number, largestBytes: number): boolean {
    const longest = this.headOfLongest();
    if (longest === 0) return false;
    if (this.table.get(longest, META) >>> LENGTH_SHIFT >= pagesInOneRun(bytes)) return true;
    const slotsNeeded = CLASS_COUNT + Math.ceil(bytes / (MAX_SMALL_BYTES + 1));
    const slotsSuffice = this.ctl[CTL_FREE_SLOTS] > slotsNeeded;
    const max = Math.ceil(Math.min(bytes, largestBytes) / PAGE_BYTES);
    if (max <= SLAB_PAGES && slotsSuffice) return true;
    return this.servesLongRuns(bytes, Math.max(max, SLAB_PAGES), slotsSuffice);
  }

  /**
   * Returns true if no sequence of allocations totalling `bytes`, each of at most `max` pages, can fail.
   *
   * Proof: suppose that a request for p pages fails. Then no free run has p pages left, so at least G(p) = sum over the
   * runs of (length - p + 1) pages were allocated before. That cannot exceed the pages that the remaining bytes can
   * consume (`need`). So no request fails if G(p) > need for every p up to `max`. The loop checks this per bin, using
   * the bin's smallest G and largest need. `slotsSuffice` already covers requests of up to 16 pages: each takes at most
   * one 16-page slot, and each longer request at most ceil(p / 16).
   */
  private servesLongRuns(bytes: number, max: number, slotsSuffice: boolean): boolean {
    const ctl = this.ctl;
    let runs = 0;
    let pages = 0;
    for (let bin = BINS - 1; bin >= SLAB_BIN; bin--) {
      // For low < p <= high only the runs of higher bins count. For p = low the runs of this bin count as well.
      const low = BIN_LOWEST[bin];
      const high = Math.min(BIN_LOWEST[bin + 1] - 1, max);
      if (high > low && pages - runs * (high - 1) <= need(bytes, low + 1)) return false;
      runs += ctl[CTL_BIN_RUNS + bin];
      pages += ctl[CTL_BIN_PAGES + bin];
      const covered = low > max || (bin === SLAB_BIN && slotsSuffice);
      if (!covered && pages - runs * (low - 1) <= need(bytes, low)) return false;
    }
    return true;
  }

  /** Returns the first page of a run of the highest non-empty bin, or 0. */
  headOfLongest(): number {
    const ctl = this.ctl;
    for (let word = BITMAP_WORDS - 1; word >= 0; word--) {
      const bits = ctl[CTL_BITMAP + word];
      if (bits !== 0) return ctl[CTL_BIN_HEAD + (word << 5) + (31 - Math.clz32(bits))];
    }
    return 0;
  }
}

/**
 * Returns an upper bound on the pages that allocations can consume before a request for `nextPages` pages, if all of
 * them together, including that request, total `bytes`.
 */
function need(bytes: number, nextPages: number): number {
  // A request for up to 16 pages may be a new slab for a tiny block, so nothing is subtracted for it.
  const before = nextPages <= SLAB_PAGES ? bytes : bytes - (nextPages - 1) * PAGE_BYTES;
  if (before <= 0) return 0;
  return (before * WORST_INFLATION) / PAGE_BYTES + SLAB_PAGES * CLASS_COUNT;
}

/** Returns the length in pages of one free run that serves any sequence of requests for `bytes` bytes in total. */
export function pagesInOneRun(bytes: number): number {
  return Math.ceil((bytes * WORST_INFLATION + SLAB_BYTES * (CLASS_COUNT + 1)) / PAGE_BYTES);
}
