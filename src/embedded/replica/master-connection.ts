/**
 * A client connection to the master, using the replica's credentials and TLS settings.
 *
 * Invariant: no application request is sent until authentication and SELECT have succeeded, and the server has reported
 *            that it is a master.
 */

import type net from 'node:net';
import type { SettingsStore } from '../../config/settings-store.ts';
import { systemNetwork } from '../../env/process-host.ts';
import { setImmediate } from '../../env/real-time.ts';
import { keepAlive, LINK_IDLE_SECONDS } from '../../server/net/keep-alive.ts';
import { dial } from '../../server/net/outgoing/dial.ts';
import { DbConnection, type SentRequest } from '../db/db-connection.ts';
import { Request } from '../db/request.ts';
import { type CodedError, skeinError } from '../errors.ts';
import { type MasterPosition, positionOfInfo } from './master-position.ts';
import { afterTimeout } from './timeouts.ts';

/** The maximum number of intermediate replicas between this replica and the master. */
const MAX_HOPS = 3;
/** Matches the error replies for failed authentication or missing permissions. */
const DENIAL = /\b(NOAUTH|WRONGPASS|NOPERM|DENIED|Unable to AUTH)\b/;

export interface MasterAccess {
  readonly settings: SettingsStore;
  readonly timeoutMs: number;
  /** The open connections. Each connection adds itself, and removes itself when it closes. */
  readonly connections: Set<MasterConnection>;
}

/** Returns the error for a connection to `master` (`host port`) that has failed for `reason`. */
export function connectionError(master: string, reason: string): CodedError {
  const address = master.replace(' ', ':');
  if (DENIAL.test(reason)) return skeinError('SKEIN_MASTER_DENIED', `The master ${address} denies access: ${reason}`);
  return skeinError('SKEIN_MASTER_UNREACHABLE', `The master ${address} cannot be reached: ${reason}`);
}

/**
 * Connects to `first` (`host port`), or to its master if it is a replica. Rejects with the errors of `connectionError`,
 * with SKEIN_NOT_MASTER, or with the reply to SELECT.
 */
export async function connectToMaster(access: MasterAccess, first: string, db: number): Promise<MasterConnection> {
  const notMaster = (reason: string): CodedError =>
    skeinError('SKEIN_NOT_MASTER', `${first.replace(' ', ':')} is a replica, and ${reason}`);
  let followedId = '';
  for (let address = first, hops = 0; hops <= MAX_HOPS && !address.startsWith('? '); hops++) {
    const { connection, position } = await connectTo(access, address, db);
    // Verify the replication ID, because the address that a replica reports for its master, such as 127.0.0.1, may
    // reach a different server from this host. A Raft follower reports no ID.
    const isUnrelatedServer = followedId !== '' && followedId !== position.id && followedId !== position.previousId;
    if (position.follows === null && !isUnrelatedServer) return connection;
    connection.close();
    if (isUnrelatedServer)
      throw notMaster(`the server at its master's address ${address.replace(' ', ':')} has other data`);
    address = position.follows!;
    followedId = position.id;
  }
  throw notMaster('leads to no master');
}

async function connectTo(access: MasterAccess, address: string, db: number) {
  let connection: MasterConnection | undefined;
  try {
    connection = new MasterConnection(access, address, db);
    return { connection, position: await connection.position() };
  } catch (error) {
    connection?.close();
    const { message } = error as Error;
    throw message.startsWith('ERR DB index') ? error : connectionError(address, message);
  }
}

/**
 * A connection to one database of the master. The constructor starts connecting to an address of the form `host port`.
 */
export class MasterConnection {
  /** True if the server reported the master role in its last INFO reply. */
  isMaster = false;
  /** The replication ID in the last INFO reply. */
  replicationId = '';
  private readonly socket: net.Socket;
  private readonly connection: DbConnection;
  private readonly access: MasterAccess;
  private readonly address: string;
  private readonly info = new Request();
  /** The pending position query, which is sent after the requests of the current event loop iteration. */
  private nextPosition: Promise<MasterPosition> | null = null;
  private unanswered = 0;
  private isRetired = false;

  /** Throws if the address or the certificates are invalid. */
  constructor(access: MasterAccess, address: string, db: number) {
    const { settings, connections } = access;
    const [host, port] = address.split(' ');
    const socket = (this.socket = dial(systemNetwork, settings, host, Number(port), {
      tls: settings.flag('tls-replication'),
    }));
    keepAlive(socket.setNoDelay(true), LINK_IDLE_SECONDS);
    socket.on('close', () => connections.delete(this));
    connections.add(this);
    this.access = access;
    this.address = address;
    this.connection = new DbConnection(socket, db, () => new Error('the connection was closed'), loginOf(settings));
    this.info.addCommand(['INFO', 'replication']);
    this.info.db = db;
  }

  get isClosed(): boolean {
    return this.connection.isClosed;
  }

  get isIdle(): boolean {
    return this.unanswered === 0;
  }

  /**
   * Sends a request, and resolves with its reply. If it rejects and `isClosed` is true, no reply was received. Aborting
   * `signal` cancels a blocking command, which then rejects with UNBLOCKED or the signal's reason unless it was served.
   */
  send(request: SentRequest, signal?: AbortSignal): Promise<unknown> {
    if (this.unanswered++ === 0) this.socket.ref();
    const reply: Promise<unknown> = this.connection.send(request, signal, (reason) => void this.cancel(reply, reason));
    return reply.finally(() => {
      if (--this.unanswered > 0) return;
      if (this.isRetired && this.nextPosition === null) this.close();
      // An idle connection must not keep an attached thread alive.
      else this.socket.unref();
    });
  }

  /**
   * Cancels the blocking command that `reply` waits for. CLIENT UNBLOCK comes first, because Redis and some proxies
   * discard an unsent reply when they see a half-close. The half-close then cancels a command that is paused.
   */
  private async cancel(reply: Promise<unknown>, reason: unknown): Promise<void> {
    const stopTimer = this.closeAfterTimeout();
    const answered = Promise.allSettled([reply]).then(stopTimer);
    // If CLIENT UNBLOCK fails, for example because ACL rules deny it, the half-close alone cancels the command.
    const unblocked = Promise.allSettled([this.unblock()]);
    const isAnswered = await Promise.race([answered.then(() => true), unblocked.then(() => false)]);
    if (!isAnswered) this.connection.cancel(reason);
  }

  private async unblock(): Promise<void> {
    const { connection, position } = await connectTo(this.access, this.address, 0);
    const request = new Request();
    request.addCommand(['CLIENT', 'UNBLOCK', this.connection.clientId, 'ERROR']);
    const stopTimer = connection.closeAfterTimeout();
    try {
      // The address may now lead to a different server, where the id belongs to an unrelated client.
      if (position.id === this.replicationId) await connection.send(request);
    } finally {
      stopTimer();
      connection.close();
    }
  }

  /** Closes the connection after the replica's timeout, unless the returned function is called first. */
  private closeAfterTimeout(): () => void {
    const { timeoutMs } = this.access;
    return afterTimeout(timeoutMs, () => this.close(new Error(`it has not answered for ${timeoutMs} ms`)));
  }

  /**
   * Queries the master's replication position after all requests of the current event loop iteration. These requests
   * share one socket write and one INFO reply. If that reply times out, the connection is closed, which also fails
   * these requests.
   */
  position(): Promise<MasterPosition> {
    if (this.nextPosition !== null) return this.nextPosition;
    this.socket.cork();
    return (this.nextPosition = new Promise((resolve) => setImmediate(() => resolve(this.askPosition()))));
  }

  private async askPosition(): Promise<MasterPosition> {
    this.nextPosition = null;
    const cancel = this.closeAfterTimeout();
    const answer = this.send(this.info).finally(cancel);
    this.socket.uncork();
    const position = positionOfInfo(String(await answer));
    this.isMaster = position.follows === null;
    this.replicationId = position.id;
    return position;
  }

  /** Closes the connection once its requests have their replies. */
  retire(): void {
    this.isRetired = true;
    if (this.isIdle && this.nextPosition === null) this.close();
  }

  /** Closes the connection. Unanswered requests reject with `error`. */
  close(error: Error = new Error('the connection was closed')): void {
    this.connection.end(error);
  }
}

function loginOf(settings: SettingsStore): Buffer {
  const [user, password] = [settings.text('masteruser') || 'default', settings.text('masterauth')];
  const login = password === '' ? [] : ['AUTH', Buffer.from(user, 'latin1'), Buffer.from(password, 'latin1')];
  const hello = new Request();
  hello.addCommand(['HELLO', 3, ...login]);
  return hello.copyBytes();
}
