/** Applies a change of `server.clock` (server-clock.ts) on the server's thread: fires due timers and expires keys. */
import { COUNTER } from '../engine/stats/server-counters.ts';
import { setImmediate } from '../env/real-time.ts';
import type { WorkerThread } from '../server/worker/worker-thread.ts';
import type { Keyspace } from '../storage/keyspace/keyspace.ts';
import type { EmbeddedHost } from './embedded-host.ts';
import type { ClockListener } from './server-clock.ts';

/**
 * `removeExpired` stops waiting after this many event loop iterations in which no key expired. Active expiry is then
 * either disabled (DEBUG SET-ACTIVE-EXPIRE) or suspended because clients are paused.
 */
const IDLE_ITERATIONS = 16;
/** The number of event loop iterations between a call to a client library and the server reading its command. */
const TURNS_OF_A_REQUEST = 4;

async function turns(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await new Promise((resolve) => setImmediate(resolve));
}

/**
 * Reschedules timers and expires keys after a clock change. `afterChange` waits until all due keys have expired, or
 * until expiry stops making progress.
 */
export class ClockEffects implements ClockListener {
  private readonly host: EmbeddedHost;
  /** Null after the server has stopped, so that a retained `server.clock` does not retain the server's memory. */
  private worker: WorkerThread | null;
  private isScheduled = false;

  constructor(host: EmbeddedHost, worker: WorkerThread) {
    this.host = host;
    this.worker = worker;
    host.atExit(() => (this.worker = null));
  }

  beforeChange(): Promise<void> {
    return turns(TURNS_OF_A_REQUEST);
  }

  onChange(): void {
    const { worker } = this;
    if (worker === null) return;
    // Disable the tolerance for small backward steps. A shard would normally wait for the clock to catch up, but a
    // frozen clock never does, and tests check single milliseconds.
    worker.executor.time.toleranceMs = 0;
    if (this.isScheduled) return;
    this.isScheduled = true;
    // Defer the work, because a change of the fake timers can be detected in the middle of a command.
    this.host.soon(() => {
      this.isScheduled = false;
      this.host.rescheduleTimers();
      this.maintain();
    });
  }

  private maintain(): void {
    this.worker?.readClock();
    this.worker?.maintenance.run();
  }

  async afterChange(): Promise<void> {
    // Timers fire in the first iteration, and the replies that they produce are sent in the second.
    await turns(2);
    await this.removeExpired();
  }

  /** Removes the keys and hash fields that have expired by now, unless expiry stops making progress. */
  async removeExpired(): Promise<void> {
    const nowMs = this.host.clock.wallMs();
    for (let idle = 0; idle < IDLE_ITERATIONS && this.hasExpired(nowMs); idle++) {
      const before = this.removals();
      // Run maintenance here, because the server's own schedule pauses while clients send commands.
      this.host.soon(() => this.maintain());
      await turns(1);
      if (this.removals() !== before) idle = 0;
    }
  }

  private get spaces(): readonly Keyspace[] {
    return this.worker?.access.spaces ?? [];
  }

  private hasExpired(nowMs: number): boolean {
    for (const { databases, expiries, fieldExpiries } of this.spaces)
      for (let db = 0; db < databases; db++)
        if (Math.min(expiries.firstExpiry(db), fieldExpiries.firstExpiry(db)) <= nowMs) return true;
    return false;
  }

  /** Returns the number of expired keys and hash fields that have been removed so far. */
  private removals(): number {
    const counters = this.worker?.counters;
    return counters === undefined ? 0 : counters[COUNTER.expiredKeys] + counters[COUNTER.expiredFields];
  }
}
