/**
 * The election timeout of one node, which may change while it runs and between its starts. The timeout is also a
 * promise: a follower refuses votes for that long, and leases rest on it.
 *
 * Invariant: the stored promise is at least as long as every promise that may still hold. So a node that starts can
 * keep them all.
 */
import type { Timing } from './core/raft-types.ts';

export interface TimingDeps {
  readonly drift: number;
  readonly defaultPromiseMs: number;
  /** The value that `store` has got last, or `defaultPromiseMs`. */
  readonly storedPromiseMs: number;
  heartbeatOf(electionMs: number): number;
  /**
   * Returns true if the value is on stable storage. After a failure the storage may have the old value or the new one.
   */
  store(promiseMs: number): boolean;
}

/** Begins with the stored promise as its timeout. A longer timeout takes effect only after it has been stored. */
export class NodeTiming implements Timing {
  readonly drift: number;
  readonly defaultPromiseMs: number;
  storedPromiseMs: number;
  electionMs: number;
  heartbeatMs: number;
  private readonly deps: TimingDeps;
  /** The promises that are longer than `electionMs` have ended by this time. */
  private longerUntilMs = -Infinity;

  constructor(deps: TimingDeps) {
    this.deps = deps;
    this.drift = deps.drift;
    this.defaultPromiseMs = deps.defaultPromiseMs;
    this.electionMs = this.storedPromiseMs = deps.storedPromiseMs;
    this.heartbeatMs = deps.heartbeatOf(this.electionMs);
  }

  /** Moves the timeout to `wantedMs`, as soon as that is safe. Call it at the start, and regularly. */
  follow(wantedMs: number, nowMs: number): void {
    if (wantedMs > this.storedPromiseMs && this.deps.store(wantedMs)) this.storedPromiseMs = wantedMs;
    const electionMs = Math.min(wantedMs, this.storedPromiseMs);
    if (electionMs < this.electionMs) this.longerUntilMs = Math.max(this.longerUntilMs, nowMs + this.electionMs);
    this.electionMs = electionMs;
    this.heartbeatMs = this.deps.heartbeatOf(electionMs);
    if (electionMs === this.storedPromiseMs || nowMs < this.longerUntilMs) return;
    // A failure only makes the next start wait longer than it must.
    this.deps.store(electionMs);
    this.storedPromiseMs = electionMs;
  }
}
