/** The connections of one worker. */

import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { mayKeepSubscriptions } from '../../engine/api/session/permission.ts';
import { type ServerContext, Session } from '../../engine/api/session/session.ts';
import type { ClientRecords } from '../../engine/stats/client-records.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import { addressText } from '../../env/addresses.ts';
import type { Args } from '../../resp/args.ts';
import { Connection } from '../net/connection.ts';
import type { ConnectionThread } from '../net/connection-thread.ts';
import { type CommandConnection, LocalSocket, type ReplySink, SinkSocket } from '../net/local-socket.ts';
import { socketFd, socketOf } from '../net/node-internals/handles.ts';
import { packSession, unpackSession } from '../net/packed-session.ts';
import { refuseTooMany } from '../net/refused-connections.ts';
import { logInByCertificate } from '../net/tls/certificate-user.ts';
import type { EstablishedSsl } from '../net/tls/ssl-handshake.ts';
import type { SslServer } from '../net/tls/ssl-server.ts';
import { refuseEncrypted, SslSocket } from '../net/tls/ssl-socket.ts';
import type { TlsHandshakes } from '../net/tls/tls-handshakes.ts';
import type { ClientSocket, ReleasedSocket, Transport } from '../net/transport.ts';
import type { MovingClient } from '../threads/routing-messages.ts';
import type { WorkerPart } from './worker-part.ts';

/** The RESP3 push message that invalidates a client's entire cache. */
const INVALIDATE_ALL = Buffer.from('>2\r\n$10\r\ninvalidate\r\n_\r\n');

export interface WorkerClientsDeps {
  server: ServerContext;
  thread: ConnectionThread;
  transport: Transport;
  handshakes: TlsHandshakes;
  sslServer: SslServer;
  /** True if TCP connections, except node:tls connections, can move to other workers. */
  canMove: boolean;
  /** Called when a TCP connection of this worker has closed. */
  finished: () => void;
  featureParts: readonly WorkerPart[];
}

/** Where a client comes from, as CLIENT LIST shows it. */
interface ClientOrigin {
  id: number;
  addr: string;
  laddr: string;
  fd: number;
  isUnixSocket: boolean;
}

/**
 * Opens, moves and closes the connections of one worker, on that worker's thread. Connections are identified by session
 * id.
 */
export class WorkerClients {
  private readonly connections = new Map<number, Connection>();
  private readonly deps: WorkerClientsDeps;
  private readonly records: ClientRecords;

  constructor(deps: WorkerClientsDeps) {
    this.deps = deps;
    this.records = deps.server.clients;
  }

  /**
   * Takes ownership of a new socket and starts serving it. `tls` is its OpenSSL state, or null for plaintext and
   * node:tls sockets. `unixPath` is the path of a Unix socket, or '' for TCP. See Session for `nodePort`.
   */
  adopt(socket: Socket, unixPath: string, nodePort = -1, tls: EstablishedSsl | null = null): void {
    const { server, thread, finished } = this.deps;
    const isUnixSocket = unixPath !== '';
    // Check maxclients only for Unix sockets, because the acceptor has already checked TCP connections.
    const isTooMany = isUnixSocket && this.records.count() >= server.settings.number('maxclients');
    const session = isTooMany ? null : this.newSession(socket, unixPath);
    if (session === null) {
      thread.counters[COUNTER.connectionsRejected]++;
      if (tls === null) refuseTooMany(socket);
      else refuseEncrypted(socket, tls.ssl);
      if (!isUnixSocket) finished();
      return;
    }
    session.nodePort = nodePort;
    session.isTls = tls !== null || 'encrypted' in socket;
    if (isUnixSocket) session.vouchFor();
    if (session.isTls) logInByCertificate(session, tls?.ssl ?? (socket as TLSSocket));
    this.serve(socket, session, tls);
  }

  private serve(socket: Socket, session: Session, tls: EstablishedSsl | null): void {
    const { transport, thread } = this.deps;
    const connect = (adopted: ClientSocket): Connection => this.connect(adopted, session);
    transport.adopt(socket, tls === null ? connect : (below) => new SslSocket(below, tls, thread.host, connect));
  }

  /**
   * Opens a connection for a client of a feature's port. The feature keeps ownership of `socket`, and runs commands on
   * the client's behalf. Returns null if there are too many clients.
   */
  open(socket: Socket, sink: ReplySink): CommandConnection | null {
    const session = this.newSession(socket, '');
    if (session === null) return null;
    const local = new SinkSocket(sink);
    const connection = this.connect(local, session);
    return {
      session,
      run: (buf, start, end) => void connection.onBytes(buf, start, end),
      taken: (bytes) => local.taken(bytes),
      onEnd: () => connection.onEnd(),
      onClose: () => {
        local.destroy();
        connection.onClose();
      },
      close: () => connection.close(),
    };
  }

  /**
   * Opens a connection for the host program of an embedded server. It has the privileges of a Unix socket client, and a
   * unique address for CLIENT KILL. Returns null if there are too many clients.
   */
  openInProcess(socket: LocalSocket): Connection | null {
    const { server, thread } = this.deps;
    const id = this.records.nextId();
    const isTooMany = this.records.count() >= server.settings.number('maxclients');
    const origin = { id, addr: `in-process:${id}`, laddr: 'in-process:0', fd: -1, isUnixSocket: true };
    const session = isTooMany ? null : this.sessionOf(origin);
    if (session !== null) return this.connect(socket, session);
    thread.counters[COUNTER.connectionsRejected]++;
    return null;
  }

  /** Creates the session of a new client. Returns null if no client record is free. */
  private newSession(socket: Socket, unixPath: string): Session | null {
    const isUnixSocket = unixPath !== '';
    const addr = isUnixSocket ? `${unixPath}:0` : addressText(socket.remoteAddress, socket.remotePort);
    const laddr = isUnixSocket ? `${unixPath}:0` : addressText(socket.localAddress, socket.localPort);
    return this.sessionOf({ id: this.records.nextId(), addr, laddr, fd: socketFd(socket), isUnixSocket });
  }

  private sessionOf({ id, addr, laddr, fd, isUnixSocket }: ClientOrigin): Session | null {
    const { server, thread } = this.deps;
    const nowMs = server.monotonicMs();
    const record = this.records.open({ id, addr, laddr, fd, nowMs, isUnixSocket });
    if (record < 0) return null;
    thread.counters[COUNTER.connectionsReceived]++;
    server.users.sync();
    const session = new Session(server, id);
    session.record = record;
    session.addr = addr;
    session.laddr = laddr;
    session.isUnixSocket = isUnixSocket;
    session.createdMs = session.nowMs = nowMs;
    return session;
  }

  private connect(socket: ClientSocket | LocalSocket, session: Session): Connection {
    const { thread, canMove } = this.deps;
    const isFixed = !canMove || socket instanceof LocalSocket || session.isUnixSocket || socket.isEncrypted;
    if (isFixed) thread.counters[COUNTER.fixedConnections]++;
    const connection = new Connection(socket, session, thread, isFixed);
    this.connections.set(session.id, connection);
    return connection;
  }

  /** Starts the TLS handshake on a new TCP connection, and adopts the connection when it succeeds. */
  beginTls(socket: Socket, nodePort: number): void {
    const { handshakes, sslServer, finished, thread } = this.deps;
    handshakes.beginClient(socket, sslServer, {
      onSecure: (secure) => this.adopt(secure, '', nodePort),
      onEstablished: (below, tls) => this.adopt(below, '', nodePort, tls),
      onFailure() {
        // A TCP health check sends nothing, and is no failure of a client.
        if (socket.bytesRead > 0) thread.counters[COUNTER.failedHandshakes]++;
        finished();
      },
    });
  }

  /** Unregisters a closed connection, and releases its session state and client record. */
  forget(session: Session): void {
    const connection = this.connections.get(session.id);
    if (connection === undefined) return;
    this.connections.delete(session.id);
    const { server, thread, finished } = this.deps;
    if (connection.isFixed) thread.counters[COUNTER.fixedConnections]--;
    session.leave();
    session.closeView();
    for (const state of session.stateList) state.close();
    const subscriptions = server.pushes.leaving(session);
    // Run the first unsubscription step now, after which the client receives no more pushes, and defer the remaining
    // steps.
    if (subscriptions.next().done !== true) server.cleanup.add(subscriptions);
    this.records.close(session.record);
    if (!session.isUnixSocket && !connection.isLocal) finished();
  }

  /** Moves a connection to worker `to`, unless it has closed. See Connection.moveTo. */
  move(sessionId: number, to: number): void {
    this.connections.get(sessionId)?.moveTo(to);
  }

  moveAll(to: number): void {
    for (const connection of this.connections.values()) connection.moveTo(to);
  }

  /** Unregisters a connection that is moving, and returns the state that its destination worker needs. */
  pack(session: Session, { handle, tls }: ReleasedSocket, input: Uint8Array): MovingClient {
    this.connections.delete(session.id);
    for (const state of session.stateList) state.close();
    return { handle, session: packSession(session), input, tls };
  }

  /** Takes over a connection from another worker. */
  unpack({ handle, session: packed, input, tls }: MovingClient): void {
    const { server, thread, sslServer } = this.deps;
    const session = unpackSession(server, packed);
    for (const part of this.deps.featureParts) part.restoreClient?.(session, packed.states);
    const socket = socketOf(thread.host.network, handle, { pauseOnCreate: true });
    this.records.takeOver(session.record, socketFd(socket));
    thread.counters[COUNTER.connectionMoves]++;
    const established = tls ? { ...tls, ssl: sslServer.takeOver(tls.ssl), records: Buffer.from(tls.records) } : null;
    this.serve(socket, session, established);
    const connection = this.connections.get(session.id)!;
    if (session.closeAfterReply || this.records.killWanted(session.record)) return connection.close();
    if (input.length > 0) connection.continueWith(Buffer.from(input.buffer));
    if (!this.records.isPinned(session.record)) return;
    // The client became the target of CLIENT TRACKING REDIRECT while in transit, so it may have missed invalidations.
    server.pushes.log.wantRedirects(this.records.workerOf(session.record));
    if (session.resp === 3) connection.stream(INVALIDATE_ALL, 0, INVALIDATE_ALL.length);
  }

  /**
   * Moves connections to the worker that now serves their node (NodePorts). A node is reassigned when its own worker
   * retires or returns to service. `own` is this worker's number.
   */
  moveToNodes(own: number): void {
    const topology = this.deps.server.topology.read();
    if (topology === null) return;
    for (const { session } of this.connections.values()) {
      const to = session.nodePort < 0 ? own : (topology.workers[session.nodePort] ?? own);
      if (to !== own) this.move(session.id, to);
    }
  }

  *sessions(): Generator<Session> {
    for (const { session } of this.connections.values()) yield session;
  }

  find(sessionId: number): Session | null {
    return this.connections.get(sessionId)?.session ?? null;
  }

  /** Closes the connections that CLIENT KILL on other workers has marked. Called whenever this worker is woken. */
  closeKilled(): void {
    if (!this.records.takeKillWanted()) return;
    for (const part of this.deps.featureParts) part.onKill?.();
    for (const connection of this.connections.values()) {
      if (this.records.killWanted(connection.session.record)) connection.close();
    }
  }

  /** Makes the next EXEC fail for the clients that watch a key in a shard for which `isInside` is true. */
  breakWatches(isInside: (shard: number) => boolean): void {
    for (const { session } of this.connections.values())
      if (session.watched.some(({ shard }) => isInside(shard))) this.records.newWatchTicket(session.record);
  }

  /**
   * Drops the pushes that are deferred until after a parked command, if they reflect a change in a shard for which
   * `isLost` returns true.
   */
  dropPushesOf(isLost: (shard: number) => boolean): void {
    for (const { output } of this.connections.values()) output.pushes.dropIfOf(isLost);
  }

  /** Closes the connections that are subscribed to channels which their ACL user may no longer access. */
  closeUnentitled(): void {
    this.deps.server.users.sync();
    this.closeIf((session) => !mayKeepSubscriptions(session));
  }

  closeIf(mustClose: (session: Session) => boolean): void {
    for (const connection of this.connections.values()) if (mustClose(connection.session)) connection.close();
  }

  /**
   * Evicts a connection of any worker for maxmemory-clients. A connection of another worker is already marked as
   * killed, so that worker only needs to be woken.
   */
  evict(record: number, id: number): void {
    const { thread, server } = this.deps;
    const connection = this.connections.get(id);
    thread.counters[COUNTER.evictedClients]++;
    if (connection !== undefined) {
      thread.logClosing(connection.session, 'Evicting client: ', '');
      connection.close();
      return;
    }
    server.wakeWorker(this.records.workerOf(record));
  }

  /** Closes each connection once its output has been sent. */
  endAll(): void {
    for (const connection of this.connections.values()) connection.endAfterOutput();
  }

  /** Destroys all sockets without updating the server's state. Used after the server has stopped. */
  dropAll(): void {
    for (const connection of this.connections.values()) connection.drop();
    this.connections.clear();
  }

  get count(): number {
    return this.connections.size;
  }

  /** True if a connection of `openInProcess` is open. */
  get hasInProcessClients(): boolean {
    return this.connections.values().some(({ isLocal, session }) => isLocal && session.isUnixSocket);
  }

  /** True if some connection has output that waits in the outbox or will come from another node. */
  get owesOutput(): boolean {
    for (const connection of this.connections.values()) if (connection.owesOutput) return true;
    return false;
  }

  /**
   * Serves all connections during a slow script (see Connection.serveInScript). They share the buffer and the
   * arguments.
   */
  serveInScript(buf: Buffer, args: Args): void {
    for (const connection of this.connections.values()) connection.serveInScript(buf, args);
  }

  /** Runs Connection.sweep on all connections. */
  sweep(nowMs: number, timeoutSeconds: number): void {
    for (const connection of this.connections.values()) connection.sweep(nowMs, timeoutSeconds);
  }
}
