/**
 * Limits the number of shards in an exclusive hold, by additive increase and multiplicative decrease (AIMD).
 *
 * A wide hold pays for its latches and their cache lines once. Waiting for one other worker costs less than that saves,
 * because each worker parses its next commands during the other's hold. But if several workers queue for a latch, the
 * holds limit the throughput, and narrow holds let the workers use different shards in parallel. So the signal is a
 * queue: a latch that passed between two other threads while this one waited. The number of workers plays no role.
 */

/** The limit grows by one shard after this many holds without a queue. */
export const HOLDS_PER_INCREASE = 32;

/** The limit of one worker. It starts at all shards. */
export class HoldWidth {
  private readonly shards: number;
  private limit: number;
  private calmHolds = 0;

  constructor(shards: number) {
    this.shards = this.limit = shards;
  }

  /** Halves the limit, because this thread has met a queue at a latch. */
  decrease(): void {
    this.limit = Math.max(this.limit >> 1, 1);
    this.calmHolds = 0;
  }

  /** Counts a hold, and returns the max number of its shards. */
  next(): number {
    if (this.limit < this.shards && ++this.calmHolds > HOLDS_PER_INCREASE) {
      this.limit++;
      this.calmHolds = 1;
    }
    return this.limit;
  }
}
