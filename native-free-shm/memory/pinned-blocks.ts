/**
 * Lets threads copy from and into long blocks without holding the latch. It maintains a pin count per block, and a list
 * of *orphans*: allocated blocks that no data structure refers to.
 *
 *   page table, first page of a live run:   word 1 next orphan | word 2 previous orphan | word 3 pins
 *   control word `orphans`:                 first page of the first orphan
 *
 *   copy out:  pin, under the latch ──► copy ──► unpin        if released meanwhile: becomes an orphan, freed later
 *   copy in:   private block = orphan with one pin, under the latch ──► copy ──► adopt, under the latch, or unpin
 *
 * Pins are added under the shard's latch, and may be removed by any thread at any time. Everything else runs under the
 * latch.
 *
 * Invariant 1: a live run is either referenced by a data structure or an orphan, never both; freeOrphans frees only
 *              orphans.
 * Invariant 2: an unpinned orphan is never pinned again, because threads pin only referenced blocks. So a pin count of
 *              0 read under the latch stays 0, and all copying of the block has finished (the count is atomic).
 * Invariant 3: a pinned, referenced block is never modified in place; releasing it makes it an orphan instead of
 *              freeing it.
 * Invariant 4: a thread abandons a private block just by unpinning it, because only the pin keeps the block allocated.
 */
import { CTL_ORPHANS, PAGE_NEXT, PAGE_PINS, PAGE_PREV } from './arena-layout.ts';
import { type Handle, pageHandle, pageOf } from './handle.ts';
import type { PageTable } from './segment-views.ts';

/** The pins and orphans of one arena. Methods take block handles; `unpin` throws if the block has no pin. */
export class PinnedBlocks {
  private readonly ctl: Int32Array;
  private readonly table: PageTable;

  constructor(ctl: Int32Array, table: PageTable) {
    this.ctl = ctl;
    this.table = table;
  }

  pin(handle: Handle): void {
    this.table.add(pageOf(handle), PAGE_PINS, 1);
  }

  unpin(handle: Handle): void {
    const before = this.table.add(pageOf(handle), PAGE_PINS, -1);
    if (before <= 0) throw new Error(`arena: block ${handle} was not pinned`);
  }

  pins(handle: Handle): number {
    return this.table.load(pageOf(handle), PAGE_PINS);
  }

  /** Adds an unreferenced live run to the orphan list. */
  addOrphan(handle: Handle): void {
    const { ctl, table } = this;
    const page = pageOf(handle);
    const head = ctl[CTL_ORPHANS];
    table.set(page, PAGE_NEXT, head);
    table.set(page, PAGE_PREV, 0);
    if (head !== 0) table.set(head, PAGE_PREV, page);
    ctl[CTL_ORPHANS] = page;
  }

  removeOrphan(handle: Handle): void {
    const { ctl, table } = this;
    const page = pageOf(handle);
    const next = table.get(page, PAGE_NEXT);
    const previous = table.get(page, PAGE_PREV);
    if (next !== 0) table.set(next, PAGE_PREV, previous);
    if (previous !== 0) table.set(previous, PAGE_NEXT, next);
    else if (ctl[CTL_ORPHANS] === page) ctl[CTL_ORPHANS] = next;
    else throw new Error(`arena: block ${handle} is not an orphan`);
  }

  /** Returns the handle of the first unpinned orphan among the first `max` entries of the orphan list, or 0. */
  firstUnpinned(max: number): Handle {
    const { ctl, table } = this;
    let checked = 0;
    for (let page = ctl[CTL_ORPHANS]; page !== 0 && checked < max; page = table.get(page, PAGE_NEXT)) {
      if (this.pins(pageHandle(page)) === 0) return pageHandle(page);
      checked++;
    }
    return 0;
  }
}
