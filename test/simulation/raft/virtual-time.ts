/** The clock and random numbers of a simulation. The same seed gives the same run. */
interface Timer {
  readonly atMs: number;
  readonly order: number;
  readonly run: () => void;
}

const isEarlier = (a: Timer, b: Timer): boolean => a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);

export class VirtualTime {
  nowMs = 0;
  private readonly heap: Timer[] = [];
  private order = 0;
  private state: number;

  constructor(seed: number) {
    this.state = Math.imul(seed, 0x9e3779b1);
  }

  /** Returns a pseudorandom number in [0, 1), using the Mulberry32 generator. */
  random(): number {
    this.state = (this.state + 0x6d2b79f5) | 0;
    let x = Math.imul(this.state ^ (this.state >>> 15), 1 | this.state);
    x = (x + Math.imul(x ^ (x >>> 7), 61 | x)) ^ x;
    return ((x ^ (x >>> 14)) >>> 0) / 2 ** 32;
  }

  chance(share: number): boolean {
    return share > 0 && this.random() < share;
  }

  between(low: number, high: number): number {
    return low + this.random() * (high - low);
  }

  below(limit: number): number {
    return Math.floor(this.random() * limit);
  }

  pick<T>(items: readonly T[]): T {
    return items[this.below(items.length)];
  }

  after(ms: number, run: () => void): void {
    const { heap } = this;
    const timer = { atMs: this.nowMs + ms, order: this.order++, run };
    let at = heap.length;
    for (; at > 0 && isEarlier(timer, heap[(at - 1) >> 1]); at = (at - 1) >> 1) heap[at] = heap[(at - 1) >> 1];
    heap[at] = timer;
  }

  pass(ms: number): void {
    const endMs = this.nowMs + ms;
    while (this.heap.length > 0 && this.heap[0].atMs <= endMs) {
      const timer = this.takeFirst();
      this.nowMs = timer.atMs;
      timer.run();
    }
    this.nowMs = endMs;
  }

  private takeFirst(): Timer {
    const { heap } = this;
    const first = heap[0];
    const last = heap.pop()!;
    if (heap.length === 0) return first;
    let at = 0;
    for (let child = 1; child < heap.length; child = 2 * at + 1) {
      if (child + 1 < heap.length && isEarlier(heap[child + 1], heap[child])) child++;
      if (!isEarlier(heap[child], last)) break;
      heap[at] = heap[child];
      at = child;
    }
    heap[at] = last;
    return first;
  }
}
