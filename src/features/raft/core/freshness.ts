/**
 * How old a follower's data is, without a common clock. The follower timestamps its answers with its own time. The
 * leader returns a timestamp after a majority has confirmed it as leader, together with its commit index.
 */
const MAX_WAITING = 64;

import Denque from 'denque';

/** Takes and returns times in ms of the follower's clock. `at` returns -Infinity while the age is unknown. */
export class Freshness {
  /**
   * The first timestamp is random, so that one from before a restart, when the clock had another origin, is out of
   * range.
   */
  private readonly firstTimestamp: number;
  private readonly startMs: number;
  private readonly waiting = new Denque<{ atMs: number; committed: number }>();
  private newestTimestamp: number;
  private freshAtMs = -Infinity;

  constructor(nowMs: number, random: number) {
    this.startMs = nowMs;
    this.firstTimestamp = 1 + Math.floor(random * 2 ** 52);
    this.newestTimestamp = this.firstTimestamp - 1;
  }

  timestamp(nowMs: number): number {
    return this.firstTimestamp + Math.floor(nowMs - this.startMs);
  }

  returned(timestamp: number, committed: number, nowMs: number): void {
    if (timestamp <= this.newestTimestamp || timestamp > this.timestamp(nowMs)) return;
    this.newestTimestamp = timestamp;
    if (this.waiting.length === MAX_WAITING) this.waiting.pop();
    this.waiting.push({ atMs: this.startMs + (timestamp - this.firstTimestamp), committed });
  }

  /** Returns a time such that the log entries up to `applied` hold all that was committed before it. */
  at(applied: number): number {
    while (this.waiting.length > 0 && this.waiting.peekFront()!.committed <= applied)
      this.freshAtMs = this.waiting.shift()!.atMs;
    return this.freshAtMs;
  }

  /** Forgets the freshness, because the data goes back to a snapshot. */
  forget(): void {
    this.freshAtMs = -Infinity;
  }
}
