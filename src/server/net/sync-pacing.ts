/**
 * Decides when a worker starts the fsync that its replies wait for, and whether it may run the fsync on its own thread.
 * An inline fsync is fastest for writers, but the worker serves no other client meanwhile. This module never decides
 * whether a reply may be sent.
 */

/** With this many staged outputs, the sync starts without waiting for more. */
const MAX_GATHERED = 64;
/**
 * The maximum number of event loop iterations for which a worker collects outputs before it syncs, determined by
 * measurement. If several workers sync, each sync also covers the other workers' writes, so fewer iterations are
 * needed.
 */
const GATHER_TURNS_ALONE = 8;
const GATHER_TURNS = 2;
/**
 * After a commit with at least this many outputs, the next commit waits for those clients to write again, for at most
 * MAX_WAIT_MS.
 */
const MIN_GROUP_OUTPUTS = 4;
const MAX_WAIT_MS = 1;
/**
 * After a client has read data, this many syncs are delegated to the journal thread, because the reader's next command
 * is probably about to arrive.
 */
export const SYNCS_AFTER_READ = 8;

export interface SyncPacingDeps {
  /** Returns the number of this worker's connections. */
  connections: () => number;
  /** Returns true if no other thread has run a group commit since this worker's last one. */
  syncsAlone: () => boolean;
  uptimeMs: () => number;
}

/**
 * Decides for a worker's outbox whether to sync now, to collect more outputs first, or to delegate the sync to the
 * journal thread.
 */
export class SyncPacing {
  private readonly deps: SyncPacingDeps;
  /** The number of staged outputs when the sync was last delayed, and how often it has been delayed. */
  private gathered = 0;
  private turns = 0;
  /** The number of outputs of the last commit. */
  private lastOutputs = 0;
  /** The uptimes at which the first and the latest of the gathered outputs were seen. */
  private firstMs = Number.NaN;
  private latestMs = Number.NaN;
  private lastReader: object | null = null;
  private syncsToDelegate = 0;

  constructor(deps: SyncPacingDeps) {
    this.deps = deps;
  }

  /** True if a sync on this thread would delay clients whose replies need none. */
  get hasReaders(): boolean {
    return this.syncsToDelegate > 0;
  }

  /** Records that the client has read only durable data, so that its reply needs no sync. */
  markReader(client: object): void {
    this.lastReader = client;
    this.syncsToDelegate = SYNCS_AFTER_READ;
  }

  /**
   * Records that the client's reply waits for a sync. If this client was also the last reader, stops delegating syncs:
   * a single client that alternates reads and writes gains nothing from the journal thread.
   */
  recordWaiter(client: object): void {
    if (client === this.lastReader) this.syncsToDelegate = 0;
  }

  /**
   * Returns true if the pending sync should be delegated to the journal thread. Each call counts as one sync towards
   * SYNCS_AFTER_READ.
   */
  delegatesSync(): boolean {
    if (this.syncsToDelegate === 0) return false;
    this.syncsToDelegate--;
    this.gathered = this.turns = 0;
    return true;
  }

  /**
   * Returns true if the sync should be delayed by one more event loop iteration, because the last iteration added
   * outputs. A sync costs as much as a dozen commands, and without the delay, half of the clients would always be
   * waiting for the sync of the other half. See CommitWait for `quietMs`.
   */
  gathersMore(outputs: number, quietMs = 0): boolean {
    const { connections, syncsAlone } = this.deps;
    if (outputs < Math.min(MAX_GATHERED, connections())) {
      const hasGrown = outputs > this.gathered;
      const expectsMore = quietMs > 0 && this.expectsMore(outputs, quietMs);
      if (expectsMore || (hasGrown && this.turns < (syncsAlone() ? GATHER_TURNS_ALONE : GATHER_TURNS))) {
        this.gathered = outputs;
        this.turns++;
        return true;
      }
    }
    this.lastOutputs = outputs;
    this.gathered = this.turns = 0;
    return false;
  }

  /**
   * Returns true if more outputs are expected, because the clients of the last commit are still sending their next
   * writes less than `quietMs` apart. Waits for up to twice as many outputs as the last commit had, so that the group
   * can grow.
   */
  private expectsMore(outputs: number, quietMs: number): boolean {
    if (this.lastOutputs < MIN_GROUP_OUTPUTS || outputs >= 2 * this.lastOutputs) return false;
    const nowMs = this.deps.uptimeMs();
    if (this.turns === 0) this.firstMs = nowMs;
    if (outputs > this.gathered) this.latestMs = nowMs;
    return nowMs - this.latestMs < quietMs && nowMs - this.firstMs < MAX_WAIT_MS;
  }
}
