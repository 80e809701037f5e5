/**
 * Arrays with one view per segment of a pool, indexed by segment number. Another thread may open a segment at any time,
 * and handles into it reach this thread on many paths: under latches, through logs, and in lock-free reads. Views are
 * therefore created on demand: reading a missing index falls through to a getter on the prototype, which creates the
 * missing views (rule "no view is stale").
 *
 * Reading an existing element costs the same as in any array. But once a call site has hit the getter, V8 compiles it
 * to a load that is ten times slower, so latches and locks call `PagePool.follow` to create the views in advance.
 */
import { MAX_SEGMENTS, PAGE_INDEX_MASK, PAGE_SEGMENT_SHIFT } from './arena-layout.ts';
import { type Handle, segmentOf } from './handle.ts';

/**
 * The segment views of one type. `length` and iteration cover only the segments whose views this thread has created.
 */
export class SegmentViews<View> extends Array<View> {
  private readonly follow: () => void;

  static {
    for (let segment = 0; segment < MAX_SEGMENTS; segment++)
      Object.defineProperty(SegmentViews.prototype, segment, {
        get(this: SegmentViews<unknown>) {
          this.follow();
          return segment < this.length ? this[segment] : undefined;
        },
      });
  }

  /** `follow` must `add` the views of all segments that are open. */
  constructor(follow: () => void) {
    super();
    this.follow = follow;
  }

  /** Appends a view. `push` cannot be used, because the assignment would hit the prototype's getter. */
  add(view: View): void {
    Object.defineProperty(this, this.length, { value: view, writable: true, enumerable: true, configurable: true });
  }
}

/**
 * Returns the view of the segment that a possibly invalid handle points to, or undefined if this thread has no such
 * view. Never creates views.
 */
export function guessWords(segments: readonly Int32Array[], handle: Handle): Int32Array | undefined {
  const segment = segmentOf(handle);
  return segment < segments.length ? segments[segment] : undefined;
}

/** The page table: PAGE_WORDS words per page, see PAGE_FIELDS. Each segment stores the entries of its own pages. */
export class PageTable {
  readonly parts: readonly Int32Array[];

  constructor(parts: readonly Int32Array[]) {
    this.parts = parts;
  }

  get(page: number, word: number): number {
    return this.parts[page >>> PAGE_SEGMENT_SHIFT][((page & PAGE_INDEX_MASK) << 2) + word];
  }

  set(page: number, word: number, value: number): void {
    this.parts[page >>> PAGE_SEGMENT_SHIFT][((page & PAGE_INDEX_MASK) << 2) + word] = value;
  }

  /** Adds to a word atomically, and returns what it was. */
  add(page: number, word: number, value: number): number {
    return Atomics.add(this.parts[page >>> PAGE_SEGMENT_SHIFT], ((page & PAGE_INDEX_MASK) << 2) + word, value);
  }

  /** Reads a word atomically. */
  load(page: number, word: number): number {
    return Atomics.load(this.parts[page >>> PAGE_SEGMENT_SHIFT], ((page & PAGE_INDEX_MASK) << 2) + word);
  }

  /** Returns true if `page` is the last one of its segment. */
  isLast(page: number): boolean {
    return ((page & PAGE_INDEX_MASK) + 1) << 2 === this.parts[page >>> PAGE_SEGMENT_SHIFT].length;
  }
}
