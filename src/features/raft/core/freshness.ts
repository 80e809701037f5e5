/**
 * Measures the staleness of a follower's data without synchronized clocks. The follower puts a timestamp of its own
 * clock into its responses. After a majority has confirmed its leadership, the leader echoes the timestamp together
 * with its commit index.
 */

import Denque from 'denque';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';

/**
 * Tracks a follower's echoed timestamps. All times are in ms of the follower's clock. `at` returns -Infinity while the
 * staleness is unknown.
 */
export class Freshness {
  /**
   * The first timestamp is random, so that a timestamp from before a restart, when the clock had a different origin,
   * falls outside the valid range.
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
    if (this.waiting.length === FEATURE_THRESHOLDS.raftWaitingStamps) this.waiting.pop();
    this.waiting.push({ atMs: this.startMs + (timestamp - this.firstTimestamp), committed });
  }

  /** Returns a time such that the log entries up to `applied` include everything committed before that time. */
  at(applied: number): number {
    while (this.waiting.length > 0 && this.waiting.peekFront()!.committed <= applied)
      this.freshAtMs = this.waiting.shift()!.atMs;
    return this.freshAtMs;
  }

  /** Resets the freshness to unknown, because the data is about to be reloaded from a snapshot. */
  forget(): void {
    this.freshAtMs = -Infinity;
  }
}
