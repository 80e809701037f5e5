/**
 * The election timeout of one node, which may change at run time and between restarts. The timeout is also a *promise*:
 * a follower ignores vote requests for that long after a message from the leader, and leader leases depend on this
 * (dissertation, sections 4.2.3 and 6.4.1).
 *
 * Invariant: the persisted promise is at least as long as every promise that may still be in effect, so a restarted
 *            node can honor all of them.
 */
import type { Timing } from './core/raft-types.ts';

export interface TimingDeps {
  readonly drift: number;
  readonly defaultPromiseMs: number;
  /** The value last passed to `store`, or `defaultPromiseMs`. */
  readonly storedPromiseMs: number;
  heartbeatOf(electionMs: number): number;
  /**
   * Persists the promise, and returns true if it is on stable storage. After a failure, the storage may contain either
   * the old or the new value.
   */
  store(promiseMs: number): boolean;
}

/**
 * Starts with the persisted promise as the election timeout. A longer timeout takes effect only after it has been
 * persisted.
 */
export class NodeTiming implements Timing {
  readonly drift: number;
  readonly defaultPromiseMs: number;
  storedPromiseMs: number;
  electionMs: number;
  heartbeatMs: number;
  private readonly deps: TimingDeps;
  /** The time by which all earlier promises longer than the current `electionMs` have expired. */
  private longerUntilMs = -Infinity;

  constructor(deps: TimingDeps) {
    this.deps = deps;
    this.drift = deps.drift;
    this.defaultPromiseMs = deps.defaultPromiseMs;
    this.electionMs = this.storedPromiseMs = deps.storedPromiseMs;
    this.heartbeatMs = deps.heartbeatOf(this.electionMs);
  }

  /** Changes the election timeout to `wantedMs` as soon as that is safe. Call it at startup and then periodically. */
  follow(wantedMs: number, nowMs: number): void {
    if (wantedMs > this.storedPromiseMs && this.deps.store(wantedMs)) this.storedPromiseMs = wantedMs;
    const electionMs = Math.min(wantedMs, this.storedPromiseMs);
    if (electionMs < this.electionMs) this.longerUntilMs = Math.max(this.longerUntilMs, nowMs + this.electionMs);
    this.electionMs = electionMs;
    this.heartbeatMs = this.deps.heartbeatOf(electionMs);
    if (electionMs === this.storedPromiseMs || nowMs < this.longerUntilMs) return;
    // A failure to persist is ignored: it only makes the node wait longer than necessary after the next restart.
    this.deps.store(electionMs);
    this.storedPromiseMs = electionMs;
  }
}
