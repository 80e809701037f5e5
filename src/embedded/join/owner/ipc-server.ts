/**
 * The owner's IPC server: admits other processes that open its directory, and serves their connections
 * (ipc-messages.ts).
 */

import type net from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import type { LoadedSettings } from '../../../config/settings-parser.ts';
import { SKEIN_VERSION } from '../../../config/version.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import { removeQuietly } from '../../../env/files.ts';
import type { Host } from '../../../env/host.ts';
import { MAX_DELIVERY_MS } from '../../../server/net/local-socket.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { ConnectionStream } from '../../adapters/connection-stream.ts';
import { linkInThread } from '../../adapters/pipe-links.ts';
import { relay } from '../../adapters/relay.ts';
import { makeOwnClient } from '../../db/own-client.ts';
import { SIZE_SETTINGS, type SizeLimits } from '../../db/request-size.ts';
import type { SkeinServer } from '../../program-api.ts';
import { isNewer } from '../background/background-option.ts';
import {
  type Candidacy,
  type FromOwner,
  MAX_CHANGES_BYTES,
  nextMessage,
  type OwnerKind,
  PROTOCOL,
  type Proved,
  sendMessage,
  THIS_THREAD,
  type ToOwner,
  type Welcome,
} from '../ipc-messages.ts';
import { gatewayLocation, type JournalLocation, proofPath, removeIpcFile } from '../ipc-path.ts';
import { type IpcFile, type JoinHost, systemJoinHost } from '../join-host.ts';
import type { ChangeTracker } from '../runtime-changes.ts';
import { type ConfigSet, SharedSettings } from '../shared-settings.ts';
import { configSetOf } from './config-set.ts';
import { CLIENT_NAME, DbConnections, isStopping } from './db-connections.ts';
import { Gateway } from './gateway.ts';
import { serveTransactions } from './socket-transactions.ts';

/** The operator of the `skein` program decides its settings. */
const NO_CONFIG_SET: ConfigSet = async () =>
  'the skein program that serves it has its own configuration, so omit the option or change that configuration';

const SAME_THREAD = 'another copy of skein-server has it open in this thread, so synchronous calls would deadlock';

/** What the IPC server tells an owner without an application: a background process, or `skein cli`. */
export interface BackgroundEvents {
  /**
   * If true, no process is admitted, because it would inherit settings that nobody has chosen. It replaces the server
   * if it can take over.
   */
  readonly givesWay?: boolean;
  /** Called when a process or a tool has come or gone, with the number of those that are connected. */
  onPresence(count: number): void;
  onIdleTimeout(ms: number): void;
  /** Called when a process, such as one with a newer package, wants to start its own server. */
  onReplace(): void;
}

interface Served {
  readonly address: Pick<SkeinServer, 'host' | 'port' | 'password'>;
  readonly worker: WorkerThread;
  readonly tracker: ChangeTracker;
  /** True if the server has started with the changes of the previous owner. */
  readonly isHeir: boolean;
}

/** A process that has been admitted. */
interface Joiner {
  readonly candidacy: Candidacy | undefined;
  readonly wantsLog: boolean;
  lastWelcome: Welcome | null;
}

/** Sorts the successor last (see `Welcome.isSuccessor`). */
function byPrecedence(a: Candidacy, b: Candidacy): number {
  if (a.version === b.version) return a.startedMs - b.startedMs;
  return isNewer(a.version, b.version) ? 1 : -1;
}

/**
 * Listens from before the data is loaded until the host stops, so that joiners can see that an owner is alive even
 * while it is starting.
 */
export class IpcServer {
  private readonly location: JournalLocation;
  private readonly settings: SharedSettings;
  private readonly host: Host;
  private readonly enter: (run: () => void) => void;
  private readonly kind: OwnerKind;
  private readonly background: BackgroundEvents | null;
  private readonly joinHost: JoinHost;
  private readonly token: string;
  private readonly sockets = new Set<net.Socket>();
  /** The sockets of Redis clients and of transactions. Their replies can be unsent when the workers have stopped. */
  private readonly relayed = new WeakSet<net.Socket>();
  private readonly connections: DbConnections;
  private readonly joiners = new Map<net.Socket, Joiner>();
  /** The sockets whose requests are deferred until the server is ready, with the handler for each. */
  private readonly waiting = new Map<net.Socket, (served: Served) => void>();
  /** The number of processes and tools that have proved their access and are still connected. */
  private present = 0;
  private served: Served | null = null;
  private listener: net.Server | null = null;
  private gateway: Gateway | null = null;
  private path: IpcFile | null = null;
  private secret = '';
  /** False while a joiner may still bring the changes of a previous owner. */
  private hasInherited = false;

  constructor(
    location: JournalLocation,
    loaded: Pick<LoadedSettings, 'values' | 'mentioned'>,
    host: Host,
    owner: 'application' | 'program' | BackgroundEvents,
    joinHost = systemJoinHost,
  ) {
    this.joinHost = joinHost;
    this.kind = typeof owner === 'string' ? owner : 'background';
    this.background = typeof owner === 'string' ? null : owner;
    this.enter = host.guard((run: () => void) => run(), undefined);
    this.connections = new DbConnections(joinHost.random.hex(8));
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
    const listener = (this.listener = this.joinHost.network.createServer({ allowHalfOpen: true }, (socket) =>
      this.host.watch(this.receive(socket)),
    ));
    this.host.atExit(() => this.close());
    this.secret = path.secret;
    await path.listen(listener);
    // After `listen`, an error means that an accept failed. Ignore it: the joiner also sees the failure and reconnects.
    listener.on('error', () => {}).unref();
  }

  /** Closes all sockets, and removes the IPC file. */
  close(): void {
    this.listener?.close();
    this.path?.close();
    this.path = null;
    for (const socket of this.sockets) socket.destroy();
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
    this.serveWaiting();
  }

  /**
   * Sends GOAWAY on all connections, and waits until the joiners have read the replies that precede it. Call it before
   * the workers stop.
   */
  dismiss(): Promise<void> {
    this.connections.sendGoaways();
    for (const socket of this.joiners.keys()) sendMessage(socket, { kind: 'leaving' });
    return this.untilSent((socket) => socket.writableEnded);
  }

  /** Waits until the last replies of the workers have left this process. */
  untilRelayed(): Promise<void> {
    return this.untilSent((socket) => this.relayed.has(socket));
  }

  /** Sends a log line to the joiners that want it and keep up with reading. */
  sendLog(text: string): void {
    for (const [socket, { wantsLog }] of this.joiners)
      if (wantsLog && !socket.writableNeedDrain) sendMessage(socket, { kind: 'log', text });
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
      if (this.joiners.delete(socket)) this.enter(() => this.sendWelcomes());
    });
    const message = await nextMessage<ToOwner>(socket);
    if (message?.kind === 'join') await this.handleJoin(socket, message.protocol);
    else if (message?.kind === 'tool') return this.handleTool(socket);
    else if (message !== null && 'token' in message && message.token === this.token)
      return this.whenServing(socket, ({ worker }) => this.serveConnection(socket, message.kind, worker));
    socket.destroySoon();
  }

  private serveConnection(socket: net.Socket, kind: ToOwner['kind'], worker: WorkerThread): void {
    if (kind === 'db') this.connections.serve(socket, worker);
    else if (kind === 'client') this.relayClient(socket, worker);
    else if (kind === 'own-client') this.relayClient(socket, worker, (session) => session.vouchFor());
    else if (kind === 'transactions') void this.openGateway(socket, worker);
    else if (kind === 'polled' && this.joinHost.canPollSockets()) {
      this.relayed.add(socket);
      serveTransactions(socket, worker, CLIENT_NAME, () => !isStopping(worker));
    } else socket.destroy();
  }

  private relayClient(socket: net.Socket, worker: WorkerThread, prepare?: (session: Session) => void): void {
    this.relayed.add(socket);
    relay(socket, new ConnectionStream(linkInThread(worker, prepare)));
  }

  /** Lets a command-line tool prove its access, and serves it as a client with all permissions. */
  private async handleTool(socket: net.Socket): Promise<void> {
    const proved = await this.askForProof(socket);
    const { served } = this;
    let answer: FromOwner = { kind: served === null ? 'loading' : 'admitted' };
    if (typeof proved === 'string') answer = { kind: 'refusal', text: proved };
    sendMessage(socket, answer);
    if (answer.kind !== 'admitted') return socket.destroySoon();
    // A busy or stopping server still answers a tool, which may have come to find out why.
    this.enter(() => this.relayClient(socket, served!.worker, (session) => makeOwnClient(session, '', 2)));
  }

  /** Runs the join handshake, then answers the joiner's pings until it disconnects. */
  private async handleJoin(socket: net.Socket, protocol: number): Promise<void> {
    const proved =
      protocol === PROTOCOL
        ? await this.askForProof(socket)
        : 'it is in use by an incompatible version of skein-server';
    if (typeof proved === 'string') return sendMessage(socket, { kind: 'refusal', text: proved });
    if (proved.thread === THIS_THREAD) return sendMessage(socket, { kind: 'refusal', text: SAME_THREAD });
    const givesWay = this.background?.givesWay;
    if (givesWay) sendMessage(socket, { kind: 'offer' });
    else this.whenServing(socket, (served) => this.host.watch(this.admit(socket, proved, served)));
    socket.on('drain', () => this.joiners.has(socket) && this.enter(() => this.sendWelcomes()));
    for (let message: ToOwner | null; (message = await nextMessage<ToOwner>(socket)) && !socket.writableNeedDrain;) {
      if (message.kind === 'replace' && (givesWay || this.joiners.has(socket))) this.background?.onReplace();
      sendMessage(socket, { kind: 'pong' });
      // Retry the deferred requests, in case a shutdown has failed since the last ping and the server is serving again.
      this.enter(() => this.serveWaiting());
    }
  }

  /** Applies a joiner's settings, then sends it a welcome or a refusal. */
  private async admit(socket: net.Socket, proved: Proved, { worker, tracker }: Served): Promise<void> {
    const { settings, previous } = proved;
    const late = this.hasInherited || previous?.token === this.token ? undefined : previous?.changes;
    const adopting = this.settings.adopt(settings, previous !== undefined, late, {
      configSet: this.kind === 'program' ? NO_CONFIG_SET : configSetOf(worker),
      tracker,
    });
    // If the server is busy or shutting down, close the socket. The joiner then reconnects, to this owner or the next.
    const verdict = await adopting.catch(() => null);
    if (verdict === null) socket.destroy();
    else if ('refusal' in verdict) sendMessage(socket, { kind: 'refusal', text: verdict.refusal });
    else if (!socket.destroyed) {
      this.hasInherited ||= late !== undefined;
      for (const text of verdict.warnings) sendMessage(socket, { kind: 'warning', text });
      const { candidacy, wantsLog = false } = proved;
      this.joiners.set(socket, { candidacy, wantsLog, lastWelcome: null });
      if (proved.idleTimeoutMs !== undefined) this.background?.onIdleTimeout(proved.idleTimeoutMs);
    }
    this.enter(() => {
      if (late !== undefined) worker.server.users.generatedPasswords = tracker.changes.generatedPasswords;
      this.sendWelcomes();
    });
  }

  /**
   * Sends a new welcome to each joiner whose last welcome is out of date. Skips joiners whose socket buffer is full.
   */
  sendWelcomes(): void {
    if (this.joiners.size === 0) return;
    const { address, worker, tracker } = this.served!;
    const limits = Object.fromEntries(SIZE_SETTINGS.map((name) => [name, worker.settings.number(name)])) as SizeLimits;
    const { host, port, password } = address;
    const inherited = { settings: this.settings.inherited, changes: tracker.changes };
    const { joinHost, kind: owner } = this;
    const facts = {
      owner,
      version: SKEIN_VERSION,
      network: joinHost.networkNamespace(),
      pollsSockets: joinHost.canPollSockets(),
    };
    const common = { token: this.token, ...inherited, host, port, password, limits, ...facts };
    const candidates = [...this.joiners.values()].flatMap((joiner) => joiner.candidacy ?? []);
    const successor = candidates.sort(byPrecedence).at(-1) ?? null;
    for (const [socket, joiner] of this.joiners) {
      const welcome: Welcome = { kind: 'welcome', ...common, isSuccessor: joiner.candidacy === successor };
      if (socket.writableNeedDrain || isDeepStrictEqual(welcome, joiner.lastWelcome)) continue;
      sendMessage(socket, (joiner.lastWelcome = welcome));
    }
  }

  /**
   * Asks the joiner to prove write access to the directory by creating a file. Returns its `proved` message, or the
   * reason for rejecting it.
   */
  private async askForProof(socket: net.Socket): Promise<Proved | string> {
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
    // `skein cli` connects to its own server, and must not wait for itself to leave.
    if (!socket.destroyed && answer.thread !== THIS_THREAD) this.countPresence(socket);
    return answer;
  }

  private countPresence(socket: net.Socket): void {
    const add = (change: number): void => this.background?.onPresence((this.present += change));
    add(1);
    socket.on('close', () => add(-1));
  }

  private whenServing(socket: net.Socket, run: (served: Served) => void): void {
    if (!socket.destroyed) this.waiting.set(socket, run);
    this.enter(() => this.serveWaiting());
  }

  private serveWaiting(): void {
    const { served } = this;
    if (served === null || isStopping(served.worker)) return;
    for (const [socket, run] of this.waiting) {
      this.waiting.delete(socket);
      run(served);
    }
  }

  /**
   * Starts the gateway if necessary, and notifies the joined process that the gateway is listening, or of the error.
   */
  private async openGateway(socket: net.Socket, worker: WorkerThread): Promise<void> {
    const { host, location, token } = this;
    const mayBegin = (): boolean => !isStopping(worker);
    this.gateway ??= new Gateway({ host, worker, location, token, clientName: CLIENT_NAME, mayBegin });
    try {
      await this.gateway.open();
      sendMessage(socket, { kind: 'gateway' });
    } catch (error) {
      sendMessage(socket, { kind: 'refusal', text: String(error) });
    }
    socket.destroySoon();
  }
}
