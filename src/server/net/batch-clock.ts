/**
 * The time at which batches begin. Reading the clocks and looking for new settings costs as much as a short command, so
 * the batches of a turn share one reading. No client can tell, because all their input had arrived before it
 * (rule "time per shard").
 */

/** A reading serves the batches that begin within this time. */
const SHARED_MS = 1;

/**
 * Its times are NaN until the first `beginBatch`. A reading is shared for at most SHARED_MS, and only within a turn.
 */
export class BatchClock {
  /** See Clock.monotonicMs. */
  monotonicMs = Number.NaN;
  /** The latest known uptime. A batch sets it when it ends, and the next one of the turn begins there. */
  uptimeMs = Number.NaN;
  private sharedUntilMs = Number.NEGATIVE_INFINITY;
  private isInTurn = false;
  private readonly readAll: () => number;
  private readonly readUptime: () => number;

  /** `readAll` brings the times and settings of the thread up to date, and returns the monotonic time. */
  constructor(readAll: () => number, readUptime: () => number) {
    this.readAll = readAll;
    this.readUptime = readUptime;
  }

  /** Reports that the batches until `endTurn` run input that has arrived by now. */
  beginTurn(): void {
    this.isInTurn = true;
    this.expire();
  }

  endTurn(): void {
    this.isInTurn = false;
    this.expire();
  }

  /** Reports work between two batches that may take long. SLOWLOG would otherwise blame the next command for it. */
  expire(): void {
    this.sharedUntilMs = Number.NEGATIVE_INFINITY;
  }

  beginBatch(): void {
    if (this.uptimeMs < this.sharedUntilMs) return;
    this.monotonicMs = this.readAll();
    this.uptimeMs = this.readUptime();
    if (this.isInTurn) this.sharedUntilMs = this.uptimeMs + SHARED_MS;
  }
}
