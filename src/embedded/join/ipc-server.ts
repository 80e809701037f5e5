/**
 * The owner's IPC server: admits other processes that open its directory, and serves their connections
 * (ipc-messages.ts).
 */

import type net from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import { copyOf } from '../../../native-free-shm/bytes.ts';
import type { LoadedSettings } from '../../config/settings-parser.ts';
import { removeQuietly } from '../../env/files.ts';
import { isAllocationFailure } from '../../env/thrown.ts';
import type { Acceptor } from '../../server/main/acceptor.ts';
import type { Connection } from '../../server/net/connection.ts';
import { MAX_DELIVERY_MS, SinkSocket } from '../../server/net/local-socket.ts';
import { TOO_MANY } from '../../server/net/refused-connections.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { ConnectionStream } from '../adapters/connection-stream.ts';
import { linkInThread } from '../adapters/pipe-links.ts';
import { relay } from '../adapters/relay.ts';
import { makeOwnClient } from '../db/own-client.ts';
import { SIZE_SETTINGS, type SizeLimits } from '../db/request-size.ts';
import type { EmbeddedHost } from '../embedded-host.ts';
import type { EmbeddedServer } from '../embedded-server.ts';
import { configSetOf } from './config-set.ts';
import { Gateway } from './gateway.ts';
import {
  GOAWAY,
  MAX_CHANGES_BYTES,
  nextMessage,
  PROTOCOL,
  type Proved,
  sendMessage,
  THIS_THREAD,
  type ToOwner,
  type Welcome,
} from './ipc-messages.ts';
import { gatewayLocation, type JournalLocation, proofPath, removeIpcFile } from './ipc-path.ts';
import { type IpcFile, type JoinHost, systemJoinHost } from './join-host.ts';
import type { ChangeTracker } from './runtime-changes.ts';
import { SharedSettings } from './shared-settings.ts';

/** The client name of joined processes in CLIENT LIST. */
const CLIENT_NAME = 'joined';

interface Served {
  readonly server: EmbeddedServer;
  readonly acceptor: Acceptor;
  readonly worker: WorkerThread;
  readonly tracker: ChangeTracker;
  /** True if the server has started with the changes of the previous owner. */
  readonly isHeir: boolean;
}

/** A process that has been admitted. */
interface Joiner {
  readonly startedMs: number;
  lastWelcome: Welcome | null;
}

/**
 * Listens from before the data is loaded until the host stops, so that joiners can see that an owner is alive even
 * while it is starting.
 */
export class IpcServer {
  private readonly location: JournalLocation;
  private readonly settings: SharedSettings;
  private readonly host: EmbeddedHost;
  private readonly joinHost: JoinHost;
  private readonly id: string;
  private readonly token: string;
  private readonly sockets = new Set<net.Socket>();
  /** The sockets of the joiners' Redis clients. Their replies can still be unsent when the workers have stopped. */
  private readonly relayed = new WeakSet<net.Socket>();
  private readonly connections = new Map<Connection, net.Socket>();
  private readonly joiners = new Map<net.Socket, Joiner>();
  /** The sockets whose requests are deferred until the server is ready, with the handler for each. */
  private readonly waiting = new Map<net.Socket, (served: Served) => void>();
  private served: Served | null = null;
  private gateway: Gateway | null = null;
  private path: IpcFile | null = null;
  private secret = '';
  /** False while a joiner may still bring the changes of a previous owner. */
  private hasInherited = false;

  constructor(location: JournalLocation, loaded: LoadedSettings, host: EmbeddedHost, joinHost = systemJoinHost) {
    this.joinHost = joinHost;
    this.id = joinHost.random.hex(8);
    this.token = joinHost.random.hex(16);
    this.location = location;
    this.settings = new SharedSettings(loaded, () => joinHost.isPrivateDirectory(location.dir));
    this.host = host;
  }

  /** Begins to listen. The lock of `lockOwnership` must be held. Rejects with system errors. */
  async open(): Promise<void> {
    // Remove a gateway socket left by a killed owner. This owner may never start a gateway that would replace it.
    removeIpcFile(this.joinHost.files, gatewayLocation(this.location));
    const path = (this.path = this.joinHost.openIpcFile(this.location));
    const listener = this.joinHost.network.createServer({ allowHalfOpen: true }, (socket) =>
      this.host.watch(this.receive(socket)),
    );
    this.host.atExit(() => {
      listener.close();
      path.close();
      for (const socket of this.sockets) socket.destroy();
    });
    this.secret = path.secret;
    await path.listen(listener);
    // After `listen`, an error means that an accept failed. Ignore it: the joiner also sees the failure and reconnects.
    listener.on('error', () => {}).unref();
  }

  /**
   * Removes the IPC files of this server and of the gateway when the application exits. Open connections close with the
   * process.
   */
  removeSockets(): void {
    if (this.path?.isOwn === true)
      for (const location of [gatewayLocation(this.location), this.location])
        removeIpcFile(this.joinHost.files, location);
  }

  /** Starts serving joiners, including those that are already waiting. Call it once the server is ready. */
  serve(served: Served): void {
    this.served = served;
    this.hasInherited = served.isHeir;
    served.acceptor.featureParts.push({
      beforeStop: () => this.closeConnections(),
      afterWorkersStop: () => this.untilSent((socket) => this.relayed.has(socket)),
    });
    this.serveWaiting();
  }

  /** Sends GOAWAY on all connections, and waits until the joiners have read the replies that precede it. */
  private closeConnections(): Promise<void> {
    for (const connection of this.connections.keys()) this.sendGoaway(connection);
    return this.untilSent((socket) => socket.writableEnded);
  }

  /** Waits for at most MAX_DELIVERY_MS until the kernel has accepted all output of the selected sockets. */
  private async untilSent(isSelected: (socket: net.Socket) => boolean): Promise<void> {
    const { uptimeMs } = this.host.clock;
    const endMs = uptimeMs() + MAX_DELIVERY_MS;
    const isDelivering = (socket: net.Socket): boolean => isSelected(socket) && socket.writableLength > 0;
    while (this.sockets.values().some(isDelivering) && uptimeMs() < endMs) await this.joinHost.pause(1);
  }

  private async receive(socket: net.Socket): Promise<void> {
    this.sockets.add(socket);
    socket.on('error', () => socket.destroy());
    socket.on('close', () => {
      this.sockets.delete(socket);
      this.waiting.delete(socket);
      if (this.joiners.delete(socket)) this.host.enter(() => this.sendWelcomes());
    });
    const message = await nextMessage<ToOwner>(socket);
    if (message?.kind === 'join') await this.handleJoin(socket, message.protocol);
    else if (message?.kind === 'db' && message.token === this.token)
      return this.whenServing(socket, (served) => this.serveDb(socket, served));
    else if ((message?.kind === 'client' || message?.kind === 'own-client') && message.token === this.token)
      return this.whenServing(socket, ({ server, worker }) => {
        this.relayed.add(socket);
        relay(socket, message.kind === 'client' ? new ConnectionStream(linkInThread(worker)) : server.connect());
      });
    else if (message?.kind === 'transactions' && message.token === this.token)
      return this.whenServing(socket, (served) => void this.openGateway(socket, served));
    socket.destroySoon();
  }

  /** Runs the join handshake, then answers the joiner's pings until it disconnects. */
  private async handleJoin(socket: net.Socket, protocol: number): Promise<void> {
    const proved = await this.askForProof(socket, protocol);
    if (typeof proved === 'string') return sendMessage(socket, { kind: 'refusal', text: proved });
    this.whenServing(socket, (served) => this.host.watch(this.admit(socket, proved, served)));
    socket.on('drain', () => this.joiners.has(socket) && this.host.enter(() => this.sendWelcomes()));
    while ((await nextMessage<ToOwner>(socket))?.kind === 'ping' && !socket.writableNeedDrain) {
      sendMessage(socket, { kind: 'pong' });
      // Retry the deferred requests, in case a shutdown has failed since the last ping and the server is serving again.
      this.host.enter(() => this.serveWaiting());
    }
  }

  /** Applies a joiner's settings, then sends it a welcome or a refusal. */
  private async admit(socket: net.Socket, proved: Proved, { worker, tracker }: Served): Promise<void> {
    const { settings, previous } = proved;
    const late = this.hasInherited || previous?.token === this.token ? undefined : previous?.changes;
    const adopting = this.settings.adopt(settings, previous !== undefined, late, {
      configSet: configSetOf(worker),
      tracker,
    });
    // If the server is busy or shutting down, close the socket. The joiner then reconnects, to this owner or the next.
    const verdict = await adopting.catch(() => null);
    if (verdict === null) socket.destroy();
    else if ('refusal' in verdict) sendMessage(socket, { kind: 'refusal', text: verdict.refusal });
    else if (!socket.destroyed) {
      this.hasInherited ||= late !== undefined;
      for (const text of verdict.warnings) sendMessage(socket, { kind: 'warning', text });
      this.joiners.set(socket, { startedMs: proved.startedMs, lastWelcome: null });
    }
    this.host.enter(() => {
      if (late !== undefined) worker.server.users.generatedPasswords = tracker.changes.generatedPasswords;
      this.sendWelcomes();
    });
  }

  /**
   * Sends a new welcome to each joiner whose last welcome is out of date. Skips joiners whose socket buffer is full.
   */
  sendWelcomes(): void {
    if (this.joiners.size === 0) return;
    const { server, worker, tracker } = this.served!;
    const limits = Object.fromEntries(SIZE_SETTINGS.map((name) => [name, worker.settings.number(name)])) as SizeLimits;
    const { host, port, password } = server;
    const inherited = { settings: this.settings.inherited, changes: tracker.changes };
    const common = { token: this.token, ...inherited, host, port, password, limits };
    const youngest = [...this.joiners.values()].sort((a, b) => a.startedMs - b.startedMs).at(-1);
    for (const [socket, joiner] of this.joiners) {
      const welcome: Welcome = { kind: 'welcome', ...common, isSuccessor: joiner === youngest };
      if (socket.writableNeedDrain || isDeepStrictEqual(welcome, joiner.lastWelcome)) continue;
      sendMessage(socket, (joiner.lastWelcome = welcome));
    }
  }

  /**
   * Asks the joiner to prove write access to the directory by creating a file. Returns its `proved` message, or the
   * reason for rejecting it.
   */
  private async askForProof(socket: net.Socket, protocol: number): Promise<Proved | string> {
    if (protocol !== PROTOCOL) return 'it is in use by an incompatible version of skein-server';
    // The socket's permissions are not sufficient proof, because they do not reflect a read-only mount or the Node.js
    // permission model.
    const { files, random } = this.joinHost;
    const nonce = random.hex(16);
    const proof = proofPath(this.location, nonce);
    sendMessage(socket, { kind: 'prove', nonce, secret: this.secret });
    const answer = await nextMessage<ToOwner>(socket, MAX_CHANGES_BYTES);
    try {
      if (!files.exists(proof) || answer?.kind !== 'proved')
        return 'joining its owner requires write access to the directory';
    } catch (error) {
      return `its owner cannot access the directory: ${(error as Error).message}`;
    } finally {
      removeQuietly(files, proof);
    }
    if (answer.thread === THIS_THREAD)
      return 'another copy of skein-server has it open in this thread, so synchronous calls would deadlock';
    return answer;
  }

  private whenServing(socket: net.Socket, run: (served: Served) => void): void {
    if (!socket.destroyed) this.waiting.set(socket, run);
    this.host.enter(() => this.serveWaiting());
  }

  private serveWaiting(): void {
    const { served } = this;
    if (served === null || served.acceptor.shutdown.hasBegun) return;
    for (const [socket, run] of this.waiting) {
      this.waiting.delete(socket);
      run(served);
    }
  }

  /**
   * Starts the gateway if necessary, and notifies the joined process that the gateway is listening, or of the error.
   */
  private async openGateway(socket: net.Socket, { acceptor, worker }: Served): Promise<void> {
    const { host, location, token } = this;
    const mayBegin = (): boolean => !acceptor.shutdown.hasBegun;
    this.gateway ??= new Gateway({ host, worker, location, token, clientName: CLIENT_NAME, mayBegin });
    try {
      await this.gateway.open();
      sendMessage(socket, { kind: 'gateway' });
    } catch (error) {
      sendMessage(socket, { kind: 'refusal', text: String(error) });
    }
    socket.destroySoon();
  }

  private serveDb(socket: net.Socket, { acceptor, worker }: Served): void {
    const { guard } = this.host;
    const sink: SinkSocket = new SinkSocket({
      onReplies: (buf, start, end) => {
        try {
          return socket.write(copyOf(buf, start, end));
        } catch (error) {
          if (!isAllocationFailure(error)) throw error;
          worker.control.logAt('warning', 'Disconnecting a joined process: out of memory for its reply');
          socket.destroy();
          return true;
        }
      },
      onClosed: () => {
        this.connections.delete(connection!);
        socket.destroySoon();
      },
    });
    const connection = worker.clients.openInProcess(sink);
    if (connection === null) {
      socket.write(TOO_MANY);
      return socket.destroySoon();
    }
    makeOwnClient(connection.session, CLIENT_NAME);
    this.connections.set(connection, socket);
    const onData = (bytes: Buffer): void => {
      // During shutdown a write would be rejected. Send GOAWAY instead, so that the joiner resends it to the next
      // owner.
      if (acceptor.shutdown.hasBegun) this.sendGoaway(connection);
      if (this.connections.has(connection)) connection.onBytes(bytes, 0, bytes.length);
    };
    const onEnd = guard(() => connection.onEnd(), undefined);
    const close = guard(() => connection.close(), undefined);
    socket.on('data', guard(onData, undefined)).on('end', onEnd).on('close', close);
    socket.on('drain', () => sink.taken(sink.pendingBytes));
    socket.resume().write(`+${this.id}\r\n`);
  }

  /** Sends GOAWAY and closes the connection, unless the reply to an executed command is still outstanding. */
  private sendGoaway(connection: Connection): void {
    const { session } = connection;
    const socket = this.connections.get(connection);
    if (socket === undefined || connection.owesOutput || (session.parked && !session.waitsUnserved)) return;
    socket.write(GOAWAY);
    connection.close();
  }
}
