/**
 * The link thread of a joined process. It maintains a connection to the owner, and relays the application's channels.
 * When the owner exits, the link threads compete for the ownership lock. The winner runs the server on its link thread,
 * because the application's thread may be blocked in a synchronous call. It then joins that server like any other
 * owner.
 *
 * The server code is imported only for a takeover, so that this thread starts quickly and uses little memory.
 */

import type net from 'node:net';
import type { MessagePort } from 'node:worker_threads';
import { copyOf } from '../../../native-free-shm/bytes.ts';
import { Doorbell } from '../../../native-free-shm/sync/doorbell.ts';
import type { FileLock } from '../../env/file-lock.ts';
import { hasCode, OPEN, removeQuietly } from '../../env/files.ts';
import { type Channel, Channels } from '../attach/channels.ts';
import { bellOf, CONTROL, markClosed } from '../attach/link-memory.ts';
import { endMessage, isControlMessage } from '../attach/transaction-messages.ts';
import type { EmbeddedServer } from '../embedded-server.ts';
import { errorToSend, skeinError } from '../errors.ts';
import { exitThread } from '../exit-hooks.ts';
import { relayChannel } from './channel-socket.ts';
import { ForwardingPort } from './forwarding-port.ts';
import {
  connectToOwner,
  type Endpoint,
  type FromOwner,
  MAX_CHANGES_BYTES,
  nextMessage,
  PROTOCOL,
  type Proved,
  sendMessage,
  type Welcome,
} from './ipc-messages.ts';
import { gatewayLocation, proofPath } from './ipc-path.ts';
import { type IpcFile, type JoinHost, systemJoinHost } from './join-host.ts';
import { type FromLink, Heartbeat, type LinkData, TICK_MS, type ToLink } from './link-data.ts';
import type { ExplicitSettings } from './shared-settings.ts';

/** The delay between attempts to join. Every JOINS_PER_LOCK attempts, the thread also tries to acquire the lock. */
const RETRY_MS = 20;
const JOINS_PER_LOCK = 10;
/**
 * For this many attempts (about one second), only the designated successor tries to acquire the lock. The other joiners
 * compete afterwards, because the successor may also have exited.
 */
const SUCCESSOR_HEAD_START = 50;
/**
 * The delays before retrying a failed server start. The operating system may need some time to release the other locks
 * and the port of a killed owner.
 */
const START_PAUSES_MS = [100, 1000];

/**
 * Runs on the link thread until the application closes it, or until it can neither join an owner nor start the server.
 */
export class LinkThread {
  private readonly program: MessagePort;
  private readonly host: JoinHost;
  private readonly data: LinkData;
  private readonly heartbeat: Heartbeat;
  private readonly ipcPath: IpcFile;
  private gateway: IpcFile | null = null;
  private readonly channels: Channels;
  /** The settings with which this thread starts the server if it takes over. */
  private settings: ExplicitSettings;
  /** The changes of the last owner that admitted this process, with which this thread also starts the server. */
  private previous: Proved['previous'];
  /** False once `settings` may have come from a less privileged owner. */
  private trustsOwners = true;
  private readonly forwardingPort = new ForwardingPort((run) => this.withOwner(run));
  private port = 0;
  /** The `join` connection to the owner. `mayPing` is true if the next tick should send a ping on it. */
  private control: net.Socket | null = null;
  private mayPing = false;
  private lastRefusal = '';
  /** The current owner's endpoint, or null while no owner has admitted this process. */
  private endpoint: Endpoint | null = null;
  private readonly waiting = new Set<(endpoint: Endpoint) => void>();
  private isSuccessor = false;
  private lock: FileLock | null = null;
  private server: Promise<EmbeddedServer> | null = null;
  private isLoading = false;
  private isEnding = false;

  constructor(program: MessagePort, data: LinkData, host = systemJoinHost) {
    this.host = host;
    this.program = program;
    this.data = data;
    this.settings = data.settings;
    this.heartbeat = new Heartbeat(data.timeoutMs, data.heartbeat);
    this.ipcPath = host.openIpcFile(data.location);
    const { requests: input, replies: output } = data.slot;
    this.channels = new Channels({ input, output, bell: bellOf(data.slot), accept: (one) => this.accept(one) });
  }

  private get hasJoined(): boolean {
    return this.previous !== undefined;
  }

  /**
   * Runs the loop that joins the owner or takes over. Never rejects: a failure is sent to the application in the
   * `ended` message.
   */
  async run(): Promise<void> {
    const { program, data, host } = this;
    host.reportExit(data.exitFlag);
    program.on('message', (message: ToLink) => (message === 'close' ? this.end(null) : exitThread()));
    // Discard the application's liveness probes, which would otherwise accumulate in the port's queue.
    data.lifeline.on('message', () => {});
    new Doorbell(new Int32Array(data.control), CONTROL.doorbell).listen(() => this.channels.poll(), host.scheduler);
    host.every(TICK_MS, () => this.tick());
    try {
      // Start at attempt 1, which skips the lock, because the application's thread has just failed to acquire it.
      for (let attempt = 1; !this.isEnding; attempt++) {
        if (attempt < 0) this.heartbeat.recordActivity();
        else if (attempt % JOINS_PER_LOCK === 0 && this.lock === null) await this.tryToOwn();
        if (await this.joinAndMonitorOwner()) attempt = this.isSuccessor ? -1 : -1 - SUCCESSOR_HEAD_START;
        else await this.host.pause(RETRY_MS);
      }
    } catch (error) {
      await this.end(error);
    }
  }

  private tick(): void {
    const { heartbeat } = this;
    heartbeat.tick();
    if (this.isLoading) heartbeat.recordActivity();
    if (!this.hasJoined && heartbeat.isOverdue(0)) void this.end(heartbeat.timeoutError(false));
    if (this.mayPing) sendMessage(this.control!, { kind: 'ping' });
    this.mayPing = false;
  }

  /**
   * Closes the server if this thread runs it, releases the lock, and notifies the application. `failure` is null for an
   * orderly close.
   */
  private async end(failure: unknown): Promise<void> {
    if (this.isEnding) return;
    this.isEnding = true;
    const delivering = this.forwardingPort.close();
    const closing = this.server?.then((server) => server.close());
    const error = await Promise.resolve(closing).then(
      () => failure,
      (thrown: unknown) => failure ?? thrown,
    );
    this.lock?.release();
    this.ipcPath.close();
    this.gateway?.close();
    markClosed(new Int32Array(this.data.control));
    await delivering;
    this.notifyProgram({ kind: 'ended', ...errorToSend(error) });
  }

  private notifyProgram(message: FromLink): void {
    this.program.postMessage(message);
  }

  // ---- finding the owner

  private async tryToOwn(): Promise<void> {
    const { location } = this.data;
    const { settings, previous } = this;
    const start = this.trustsOwners ? { settings, previous, warnings: [] } : await this.inheritFromUntrusted();
    if ('refusal' in start) return this.onRefusal(`${location.dir}: ${start.refusal}`);
    this.lock = this.isEnding ? null : this.host.lockOwnership(location);
    if (this.lock === null) return;
    this.settings = start.settings;
    this.previous = start.previous;
    for (const text of start.warnings) this.notifyProgram({ kind: 'warning', text: `${location.dir}: ${text}` });
    this.isLoading = true;
    const server = await (this.server = this.startServer());
    this.isLoading = false;
    if (this.isEnding) return;
    server.closed.then(
      () => this.end(null),
      (error: unknown) => this.end(error),
    );
    const program = server.attachedThreads.admitProgram();
    this.data.lifeline.postMessage(program, [program.lifeline]);
  }

  private async inheritFromUntrusted() {
    // The settings table is complete only after the server code has been loaded.
    this.isLoading = true;
    const { inheritFromUntrusted } = await import('../server-options.ts').then(() => import('./shared-settings.ts'));
    this.isLoading = false;
    const { token, changes } = this.previous!;
    const named = inheritFromUntrusted(this.settings, this.data.settings);
    if ('refusal' in named) return named;
    const changed = inheritFromUntrusted(changes.settings, this.data.settings);
    if ('refusal' in changed) return changed;
    const previous = { token, changes: { ...changes, settings: changed.settings } };
    return { settings: named.settings, previous, warnings: [...named.warnings, ...changed.warnings] };
  }

  private async startServer(): Promise<EmbeddedServer> {
    const { startInThisThread } = await import('../embedded-server.ts');
    const { location, wantsLog, portWish } = this.data;
    const log = wantsLog ? (line: string) => this.notifyProgram({ kind: 'log', line }) : undefined;
    const own = {
      location,
      inherited: this.settings,
      changes: this.previous?.changes,
      isPortClosed: portWish === 'none',
    };
    const start = () => startInThisThread({ dir: location.dir, port: false, log }, own);
    let starting = start();
    for (const ms of START_PAUSES_MS) starting = starting.catch(() => this.host.pause(ms).then(start));
    return starting;
  }

  /**
   * Joins the owner and stays connected. Resolves with true when the owner has disconnected, or with false if this
   * process was not admitted.
   */
  private async joinAndMonitorOwner(): Promise<boolean> {
    const found = this.isEnding ? null : this.ipcPath.find();
    if (found === null) return false;
    const socket = (this.control = this.host.network.connect({ path: found.address }));
    let refusal = null as string | null;
    socket.on('error', (error) => {
      if (hasCode(error, 'EACCES', 'EPERM')) refusal = "no permission to connect to its owner's socket";
    });
    sendMessage(socket, { kind: 'join', protocol: PROTOCOL });
    let message = await nextMessage<FromOwner>(socket);
    if (message?.kind === 'prove' && message.secret === (found.secret ?? message.secret))
      message = await this.handleOwnerMessages(socket, found.address, message.nonce);
    socket.destroy();
    const wasWelcome = this.endpoint !== null;
    this.endpoint = null;
    this.mayPing = false;
    if (message?.kind === 'refusal') refusal = message.text;
    if (refusal !== null) await this.onRefusal(`${this.data.location.dir} cannot be opened: ${refusal}`);
    return wasWelcome;
  }

  /**
   * Creates the proof file, then handles the owner's messages. Resolves with the owner's refusal, or with null when the
   * connection closes.
   */
  private async handleOwnerMessages(socket: net.Socket, address: string, nonce: string): Promise<FromOwner | null> {
    const { location, thread } = this.data;
    const { files } = this.host;
    const proof = proofPath(location, nonce);
    // Create the file exclusively, because the owner has chosen its name and may have put a symbolic link there.
    files.close(files.open(proof, OPEN.create));
    const startedMs = this.lock === null ? this.host.startedMs() : 0;
    sendMessage(socket, { kind: 'proved', thread, settings: this.settings, previous: this.previous, startedMs });
    for (;;) {
      this.mayPing = true;
      const message = await nextMessage<FromOwner>(socket, MAX_CHANGES_BYTES);
      // The owner normally removes the proof file, but it may have exited before doing so.
      if (message === null) removeQuietly(files, proof);
      if (message === null || message.kind === 'refusal') return message;
      this.heartbeat.recordActivity();
      if (message.kind === 'welcome') await this.onWelcome(this.endpoint ?? { address, token: message.token }, message);
      else if (message.kind === 'warning')
        this.notifyProgram({ kind: 'warning', text: `${location.dir}: ${message.text}` });
    }
  }

  private async onWelcome(endpoint: Endpoint, welcome: Welcome): Promise<void> {
    await this.updatePort(welcome);
    this.endpoint = endpoint;
    this.settings = welcome.settings;
    this.trustsOwners &&= this.host.isPrivateDirectory(this.data.location.dir);
    this.isSuccessor = welcome.isSuccessor;
    this.previous = { token: welcome.token, changes: welcome.changes };
    this.notifyProgram({ kind: 'joined', endpoint, welcome, port: this.port });
    for (const run of this.waiting) run(endpoint);
    this.waiting.clear();
  }

  /** Opens or closes the forwarding port. See `LinkData.portWish`. */
  private async updatePort({ changes }: Welcome): Promise<void> {
    const { portWish } = this.data;
    const isClosed = changes.settings.some(([name, value]) => name === 'port' && value === 0);
    const forwards = !this.isEnding && (portWish === 'free' || (portWish === 'default' && !isClosed));
    if (forwards === (this.port !== 0)) return;
    if (!forwards) this.forwardingPort.stopListening();
    this.port = forwards ? await this.forwardingPort.listen() : 0;
  }

  /**
   * Handles a refusal by the owner. It is fatal only for the first join. Afterwards the process warns and keeps
   * retrying, because the new owner may be a short-lived script with different access rules that happened to acquire
   * the lock.
   */
  private async onRefusal(text: string): Promise<void> {
    if (!this.hasJoined) throw skeinError('SKEIN_START_FAILED', text);
    if (text !== this.lastRefusal) this.notifyProgram({ kind: 'refused', text });
    this.lastRefusal = text;
    await this.host.pause(TICK_MS);
  }

  // ---- relaying

  /** Calls `run` as soon as an owner has admitted this process. Returns a function that cancels the call. */
  private withOwner(run: (endpoint: Endpoint) => void): () => void {
    if (this.endpoint === null) this.waiting.add(run);
    else run(this.endpoint);
    return () => this.waiting.delete(run);
  }

  /**
   * Connects a new channel to the owner. The channel's first bytes are either CONNECT, for a `db` connection, or the
   * BEGIN of a transaction. No more bytes follow until the owner has responded.
   */
  private accept(channel: Channel): void {
    let open = (endpoint: Endpoint): void => this.join(channel, endpoint);
    const onBytes = (buf: Buffer, start: number, end: number): void => {
      const begin = isControlMessage(buf, start) ? copyOf(buf, start, end) : null;
      if (begin !== null)
        open = (endpoint) => void this.joinGateway(channel, endpoint, begin).catch((e) => this.end(e));
      this.withOwner(open);
    };
    channel.listener = { onBytes, onSent() {}, onClosed: () => this.waiting.delete(open) };
  }

  private join(channel: Channel, endpoint: Endpoint): void {
    const socket = connectToOwner(this.host, endpoint, 'db');
    socket.on('close', () => {
      if (socket.bytesRead === 0 && channel.listener !== null) this.forgetOwner(endpoint);
    });
    relayChannel(this.channels, channel, socket);
  }

  /** Asks the owner to start its gateway, and relays the channel there. */
  private async joinGateway(channel: Channel, endpoint: Endpoint, begin: Buffer): Promise<void> {
    const { channels } = this;
    // If this thread runs the server, it blocks during a transaction and cannot also relay it. Close the channel, so
    // that the application retries as an attached thread.
    if (this.lock !== null) return channels.close(channel);
    const request = connectToOwner(this.host, endpoint, 'transactions').on('error', () => {});
    const answer = await nextMessage<FromOwner>(request);
    request.destroy();
    if (answer?.kind === 'gateway') this.gateway ??= this.host.openIpcFile(gatewayLocation(this.data.location));
    const found = answer?.kind === 'gateway' ? this.gateway!.find() : null;
    if (found !== null && channel.listener !== null) {
      const socket = connectToOwner(this.host, { ...endpoint, address: found.address }, 'transactions');
      socket.write(begin);
      return relayChannel(channels, channel, socket);
    }
    if (answer === null) this.forgetOwner(endpoint);
    if (answer?.kind === 'refusal') {
      const error = `-ERR The owner of the directory cannot serve transactions: ${answer.text.split('\n', 1)[0]}\r\n`;
      const message = endMessage(Buffer.from(error));
      channels.send(channel, message, 0, message.length);
    }
    channels.close(channel);
  }

  /**
   * Closes the `join` connection so that the owner is looked up again. Called when a connection got no response,
   * because the owner has exited or been replaced.
   */
  private forgetOwner(endpoint: Endpoint): void {
    if (this.endpoint === endpoint) this.control!.destroy();
  }
}
