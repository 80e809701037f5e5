/**
 * The link thread of a joined process. It maintains a connection to the owner, and serves the application's channels.
 * When the owner exits, the link threads compete for the ownership lock. The winner starts a background process, or
 * runs the server on its link thread, because the application's thread may be blocked in a synchronous call. It then
 * joins that server like any other owner.
 */

import type net from 'node:net';
import type { MessagePort } from 'node:worker_threads';
import { Doorbell } from '../../../native-free-shm/sync/doorbell.ts';
import { SKEIN_VERSION } from '../../config/version.ts';
import type { FileLock } from '../../env/file-lock.ts';
import { hasCode, OPEN, removeQuietly } from '../../env/files.ts';
import { CONTROL, markClosed } from '../attach/link-memory.ts';
import type { EmbeddedServer } from '../embedded-server.ts';
import { errorToSend, skeinError } from '../errors.ts';
import { exitThread } from '../exit-hooks.ts';
import { isNewer } from './background/background-option.ts';
import { BackgroundExit, startBackground } from './background/start-background.ts';
import { ChannelRoutes } from './channel-routes.ts';
import {
  type Endpoint,
  type FromOwner,
  MAX_CHANGES_BYTES,
  nextMessage,
  PROTOCOL,
  type Proved,
  sendMessage,
  type Welcome,
} from './ipc-messages.ts';
import { proofPath } from './ipc-path.ts';
import { type IpcFile, type JoinHost, systemJoinHost } from './join-host.ts';
import { type FromLink, Heartbeat, type LinkData, TICK_MS, type ToLink } from './link-data.ts';
import { type Inheritance, startNextOwner } from './next-owner.ts';
import type { ExplicitSettings } from './shared-settings.ts';
import { UrlPort } from './url-port.ts';

/** The delay between attempts to join. Every JOINS_PER_LOCK attempts, the thread also tries to acquire the lock. */
const RETRY_MS = 20;
const JOINS_PER_LOCK = 10;
/**
 * For this many attempts (about one second), only the designated successor tries to acquire the lock. The other joiners
 * compete afterwards, because the successor may also have exited.
 */
const SUCCESSOR_HEAD_START = 50;
/** How often in a row a process replaces an older background server, which its older joiners may start again. */
const MAX_REPLACEMENTS = 3;
/** How many background processes in a row may be killed before they have loaded the data. */
const MAX_BACKGROUND_EXITS = 5;
/** The pause after a failed start doubles up to this time, because each attempt may load all data. */
const MAX_START_PAUSE_MS = 10_000;

type Warning = Extract<FromLink, { kind: 'warning' }>;

/**
 * Runs on the link thread until the application closes it, or until it can neither join an owner nor start the server.
 */
export class LinkThread {
  private readonly program: MessagePort;
  private readonly host: JoinHost;
  private readonly data: LinkData;
  private readonly heartbeat: Heartbeat;
  private readonly ipcPath: IpcFile;
  private readonly routes: ChannelRoutes;
  private readonly url: UrlPort;
  /** The settings with which this thread starts the server if it takes over. */
  private settings: ExplicitSettings;
  /** The changes of the last owner that admitted this process, with which this thread also starts the server. */
  private previous: Proved['previous'];
  /** The last welcome, or null before the first. */
  private welcome: Welcome | null = null;
  /** False once `settings` may have come from a less privileged owner. */
  private trustsOwners = true;
  /** The `join` connection to the owner. `mayPing` is true if the next tick should send a ping on it. */
  private control: net.Socket | null = null;
  private mayPing = false;
  private lastRefusal = '';
  /** The current owner's endpoint, or null while no owner has admitted this process. */
  private endpoint: Endpoint | null = null;
  private readonly waiting = new Set<(endpoint: Endpoint) => void>();
  /** True once the application has been told that it has joined. */
  private hasJoined = false;
  /** True if the last owner has announced its exit. */
  private hasOwnerLeft = false;
  /** The token of the background server that this process has asked to close. */
  private replacedToken = '';
  private replacements = 0;
  /** The background processes since the last welcome that have exited while loading, or have failed to start. */
  private backgroundExits = 0;
  private failedStarts = 0;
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
    this.url = new UrlPort(data.portWish, host.networkNamespace(), (run) => this.withOwner(run));
    this.routes = new ChannelRoutes(data, host, {
      withOwner: (run, silentToken) => this.withOwner(run, silentToken),
      forget: (endpoint) => this.endpoint === endpoint && this.control!.destroy(),
      pollsSockets: () => this.welcome!.pollsSockets,
      isOwn: () => this.lock !== null,
      fail: (error) => void this.end(error),
    });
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
    const doorbell = new Doorbell(new Int32Array(data.control), CONTROL.doorbell);
    doorbell.listen(() => this.routes.channels.poll(), host.scheduler);
    host.every(TICK_MS, () => this.tick());
    try {
      // Try to join first. Without `background`, the application's thread has just failed to acquire the lock.
      for (let attempt = data.idleTimeoutMs === undefined ? 1 : -1; !this.isEnding; attempt++) {
        if (attempt < 0) this.heartbeat.recordActivity();
        else if (attempt % JOINS_PER_LOCK === 0 && this.lock === null) await this.tryToOwn();
        if (await this.joinAndMonitorOwner()) attempt = this.isSuccessor ? -1 : -1 - SUCCESSOR_HEAD_START;
        else await this.host.pause(RETRY_MS);
      }
    } catch (error) {
      await this.end(error);
    }
  }

  private get isSuccessor(): boolean {
    const { token, isSuccessor, owner } = this.welcome!;
    return isSuccessor || token === this.replacedToken || owner === 'program';
  }

  private tick(): void {
    const { heartbeat } = this;
    heartbeat.tick();
    if (this.isLoading) heartbeat.recordActivity();
    if (!this.hasJoined && heartbeat.isOverdue(0)) void this.end(heartbeat.timeoutError(false));
    if (this.mayPing) sendMessage(this.control!, { kind: 'ping' });
    this.mayPing = false;
    this.url.adoptOrphan().catch((error) => this.end(error));
  }

  /**
   * Closes the server if this thread runs it, releases the lock, and notifies the application. `failure` is null for an
   * orderly close.
   */
  private async end(failure: unknown): Promise<void> {
    if (this.isEnding) return;
    this.isEnding = true;
    const delivering = this.url.close();
    const closing = this.server?.then((server) => server.close());
    const error = await Promise.resolve(closing).then(
      () => failure,
      (thrown: unknown) => failure ?? thrown,
    );
    this.lock?.release();
    this.ipcPath.close();
    this.routes.close();
    markClosed(new Int32Array(this.data.control));
    await delivering;
    this.notifyProgram({ kind: 'ended', ...errorToSend(error) });
  }

  private notifyProgram(message: FromLink): void {
    this.program.postMessage(message);
  }

  private warn(code: Warning['code'], text: string): void {
    this.notifyProgram({ kind: 'warning', code, text: `${this.data.location.dir}: ${text}` });
  }

  // ---- taking over

  private async tryToOwn(): Promise<void> {
    const { location, idleTimeoutMs } = this.data;
    const { settings, previous } = this;
    // A takeover would keep the program from starting again.
    if (this.welcome?.owner === 'program') return;
    // Before the first welcome, a missing permission must not end the attempts to join.
    const start = this.welcome === null ? { settings, previous, warnings: [] } : await this.planTakeover();
    if ('refusal' in start) return this.onRefusal(`${location.dir}: ${start.refusal}`);
    const lock = this.isEnding ? null : this.host.lockOwnership(location);
    if (lock === null) return;
    this.settings = start.settings;
    this.previous = start.previous;
    for (const text of start.warnings) this.warn('SKEIN_OPTION_NOT_APPLIED', text);
    if (this.welcome?.owner === 'background' && !this.hasOwnerLeft && this.failedStarts === 0)
      this.warn('SKEIN_SERVER_FAILED', 'its background server was killed or has failed. The data is loaded again');
    const inheritance: Inheritance = {
      location,
      inherited: this.settings,
      changes: this.previous?.changes,
      isPortClosed: this.data.portWish === 'none',
      preferredPort: this.url.inherited || (this.welcome?.owner === 'background' ? this.welcome.port : 0),
    };
    // After a failed start, calls time out instead of waiting for each further attempt.
    this.isLoading = this.failedStarts === 0;
    if (idleTimeoutMs === undefined) await this.runServer(lock, inheritance);
    else await this.startBackground(lock, inheritance, idleTimeoutMs);
    this.isLoading = false;
  }

  /** Returns the settings with which this process would start the server, or why it cannot take over. */
  private async planTakeover() {
    const { settings, previous, welcome, host, data } = this;
    const refusal =
      welcome?.owner === 'program' ? 'this process waits for the skein program' : host.missingPermission(data.location);
    if (refusal !== null) return { refusal };
    return this.trustsOwners ? { settings, previous, warnings: [] } : this.inheritFromUntrusted();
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

  private get log(): ((line: string) => void) | undefined {
    return this.data.wantsLog ? (line) => this.notifyProgram({ kind: 'log', line }) : undefined;
  }

  private async runServer(lock: FileLock, inheritance: Inheritance): Promise<void> {
    this.lock = lock;
    const server = await (this.server = startNextOwner(inheritance, { log: this.log, pause: this.host.pause }));
    if (this.isEnding) return;
    server.closed.then(
      () => this.end(null),
      (error: unknown) => this.end(error),
    );
    const program = server.attachedThreads.admitProgram();
    this.data.lifeline.postMessage(program, [program.lifeline]);
  }

  private async startBackground(lock: FileLock, inheritance: Inheritance, idleTimeoutMs: number): Promise<void> {
    try {
      await startBackground({ kind: 'start', inheritance, idleTimeoutMs }, lock, this.log);
    } catch (error) {
      if (error instanceof BackgroundExit && ++this.backgroundExits < MAX_BACKGROUND_EXITS) return;
      if (!this.hasJoined) throw error;
      // The cause may pass, as when another program has taken the port, so a running application keeps trying.
      this.isLoading = false;
      await this.onRefusal(`${this.data.location.dir}: ${(error as Error).message}`);
      await this.host.pause(Math.min(2 ** this.failedStarts++ * TICK_MS, MAX_START_PAUSE_MS));
    }
  }

  // ---- following the owner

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
    this.url.onOwnerLost();
    if (message?.kind === 'refusal') refusal = message.text;
    if (refusal !== null) await this.onRefusal(`${this.data.location.dir} cannot be opened: ${refusal}`);
    return wasWelcome;
  }

  /**
   * Creates the proof file, then handles the owner's messages. Resolves with the owner's refusal, or with null when the
   * connection closes.
   */
  private async handleOwnerMessages(socket: net.Socket, address: string, nonce: string): Promise<FromOwner | null> {
    const { location, thread, idleTimeoutMs, wantsLog } = this.data;
    const { files } = this.host;
    const proof = proofPath(location, nonce);
    // Create the file exclusively, because the owner has chosen its name and may have put a symbolic link there.
    files.close(files.open(proof, OPEN.create));
    const isCandidate = this.lock === null && this.host.missingPermission(location) === null;
    const candidacy = isCandidate ? { version: SKEIN_VERSION, startedMs: this.host.startedMs() } : undefined;
    const wishes = { candidacy, idleTimeoutMs, wantsLog };
    sendMessage(socket, { kind: 'proved', thread, settings: this.settings, previous: this.previous, ...wishes });
    for (;;) {
      this.mayPing = true;
      const message = await nextMessage<FromOwner>(socket, MAX_CHANGES_BYTES);
      // The owner normally removes the proof file, but it may have exited before doing so.
      if (message === null) removeQuietly(files, proof);
      if (message === null || message.kind === 'refusal') return message;
      if (message.kind === 'offer') {
        const start = await this.planTakeover();
        if ('refusal' in start) return { kind: 'refusal', text: `skein cli has it open, and ${start.refusal}` };
        sendMessage(socket, { kind: 'replace' });
      }
      this.heartbeat.recordActivity();
      if (message.kind === 'welcome') await this.onWelcome(this.endpoint ?? { address, token: message.token }, message);
      else if (message.kind === 'warning') this.warn('SKEIN_OPTION_NOT_APPLIED', message.text);
      else if (message.kind === 'log') this.log?.(message.text);
      else if (message.kind === 'leaving') this.hasOwnerLeft = true;
    }
  }

  private async onWelcome(endpoint: Endpoint, welcome: Welcome): Promise<void> {
    const { url, data, host } = this;
    const { inherited } = url;
    if (!this.isEnding) await url.update(welcome);
    if (inherited !== 0 && url.port !== inherited && url.port !== 0 && this.endpoint === null)
      this.warn('SKEIN_OPTION_NOT_APPLIED', `port ${inherited} was not available, so url now has port ${url.port}`);
    this.backgroundExits = this.failedStarts = 0;
    if (this.endpoint === null) this.hasOwnerLeft = false;
    this.endpoint = endpoint;
    this.welcome = welcome;
    this.trustsOwners &&= host.isPrivateDirectory(data.location.dir);
    // The program's configuration is nothing for a later owner.
    if (welcome.owner !== 'program') this.settings = welcome.settings;
    this.previous = welcome.owner === 'program' ? undefined : { token: welcome.token, changes: welcome.changes };
    if (await this.replaces(welcome)) return;
    const obstacle = this.hasJoined || welcome.owner === 'program' ? null : host.missingPermission(data.location);
    if (obstacle !== null)
      this.warn('SKEIN_OWNER_TIMEOUT', `calls will fail when its owner exits, because ${obstacle}`);
    this.hasJoined = true;
    this.notifyProgram({ kind: 'joined', endpoint, welcome, host: url.host, port: url.port });
    for (const run of this.waiting) run(endpoint);
    this.waiting.clear();
  }

  /**
   * Asks an older background server to close, also one that an older process has started after a kill. Returns true if
   * this process waits for that.
   */
  private async replaces({ owner, version, token }: Welcome): Promise<boolean> {
    if (token === this.replacedToken) return true;
    const isOlder = owner === 'background' && isNewer(SKEIN_VERSION, version);
    if (!isOlder) this.replacements = 0;
    if (!isOlder || this.data.idleTimeoutMs === undefined || this.replacements === MAX_REPLACEMENTS) return false;
    if ('refusal' in (await this.planTakeover())) return false;
    this.replacements++;
    this.replacedToken = token;
    sendMessage(this.control!, { kind: 'replace' });
    return true;
  }

  /**
   * Handles a refusal by the owner. It is fatal only for the first join. Afterwards the process warns and keeps
   * retrying, because the new owner may be a short-lived script with different access rules that happened to acquire
   * the lock.
   */
  private async onRefusal(text: string): Promise<void> {
    if (!this.hasJoined) throw skeinError('SKEIN_START_FAILED', text);
    const warning = `Calls will fail until another process owns the directory. ${text}`;
    if (text !== this.lastRefusal) this.notifyProgram({ kind: 'warning', code: 'SKEIN_OWNER_TIMEOUT', text: warning });
    this.lastRefusal = text;
    await this.host.pause(TICK_MS);
  }

  /** See OwnerDirectory. */
  private withOwner(run: (endpoint: Endpoint) => void, silentToken = ''): () => void {
    const isSilent = this.endpoint?.token === silentToken;
    if (isSilent) this.control!.destroy();
    if (this.endpoint === null || isSilent) this.waiting.add(run);
    else run(this.endpoint);
    return () => this.waiting.delete(run);
  }
}
