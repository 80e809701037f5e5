/**
 * Touches memory of an arena before it is handed out, on a thread without clients. The system finds and clears a page at its first
 * write, which takes 1 to 4 ms for a huge page; otherwise commands would wait for this.
 *
 *   a segment   | never handed out … | touched ahead | handed out … |      from its end on, as PagePool cuts runs
 *
 * A position counts pages in the order in which they are handed out for the first time, over all segments.
 *
 * Reads counts without the latch, which may be out of date, and changes nothing: it writes by an atomic `or` with 0, which leaves a
 * word as it is even if its owner changes it at the same time.
 */

import type { ArenaMemory } from './arena.ts';
import { CTL_LOWEST, CTL_PAGES, PAGE_BYTES, PAGE_WORDS, PAGES_PER_SEGMENT } from './arena-layout.ts';
import { wordsOf } from './shared-bytes.ts';

const WORDS_PER_PAGE_SHIFT = 10;
const MIB_PAGES = 2 ** 20 / PAGE_BYTES;
/** The pages that one step touches: one huge page. */
const STEP_PAGES = 2 * MIB_PAGES;
const MIN_PAGES = 2 * MIB_PAGES;
const MAX_PAGES = 64 * MIB_PAGES;
/** Pages kept ready, as a multiple of those handed out since the last plan. */
const READY_FACTOR = 2;

/** Touches the pages that an arena will hand out next. `plan` or `prepare` sets the goal, and `step` works towards it. Needs no latch. */
export class PagePrefaulter {
  private readonly ctl: Int32Array;
  private readonly table: Int32Array;
  private readonly segments: readonly Int32Array[];
  /** The pages below this position are touched. */
  private touched = 0;
  private goal = 0;
  private lastPosition = 0;

  /** `segments` are views of the segments, see Arena.i32. */
  constructor(memory: ArenaMemory, segments: readonly Int32Array[]) {
    this.ctl = new Int32Array(memory.control);
    this.table = wordsOf(memory.pageTable);
    this.segments = segments;
  }

  /** True if `step` has something to do. */
  get wanted(): boolean {
    return this.touched < this.goal;
  }

  /** Plans to touch pages in proportion to those used since the last call. Call it at equal intervals. */
  plan(): void {
    const position = this.position();
    const used = position - this.lastPosition;
    this.lastPosition = position;
    if (used > 0) this.prepare(Math.min(used * READY_FACTOR, MAX_PAGES) * PAGE_BYTES);
  }

  /** Announces that `bytes` bytes will be needed soon. */
  prepare(bytes: number): void {
    const pages = Math.max(Math.ceil(bytes / PAGE_BYTES), MIN_PAGES);
    this.goal = Math.min(this.position() + pages, this.table.length / PAGE_WORDS);
  }

  /** Touches at most one huge page. */
  step(): void {
    let at = Math.max(this.touched, this.position());
    const end = Math.min(at + STEP_PAGES, this.goal);
    for (; at < end; at++) {
      const page = this.pageAt(at);
      const words = this.segments[Math.floor(page / PAGES_PER_SEGMENT)];
      Atomics.or(this.table, page * PAGE_WORDS, 0);
      Atomics.or(words, (page % PAGES_PER_SEGMENT) << WORDS_PER_PAGE_SHIFT, 0);
    }
    this.touched = at;
  }

  /** Returns the position of the first page never handed out. */
  private position(): number {
    const segment = Math.floor((this.ctl[CTL_PAGES] - 1) / PAGES_PER_SEGMENT);
    return segment * PAGES_PER_SEGMENT + this.endOf(segment) - this.ctl[CTL_LOWEST + segment];
  }

  /** Returns the page after the last one of a segment. */
  private endOf(segment: number): number {
    return Math.min((segment + 1) * PAGES_PER_SEGMENT, this.table.length / PAGE_WORDS);
  }

  private pageAt(position: number): number {
    const segment = Math.floor(position / PAGES_PER_SEGMENT);
    return this.endOf(segment) - 1 - (position % PAGES_PER_SEGMENT);
  }
}
