/**
 * Makes PING wait while another thread is stuck (rule "stuck workers"). A stuck Redis server replies to no client, so
 * Sentinel fails it over. Here the other workers would keep replying PONG while clients wait for the stuck thread or
 * its latches.
 *
 * Each worker monitors all other threads independently, because a single watchdog thread could itself be stuck.
 */
import { StallWatch } from '../../../native-free-shm/sync/stall-watch.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { FIRST_WORKER } from '../../storage/shard/shared-memory.ts';

/**
 * The minimum stall that counts as stuck. A lower busy-reply-threshold is meant for scripts: on a loaded machine, a
 * healthy thread may wait that long for a core.
 */
const SHORTEST_MS = 5000;

/**
 * Finds threads that have stalled for longer than busy-reply-threshold, and at least SHORTEST_MS. Call `check`
 * periodically.
 */
export class StuckThreads {
  private readonly watch: StallWatch;
  private readonly settings: SettingsStore;
  private readonly isWorker: (thread: number) => boolean;
  private limitMs = SHORTEST_MS;

  constructor({ latches, heartbeats, owners }: ShardAccess, settings: SettingsStore) {
    this.isWorker = (thread) => owners.isRunning(thread - FIRST_WORKER);
    this.watch = new StallWatch(latches, heartbeats, this.isWorker);
    this.settings = settings;
  }

  /** Keeps a worker from counting as stuck while `isExcused` returns true for its thread number. */
  excuseWorkers(isExcused: (thread: number) => boolean): void {
    this.watch.isExcused = (thread) => this.isWorker(thread) && isExcused(thread);
  }

  check(uptimeMs: number): void {
    const threshold = this.settings.number('busy-reply-threshold');
    this.limitMs = threshold === 0 ? Number.POSITIVE_INFINITY : Math.max(threshold, SHORTEST_MS);
    this.watch.check(uptimeMs);
  }

  /** Returns the number of the thread that has been stuck for the longest time, or 0. */
  longestStuck(): number {
    return this.watch.stalledFor(this.limitMs);
  }

  /** Describes the stuck thread for the log, or returns null if there is none. */
  describe(): string | null {
    const thread = this.longestStuck();
    if (thread === 0) return null;
    const who = this.isWorker(thread) ? `Worker ${thread - FIRST_WORKER}` : `Thread ${thread}`;
    return `${who} has kept clients waiting for more than ${this.limitMs} ms`;
  }
}
