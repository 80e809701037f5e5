/** A priority queue by deadline. */

export interface Due {
  /** The deadline, in monotonic ms. */
  deadlineMs: number;
  /** The item's index in the heap, or -1 if it is not queued. Maintained by the queue. */
  heapIndex: number;
}

/**
 * A binary min-heap ordered by deadline. Each item stores its heap index, so that any item can be removed. `heapIndex`
 * must be -1 while an item is not in a queue.
 */
export class DeadlineQueue<T extends Due> {
  private readonly heap: T[] = [];

  /** The item with the earliest deadline. */
  get first(): T | undefined {
    return this.heap[0];
  }

  add(item: T): void {
    item.heapIndex = this.heap.push(item) - 1;
    this.siftUp(item);
  }

  /** Does nothing if the item is not in the queue. */
  remove(item: T): void {
    const { heapIndex } = item;
    if (heapIndex < 0) return;
    const last = this.heap.pop()!;
    item.heapIndex = -1;
    if (last === item) return;
    this.put(last, heapIndex);
    this.siftUp(last);
    this.siftDown(last);
  }

  private put(item: T, heapIndex: number): void {
    this.heap[heapIndex] = item;
    item.heapIndex = heapIndex;
  }

  private siftUp(item: T): void {
    while (item.heapIndex > 0) {
      const { heapIndex } = item;
      const parent = this.heap[(heapIndex - 1) >> 1];
      if (parent.deadlineMs <= item.deadlineMs) return;
      this.put(item, parent.heapIndex);
      this.put(parent, heapIndex);
    }
  }

  private siftDown(item: T): void {
    for (;;) {
      const { heapIndex } = item;
      const left = this.heap[heapIndex * 2 + 1];
      const right = this.heap[heapIndex * 2 + 2];
      if (left === undefined) return;
      const child = right !== undefined && right.deadlineMs < left.deadlineMs ? right : left;
      if (item.deadlineMs <= child.deadlineMs) return;
      this.put(item, child.heapIndex);
      this.put(child, heapIndex);
    }
  }
}
