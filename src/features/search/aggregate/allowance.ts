/** The memory and the work of one aggregation. Work is counted in bytes of values that were read or made. */
import { SearchError } from '../search-error.ts';

/** The most that one aggregation keeps in groups, sorted rows and its reply. A small heap allows less. */
export const MAX_AGGREGATION_BYTES = 256 * 2 ** 20;
/** This much work takes some tenths of a millisecond. */
const WORK_PER_STEP = 64 * 1024;
/** A row passes a stage in one piece, so this bounds a pause. It is enough for one function of the longest text that can be indexed. */
const MAX_WORK_PER_ROW = 20 * 2 ** 20;

/** The share of the heap from which an aggregation reserves. `reserve` throws if it is used up. */
export interface Heap {
  reserve(bytes: number): void;
  release(bytes: number): void;
}

export class Allowance {
  private bytes = 0;
  private work = 0;
  private readonly heap: Heap;
  private readonly maxBytes: number;

  constructor(heap: Heap, maxBytes: number = MAX_AGGREGATION_BYTES) {
    this.heap = heap;
    this.maxBytes = maxBytes;
  }

  /** Call it before keeping something. Throws SearchError beyond the limit. */
  keep(bytes: number): void {
    if (this.bytes + bytes > this.maxBytes)
      throw new SearchError('The aggregation needs too much memory: narrow the query, or use fewer groups or a LIMIT');
    this.heap.reserve(bytes);
    this.bytes += bytes;
  }

  free(bytes: number): void {
    this.heap.release(bytes);
    this.bytes -= bytes;
  }

  /** Throws SearchError if there was too much work since the last pause. */
  spend(work: number): void {
    this.work += work;
    if (this.work > MAX_WORK_PER_ROW) throw new SearchError('The aggregation needs too much work for one row');
  }

  /** Counts more work, and returns true if the caller must yield now. */
  needsPause(work: number): boolean {
    this.work += work;
    if (this.work < WORK_PER_STEP) return false;
    this.work = 0;
    return true;
  }
}
