/**
 * A server in the thread of the program that starts it: `import { createServer } from 'skein-server'`.
 *
 *   createServer ──► Acceptor, with the host of this server (embedded-host.ts)
 *                       │ LocalWorker: messages in place of a thread
 *                       ▼
 *                    WorkerThread
 */

import type { Duplex } from 'node:stream';
import type { MessagePort } from 'node:worker_threads';
import { reachableHost } from '../env/addresses.ts';
import { FEATURES } from '../features/list.ts';
import { Args } from '../resp/args.ts';
import { Acceptor } from '../server/main/acceptor.ts';
import { prepareFeatures } from '../server/main/feature.ts';
import { claimsOf } from '../server/persistence/directory-claim.ts';
import type { WorkerThread } from '../server/worker/worker-thread.ts';
import { ConnectionStream } from './adapters/connection-stream.ts';
import { linkInThread, servePort } from './adapters/pipe-links.ts';
import { checkCanAttach } from './attach/attach.ts';
import { AttachedThreads } from './attach/attached-threads.ts';
import { ClockEffects } from './clock-effects.ts';
import { AsyncCalls, MAX_STALL_MS } from './db/async-calls.ts';
import { createDb } from './db/create-db.ts';
import type { Db } from './db/db-api.ts';
import { LocalRunner } from './db/local-runner.ts';
import { runDirectly } from './direct-commands.ts';
import { EmbeddedHost } from './embedded-host.ts';
import { serverClosed, skeinError } from './errors.ts';
import { addExitHook } from './exit-hooks.ts';
import { Door } from './join/door.ts';
import type { Place } from './join/door-path.ts';
import { openDirectory, placeOf } from './join/open-directory.ts';
import type { ExplicitSettings } from './join/shared-settings.ts';
import { KeptKeys, keepKeys, putKeys } from './kept-keys.ts';
import { LocalWorker } from './local-worker.ts';
import type { ServerOptions, ServerSnapshot, SharedServer, SkeinServer } from './program-api.ts';
import type { ReplicaMemory } from './replica/link-view.ts';
import { awaitFirstSync, Replica, runnerFor } from './replica/replica.ts';
import { type ReplicaPlan, replicaPlanOf } from './replica/replica-options.ts';
import { inspectBriefly, urlOf } from './server-address.ts';
import { followsFakeTimers, ProgramClock } from './server-clock.ts';
import { settingsOf } from './server-options.ts';
import type { SharedClock } from './shared-clock.ts';
import { checkOptionTypes, checkThreadsAllowed, startError, warnIfUnwatched } from './start-checks.ts';
import { startThread } from './thread-server.ts';

/** Starts a server. Without options it listens on a free port, keeps everything in memory and logs nothing. */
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
  const start = (place?: Place): Promise<SkeinServer> =>
    options.ownThread === true ? startThread(options, place) : startInThisThread(options, { place });
  if (options.dir === undefined) return start();
  const { loaded } = parseOptions(options);
  const place = placeOf(loaded);
  return place === null ? start() : openDirectory(place, loaded, options, () => start(place));
}

function parseOptions(options: ServerOptions, inherited?: ExplicitSettings) {
  const { log = () => {}, ownThread: _, ownerTimeout: __, clock, replica, ...given } = options;
  const plan = replicaPlanOf(given, replica);
  const settings = plan?.settings ?? given;
  const follows = followsFakeTimers(clock);
  const loaded = settingsOf(settings.port === false ? { ...settings, port: 0 } : settings, inherited);
  return { log, plan, follows, loaded, wantsFreePort: loaded.values.get('port') === 0 && settings.port !== false };
}

/**
 * What the package itself can choose for a server, beside the options.
 * @internal
 */
export interface OwnOptions {
  /** The clock that a program in another thread controls. */
  clock?: SharedClock;
  /** See Host.letsProcessEnd. */
  letsProcessEnd?: boolean;
  /** The journal whose owner the server is, so that others can join it. The caller holds that lock. */
  place?: Place;
  /** The settings of the last owner. */
  inherited?: ExplicitSettings;
  /** Called after the settings of a process that joins have been applied. */
  onSettings?: () => void;
}

/** @internal */
export async function startInThisThread(options: ServerOptions, own: OwnOptions = {}): Promise<EmbeddedServer> {
  const { log, plan, follows, loaded, wantsFreePort } = parseOptions(options, own.inherited);
  const host = new EmbeddedHost(log, own.clock);
  host.letsProcessEnd = own.letsProcessEnd === true;
  host.isPrompt = follows;
  const worker = new LocalWorker(host);
  const door = own.place === undefined ? null : new Door(own.place, loaded, host);
  try {
    await door?.open();
    const acceptor = new Acceptor(await prepareFeatures(FEATURES, loaded, host), [worker], host);
    claimUnixSocket(acceptor);
    if (wantsFreePort) await acceptor.listeners.openFreePort();
    // A failure may end the server while `run` stays pending.
    await Promise.race([acceptor.run().then(() => acceptor.journalThreads.running), host.closed]);
    const server = new EmbeddedServer(host, acceptor, worker.thread!, plan);
    door?.serve({ server, acceptor, worker: worker.thread!, onSettings: own.onSettings });
    if (options.dir !== undefined) host.atExit(addExitHook(() => leaveDirectory(host, acceptor, door)));
    if (follows) server.clock.followFakeTimers(host.closed);
    return server;
  } catch (error) {
    host.end(error);
    // This rejects with the cause.
    await host.closed;
    throw error;
  }
}

/**
 * Stops the server and removes its sockets when the program exits, which may be in the middle of a transaction. All of
 * them stay if a thread may still write, because another process would take over at once. For the same reason the ports
 * are closed first.
 */
function leaveDirectory(host: EmbeddedHost, acceptor: Acceptor, door: Door | null): void {
  host.hasEnded = true;
  if (acceptor.snapshots.running || !acceptor.shutdown.stopAtExit()) return;
  claimsOf(host).releaseAll();
  door?.removeSockets();
}

/**
 * A start takes the path of its Unix socket over, as in Redis. Copies of one program would so lead each other's clients
 * to the wrong data.
 */
function claimUnixSocket({ settings, host, startup }: Acceptor): void {
  const path = settings.path('unixsocket');
  // A named pipe cannot be taken over.
  if (path === '' || process.platform === 'win32') return;
  const title = `Failed opening Unix socket ${path}`;
  const errorText = startup.step(title, () => claimsOf(host).takePath('socket', path, 'another server listens there'));
  if (errorText !== null) startup.fatal(`${title}: ${errorText}`);
}

/** @internal */
export class EmbeddedServer implements SkeinServer {
  readonly closed: Promise<void>;
  readonly clock: ProgramClock;
  readonly clockEffects: ClockEffects;
  readonly replica: Replica | null = null;
  private readonly replicaMemory: ReplicaMemory | null = null;
  private readonly embeddedHost: EmbeddedHost;
  private readonly runner: LocalRunner;
  /** These lead to the server's memory. They are null after its end, because the program may keep this object. */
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

  /** Returns the address as CONFIG SET has left it, or the last one if the server has ended. */
  private readAddress(): typeof this.address {
    if (this.acceptor === null) return this.address;
    const { listeners, settings } = this.acceptor;
    // A name in `bind` could also lead to another address, where another server has this port.
    const [open] = listeners.addressesOf('tcp');
    const host = open === undefined ? this.address.host : reachableHost(open.address);
    const password = Buffer.from(settings.text('requirepass'), 'latin1').toString();
    return (this.address = { host, port: settings.number('port'), password });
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
    if (this.embeddedHost.hasEnded) throw serverClosed();
    if (this.runner.isInTransaction) throw skeinError('SKEIN_INVALID_STATE', 'Only db can be used in transaction()');
    return this.worker!;
  }

  connect(): Duplex {
    return new ConnectionStream(linkInThread(this.running));
  }

  /** Serves a connection that the program has opened in another thread. */
  servePort(port: MessagePort): void {
    if (this.embeddedHost.hasEnded) port.close();
    else servePort(this.running, port);
  }

  /** The first use makes the latches wait for attached readers. */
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
    return keepKeys(() => this.running);
  }

  async restore(snapshot: ServerSnapshot): Promise<void> {
    if (!(snapshot instanceof KeptKeys)) throw skeinError('SKEIN_INVALID_ARGUMENT', 'This is no snapshot of a server');
    await putKeys(() => this.running, snapshot);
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
    // If the server ended earlier, `closed` has the cause.
    const wasRunning = !embeddedHost.hasEnded;
    if (wasRunning) stop(false);
    await this.closed.catch(({ message }: Error) => {
      if (wasRunning) errorText ||= message;
    });
    if (errorText !== '') throw skeinError('SKEIN_SAVE_FAILED', `The data could not be saved: ${errorText}`);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
