/** The replicas that are connected to this worker. */

import type { Session } from '../../../engine/api/session/session.ts';
import { COUNTER } from '../../../engine/stats/server-counters.ts';
import { hostOf } from '../../../env/addresses.ts';
import type { Files } from '../../../env/files.ts';
import type { Host } from '../../../env/host.ts';
import { MAX_REPLICAS } from '../../../storage/backlog/replication-memory.ts';
import type { ShardAccess } from '../../../storage/shard/shard-access.ts';
import { attachFeed, replicaClient } from '../replica-client.ts';
import { isForeignReplica, type ReplicaOptions, type SyncRequest } from '../replica-options.ts';
import type { SyncStep } from '../sync-messages.ts';
import { ForwardedReplica, requestCommands } from './forwarded-replica.ts';
import { ReplicaFeed, type ReplicaFeedDeps } from './replica-feed.ts';
import { FileSource, PipeSource } from './snapshot-sources.ts';
import { adaptDialect, dialectRefusal, dialectWarning, wouldLackNewerData } from './stream-dialect.ts';

/** The replication ID that a replica sends in PSYNC when it has no data to continue from. */
const NO_HISTORY = '?';
const TOO_MANY = `there are too many replicas (at most ${MAX_REPLICAS})`;
const NO_LEADER = "NOMASTERLINK Can't SYNC: this member cannot reach the Raft leader. Try again";
/** A refused replica asks again every second, so the same reason is logged only once in this time. */
const REFUSAL_LOG_MS = 60_000;

export interface ReplicaFeedsDeps extends ReplicaFeedDeps {
  readonly host: Pick<Host, 'soon' | 'clock' | 'random'>;
  readonly files: Files;
  readonly access: ShardAccess;
  readonly worker: number;
}

/**
 * Maintains a ReplicaFeed for each replica connected to this worker, and routes the steps of full synchronizations to
 * the feeds.
 */
export class ReplicaFeeds {
  private readonly deps: ReplicaFeedsDeps;
  /** The feeds, by the id of the connection. */
  private readonly feeds = new Map<number, ReplicaFeed>();
  private readonly forwarded = new Set<ForwardedReplica>();
  private loggedRefusal = { reason: '', atMs: 0 };

  constructor(deps: ReplicaFeedsDeps) {
    this.deps = deps;
  }

  /** Makes the client a replica. `request` is null if it has sent SYNC. Returns an error or null. */
  begin(session: Session, options: ReplicaOptions, request: SyncRequest | null): string | null {
    const { log, worker, control, counters } = this.deps;
    const ip = options.ip || hostOf(session.addr);
    const name = `${ip}:${options.port}`;
    const index = this.admit(session, ip, options, request);
    if (typeof index === 'string') return index;
    const onEnd = (): void => this.forget(session, index, name);
    const feed = new ReplicaFeed(this.deps, { session, index, name, options, usesPsync: request !== null, onEnd });
    this.feeds.set(session.id, feed);
    attachFeed(session, feed);
    log.countFeeder(worker, 1);
    control.log(`Replica ${name} asks for synchronization`);
    if (request !== null && !options.isRdbOnly && feed.resume(request)) {
      counters[COUNTER.partialSyncs]++;
      return null;
    }
    counters[COUNTER.fullSyncs]++;
    if (request !== null && request.id !== NO_HISTORY) {
      counters[COUNTER.refusedPartialSyncs]++;
      control.log(
        `Partial resynchronization not accepted: the backlog does not have ${request.id.slice(0, 40)}:${request.position}`,
      );
    }
    control.send({ kind: 'full-sync', replica: { index, client: session.id, worker, options } });
    return null;
  }

  /** The variant of `begin` for a Raft member that is not the leader: tunnels the replica to the leader. */
  forward(session: Session, options: ReplicaOptions, request: SyncRequest | null): string | null {
    const tunnel = session.server.placement?.openTunnel(session, requestCommands(options, request)) ?? null;
    if (tunnel === null) return NO_LEADER;
    attachFeed(session, new ForwardedReplica(session, tunnel, options.isRdbOnly, this.forwarded));
    this.deps.control.log(`Replica ${session.addr} asks for synchronization, and is forwarded to the leader`);
    return null;
  }

  /**
   * Adds a replica to the replica table, provided that the stream uses, or can switch to, a dialect that the replica
   * can read. Returns the table index, or an error reply.
   */
  private admit(session: Session, ip: string, options: ReplicaOptions, request: SyncRequest | null): number | string {
    const { log, control } = this.deps;
    const isForeign = isForeignReplica(options);
    if (isForeign) {
      const continues = (): boolean =>
        request !== null &&
        log.canResume(request.id, request.position, true) &&
        !wouldLackNewerData(this.deps.settings, log, options, request.position);
      adaptDialect(this.deps, options, continues());
      // Reset the count of records that foreign replicas cannot apply. This replica's snapshot counts its own
      // omissions, and earlier records concerned only other replicas.
      if (!continues() && !log.replicas.hasForeign) log.takeWrapped();
    }
    const index = log.addReplica(session.id, ip, options.port, session.nowMs, {
      isForeign,
      isArchiver: options.isArchiver,
    });
    if (index < 0) return this.refuse(`${ip}:${options.port}`, TOO_MANY);
    if (!isForeign) return index;
    // Check the dialect after registering: once this replica is in the table, no other replica can change the dialect.
    const nowMs = this.deps.host.clock.monotonicMs();
    const reason = dialectRefusal(this.deps.settings, log, options, nowMs);
    if (reason !== null) {
      log.removeReplica(index);
      return this.refuse(`${ip}:${options.port}`, reason);
    }
    const warning = dialectWarning(log, options);
    if (warning !== null) control.logAt('warning', `Replica ${ip}:${options.port} ${warning}`);
    return index;
  }

  /** Logs why a replica is refused, and returns the error reply. */
  private refuse(name: string, reason: string): string {
    const nowMs = this.deps.host.clock.monotonicMs();
    if (reason !== this.loggedRefusal.reason || nowMs - this.loggedRefusal.atMs >= REFUSAL_LOG_MS) {
      this.loggedRefusal = { reason, atMs: nowMs };
      this.deps.control.logAt('warning', `Replica ${name} is refused: ${reason}`);
    }
    // After this error code Redis waits a second. After ERR it tries SYNC, and then reconnects without a pause.
    return `NOMASTERLINK Can't SYNC: ${reason}`;
  }

  private forget(session: Session, index: number, name: string): void {
    const { log, worker, control } = this.deps;
    this.feeds.delete(session.id);
    replicaClient(session).feed = null;
    session.readsStream = false;
    log.removeReplica(index);
    log.countFeeder(worker, -1);
    control.log(`Connection with replica ${name} lost.`);
    control.send({ kind: 'replicas-changed' });
  }

  /**
   * Passes a step of a full synchronization to the replica's feed. The replica may have disconnected in the meantime.
   */
  takeStep(client: number, step: SyncStep): void {
    const feed = this.feeds.get(client);
    if (step.kind === 'cut') return feed?.announceSnapshot(step);
    if (step.kind === 'failed') return feed?.fail(step.errorText);
    const source =
      step.kind === 'file'
        ? new FileSource(this.deps.files, step.fd, step.bytes)
        : new PipeSource(step.pipe, step.reader, this.deps.host.random);
    if (feed === undefined) source.close();
    else feed.sendSnapshot(source);
  }

  /**
   * Resumes all feeds: the replication stream or a snapshot pipe may contain more data, or the replication ID may have
   * changed.
   */
  continue(): void {
    if (this.feeds.size > 0) for (const feed of this.feeds.values()) feed.continue();
  }

  /** Checks the timeouts of all feeds. It is called every second. */
  sweep(nowMs: number): void {
    for (const feed of this.feeds.values()) feed.sweep(nowMs);
    for (const replica of this.forwarded) replica.sweep(nowMs);
  }
}
