/**
 * Decides when a worker starts the sync that its replies wait for, and whether it may run it on its own thread. That is
 * the fastest way for writers, but the worker serves no client meanwhile. Nothing here decides whether a reply may
 * leave.
 */

/** This many outputs are enough for one sync. */
const MAX_GATHERED = 64;
/**
 * The number of event loop iterations for which a worker collects outputs before it syncs, found by measurement.
 * Several workers that sync collect for each other, so each needs fewer.
 */
const GATHER_TURNS_ALONE = 8;
const GATHER_TURNS = 2;
/** The clients of a commit with this many outputs are worth waiting for, but no longer than MAX_WAIT_MS. */
const CROWD = 4;
const MAX_WAIT_MS = 1;
/** After a read, this many syncs are left to the journal thread: the reader's next command is probably on its way. */
export const SYNCS_AFTER_READ = 8;

export interface SyncPacingDeps {
  /** Returns the number of this worker's connections. */
  connections: () => number;
  /** Returns true if no other thread has run a group commit since this worker's last one. */
  syncsAlone: () => boolean;
  uptimeMs: () => number;
}

/**
 * Tells a worker's outbox whether to sync now, to gather more outputs first, or to leave the sync to the journal
 * thread.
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
  private syncsToLeave = 0;

  constructor(deps: SyncPacingDeps) {
    this.deps = deps;
  }

  /** True if a sync on this thread would delay clients whose replies need none. */
  get hasReaders(): boolean {
    return this.syncsToLeave > 0;
  }

  /** Notes that the client has read keys whose changes are durable. */
  markReader(client: object): void {
    this.lastReader = client;
    this.syncsToLeave = SYNCS_AFTER_READ;
  }

  /**
   * Notes that the client's reply waits for a sync. A single client that reads and writes in turn gains nothing from
   * the journal thread.
   */
  recordWaiter(client: object): void {
    if (client === this.lastReader) this.syncsToLeave = 0;
  }

  /**
   * Returns true if the journal thread must run the sync that outputs are waiting for. Each call counts as one sync.
   */
  leavesSync(): boolean {
    if (this.syncsToLeave === 0) return false;
    this.syncsToLeave--;
    this.gathered = this.turns = 0;
    return true;
  }

  /**
   * Returns true if the sync should wait for another event loop iteration, because the last one has added outputs. A
   * sync costs as much as a dozen commands. Without the delay, half of the clients would always wait for the sync of
   * the other half. See CommitWait for `quietMs`.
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
   * Returns true while the clients of the last commit send again, one after the other. A crowd may double from one
   * commit to the next.
   */
  private expectsMore(outputs: number, quietMs: number): boolean {
    if (this.lastOutputs < CROWD || outputs >= 2 * this.lastOutputs) return false;
    const nowMs = this.deps.uptimeMs();
    if (this.turns === 0) this.firstMs = nowMs;
    if (outputs > this.gathered) this.latestMs = nowMs;
    return nowMs - this.latestMs < quietMs && nowMs - this.firstMs < MAX_WAIT_MS;
  }
}
