/**
 * Monitors the rest of the process on behalf of the cluster thread. It only reads shared memory, and takes no latch.
 */
import { StallWatch } from '../../../../native-free-shm/sync/stall-watch.ts';
import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Clock } from '../../../env/clock.ts';
import type { Host } from '../../../env/host.ts';
import type { ProcessMemory } from '../../../server/main/process-memory.ts';
import { LINK } from '../../../storage/backlog/replication-memory.ts';
import { StreamLog } from '../../../storage/backlog/stream-log.ts';
import { ShardAccess } from '../../../storage/shard/shard-access.ts';
import { ACCEPTOR, FIRST_WORKER, LOADING_BITS, STATE } from '../../../storage/shard/shared-memory.ts';
import type { LocalFacts, NodeRecord } from '../bus/bus-types.ts';
import { replicationAddress } from './bus-settings.ts';

/**
 * Lower bound of the stall threshold. A worker in idle mode updates its heartbeat only once a second, and may also have
 * to wait for a CPU core.
 */
const SHORTEST_STALL_MS = 2000;
/**
 * The acceptor's stall threshold is higher, because the acceptor sometimes blocks on the disk while open connections
 * are still served.
 */
const SHORTEST_ACCEPTOR_STALL_MS = 5000;
const NO_DATA = { offset: 0, isSyncing: false, masterSilenceMs: Number.POSITIVE_INFINITY };

/** Supplies the LocalFacts for the protocol core. Calls `warn` once each time a stall begins. */
export class LocalWatch {
  /** Used only for reading, so it needs no thread number of its own. */
  readonly access: ShardAccess;
  private readonly settings: SettingsStore;
  private readonly clock: Clock;
  private readonly stream: StreamLog;
  private readonly stalls: StallWatch;
  private readonly acceptorStalls: StallWatch;
  private readonly warn: (text: string) => void;
  private isStuck = false;
  /**
   * The group ID that this replica's master had when replication began; the master may have joined another group since.
   * Null on a master.
   */
  private group: string | null = null;
  /**
   * Set while this replica has switched to a master of another group but still stores the data of the replication ID
   * `history`. The replica must not be promoted in that state.
   */
  private move: { address: string; history: string } | null = null;

  constructor(memory: ProcessMemory, settings: SettingsStore, host: Host, warn: (text: string) => void) {
    const { latches, heartbeats, owners } = (this.access = new ShardAccess(memory.shared, ACCEPTOR, ACCEPTOR, host));
    this.settings = settings;
    this.clock = host.clock;
    this.stream = new StreamLog(memory.replication, () => {});
    this.stalls = new StallWatch(latches, heartbeats, (thread) => owners.isRunning(thread - FIRST_WORKER));
    this.acceptorStalls = new StallWatch([], heartbeats, (thread) => thread === ACCEPTOR);
    this.warn = warn;
  }

  /** Records the master that the core has chosen for this node, or null if this node is a master. */
  recordMaster(master: string | null, nodes: readonly NodeRecord[]): void {
    const next = nodes.find(({ id }) => id === master);
    const moves = next !== undefined && (this.move !== null || (this.group ?? next.groupId) !== next.groupId);
    this.move = moves ? { address: replicationAddress(this.settings, next), history: this.stream.id } : null;
    this.group = next?.groupId ?? null;
  }

  facts(uptimeMs: number): LocalFacts {
    const bits = this.access.stateBits();
    const isLoading = (bits & LOADING_BITS) !== 0;
    this.checkThreads(uptimeMs, isLoading);
    // Report a node that is shutting down as stalled: its final snapshot may take minutes, and a replica can take over
    // meanwhile.
    const isStuck = this.isStuck || (bits & STATE.shuttingDown) !== 0;
    const hasApplyError = this.stream.isStopped;
    if (this.group === null)
      return { isStuck, hasApplyError, offset: this.stream.headNow(), isSyncing: false, masterSilenceMs: 0 };
    // A replica with an apply error reports offset 0, so that its rank does not delay the election of the other
    // replicas.
    const hasData = !isLoading && this.hasDataOfMaster() && !hasApplyError;
    return { isStuck, hasApplyError, ...(hasData ? this.replicaFacts() : NO_DATA) };
  }

  private checkThreads(uptimeMs: number, isLoading: boolean): void {
    this.stalls.check(uptimeMs);
    this.acceptorStalls.check(uptimeMs);
    const stall = this.describeStall(isLoading);
    if (stall !== null && !this.isStuck)
      this.warn(`${stall}. This node sends nothing on the cluster bus until it recovers.`);
    this.isStuck = stall !== null;
  }

  /** Returns a log message that describes the stall, or null if no thread is stalled. */
  private describeStall(isLoading: boolean): string | null {
    const timeoutMs = this.settings.number('cluster-node-timeout');
    const limitMs = Math.max(timeoutMs / 2, SHORTEST_STALL_MS);
    if (!isLoading && this.stalls.stalledFor(limitMs) !== 0)
      return `A thread has kept clients waiting for ${limitMs} ms`;
    const acceptorMs = Math.max(timeoutMs, SHORTEST_ACCEPTOR_STALL_MS);
    return this.acceptorStalls.stalledFor(acceptorMs) === 0
      ? null
      : `The main thread has been stalled for ${acceptorMs} ms`;
  }

  private hasDataOfMaster(): boolean {
    const { move, stream, settings } = this;
    const isFollowing = move !== null && settings.text('replicaof') === move.address;
    if (isFollowing && (stream.link.state === LINK.connected || stream.id !== move.history)) this.move = null;
    return stream.follows && this.move === null && !stream.link.isDataDropped;
  }

  private replicaFacts(): Pick<LocalFacts, 'offset' | 'isSyncing' | 'masterSilenceMs'> {
    const { link } = this.stream;
    const { state } = link;
    const { inputMs, downMs } = link.stats();
    const heardMs = state === LINK.connected ? inputMs : downMs;
    const offset = this.stream.headNow();
    return {
      offset,
      isSyncing: link.durableOffset < offset,
      masterSilenceMs: heardMs === 0 ? Number.POSITIVE_INFINITY : this.clock.monotonicMs() - heardMs,
    };
  }
}
