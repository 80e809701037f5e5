/**
 * How many workers to keep in service. A thread takes about 30 MB, and its start takes CPU and loses the compiled code
 * of its predecessor. So the number rises at once, and falls only to the most that was needed during a whole period.
 */
export class WorkerDemand {
  count = 1;
  /** The time at which `count` was last needed or lowered, and the most that has been needed since. */
  private sinceMs = 0;
  private peak = 1;

  /** Notes how many workers are needed now. `idleMs` is the period. */
  record(needed: number, uptimeMs: number, idleMs: number): void {
    this.peak = Math.max(this.peak, needed);
    if (needed < this.count && uptimeMs - this.sinceMs < idleMs) return;
    this.count = this.peak;
    this.sinceMs = uptimeMs;
    this.peak = 1;
  }

  /** Forgets that more than `max` workers were needed. */
  limitTo(max: number): void {
    this.count = Math.min(this.count, max);
    this.peak = Math.min(this.peak, max);
  }
}
