/** Collects the k nearest hits of a search. */
import { TopK } from './top-k.ts';

export interface Hit {
  readonly distance: number;
}

/** Keeps the `count` nearest hits. Its memory grows with the number of hits, not with `count`. */
export class Nearest<T extends Hit> {
  /** No hit with a greater distance can enter the result. Use it as ScanVisitor.limit. */
  limit: number;
  private readonly count: number;
  private readonly best: TopK<T>;

  /** `breakTie` is a comparator for hits of equal distance. Hits farther than `maxDistance` are never kept. */
  constructor(count: number, breakTie: (a: T, b: T) => number, maxDistance = Number.POSITIVE_INFINITY) {
    this.count = count;
    this.best = new TopK(count, (a, b) => {
      if (a.distance === b.distance) return breakTie(a, b);
      return a.distance < b.distance ? -1 : 1;
    });
    this.limit = count > 0 ? maxDistance : Number.NEGATIVE_INFINITY;
  }

  get size(): number {
    return this.best.size;
  }

  /**
   * Offers a hit. Returns the hit that was rejected or evicted, which is `hit` itself or the farthest hit so far, or
   * null if all hits were kept.
   */
  add(hit: T): T | null {
    const { best } = this;
    if (hit.distance > this.limit || this.count === 0) return hit;
    const dropped = best.offer(hit) ?? null;
    if (best.size === this.count) this.limit = best.last.distance;
    return dropped;
  }

  /**
   * Removes and returns the farthest hit. Repeated calls sort many hits incrementally. No hit may be added afterwards.
   */
  takeFarthest(): T | undefined {
    return this.best.size === 0 ? undefined : this.best.takeLast();
  }
}
