/**
 * Schedules full synchronizations: decides when waiting replicas get a snapshot, and which replicas share one. Runs on
 * the acceptor.
 */
import { STATE } from '../../../storage/shard/shared-memory.ts';
import type { WaitingReplica } from '../sync-messages.ts';
import { canShareSnapshot, FullSync, type FullSyncDeps } from './full-sync.ts';

/**
 * No full sync starts for this time after Raft has requested a snapshot. It is several times the interval at which Raft
 * retries.
 */
const RAFT_YIELD_MS = 1000;

/** Queues the replicas that need a snapshot, and runs one FullSync at a time. */
export class FullSyncs {
  private readonly deps: FullSyncDeps;
  /** The waiting replicas, oldest first. `sinceMs` is an uptime in ms. */
  private waiting: (WaitingReplica & { sinceMs: number })[] = [];
  private running: FullSync | null = null;
  /**
   * True if a replica was too slow for the last diskless transfer. The next transfer then uses a file, which each
   * replica can read at its own pace.
   */
  private needsFile = false;
  private yieldUntilMs = 0;

  constructor(deps: FullSyncDeps) {
    this.deps = deps;
  }

  get isRunning(): boolean {
    return this.running !== null;
  }

  add(replica: WaitingReplica): void {
    this.waiting.push({ ...replica, sinceMs: this.deps.host.clock.uptimeMs() });
    this.tick();
  }

  /** See FullSync.recordLostLead. */
  recordLostLead(): void {
    this.running?.recordLostLead();
  }

  /**
   * Lets Raft take the next snapshot. Otherwise one slow replica, or a succession of fast replicas, could make the Raft
   * log grow without bound.
   */
  yieldToRaftSnapshot(): void {
    this.yieldUntilMs = this.deps.host.clock.uptimeMs() + RAFT_YIELD_MS;
    this.running?.yieldToRaftSnapshot();
  }

  /** Starts the next full sync if one is due. Called ten times a second, and when a replica connects or disconnects. */
  tick(): void {
    const { host, stream, snapshots, access } = this.deps;
    this.waiting = this.waiting.filter((one) => stream.replicas.isConnected(one) && this.running?.join(one) !== true);
    if (this.running !== null) return this.running.stopIfUnwanted();
    if (this.waiting.length === 0 || snapshots.running || host.clock.uptimeMs() < this.yieldUntilMs) return;
    if ((access.stateBits() & (STATE.loading | STATE.shuttingDown)) !== 0) return;
    const [first] = this.waiting;
    const group = this.waiting.filter((one) => canShareSnapshot(one, first));
    const isDiskless = this.isDiskless(group);
    // Replicas often connect together, for example after a failover, but backups do not.
    if (isDiskless && !first.options.isArchiver && this.waitsForMore(first.sinceMs)) return;
    this.waiting = this.waiting.filter((one) => !group.includes(one));
    host.watch(this.run(new FullSync(this.deps, group, isDiskless)));
  }

  private isDiskless(group: readonly WaitingReplica[]): boolean {
    const { settings, durabilityProvider } = this.deps;
    const isWanted =
      (settings.flag('repl-diskless-sync') && !this.needsFile) || durabilityProvider()?.isDiskFull() === true;
    // A backup needs no space on this disk, and an embedded server may have no directory.
    const isBackup = group.every(({ options }) => options.isArchiver && options.isRdbOnly);
    return (isWanted || isBackup) && group.every(({ options }) => options.supportsEofMarker);
  }

  /**
   * Returns true while a diskless transfer should wait for more replicas, because no replica can join after it has
   * started.
   */
  private waitsForMore(sinceMs: number): boolean {
    const { host, settings } = this.deps;
    const enough = settings.number('repl-diskless-sync-max-replicas');
    if (enough !== 0 && this.waiting.length >= enough) return false;
    return host.clock.uptimeMs() - sinceMs < settings.number('repl-diskless-sync-delay') * 1000;
  }

  private async run(sync: FullSync): Promise<void> {
    this.running = sync;
    await sync.run();
    this.running = null;
    this.needsFile = sync.wasTooSlow;
    this.tick();
  }
}
