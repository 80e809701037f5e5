/**
 * Coordinated FAILOVER, on the acceptor: a replica becomes the master, this server becomes its replica, and no write is
 * lost.
 *
 *   none ── start ──► waiting: writes pause ── a replica has caught up ───► handing over: this server connects to it ──► none
 *                        │ abort, or timeout without FORCE                     │ rejected or unreachable: master again
 *                        └───────────────────────► none ◄──────────────────────┘
 *
 * If the reply to PSYNC FAILOVER is lost, the handover is retried until the target accepts a partial
 * resynchronization, which proves that it has all writes, or until FAILOVER ABORT.
 */

import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Log } from '../../../engine/stats/log.ts';
import type { Host } from '../../../env/host.ts';
import type { ClientPause } from '../../../server/main/pause-switch.ts';
import { FAILOVER } from '../../../storage/backlog/replication-memory.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import type { ReplicaRole } from '../replica/replica-role.ts';
import type { FailoverRequest } from '../sync-messages.ts';

const POLL_MS = 1;

export interface FailoverDeps {
  readonly host: Host;
  readonly settings: SettingsStore;
  readonly stream: StreamLog;
  readonly clientPause: ClientPause;
  readonly role: ReplicaRole;
  readonly log: Log;
}

/** Runs one FAILOVER at a time. Writes stay paused from `start` until it has succeeded or failed. */
export class Failover {
  private readonly deps: FailoverDeps;
  private order: FailoverRequest | null = null;
  private endMs = 0;

  constructor(deps: FailoverDeps) {
    this.deps = deps;
  }

  async start(order: FailoverRequest): Promise<void> {
    const { host, stream, clientPause, log } = this.deps;
    // Ignore a second request: two clients may have sent FAILOVER at the same time.
    if (this.order !== null) return;
    this.order = order;
    this.endMs = order.timeoutMs === 0 ? Number.POSITIVE_INFINITY : host.clock.uptimeMs() + order.timeoutMs;
    log.line('notice', 'FAILOVER requested: writes are paused until a replica has all changes');
    stream.failover = FAILOVER.waiting;
    await clientPause.hold(this);
    this.checkProgress(order);
  }

  private checkProgress(order: FailoverRequest): void {
    const { host, stream, clientPause } = this.deps;
    if (this.order !== order) return;
    // Read this before the offset, so that the offset includes the deletions of a MIGRATE that has just finished.
    const { isMovingKeys } = clientPause;
    // Read the offset again on every poll: a PUBLISH that began before the pause takes no latch, and can still advance
    // it.
    const offset = stream.requestFinalAck();
    const replicas = stream.replicas.all();
    const statsOf = ({ client }: { client: number }) => replicas.find((replica) => replica.client === client);
    const fit = order.candidates.filter((one) => order.force || statsOf(one)?.lacksWrites !== true);
    if (fit.length === 0) return this.end('the replicas lack data that their dialect cannot express');
    // The target must have the GETACK too, or this server's PSYNC is ahead of it and gets a full sync. Redis and Valkey
    // report the offset before the GETACK, but read it on the thread that handles the PSYNC.
    const head = stream.headNow();
    const complete = fit.find((one) => {
      const stats = statsOf(one);
      return stats !== undefined && stats.acked >= (stats.isForeign ? offset : head);
    });
    const isLate = host.clock.uptimeMs() >= this.endMs;
    if (complete !== undefined && !isMovingKeys) host.watch(this.handOver(complete.address, 'is synced'));
    else if (isLate && order.force) host.watch(this.handOver(order.candidates[0].address, 'time out exceeded'));
    else if (isLate) this.end('no replica caught up before the timeout');
    else host.after(POLL_MS, () => this.checkProgress(order));
  }

  /** Makes this server a replica of `address`, which has the form of the setting replicaof. */
  private async handOver(address: string, why: string): Promise<void> {
    const { settings, stream, role, log } = this.deps;
    log.line('notice', `FAILOVER to ${address.replace(' ', ':')} ${why}, failing over.`);
    stream.failover = FAILOVER.handingOver;
    settings.change(() => new Map([['replicaof', address]]));
    await role.follow();
  }

  /**
   * Completes the handover after the target replica has replied or proved unreachable. An empty `errorText` means that
   * the target is now the master.
   */
  answered(errorText: string): Promise<void> {
    return this.endHandOver(
      errorText === '' ? '' : `Failover target rejected psync request, or was not reached: ${errorText}`,
    );
  }

  private async endHandOver(errorText: string): Promise<void> {
    const { settings, stream, role } = this.deps;
    if (stream.failover !== FAILOVER.handingOver) return;
    if (errorText !== '') {
      settings.change(() => new Map([['replicaof', '']]));
      await role.follow();
    }
    this.end(errorText);
  }

  /** Runs FAILOVER ABORT. */
  async abort(): Promise<void> {
    if (this.deps.stream.failover === FAILOVER.handingOver) await this.endHandOver('aborted by FAILOVER ABORT');
    else if (this.order !== null) this.end('aborted by FAILOVER ABORT');
  }

  private end(errorText: string): void {
    const { stream, clientPause, log } = this.deps;
    log.line('notice', errorText === '' ? 'FAILOVER has succeeded' : `FAILOVER has failed: ${errorText}`);
    this.order = null;
    stream.failover = FAILOVER.none;
    clientPause.release(this);
  }
}
