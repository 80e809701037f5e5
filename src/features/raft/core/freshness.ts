/**
 * How old a follower's data is, without a common clock. The follower stamps its answers with its own time. The leader returns a stamp
 * after a majority has confirmed it as leader, together with its commit index.
 */
const MAX_WAITING = 64;

import Denque from 'denque';

export class Freshness {
  /** The first timestamp is random, so that one from before a restart, when the clock had another origin, is out of range. */
  private readonly firstStamp: number;
  private readonly startMs: number;
  private readonly waiting = new Denque<{ atMs: number; committed: number }>();
  private newestStamp: number;
  private freshAtMs = -Infinity;

  constructor(nowMs: number, random: number) {
    this.startMs = nowMs;
    this.firstStamp = 1 + Math.floor(random * 2 ** 52);
    this.newestStamp = this.firstStamp - 1;
  }

  stamp(nowMs: number): number {
    return this.firstStamp + Math.floor(nowMs - this.startMs);
  }

  returned(stamp: number, committed: number, nowMs: number): void {
    if (stamp <= this.newestStamp || stamp > this.stamp(nowMs)) return;
    this.newestStamp = stamp;
    if (this.waiting.length === MAX_WAITING) this.waiting.pop();
    this.waiting.push({ atMs: this.startMs + (stamp - this.firstStamp), committed });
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
