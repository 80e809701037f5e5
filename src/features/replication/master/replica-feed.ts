/**
 * Sends a snapshot and the replication stream to one replica.
 *
 *   PSYNC ──► waiting, +FULLRESYNC ──► snapshot ──► (after an EOF mark: sent, until the first ACK) ───► stream
 *        └──► +CONTINUE ──────────────────────────────────────────────────────────────────────────────► stream
 *
 * There is no per-replica output buffer. A slow replica's cursor lags in the shared backlog, which retains the unsent
 * bytes (stream-log.ts).
 *
 * Invariant: one connection carries bytes of a single replication history. A replica must reconnect to learn a new
 *            replication ID.
 */

import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Peer, Session } from '../../../engine/api/session/session.ts';
import type { ContainerLimit } from '../../../engine/stats/container-limit.ts';
import { COUNTER } from '../../../engine/stats/server-counters.ts';
import type { Host } from '../../../env/host.ts';
import { type ConnectionLimits, OUTPUT_CLASS } from '../../../server/net/connection-limits.ts';
import type { WorkerControl } from '../../../server/worker/worker-control.ts';
import { REPLICA_STATE } from '../../../storage/backlog/replica-table.ts';
import type { PeerDialectName } from '../../../storage/keyspace/rdb/dialects.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import type { ReplicaFeedLink } from '../replica-client.ts';
import type { ReplicaOptions, SyncRequest } from '../replica-options.ts';
import type { SyncStep } from '../sync-messages.ts';
import { DurableHead, type DurableHeadDeps } from './durable-head.ts';
import { PipeSource, type SnapshotSource } from './snapshot-sources.ts';
import { DIALECT_NEEDED, requireDialect, wouldLackNewerData } from './stream-dialect.ts';

const NO_ROOM =
  ", and the container's memory limit leaves no room for its output buffer. Raise the limit, or lower maxmemory";

export interface ReplicaFeedDeps extends DurableHeadDeps {
  readonly host: Pick<Host, 'soon' | 'clock'>;
  readonly settings: SettingsStore;
  readonly limits: ConnectionLimits;
  readonly container: ContainerLimit;
  /** The counters of this thread. */
  readonly counters: Float64Array;
  readonly control: Pick<WorkerControl, 'log' | 'logAt' | 'send'>;
}

interface Replica {
  readonly session: Session;
  /** The index in the table of replicas. */
  readonly index: number;
  /** The replica's `ip:port`, for log messages. */
  readonly name: string;
  readonly options: ReplicaOptions;
  /** False if the replica has sent SYNC. Then it expects no +FULLRESYNC, and need not acknowledge. */
  readonly usesPsync: boolean;
  onEnd(): void;
}

/**
 * Runs on the worker that owns the connection. Closes the connection if the replica times out, lags too far, or belongs
 * to an outdated replication history.
 */
export class ReplicaFeed implements ReplicaFeedLink {
  private readonly deps: ReplicaFeedDeps;
  private readonly replica: Replica;
  private readonly head: DurableHead;
  /** A single buffer is enough, because it is refilled only when the connection has no unsent bytes. */
  private readonly buf = Buffer.allocUnsafeSlow(FEATURE_THRESHOLDS.feedChunkBytes);
  private phase: 'waiting' | 'snapshot' | 'sent' | 'stream' = 'waiting';
  /** Pending protocol lines, such as +FULLRESYNC. They are sent before any snapshot or stream data. */
  private lines = '';
  private snapshot: SnapshotSource | null = null;
  /** The replica's StreamLog.historyName, or '' while it has no position in the stream. */
  private historyName = '';
  /**
   * True once the snapshot point has been announced. Until then, the replica can be sent an error reply instead of a
   * snapshot.
   */
  private hasCut = false;
  private isScheduled = false;
  /**
   * In monotonic ms: `progressMs` is when the replica last accepted a chunk of its snapshot, and `behindSinceMs` is
   * when it exceeded the soft output limit (0 if it is within the limit).
   */
  private progressMs = 0;
  private behindSinceMs = 0;

  constructor(deps: ReplicaFeedDeps, replica: Replica) {
    this.deps = deps;
    this.replica = replica;
    this.head = new DurableHead(deps);
  }

  /**
   * Starts a partial resynchronization. Returns false if the backlog does not contain the requested replication ID and
   * offset.
   */
  resume(request: SyncRequest): boolean {
    const { log, control } = this.deps;
    const { index, options, name } = this.replica;
    // Read the history and position before resuming: if the history changes in between, the mismatch disconnects the
    // replica.
    const { historyName } = log;
    const head = log.position();
    if (head === null || this.wouldLackNewerData(request.position)) return false;
    if (!log.resume(index, request.id, request.position)) return false;
    this.historyName = historyName;
    this.lines = options.supportsPsync2
      ? `+CONTINUE ${head.id}${this.psyncReplySuffix(head.dialect, true)}\r\n`
      : '+CONTINUE\r\n';
    this.phase = 'stream';
    control.log(`Partial resynchronization request from ${name} accepted, from offset ${request.position + 1}`);
    control.send({ kind: 'replicas-changed' });
    // Start sending later, so that the replies to the replica's earlier commands are written first.
    this.continueSoon();
    return true;
  }

  announceSnapshot({ id, offset, historyName, dialect }: Extract<SyncStep, { kind: 'cut' }>): void {
    this.hasCut = true;
    if (!this.replica.options.isRdbOnly) this.historyName = historyName;
    if (this.replica.usesPsync)
      this.lines += `+FULLRESYNC ${id} ${offset}${this.psyncReplySuffix(dialect, this.deps.log.follows)}\r\n`;
    this.continue();
  }

  /**
   * Returns Skein's suffix of the PSYNC reply: the stream's dialect, and optionally `origin=<Redis version>`. A Skein
   * replica keeps the dialect when it is promoted. If the replica may receive records that another server wrote
   * (`mayPassOn`), it also needs that server's version, which is 0 unless it is Redis. The backlog still contains such
   * records after a promotion, and Skein's own records behave the same under every origin.
   */
  private psyncReplySuffix(dialect: PeerDialectName, mayPassOn: boolean): string {
    const { supportsDialect, supportsOrigin } = this.replica.options;
    const { isForeign, redisVersion } = this.deps.log.link.writer;
    const origin = supportsOrigin && mayPassOn && isForeign ? ` origin=${redisVersion}` : '';
    return supportsDialect ? ` ${dialect}${origin}` : '';
  }

  /** Starts to send a snapshot, or continues a diskless transfer with its overflow file. */
  sendSnapshot(snapshot: SnapshotSource): void {
    const { log, host } = this.deps;
    if (this.snapshot instanceof PipeSource) {
      this.snapshot.continueWith(snapshot);
      return this.continue();
    }
    this.snapshot = snapshot;
    this.lines += snapshot.header;
    this.phase = 'snapshot';
    this.progressMs = host.clock.monotonicMs();
    // As in Redis, a replica's state stays `wait_bgsave` during a diskless transfer.
    if (!snapshot.endsWithMark) log.replicas.setState(this.replica.index, REPLICA_STATE.loading);
    this.continue();
  }

  acknowledge(offset: number, synced: number, hasStopped: boolean): void {
    const { index, session, options } = this.replica;
    if (this.phase === 'sent' && !options.isRdbOnly) {
      this.phase = 'stream';
      this.continueSoon();
    }
    if (this.phase !== 'stream') return;
    const { log, control } = this.deps;
    log.acknowledge(index, offset, synced, session.nowMs);
    if (log.replicas.setStopped(index, hasStopped)) control.send({ kind: 'replicas-changed' });
  }

  // ---- sending

  continue(): void {
    const { session, options } = this.replica;
    for (let chunks = 0; session.peer?.unsentBytes === 0; chunks++) {
      if (chunks === FEATURE_THRESHOLDS.feedChunksPerTurn) return this.continueSoon();
      if (this.phase === 'sent' && options.isRdbOnly) return session.peer.close();
      if (!this.sendChunk(session.peer)) break;
    }
    if (session.peer !== null) this.check(session.peer);
  }

  private continueSoon(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    this.deps.host.soon(() => {
      this.isScheduled = false;
      this.continue();
    });
  }

  /** Sends the next chunk. Returns false if there is nothing more to send now. */
  private sendChunk(peer: Peer): boolean {
    const isStream = this.phase === 'stream' && this.lines === '';
    const bytes = isStream ? this.readStream() : this.lines === '' ? this.readSnapshot() : this.readLines();
    if (bytes <= 0) return false;
    this.deps.counters[COUNTER.replicaOutputBytes] += bytes;
    peer.stream(this.buf, 0, bytes);
    // Stop after a partial chunk of the stream; a thread that appends more wakes this thread. Otherwise the loop would
    // keep sending tiny writes.
    return !isStream || bytes === FEATURE_THRESHOLDS.feedChunkBytes;
  }

  private readLines(): number {
    const bytes = this.buf.write(this.lines, 'latin1');
    this.lines = '';
    return bytes;
  }

  private readSnapshot(): number {
    const { snapshot } = this;
    if (snapshot === null) return 0;
    const bytes = snapshot.read(this.buf);
    this.progressMs = this.deps.host.clock.monotonicMs();
    if (snapshot.isComplete) this.endSnapshot(snapshot);
    return bytes;
  }

  private endSnapshot(snapshot: SnapshotSource): void {
    const { log, control } = this.deps;
    const { index, name, options } = this.replica;
    snapshot.close();
    this.snapshot = null;
    this.phase = snapshot.endsWithMark || options.isRdbOnly ? 'sent' : 'stream';
    if (options.isRdbOnly) return;
    log.acknowledge(index, -1, -1, this.progressMs);
    log.replicas.setState(index, REPLICA_STATE.online);
    control.log(`Synchronization with replica ${name} succeeded`);
    control.send({ kind: 'replicas-changed' });
  }

  private readStream(): number {
    const { log } = this.deps;
    const { index } = this.replica;
    const cursor = log.replicas.cursor(index);
    const end = this.head.now();
    if (end <= cursor || this.wouldLackNewerData(cursor)) return 0;
    const bytes = log.read(cursor, this.buf, end);
    if (this.isOfOldHistory()) return 0;
    if (bytes < 0) this.drop('the backlog no longer contains its offset');
    else log.advance(index, cursor + bytes);
    if (!this.replica.options.isSkein) this.deps.counters[COUNTER.dialectOmissions] += log.takeWrapped();
    return bytes;
  }

  // ---- limits

  private isOfOldHistory(): boolean {
    return this.historyName !== '' && this.historyName !== this.deps.log.historyName;
  }

  private wouldLackNewerData(position: number): boolean {
    return wouldLackNewerData(this.deps.settings, this.deps.log, this.replica.options, position);
  }

  private check(peer: Peer): void {
    if (this.isOfOldHistory()) this.drop('the replication ID has changed');
    else if (this.deps.log.isStopped) this.drop('this server cannot apply the data of its own master');
    else if (this.snapshot !== null && this.snapshot.errorText !== '') this.drop(this.snapshot.errorText);
    else if (this.wouldLackNewerData(this.deps.log.replicas.cursor(this.replica.index))) {
      requireDialect(this.deps.log, this.deps.host.clock.monotonicMs());
      this.drop(DIALECT_NEEDED);
    } else if (this.phase !== 'stream' || peer.unsentBytes > 0) this.checkLag();
    else this.behindSinceMs = 0;
  }

  /**
   * Enforces client-output-buffer-limit for replicas, and the memory limit of the container. As in Redis, the effective
   * hard limit is at least the backlog size, because that much is retained anyway.
   */
  private checkLag(): void {
    const { log, limits, container, host, counters } = this.deps;
    const { hardBytes, softBytes, softMs } = limits.output[OUTPUT_CLASS.replica];
    const bytes = log.headNow() - log.replicas.cursor(this.replica.index);
    const nowMs = host.clock.monotonicMs();
    if (bytes <= softBytes) this.behindSinceMs = 0;
    else if (this.behindSinceMs === 0) this.behindSinceMs = nowMs;
    const isLate = this.behindSinceMs !== 0 && nowMs - this.behindSinceMs > softMs;
    const fits = bytes <= Math.max(log.backlogBytes, log.marks.feedBytes) + container.streamRoomBytes;
    if (bytes <= Math.max(hardBytes, log.backlogBytes) && !isLate && fits) return;
    counters[COUNTER.outputLimitDisconnections]++;
    this.drop(`it is ${bytes} bytes behind${fits ? ' (client-output-buffer-limit replica)' : NO_ROOM}`);
  }

  /**
   * Sends a keepalive to a replica that is waiting for its snapshot, and disconnects a replica that has timed out.
   * Called every second.
   */
  sweep(nowMs: number): void {
    // A newline shows a waiting replica that its master is alive. In later phases, the replica would count the byte as
    // data.
    if (this.phase === 'waiting') this.lines ||= '\n';
    else if (this.isSilent(nowMs)) {
      const { session, name } = this.replica;
      const kind = this.phase === 'snapshot' ? 'full sync' : 'streaming sync';
      this.deps.control.logAt('warning', `Disconnecting timedout replica (${kind}): ${name}`);
      session.peer?.close();
    }
    this.continue();
  }

  private isSilent(nowMs: number): boolean {
    const { session, usesPsync } = this.replica;
    const timeoutMs = this.deps.settings.number('repl-timeout') * 1000;
    if (this.phase === 'snapshot') return session.peer!.unsentBytes > 0 && nowMs - this.progressMs > timeoutMs;
    // Any input counts as activity, because a replica sends empty lines while it loads its snapshot.
    return (usesPsync || this.phase === 'sent') && nowMs - Math.max(session.nowMs, this.progressMs) > timeoutMs;
  }

  /**
   * Disconnects a replica whose snapshot has failed. If the replica is still waiting for the reply to its request, it
   * first gets an error reply.
   */
  fail(errorText: string): void {
    const { peer } = this.replica.session;
    const reason = `its snapshot is not complete: ${errorText}`;
    if (this.hasCut || peer === null) return this.drop(reason);
    this.deps.control.logAt('warning', `Replica ${this.replica.name} is disconnected: ${reason}`);
    const line = Buffer.from(`-NOMASTERLINK Can't SYNC: ${errorText}. Try again\r\n`);
    peer.passOn(line, 0, line.length);
    peer.endAfterOutput();
  }

  private drop(reason: string): void {
    this.deps.control.logAt('warning', `Replica ${this.replica.name} is disconnected: ${reason}`);
    this.replica.session.peer?.close();
  }

  end(): void {
    this.snapshot?.close();
    this.snapshot = null;
    this.replica.onEnd();
  }
}
