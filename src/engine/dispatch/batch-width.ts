/**
 * Limits the number of shards that a pipeline batch latches exclusively, using additive increase and multiplicative
 * decrease (AIMD).
 *
 * A wide batch pays only once for its latches and their cache lines. That saves more than waiting for one other worker
 * costs, because each worker parses its next commands while the other holds the latches. But if several workers queue
 * for a latch, wide batches limit throughput, whereas narrow batches let the workers use different shards in parallel.
 * The congestion signal is therefore a queue: a latch that passed between two other threads while this thread was
 * waiting. The number of workers is irrelevant.
 */

/** The limit grows by one shard after this many pipeline batches without a queue at a latch. */
export const BATCHES_PER_INCREASE = 32;

/** One worker's limit on the shards per pipeline batch. The initial limit is the total number of shards. */
export class BatchWidth {
  private readonly shards: number;
  private limit: number;
  private uncontendedBatches = 0;

  constructor(shards: number) {
    this.shards = this.limit = shards;
  }

  /** Halves the limit. Called when this thread has detected a queue at a latch. */
  decrease(): void {
    this.limit = Math.max(this.limit >> 1, 1);
    this.uncontendedBatches = 0;
  }

  /** Counts a pipeline batch, and returns the maximum number of shards that it may latch. */
  next(): number {
    if (this.limit < this.shards && ++this.uncontendedBatches > BATCHES_PER_INCREASE) {
      this.limit++;
      this.uncontendedBatches = 1;
    }
    return this.limit;
  }
}
