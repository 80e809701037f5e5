/** The best k of the hits that a scan finds. */

export interface Hit {
  readonly distance: number;
}

/** Keeps the `count` nearest hits in a heap, the farthest on top. Its memory grows with the hits, not with `count`. */
export class Nearest<T extends Hit> {
  /** No hit with a greater distance can be among the best. A ScanVisitor passes it on. */
  limit: number;
  private readonly count: number;
  private readonly breakTie: (a: T, b: T) => number;
  private readonly heap: T[] = [];

  /** `breakTie` orders hits of equal distance, like the argument of `sort`. Hits beyond `maxDistance` are never kept. */
  constructor(count: number, breakTie: (a: T, b: T) => number, maxDistance = Number.POSITIVE_INFINITY) {
    this.count = count;
    this.breakTie = breakTie;
    this.limit = count > 0 ? maxDistance : Number.NEGATIVE_INFINITY;
  }

  get size(): number {
    return this.heap.length;
  }

  /** Offers a hit. Returns the hit that has no place now, which is this one or the farthest so far, or null if all have one. */
  add(hit: T): T | null {
    const { heap } = this;
    if (hit.distance > this.limit || this.count === 0) return hit;
    let dropped: T | null = null;
    if (heap.length < this.count) this.siftUp(hit);
    else if (this.compare(hit, heap[0]) >= 0) return hit;
    else {
      dropped = heap[0];
      this.siftDown(hit);
    }
    if (heap.length === this.count) this.limit = heap[0].distance;
    return dropped;
  }

  /** Removes the farthest hit and returns it. With this, many hits can be sorted in steps; no hit may be added afterwards. */
  takeFarthest(): T | undefined {
    const farthest = this.heap[0];
    const last = this.heap.pop();
    if (last !== undefined && this.heap.length > 0) this.siftDown(last);
    return farthest;
  }

  /** Returns the hits, the nearest first. */
  sorted(): T[] {
    return this.heap.toSorted((a, b) => this.compare(a, b));
  }

  private compare(a: T, b: T): number {
    if (a.distance === b.distance) return this.breakTie(a, b);
    return a.distance < b.distance ? -1 : 1;
  }

  private siftUp(hit: T): void {
    const { heap } = this;
    let at = heap.length;
    for (; at > 0 && this.compare(heap[(at - 1) >> 1], hit) < 0; at = (at - 1) >> 1) heap[at] = heap[(at - 1) >> 1];
    heap[at] = hit;
  }

  /** Puts a hit in the place of the top. */
  private siftDown(hit: T): void {
    const { heap } = this;
    let at = 0;
    for (let child = 1; child < heap.length; child = 2 * at + 1) {
      if (child + 1 < heap.length && this.compare(heap[child + 1], heap[child]) > 0) child++;
      if (this.compare(heap[child], hit) <= 0) break;
      heap[at] = heap[child];
      at = child;
    }
    heap[at] = hit;
  }
}
