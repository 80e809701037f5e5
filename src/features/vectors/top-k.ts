/**
 * Keeps the `capacity` smallest of the offered items according to `compare`. It is a binary max-heap, so no single call
 * takes long, as sorting an array would.
 */
export class TopK<Item> {
  /** A max-heap: no item sorts before either of its children. */
  private readonly heap: Item[] = [];
  private readonly capacity: number;
  private readonly compare: (a: Item, b: Item) => number;

  constructor(capacity: number, compare: (a: Item, b: Item) => number) {
    this.capacity = capacity;
    this.compare = compare;
  }

  get size(): number {
    return this.heap.length;
  }

  /** The greatest item that is kept. The heap must not be empty. */
  get last(): Item {
    return this.heap[0];
  }

  /**
   * Adds an item. If the capacity is exceeded, returns the evicted item, which may be `item` itself. Otherwise returns
   * undefined.
   */
  offer(item: Item): Item | undefined {
    const { heap } = this;
    if (heap.length >= this.capacity)
      return heap.length > 0 && this.compare(item, heap[0]) < 0 ? this.replaceLast(item) : item;
    let at = heap.length;
    for (let parent = (at - 1) >> 1; at > 0 && this.compare(heap[parent], item) < 0; parent = (at - 1) >> 1) {
      heap[at] = heap[parent];
      at = parent;
    }
    heap[at] = item;
    return undefined;
  }

  /** Removes and returns the greatest item. The heap must not be empty. */
  takeLast(): Item {
    const item = this.heap.pop()!;
    return this.heap.length === 0 ? item : this.replaceLast(item);
  }

  private replaceLast(item: Item): Item {
    const { heap } = this;
    const last = heap[0];
    let at = 0;
    for (let child = 1; child < heap.length; child = 2 * at + 1) {
      if (child + 1 < heap.length && this.compare(heap[child], heap[child + 1]) < 0) child++;
      if (this.compare(item, heap[child]) >= 0) break;
      heap[at] = heap[child];
      at = child;
    }
    heap[at] = item;
    return last;
  }
}
