/** The clock of an embedded server, for tests. */
import { nextIteration } from '../env/pauses.ts';
import type { WorkerThread } from '../server/worker/worker-thread.ts';
import type { EmbeddedHost } from './embedded-host.ts';
import type { ServerClock } from './program-api.ts';

/** After this many iterations without progress, maintenance is not at work: it is off (DEBUG SET-ACTIVE-EXPIRE), or clients are paused. */
const IDLE_ITERATIONS = 16;

export class AdvancingClock implements ServerClock {
  readonly now: () => number;
  private readonly host: EmbeddedHost;
  private readonly worker: WorkerThread;

  constructor(host: EmbeddedHost, worker: WorkerThread) {
    this.now = host.clock.wallMs;
    this.host = host;
    this.worker = worker;
  }

  async advance(ms: number): Promise<void> {
    if (!(ms >= 0)) throw new RangeError(`Time cannot advance by ${ms} ms`);
    await this.host.advance(ms);
    let expiries = this.expiries();
    for (let idle = 0; idle < IDLE_ITERATIONS && this.hasExpiredKeys(); idle++) {
      await nextIteration();
      const left = this.expiries();
      if (left !== expiries) idle = 0;
      expiries = left;
    }
  }

  private hasExpiredKeys(): boolean {
    const nowMs = this.now();
    return this.worker.access.spaces.some((space) =>
      Array.from({ length: space.databases }).some((_, db) => space.expiries.firstExpiry(db) <= nowMs),
    );
  }

  /** Returns the number of keys that have an expiry time. */
  private expiries(): number {
    let sum = 0;
    for (const space of this.worker.access.spaces)
      for (let db = 0; db < space.databases; db++) sum += space.expiries.count(db);
    return sum;
  }
}
