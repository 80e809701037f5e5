/**
 * A list of free runs of 4 KiB pages: allocation, release with coalescing, and the calculation behind Arena.reserve().
 *
 *   bins      free runs by length: 1…15 pages one bin each, then 8 bins per doubling
 *
 * All state is in the list's words and the page table. Several lists share a table; the kind of a run says which list
 * has it. The caller holds the lock of the list.
 *
 * Invariant 1: no run crosses a segment, and `give` leaves no two runs of a list adjacent.
 * Invariant 2: word 0 of a page is 0 unless the page is the first or last of a free run, the first of another run, in a
 *              slab, or reserved.
 * Invariant 3: a run in bin b has at least BIN_LOWEST[b] and less than BIN_LOWEST[b + 1] pages.
 * Invariant 4: bin runs, bin pages, free pages, free slots and the bitmap agree with the lists.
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
/** The number of runs of its own bin that an allocation checks before it takes a longer one. */
const BIN_TRIES = 8;
/** Bin of the shortest runs that hold a slab. */
const SLAB_BIN = 16;

/** Returns the bin of a run of `pages` pages. */
export function binOf(pages: number): number {
  if (pages < 8) return pages;
  const exponent = 31 - Math.clz32(pages);
  return ((exponent - 2) << 3) + ((pages >> (exponent - 3)) & 7);
}

/** Shortest length of the runs in each bin, with one more bin at the end. */
export const BIN_LOWEST = new Int32Array(BINS + 1);
for (let bin = 0; bin <= BINS; bin++) {
  BIN_LOWEST[bin] = bin < 8 ? bin : (8 + (bin & 7)) << ((bin >> 3) - 1);
}

/** One thread's view of one list. Runs are named by their first page, and page 0 means none. */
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

  /** The number of runs that hold one slab and little more. */
  get singleSlabs(): number {
    return this.ctl[CTL_BIN_RUNS + SLAB_BIN];
  }

  /** The pages of the run that `headOfLongest` returns. No run is more than an eighth longer. */
  get longest(): number {
    return this.lengthOf(this.headOfLongest());
  }

  /** Returns a lower bound of the pages that `take` can hand out in pieces of `pages` pages. */
  pagesInPieces(pages: number): number {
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
   * Cuts `pages` pages from the end of a run that fits well. Returns the first of them, or 0 if no run is long enough.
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

  /** Removes the first `pages` pages of a run, which `take` would use last. */
  cutStart(run: number, pages: number): void {
    const length = this.lengthOf(run);
    this.unlink(run, length);
    if (length > pages) this.link(run + pages, length - pages);
  }

  /** Returns true if a run of this list begins just behind the pages, or ends just before them. */
  touches(page: number, pages: number): boolean {
    return this.runBefore(page) !== 0 || this.beginsBehind(page + pages - 1);
  }

  private beginsBehind(page: number): boolean {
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

  /** Adds a run and joins it with its neighbours; the caller has cleared word 0 of its pages. */
  give(page: number, pages: number): void {
    const before = this.runBefore(page);
    if (before !== 0) {
      this.unlink(before, page - before);
      pages += page - before;
      page = before;
    }
    const behind = page + pages;
    if (this.beginsBehind(behind - 1)) {
      const length = this.lengthOf(behind);
      this.unlink(behind, length);
      pages += length;
    }
    this.link(page, pages);
  }

  /** Returns the first page of a run that has at least `pages` pages and few more, or 0. */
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

  /** Adds a run without joining it. It reads no other page, so the neighbours may belong to lists under other locks. */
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
   * Suppose that a request of p pages fails. Then no free run has p pages left, so the pages handed out before are at
   * least G(p) = sum over the runs of (length - p + 1). They cannot exceed what `bytes` without these p pages may take.
   * So no request fails if G(p) exceeds that for every p up to `max`. This is checked per bin, with the smaller G and
   * the greater need of each. `slotsSuffice` already covers requests of up to 16 pages: each takes at most one 16-page
   * slot, each longer one at most ceil(p / 16).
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
 * Returns the number of pages that requests of `bytes` bytes in total can take before a request of `nextPages` pages.
 */
function need(bytes: number, nextPages: number): number {
  // A request of up to 16 pages may be for a slab. Then it does not reduce the bytes of the others.
  const before = nextPages <= SLAB_PAGES ? bytes : bytes - (nextPages - 1) * PAGE_BYTES;
  if (before <= 0) return 0;
  return (before * WORST_INFLATION) / PAGE_BYTES + SLAB_PAGES * CLASS_COUNT;
}

/** Returns the length in pages of one free run that serves any sequence of requests for `bytes` bytes in total. */
export function pagesInOneRun(bytes: number): number {
  return Math.ceil((bytes * WORST_INFLATION + SLAB_BYTES * (CLASS_COUNT + 1)) / PAGE_BYTES);
}
