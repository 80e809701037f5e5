/**
 * Computes how many workers to keep in service. A thread takes about 30 MB, and a restarted thread costs CPU time and
 * has lost its predecessor's JIT-compiled code. So the count rises immediately, but falls only to the peak demand of a
 * whole period.
 */
export class WorkerDemand {
  count = 1;
  /** The uptime at which `count` was last needed or lowered, and the peak demand since then. */
  private sinceMs = 0;
  private peak = 1;

  /** Records that `needed` workers are needed now. `idleMs` is the period after which `count` may fall. */
  record(needed: number, uptimeMs: number, idleMs: number): void {
    this.peak = Math.max(this.peak, needed);
    if (needed < this.count && uptimeMs - this.sinceMs < idleMs) return;
    this.count = this.peak;
    this.sinceMs = uptimeMs;
    this.peak = 1;
  }

  /** Caps the count and the recorded peak at `max`. */
  limitTo(max: number): void {
    this.count = Math.min(this.count, max);
    this.peak = Math.min(this.peak, max);
  }
}
