/**
 * The start time of quanta. Reading the clocks and checking for changed settings costs as much as a short command, so
 * the quanta of one event loop turn share a single reading. Clients cannot observe this, because all their input
 * arrived before that reading (rule "time per shard").
 */

/** A clock reading is reused by the quanta that begin within this time. */
const SHARED_MS = 1;

/**
 * Caches a clock reading for at most SHARED_MS, and only within one event loop turn. The times are NaN until the first
 * `beginQuantum`.
 */
export class QuantumClock {
  /** See Clock.monotonicMs. */
  monotonicMs = Number.NaN;
  /**
   * The latest known uptime. Each quantum updates it when it ends, and the next quantum of the turn uses it as its
   * start time.
   */
  uptimeMs = Number.NaN;
  private sharedUntilMs = Number.NEGATIVE_INFINITY;
  private isInTurn = false;
  private readonly readAll: () => number;
  private readonly readUptime: () => number;

  /** `readAll` must refresh the thread's cached times and settings, and return the monotonic time. */
  constructor(readAll: () => number, readUptime: () => number) {
    this.readAll = readAll;
    this.readUptime = readUptime;
  }

  /**
   * Enables sharing of a reading until `endTurn`. The quanta in between must process only input that has already
   * arrived.
   */
  beginTurn(): void {
    this.isInTurn = true;
    this.expire();
  }

  endTurn(): void {
    this.isInTurn = false;
    this.expire();
  }

  /**
   * Invalidates the cached reading. Call it for potentially slow work between two quanta, which SLOWLOG would
   * otherwise attribute to the next command.
   */
  expire(): void {
    this.sharedUntilMs = Number.NEGATIVE_INFINITY;
  }

  beginQuantum(): void {
    if (this.uptimeMs < this.sharedUntilMs) return;
    this.monotonicMs = this.readAll();
    this.uptimeMs = this.readUptime();
    if (this.isInTurn) this.sharedUntilMs = this.uptimeMs + SHARED_MS;
  }
}
