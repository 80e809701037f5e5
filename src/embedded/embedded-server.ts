/**
 * An embedded server that runs on the calling thread: `import { createServer } from 'skein-server'`.
 *
 *   createServer ──► Acceptor, with the host of this server (embedded-host.ts)
 *                       │ LocalWorker: passes messages without a worker thread
 *                       ▼
 *                    WorkerThread
 */

import type { Duplex } from 'node:stream';
import type { MessagePort } from 'node:worker_threads';
import { checkStack } from '../../native-free-shm/stack-check.ts';
import { reachableHost } from '../env/addresses.ts';
import { removeQuietly, systemFiles } from '../env/files.ts';
import { FEATURES } from '../features/list.ts';
import { Args } from '../resp/args.ts';
import { Acceptor } from '../server/main/acceptor.ts';
import { prepareFeatures } from '../server/main/feature.ts';
import { claimsOf } from '../server/persistence/directory-claim.ts';
import { temporaryName } from '../server/persistence/snapshots.ts';
import type { WorkerThread } from '../server/worker/worker-thread.ts';
import { ConnectionStream } from './adapters/connection-stream.ts';
import { linkInThread, servePort } from './adapters/pipe-links.ts';
import { checkCanAttach } from './attach/attach.ts';
import { AttachedThreads } from './attach/attached-threads.ts';
import { backUp } from './backup.ts';
import { ClockEffects } from './clock-effects.ts';
import { compactFiles } from './compact-files.ts';
import { AsyncCalls, MAX_STALL_MS } from './db/async-calls.ts';
import { createDb } from './db/create-db.ts';
import type { Db } from './db/db-api.ts';
import { LocalRunner } from './db/local-runner.ts';
import { runDirectly } from './direct-commands.ts';
import { EmbeddedHost } from './embedded-host.ts';
import { serverClosed, skeinError } from './errors.ts';
import { addExitHook } from './exit-hooks.ts';
import { checkBackground } from './join/background/background-option.ts';
import type { JournalLocation } from './join/ipc-path.ts';
import { journalLocationOf, openDirectory } from './join/open-directory.ts';
import { type BackgroundEvents, IpcServer } from './join/owner/ipc-server.ts';
import { ChangeTracker, firstChanges, type RuntimeChanges } from './join/runtime-changes.ts';
import type { ExplicitSettings } from './join/shared-settings.ts';
import { KeySnapshot, restoreKeySnapshot, takeKeySnapshot } from './key-snapshot.ts';
import { LocalWorker } from './local-worker.ts';
import type { ServerOptions, ServerSnapshot, SharedServer, SkeinServer } from './program-api.ts';
import type { ReplicaMemory } from './replica/link-view.ts';
import { awaitFirstSync, Replica, runnerFor } from './replica/replica.ts';
import { type ReplicaPlan, replicaPlanOf } from './replica/replica-options.ts';
import { inspectBriefly, urlOf, urlPassword } from './server-address.ts';
import { followsFakeTimers, ProgramClock } from './server-clock.ts';
import { settingsOf } from './server-options.ts';
import type { SharedClock } from './shared-clock.ts';
import { checkOptionTypes, checkThreadsAllowed, startError, warnIfUnwatched } from './start-checks.ts';
import { startThread } from './thread-server.ts';

/**
 * Starts a Redis-compatible server in this process. By default it listens on a free port of 127.0.0.1, keeps its data
 * only in memory and logs nothing. The server keeps the process alive until `close()` is called.
 *
 * With `dir`, the data is persisted in an AOF. If another process has already opened that directory, this call joins
 * that process and shares its data. The port then requires a generated password, which is part of `server.url`. With
 * `background`, the server runs in a process of its own.
 *
 * @param options Any setting of skein.conf, plus the options in {@link ServerOptions}.
 * @returns The server, once it has loaded its data and accepts commands.
 * @throws `SKEIN_INVALID_OPTION` (a TypeError) if an option is unknown or has an invalid value.
 * @throws `SKEIN_START_FAILED` if the port or the directory is in use, or a data file is corrupt.
 * @throws `SKEIN_UNSUPPORTED_RUNTIME` if this runtime does not support the options.
 * @throws `SKEIN_OWNER_TIMEOUT` if the process that owns `dir` does not respond.
 * @throws `SKEIN_MASTER_UNREACHABLE`, `SKEIN_MASTER_DENIED` or `SKEIN_SYNC_FAILED` if the initial sync with `replicaof`
 * fails.
 * @example
 * const server = await createServer({ dir: './data', maxmemory: '64mb' });
 * server.db.set('greeting', 'hello');
 * console.log(server.url); // for any Redis client
 * await server.close();
 */
export async function createServer(options: ServerOptions = {}): Promise<SkeinServer> {
  try {
    checkOptionTypes(options);
    checkThreadsAllowed(options);
    const server = await startOrJoin(options);
    if (server.replica !== null && options.replica?.waitForSync !== false) await awaitFirstSync(server);
    warnIfUnwatched(server);
    inspectBriefly(server);
    return server;
  } catch (error) {
    throw startError(error);
  }
}

function startOrJoin(options: ServerOptions): Promise<SkeinServer> {
  const start = (location?: JournalLocation): Promise<SkeinServer> =>
    options.ownThread === true ? startThread(options, location) : startInThisThread(options, { location });
  const loaded = options.dir === undefined ? null : parseOptions(options).loaded;
  const location = loaded && journalLocationOf(loaded);
  checkBackground(options.background, location !== null);
  return location === null ? start() : openDirectory(location, loaded!, options, () => start(location));
}

function parseOptions(options: ServerOptions, inherited?: ExplicitSettings) {
  const { log = () => {}, ownThread: _, ownerTimeout: __, background: ___, clock, replica, ...given } = options;
  const plan = replicaPlanOf(given, replica);
  const settings = plan?.settings ?? given;
  const follows = followsFakeTimers(clock);
  const loaded = settingsOf(settings, inherited);
  return { log, plan, follows, loaded, wantsFreePort: loaded.values.get('port') === 0 && settings.port !== false };
}

/**
 * Startup options that only the package itself sets.
 * @internal
 */
export interface OwnOptions {
  /** The clock to use, if the application controls it from another thread. */
  clock?: SharedClock;
  /** See Host.letsProcessEnd. */
  letsProcessEnd?: boolean;
  /**
   * The journal that this server owns. If set, the server accepts joining processes. The caller must hold the lock
   * returned by `lockOwnership`.
   */
  location?: JournalLocation;
  /** The settings inherited from the previous owner of the directory. */
  inherited?: ExplicitSettings;
  /** The changes inherited from the previous owner of the directory. */
  changes?: RuntimeChanges;
  /** Whether the application has closed the port, if `port: false` does not say so. Ignored with `changes`. */
  isPortClosed?: boolean;
  /** Called after the settings or the users have changed, and with them perhaps the server's URL. */
  onSettings?: () => void;
  /** The free port to open if it is available, because clients know it from the previous owner. */
  preferredPort?: number;
  /** Set in a background process. */
  background?: BackgroundEvents;
}

/**
 * Starts a server on the calling thread, without trying to join another process.
 * @internal
 */
export async function startInThisThread(options: ServerOptions, own: OwnOptions = {}): Promise<EmbeddedServer> {
  const { log, plan, follows, loaded, wantsFreePort } = parseOptions(options, own.inherited);
  const logAndSend = (line: string): void => {
    log(line);
    ipcServer!.sendLog(line);
  };
  // A closure from this scope keeps all memory alive after `close`, so only a process that then exits may keep one.
  const host = new EmbeddedHost(own.background === undefined ? log : logAndSend, own.clock);
  host.letsProcessEnd = own.letsProcessEnd === true;
  host.isPrompt = follows;
  const changes = own.changes ?? firstChanges(loaded, own.isPortClosed ?? options.port === false);
  const worker = new LocalWorker(host, changes.generatedPasswords);
  const ipcServer: IpcServer | null =
    own.location === undefined ? null : new IpcServer(own.location, loaded, host, own.background ?? 'application');
  try {
    await ipcServer?.open();
    const values = new Map([...loaded.values, ...changes.settings]);
    const acceptor = new Acceptor(await prepareFeatures(FEATURES, { ...loaded, values }, host), [worker], host);
    claimUnixSocket(acceptor);
    if (wantsFreePort && values.get('port') === 0) await acceptor.listeners.openFreePort(own.preferredPort);
    const tracker = ipcServer && new ChangeTracker(acceptor.settings, acceptor.users, changes);
    // Also wait for `closed`, because a failure can stop the server while `run` stays pending.
    await Promise.race([acceptor.run().then(() => acceptor.journalThreads.running), host.closed]);
    const server = new EmbeddedServer(host, acceptor, worker.thread!, plan);
    if (follows) server.clock.followFakeTimers(host.closed);
    // A takeover does not wait for a rewrite, because the calls of the joined processes are waiting.
    if (own.inherited === undefined) await compactFiles(host, acceptor, server.clockEffects, 'open');
    if (host.hasEnded) throw serverClosed();
    if (ipcServer !== null) {
      const hooks = { beforeStop: () => ipcServer.dismiss(), afterWorkersStop: () => ipcServer.untilRelayed() };
      acceptor.featureParts.push(hooks);
      ipcServer.serve({
        address: server,
        worker: worker.thread!,
        tracker: tracker!,
        isHeir: own.changes !== undefined,
      });
    }
    reportChanges(acceptor, worker.thread!, () => {
      own.onSettings?.();
      ipcServer?.sendWelcomes();
    });
    if (options.dir !== undefined) host.atExit(addExitHook(() => leaveDirectory(host, acceptor, ipcServer)));
    return server;
  } catch (error) {
    host.end(error);
    // `closed` rejects with the original cause of the failure.
    await host.closed;
    throw error;
  }
}

/**
 * Calls `report` after each change of the settings, the users or the listening addresses. The call precedes the reply,
 * so the joined processes know every acknowledged change even if this process is killed.
 */
function reportChanges(acceptor: Acceptor, worker: WorkerThread, report: () => void): void {
  worker.settings.afterChange = worker.server.users.afterChange = report;
  acceptor.featureParts.push({ afterListen: async () => report() });
}

/**
 * Exit hook: stops the server and removes its socket files when the application exits, possibly in the middle of a
 * transaction. If a thread may still be writing, all socket files are kept, because removing them would let another
 * process take over immediately. For the same reason, the ports are closed first.
 */
function leaveDirectory(host: EmbeddedHost, acceptor: Acceptor, ipcServer: IpcServer | null): void {
  host.hasEnded = true;
  const { settings, snapshots, shutdown } = acceptor;
  // The name of an unfinished snapshot contains the process id, so no later run would replace the file.
  if (snapshots.running)
    removeQuietly(systemFiles, `${settings.path('dir')}/${temporaryName(settings, host.machine.pid)}`);
  if (snapshots.running || !shutdown.stopAtExit()) return;
  claimsOf(host).releaseAll();
  ipcServer?.removeSockets();
}

/**
 * Locks the path of `unixsocket`, and fails startup if another server holds it. As in Redis, startup replaces an
 * existing socket file, so without the lock a second instance of an application would redirect the first instance's
 * clients to the wrong data.
 */
function claimUnixSocket({ settings, host, startup }: Acceptor): void {
  const path = settings.path('unixsocket');
  // On Windows no lock is needed, because a named pipe that is in use cannot be replaced.
  if (path === '' || process.platform === 'win32') return;
  const title = `Failed opening Unix socket ${path}`;
  const errorText = startup.step(title, () => claimsOf(host).takePath('socket', path, 'another server listens there'));
  if (errorText !== null) startup.fatal(`${title}: ${errorText}`);
}

/**
 * Implements SkeinServer for a server that runs on the calling thread.
 * @internal
 */
export class EmbeddedServer implements SkeinServer {
  readonly closed: Promise<void>;
  readonly clock: ProgramClock;
  readonly clockEffects: ClockEffects;
  readonly replica: Replica | null = null;
  private readonly replicaMemory: ReplicaMemory | null = null;
  private readonly embeddedHost: EmbeddedHost;
  private readonly runner: LocalRunner;
  /**
   * These three fields reference the server's memory. They are set to null when the server stops, because the
   * application may retain this object.
   */
  private acceptor: Acceptor | null;
  private worker: WorkerThread | null;
  private threads: AttachedThreads | null = null;
  private readonly asyncCalls = new AsyncCalls();
  private ownDb: Db | null = null;
  private address = { host: '127.0.0.1', port: 0, password: '' };

  constructor(host: EmbeddedHost, acceptor: Acceptor, worker: WorkerThread, plan: ReplicaPlan | null) {
    this.embeddedHost = host;
    this.acceptor = acceptor;
    this.worker = worker;
    this.closed = host.closed;
    this.clockEffects = new ClockEffects(host, worker);
    this.clock = new ProgramClock(host.clock, this.clockEffects);
    this.runner = new LocalRunner(worker, acceptor, host);
    this.readAddress();
    host.atExit(() => {
      this.readAddress();
      this.acceptor = this.worker = this.threads = null;
    });
    if (plan === null) return;
    const { replication, settings } = worker.start;
    this.replicaMemory = { link: replication.link, settings, timeoutMs: plan.timeoutMs };
    this.replica = new Replica(this.replicaMemory, host.clock);
    host.atExit(this.replica.end);
  }

  get db(): Db {
    this.ownDb ??= createDb(runnerFor(this.replica, this.runner), this.asyncCalls);
    return this.ownDb;
  }

  /**
   * Returns the current address and password, which CONFIG SET can change. After the server has stopped, returns the
   * last known values.
   */
  private readAddress(): typeof this.address {
    if (this.acceptor === null) return this.address;
    const { listeners, settings, users } = this.acceptor;
    // Use the bound IP address: a host name in `bind` could also resolve to another address, on which a different
    // server uses the same port.
    const [open] = listeners.addressesOf('tcp');
    const host = open === undefined ? this.address.host : reachableHost(open.address);
    return (this.address = { host, port: settings.number('port'), password: urlPassword(settings, users) });
  }

  get port(): number {
    return this.readAddress().port;
  }

  get host(): string {
    return this.readAddress().host;
  }

  get password(): string {
    return this.readAddress().password;
  }

  get url(): string {
    return urlOf(this.host, this.port, this.password);
  }

  private get running(): WorkerThread {
    checkStack();
    if (this.embeddedHost.hasEnded) throw serverClosed();
    if (this.runner.isInTransaction)
      throw skeinError('SKEIN_INVALID_STATE', 'Only db can be used inside transaction()');
    return this.worker!;
  }

  backup(path: string): Promise<void> {
    return backUp(this, path);
  }

  connect(): Duplex {
    return new ConnectionStream(linkInThread(this.running, (session) => session.vouchFor()));
  }

  /** Serves a connection that the application has opened from another thread with `server.connect()`. */
  servePort(port: MessagePort): void {
    if (this.embeddedHost.hasEnded) port.close();
    else servePort(this.running, port);
  }

  /** Created on first access. From then on, acquiring a latch also waits for the reads of attached threads. */
  get attachedThreads(): AttachedThreads {
    return (this.threads ??= new AttachedThreads(this.embeddedHost, this.running, this.replicaMemory));
  }

  share(): SharedServer {
    checkCanAttach();
    this.attachedThreads.watch();
    return this.attachedThreads.share;
  }

  async flush(): Promise<void> {
    return runDirectly(() => this.running, [{ db: 0, args: Args.of('FLUSHALL') }]);
  }

  async snapshot(): Promise<ServerSnapshot> {
    return takeKeySnapshot(() => this.running);
  }

  async restore(snapshot: ServerSnapshot): Promise<void> {
    if (!(snapshot instanceof KeySnapshot))
      throw skeinError('SKEIN_INVALID_ARGUMENT', 'restore() requires a result of snapshot()');
    await restoreKeySnapshot(() => this.running, snapshot);
  }

  async close(): Promise<void> {
    const { embeddedHost } = this;
    await this.asyncCalls.close(MAX_STALL_MS);
    let errorText = '';
    const stop = (force: boolean): void =>
      embeddedHost.watch(
        this.acceptor!.shutdown.request({ save: null, now: true, force }, (reply) => {
          errorText = reply.slice(1).trimEnd();
          stop(true);
        }),
      );
    // If the server had already stopped, its failure is reported by `closed`, not by `close()`.
    const wasRunning = !embeddedHost.hasEnded;
    if (wasRunning) await compactFiles(embeddedHost, this.acceptor!, this.clockEffects, 'close');
    if (!embeddedHost.hasEnded) stop(false);
    await this.closed.catch(({ message }: Error) => {
      if (wasRunning) errorText ||= message;
    });
    if (errorText !== '') throw skeinError('SKEIN_SAVE_FAILED', `The data could not be saved: ${errorText}`);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
