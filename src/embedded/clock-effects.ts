/** What a server does in its own thread when its clock is changed (server-clock.ts). */
import { setImmediate } from '../env/real-time.ts';
import type { WorkerThread } from '../server/worker/worker-thread.ts';
import type { Keyspace } from '../storage/keyspace/keyspace.ts';
import type { EmbeddedHost } from './embedded-host.ts';
import type { ClockListener } from './server-clock.ts';

/**
 * After this many iterations without progress, maintenance is not at work: it is off (DEBUG SET-ACTIVE-EXPIRE), or
 * clients are paused.
 */
const IDLE_ITERATIONS = 16;
/** The number of event loop iterations from the call of a client's function until the server has read the command. */
const TURNS_OF_A_REQUEST = 4;

async function turns(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await new Promise((resolve) => setImmediate(resolve));
}

/** Reschedules timers and expires keys after a change. `afterChange` waits for that, as long as it makes progress. */
export class ClockEffects implements ClockListener {
  private readonly host: EmbeddedHost;
  /** It is null after the server's end, because the program may keep its clock. */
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
    // A shard would wait out a small step back. But a frozen clock does not catch up, and a test counts single
    // milliseconds.
    worker.executor.time.toleranceMs = 0;
    if (this.isScheduled) return;
    this.isScheduled = true;
    // A change of the fake timers is noticed in the middle of a command.
    this.host.soon(() => {
      this.isScheduled = false;
      this.host.rescheduleTimers();
      worker.readClock();
      worker.maintenance.run();
    });
  }

  async afterChange(): Promise<void> {
    // Timers run in the first iteration, and their replies leave in the second.
    await turns(2);
    let expiries = this.expiries();
    for (let idle = 0; idle < IDLE_ITERATIONS && this.hasExpiredKeys(); idle++) {
      await turns(1);
      const left = this.expiries();
      if (left !== expiries) idle = 0;
      expiries = left;
    }
  }

  private get spaces(): readonly Keyspace[] {
    return this.worker?.access.spaces ?? [];
  }

  private hasExpiredKeys(): boolean {
    const nowMs = this.host.clock.wallMs();
    return this.spaces.some((space) =>
      Array.from({ length: space.databases }).some((_, db) => space.expiries.firstExpiry(db) <= nowMs),
    );
  }

  /** Returns the number of keys that have an expiry time. */
  private expiries(): number {
    let sum = 0;
    for (const space of this.spaces) for (let db = 0; db < space.databases; db++) sum += space.expiries.count(db);
    return sum;
  }
}
