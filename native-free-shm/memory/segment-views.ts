/**
 * Arrays with one view of each segment of a pool, by segment number. Another thread may open a segment at any time, and
 * handles into it come by many ways: under latches, through logs, and to readers that take no lock. So nobody has to
 * ask for new segments. An index that the array lacks reaches a getter of its prototype, which fetches them
 * (rule "no view is stale").
 *
 * An element that is there costs what it does in any array. But V8 compiles a place that has once reached the getter
 * to a load that takes ten times as long, so latches and locks call `PagePool.follow` to be there first.
 */
import { MAX_SEGMENTS, PAGE_INDEX_MASK, PAGE_SEGMENT_SHIFT, SEGMENT_SHIFT } from './arena-layout.ts';

/** The views of one kind. Its length, and so a loop over it, has only the segments that were fetched. */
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

  /** Appends a view. `push` would meet the getter. */
  add(view: View): void {
    Object.defineProperty(this, this.length, { value: view, writable: true, enumerable: true, configurable: true });
  }
}

/** Returns the view for a handle that may be any number, or undefined. It fetches no segment. */
export function guessWords(segments: readonly Int32Array[], handle: number): Int32Array | undefined {
  const segment = handle >>> SEGMENT_SHIFT;
  return segment < segments.length ? segments[segment] : undefined;
}

/** The words of each page, see PAGE_FIELDS. Each segment has those of its own pages. */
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
