/**
 * A replica that is connected to a Raft member other than the leader. The leader serves the replica through a tunnel,
 * and only the leader lists and counts it.
 */

import type { StreamTunnel } from '../../../engine/api/session/placement.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import type { ReplicaFeedLink } from '../replica-client.ts';
import type { ReplicaOptions, SyncRequest } from '../replica-options.ts';

/**
 * Returns the REPLCONF and PSYNC (or SYNC) commands that a replica with these options sends. `request` is null for
 * SYNC.
 */
export function requestCommands(options: ReplicaOptions, request: SyncRequest | null): string[][] {
  const { ip, port, dialect, content } = options;
  const pairs: [isSet: boolean, name: string, value: string][] = [
    [port !== 0, 'listening-port', String(port)],
    [ip !== '', 'ip-address', ip],
    [options.supportsEofMarker, 'capa', 'eof'],
    [options.supportsPsync2, 'capa', 'psync2'],
    [options.isSkein, 'capa', 'skein'],
    [options.isArchiver, 'capa', 'archive'],
    [options.supportsDialect, 'capa', 'dialect'],
    [options.supportsOrigin, 'capa', 'origin'],
    [dialect === 'redis-8', 'capa', 'rdb-channel-repl'],
    [dialect === 'valkey-9', 'version', '9.0.0'],
    [dialect === 'redis-7', 'version', '8.0.0'],
    [options.isRdbOnly, 'rdb-only', '1'],
    [content !== 'all', 'rdb-filter-only', content === 'functions' ? content : ''],
  ];
  const words = pairs.flatMap(([isSet, ...pair]) => (isSet ? pair : []));
  // Clamp the offset: no stream reaches a larger one, and a larger number could be formatted with an exponent.
  const offset = Math.min(Math.max((request?.position ?? 0) + 1, -1), Number.MAX_SAFE_INTEGER);
  const last = request === null ? ['SYNC'] : ['PSYNC', request.id, String(offset)];
  // Send REPLCONF only if the replica did, because its ACL user may not be permitted to run that command.
  return words.length === 0 ? [last] : [['REPLCONF', ...words], last];
}

/** Forwards the replica's acknowledgements through `tunnel`, unless `isRdbOnly` is set. `end` closes the tunnel. */
export class ForwardedReplica implements ReplicaFeedLink {
  private readonly session: Session;
  private readonly tunnel: StreamTunnel;
  private readonly isRdbOnly: boolean;
  private readonly all: Set<ForwardedReplica>;
  /**
   * In monotonic ms: `toldMs` is the time of the last replica activity that was forwarded to the leader, and `sentMs`
   * is when output to the replica was last flushed.
   */
  private toldMs: number;
  private sentMs = 0;

  /** Adds this object to `all`. `end` removes it. */
  constructor(session: Session, tunnel: StreamTunnel, isRdbOnly: boolean, all: Set<ForwardedReplica>) {
    this.session = session;
    this.tunnel = tunnel;
    this.isRdbOnly = isRdbOnly;
    this.all = all.add(this);
    this.toldMs = session.nowMs;
  }

  continue(): void {
    this.sentMs = this.session.server.monotonicMs();
    this.tunnel.continue();
  }

  acknowledge(offset: number, synced: number, hasStopped: boolean): void {
    const fack = synced < 0 ? [] : ['FACK', String(synced)];
    this.tell(['REPLCONF', 'ACK', String(offset), ...fack, ...(hasStopped ? ['STOPPED', '1'] : [])]);
  }

  private tell(words: readonly string[]): void {
    this.toldMs = this.session.nowMs;
    // The leader closes the connection after an RDB-only transfer. If it received data at that point, its kernel would
    // discard the unsent end of the snapshot.
    if (!this.isRdbOnly) this.tunnel.send(words);
  }

  /**
   * Disconnects a replica that has stopped reading, and forwards the keepalives of a replica that is loading its
   * snapshot to the leader. Called every second.
   */
  sweep(nowMs: number): void {
    const { peer, server, nowMs: heardMs } = this.session;
    const isSilent = nowMs - Math.max(heardMs, this.sentMs) > server.settings.number('repl-timeout') * 1000;
    if (isSilent && peer !== null && peer.unsentBytes > 0) {
      server.control.log(`Disconnecting timedout replica (forwarded to the leader): ${this.session.addr}`);
      return peer.close();
    }
    if (heardMs > this.toldMs) this.tell([]);
    this.tunnel.check();
  }

  end(): void {
    this.all.delete(this);
    this.tunnel.close();
  }
}
