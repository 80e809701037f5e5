/**
 * Lets PING fail while another thread is stuck (rule "stuck workers"). A stuck Redis answers nobody, and Sentinel
 * replaces it. Here the other workers would go on answering PONG while clients wait for the stuck one or for its
 * latches.
 *
 * Each worker watches all others by itself, because a single watching thread could be the stuck one.
 */
import { StallWatch } from '../../../native-free-shm/sync/stall-watch.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { FIRST_WORKER } from '../../storage/shard/shared-memory.ts';

/**
 * A lower busy-reply-threshold is meant for scripts. On a busy machine a healthy thread may wait that long for a core.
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

  /** Returns the error for PING, or null. Its code is not BUSY, because Sentinel answers that with SCRIPT KILL. */
  error(): string | null {
    const thread = this.watch.stalledFor(this.limitMs);
    if (thread === 0) return null;
    const who = this.isWorker(thread) ? `Worker ${thread - FIRST_WORKER}` : `Thread ${thread}`;
    return `STUCK ${who} has kept clients waiting for more than ${this.limitMs} ms`;
  }
}
