/** The best k of the hits that a scan finds. */
import { BestItems } from './best-items.ts';

export interface Hit {
  readonly distance: number;
}

/** Keeps the `count` nearest hits. Its memory grows with the hits, not with `count`. */
export class Nearest<T extends Hit> {
  /** No hit with a greater distance can be among the best. A ScanVisitor passes it on. */
  limit: number;
  private readonly count: number;
  private readonly best: BestItems<T>;

  /**
   * `breakTie` orders hits of equal distance, like the argument of `sort`. Hits beyond `maxDistance` are never kept.
   */
  constructor(count: number, breakTie: (a: T, b: T) => number, maxDistance = Number.POSITIVE_INFINITY) {
    this.count = count;
    this.best = new BestItems(count, (a, b) => {
      if (a.distance === b.distance) return breakTie(a, b);
      return a.distance < b.distance ? -1 : 1;
    });
    this.limit = count > 0 ? maxDistance : Number.NEGATIVE_INFINITY;
  }

  get size(): number {
    return this.best.size;
  }

  /**
   * Offers a hit. Returns the hit that has no place now, which is this one or the farthest so far, or null if all have
   * one.
   */
  add(hit: T): T | null {
    const { best } = this;
    if (hit.distance > this.limit || this.count === 0) return hit;
    const dropped = best.offer(hit) ?? null;
    if (best.size === this.count) this.limit = best.last.distance;
    return dropped;
  }

  /**
   * Removes the farthest hit and returns it. With this, many hits can be sorted in steps; no hit may be added
   * afterwards.
   */
  takeFarthest(): T | undefined {
    return this.best.size === 0 ? undefined : this.best.takeLast();
  }
}
