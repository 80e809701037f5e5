/**
 * The acceptor (main thread): allocates the shared memory, starts the other threads, loads the data, and distributes
 * connections to the workers.
 */

import { Counters } from '../../../native-free-shm/sync/counters.ts';
import { listenersOf, mainPort } from '../../config/listeners.ts';
import { masterAddress, settingsConflict } from '../../config/settings-config.ts';
import type { LoadedSettings } from '../../config/settings-parser.ts';
import { SettingsStore } from '../../config/settings-store.ts';
import type { Users } from '../../engine/acl/users.ts';
import type { CommandTable } from '../../engine/api/command.ts';
import { usageConflict } from '../../engine/api/key-usage-setting.ts';
import { setHistoryRules } from '../../engine/api/rules/history-rules.ts';
import type { Requester } from '../../engine/api/session/acceptor-requests.ts';
import { threadUsers } from '../../engine/api/session/thread-users.ts';
import { ClientRecords } from '../../engine/stats/client-records.ts';
import type { Log } from '../../engine/stats/log.ts';
import { SAVE } from '../../engine/stats/save-state.ts';
import { COUNTER_NAMES, type ServerCounters } from '../../engine/stats/server-counters.ts';
import { ServerSamples } from '../../engine/stats/server-samples.ts';
import { ShardLoads } from '../../engine/stats/shard-loads.ts';
import { coreUseMeter } from '../../env/available-cpu.ts';
import type { Host } from '../../env/host.ts';
import { StreamLog } from '../../storage/backlog/stream-log.ts';
import { unknownShardError } from '../../storage/journal/journal-policies.ts';
import { ShardAccess } from '../../storage/shard/shard-access.ts';
import { ACCEPTOR, FIRST_WORKER, STATE } from '../../storage/shard/shared-memory.ts';
import { readerWorks } from '../net/socket-adoption.ts';
import { TcpListeners } from '../net/tcp-listeners.ts';
import { openSslError } from '../net/tls/ssl-server.ts';
import { TlsHandshakes } from '../net/tls/tls-handshakes.ts';
import { TLS_REFUSED, TlsStore } from '../net/tls/tls-store.ts';
import { CommitLogManager } from '../persistence/commit-log-manager.ts';
import { DataDirectory, type DataMode } from '../persistence/data-directory.ts';
import { DataFiles } from '../persistence/data-files.ts';
import { recordClaim } from '../persistence/directory-claim.ts';
import { DirectoryWatch } from '../persistence/directory-watch.ts';
import { JournalSwitch } from '../persistence/journal-switch.ts';
import { switchMemoryRules } from '../persistence/memory-rule-switch.ts';
import { Saving } from '../persistence/saving.ts';
import { publishSnapshotClaim, Snapshots } from '../persistence/snapshots.ts';
import { guardUnlockedSnapshot } from '../persistence/unlocked-snapshot.ts';
import { underAllLatchesSoon } from '../threads/all-latches.ts';
import { commandsNamedBy } from '../threads/command-names.ts';
import { FreePages } from '../threads/free-pages.ts';
import { IdleMode } from '../threads/idle-mode.ts';
import { handleMessage } from '../threads/message-handlers.ts';
import { maxClients } from '../threads/open-files.ts';
import { runPeriodically } from '../threads/periodic-tasks.ts';
import { RunningScripts } from '../threads/running-scripts.ts';
import { wantedShards } from '../threads/shard-count.ts';
import { Supervisor, type WorkerLink } from '../threads/supervisor.ts';
import { ThreadBudget } from '../threads/thread-budget.ts';
import type { Identity } from '../threads/thread-messages.ts';
import { loadUsers } from '../threads/user-settings.ts';
import { acceptorHandlers } from './acceptor-messages.ts';
import { acceptorTasks } from './acceptor-tasks.ts';
import { ConnectionRouter } from './connection-router.ts';
import { ContainerWatch, measureMemory } from './container-watch.ts';
import type { DurabilityProvider, MainFeatures, MainPart, PreparedStart } from './feature.ts';
import { JournalThreads } from './journal-threads.ts';
import { LatchHoldReport } from './latch-hold-report.ts';
import { NewConnections } from './new-connections.ts';
import { ClientPause } from './pause-switch.ts';
import { createProcessMemory, type ProcessMemory } from './process-memory.ts';
import { Refusals } from './refusals.ts';
import { ServiceManager } from './service-manager.ts';
import { Shutdown } from './shutdown.ts';
import { startSummary } from './start-summary.ts';
import { CANNOT_LOAD, portAdvice, Startup } from './startup.ts';
import { WorkerPool } from './worker-pool.ts';

/**
 * At startup, new connections are queued for up to this long while the data loads. After that they are served, and
 * receive LOADING errors.
 */
const TIMEOUT_MS = 150;

/**
 * Owns all components of the main thread. The constructor opens the data directory and allocates the shared memory;
 * `run` starts the server.
 */
export class Acceptor {
  readonly host: Host;
  private readonly loaded: LoadedSettings;
  readonly settings: SettingsStore;
  readonly startup: Startup;
  readonly log: Log;
  readonly dataDirectory: DataDirectory;
  readonly memory: ProcessMemory;
  readonly access: ShardAccess;
  readonly counters: ServerCounters;
  /** The client records of all workers. The acceptor only reads them and sets the CLIENT KILL flag. */
  readonly clientRecords: ClientRecords;
  readonly runningScripts: RunningScripts;
  readonly samples: ServerSamples;
  readonly containerWatch: ContainerWatch;
  readonly threadBudget: ThreadBudget;
  readonly supervisor: Supervisor;
  readonly pool: WorkerPool;
  private readonly firstWorkers: readonly WorkerLink[];
  readonly shutdown: Shutdown;
  private readonly manager: ServiceManager;
  readonly snapshots: Snapshots;
  readonly dataFiles: DataFiles;
  readonly journalSwitch: JournalSwitch;
  readonly saving: Saving;
  readonly freePages: FreePages;
  readonly journalThreads: JournalThreads;
  readonly commitLog: CommitLogManager;
  readonly directoryWatch: DirectoryWatch;
  readonly latchHolds: LatchHoldReport;
  readonly clientPause: ClientPause;
  readonly newConnections: NewConnections;
  readonly router: ConnectionRouter;
  readonly listeners: TcpListeners;
  readonly stream: StreamLog;
  readonly features: MainFeatures = {};
  /** The main-thread components of the enabled features. */
  readonly featureParts: MainPart[] = [];
  readonly commands: CommandTable;
  readonly users: Users;
  /** The snapshot state in shared memory, indexed by the SAVE constants. */
  readonly saves: Float64Array;
  /** The highest thread number, which belongs to the journal thread. */
  private readonly threads: number;
  private readonly startedMs: number;
  /** See ThreadStart.usesUring. Set by `run`. */
  private usesUring = false;

  /**
   * The worker threads in `workerLinks` have already been spawned: they load their modules, then wait for the shared
   * memory.
   */
  constructor({ loaded, commands, starts, unused }: PreparedStart, workerLinks: readonly WorkerLink[], host: Host) {
    this.host = host;
    this.startedMs = host.clock.monotonicMs();
    this.loaded = loaded;
    const settingsMemory = SettingsStore.create(loaded.values);
    const settings = (this.settings = new SettingsStore(settingsMemory));
    const startup = (this.startup = new Startup(settings, host, loaded.configFile === ''));
    const log = (this.log = startup.log);
    for (const feature of unused) {
      const refusal = feature.refuseOwnData?.(host.files, settings.path('dir')) ?? null;
      if (refusal !== null) startup.fatal(refusal);
    }
    const dataMode: DataMode = Object.assign({}, ...starts.map((start) => start.dataMode));
    const dataDirectory = (this.dataDirectory = new DataDirectory(settings, log, host, dataMode));
    const wanted = settings.number('shards');
    // Only an explicitly configured shard count is enforced on an existing data set. A default, such as the library's
    // single shard, applies only to a new data set.
    const isShardCountExplicit = wanted !== 0 && loaded.mentioned.has('shards');
    const requested = wantedShards(wanted, host.machine.availableCores(), process.env['SKEIN_DEFAULT_SHARDS']);
    if (typeof requested === 'string') this.startup.fatal(requested);
    const shards = startup.step(CANNOT_LOAD, () =>
      dataDirectory.open(requested, isShardCountExplicit, loaded.mentioned.has('appendonly')),
    );
    const policyError = unknownShardError(settings.text('shard-appendfsync'), shards);
    if (policyError !== null) startup.fatal(policyError);
    this.firstWorkers = workerLinks;
    const memory = (this.memory = startup.step('The shared memory cannot be reserved', () =>
      createProcessMemory(
        host,
        settings,
        settingsMemory,
        workerLinks.length,
        { ...dataMode, shards, isStriped: dataDirectory.isStriped },
        host.clock.wallMs(),
        starts,
      ),
    ));
    const { shared, journal } = memory;
    const workers = shared.maxWorkers;
    this.threads = FIRST_WORKER + workers;
    const access = (this.access = new ShardAccess(shared, ACCEPTOR, this.threads, host));
    this.commands = commandsNamedBy(commands, settings.text('rename-command'));
    const users = (this.users = threadUsers(memory.users, this.commands, settings, access));
    const errorText = loadUsers(host.files, settings, users);
    if (errorText !== null) startup.fatal(`The users cannot be loaded: ${errorText}`);
    const saves = (this.saves = new Float64Array(memory.saves));
    const counters = (this.counters = new Counters(memory.counters, COUNTER_NAMES, workers + 1));
    this.samples = new ServerSamples(memory.samples);
    const measure = () => measureMemory(access, host.machine);
    const threadBudget = (this.threadBudget = new ThreadBudget({ host, settings, log, measure }));
    this.containerWatch = new ContainerWatch({
      shared: this.samples.container,
      log,
      readLimit: host.memoryLimit,
      measure,
      streamBytes: () => this.stream.retainedBytes,
      returnPages: (bytes) => this.freePages.returnNow(bytes),
      limitSnapshot: (bytes) => access.snapshotMemory.lowerBound(bytes),
      maxmemory: () => settings.number('maxmemory'),
      evicts: () => settings.text('maxmemory-policy') !== 'noeviction',
    });
    this.clientRecords = new ClientRecords(memory.clients, -1);
    const runningScripts = (this.runningScripts = new RunningScripts(memory.scripts));
    const supervisor = (this.supervisor = new Supervisor({
      onMessage: (message) => handleMessage(handlers, message, host),
      onDeath: host.guard((text) => this.shutdown.die(text), undefined),
    }));
    const persistence = { host, settings, log, access, saves };
    const snapshots = (this.snapshots = new Snapshots({
      ...persistence,
      shared,
      journal: this.memory.journal,
      thread: this.threads + 1,
      threadBudget,
      isServing: () => this.router.isServing,
      changes: () => counters.sum('changes'),
      isBehind: () => this.durabilityProvider?.isBehind() === true,
      isDiskFull: () => this.durabilityProvider?.isDiskFull() === true,
      libraries: () => runningScripts.libraryCodes(),
      streamPosition: () => this.stream.position(),
    }));
    guardUnlockedSnapshot(persistence);
    publishSnapshotClaim(host, saves);
    const writePause = (this.clientPause = new ClientPause(access, () => access.wakeWorkers(), host));
    const dataFiles = (this.dataFiles = new DataFiles({ ...persistence, memory: journal, snapshots, writePause }));
    this.journalSwitch = new JournalSwitch(dataFiles, () => this.journalThreads.start());
    this.saving = new Saving(dataFiles, () => this.durabilityProvider);
    this.stream = new StreamLog(memory.replication, (worker) => access.wakeWorker(worker));
    log.isReplica = () => this.stream.follows;
    this.commitLog = new CommitLogManager(dataFiles);
    this.directoryWatch = new DirectoryWatch(dataFiles);
    this.shutdown = new Shutdown({
      ...dataFiles.deps,
      supervisor,
      dataFiles,
      hooks: this.featureParts,
      checkDirectory: () => this.directoryWatch.check(),
      removeCommitLog: () => this.commitLog.remove(),
      isBusy: () => runningScripts.isBusy(settings.number('busy-reply-threshold'), host.clock.uptimeMs()),
      hasJournalThread: () => this.journalThreads.hasStarted,
      hasIgnoredSnapshot: () =>
        dataDirectory.ignoresNewerSnapshot &&
        settings.flag('appendonly') &&
        snapshots.unsavedChanges() === 0 &&
        masterAddress(settings) === null,
      stopListening: () => this.listeners.close(),
      manager: (this.manager = new ServiceManager(settings, log)),
    });
    this.journalThreads = new JournalThreads({
      dataFiles,
      shared,
      supervisor,
      threadBudget,
      threads: this.threads + 1,
    });
    this.freePages = new FreePages(access, settings, host);
    this.latchHolds = new LatchHoldReport(host, this.commands, access, shared, (text) => log.line('warning', text));
    const tls = new TlsStore(memory.tls);
    const refusals = new Refusals({
      host,
      settings,
      handshakes: new TlsHandshakes({ host, settings, store: tls, log: (text) => log.line('verbose', text) }),
    });
    this.newConnections = new NewConnections({
      settings,
      clock: host.clock,
      access,
      workers,
      counters: counters.own(workers),
      serving: () => this.router.serving,
      canMove: () => this.router.canMove,
      movesTls: () => this.usesUring && openSslError() === null,
      movableClients: () => this.clientRecords.count() - counters.sum('fixedConnections'),
      // A slow script ends only by SCRIPT KILL, so the worker for that command is urgent.
      askForWorkers: (count) => this.pool.askFor(count, { isUrgent: runningScripts.isBusy(1, host.clock.uptimeMs()) }),
      isOpen: () => {
        users.sync();
        return users.isOpen;
      },
      send: (worker, socket, port, nodePort) => supervisor.send(worker, { kind: 'client', socket, port, nodePort }),
      workerOfNode: (node) => this.listeners.nodePorts!.workerOf(node),
      refuse: (socket, port, reply) => refusals.refuse(socket, port, reply),
    });
    const shardLoads = new ShardLoads(this.memory.shardLoads, 0);
    this.router = new ConnectionRouter({
      settings,
      owners: access.owners,
      counters: counters.own(workers),
      uptimeMs: host.clock.uptimeMs,
      coreUse: coreUseMeter(host.machine),
      hasBackgroundJob: () => snapshots.running,
      heldMicros: (shard) => shardLoads.heldMicros(shard),
      assignsFixed: () => this.newConnections.hasAssignedFixed,
      workerLimit: () => this.pool.range.max,
      isStuck: (worker) => this.newConnections.isStuck(worker),
      send: (worker, message) => supervisor.send(worker, message),
    });
    this.listeners = new TcpListeners({
      host,
      settings,
      tls,
      accept: host.guard((socket, port, nodePort) => this.newConnections.accept(socket, port, nodePort), undefined),
      warn: (text) => log.line('warning', text),
    });
    this.pool = new WorkerPool(this, (worker) => this.newConnections.openOf(worker));
    for (const start of starts) this.featureParts.push(start.createPart(this));
    host.atExit(() => {
      this.listeners.close();
      this.newConnections.dropWaiting();
      refusals.dropAll();
    });
    const handlers = acceptorHandlers(this);
  }

  /** The feature component that provides durability, or undefined if the AOF provides it. */
  get durabilityProvider(): DurabilityProvider | undefined {
    return this.featureParts.find((part) => part.durabilityProvider !== undefined)?.durabilityProvider;
  }

  /**
   * Sends a reply (RESP in latin1) to the parked client that issued a request. If `isLast` is set, the connection
   * closes after the reply.
   */
  answer({ worker, session }: Requester, reply: string, isLast = false): void {
    this.supervisor.send(worker, { kind: 'answer', session, reply, isLast });
  }

  /** Starts the server. Resolves when the data is loaded and clients are accepted. */
  async run(): Promise<void> {
    const { host, settings, startup, log, access, shutdown, featureParts } = this;
    shutdown.watchProcess();
    if (this.loaded.withoutEffect.length > 0)
      log.line('warning', `Settings without effect in this version: ${this.loaded.withoutEffect.join(', ')}`);
    const conflict = usageConflict(settings);
    if (conflict !== null) startup.fatal(`Settings maxmemory-policy and memory-rule: ${conflict}`);
    access.setState(STATE.loading, true);
    // `readerWorks` opens a port and waits for the event loop. Skip that probe for a server without a port, such as a
    // mock, which must do neither.
    const listens = listenersOf(settings).length > 0;
    const staticReader = listens ? process.env['SKEIN_READER'] !== 'data' && (await readerWorks(host)) : null;
    if (staticReader === false)
      log.line(
        'notice',
        'This runtime does not support a shared read buffer, so connections are read through slower data events',
      );
    // Moving connections requires the static read buffer: a socket that uses `data` events may have buffered input
    // internally.
    this.router.canMove = staticReader === true && this.firstWorkers[0].isLocal !== true;
    const usesUring = (this.usesUring = startup.choosesUring());
    if (usesUring) startup.probeOpenSsl();
    await this.listen();
    for (const part of featureParts) await part.beforeLoad?.();
    // Write the pid file only after listening has succeeded: if the port is in use, the pid file may belong to the
    // other server.
    startup.writePidFile();
    startup.announce();
    this.containerWatch.tick(host.clock.monotonicMs());
    this.manager.loading();
    await this.startThreads(staticReader, usesUring);
    this.limitClients();
    await this.listenUnix();
    const idleMode = new IdleMode(host, access, ACCEPTOR, this.counters);
    const wakeTasks = runPeriodically(
      host,
      [...acceptorTasks(this), ...featureParts.flatMap(({ tasks = [] }) => tasks)],
      () => {
        access.mustHoldNothing();
        return host.clock.monotonicMs();
      },
      (uptimeMs) => idleMode.begins(uptimeMs),
    );
    const onWake = host.guard(() => {
      wakeTasks();
      return false;
    }, false);
    access.doorbells[ACCEPTOR].listen(onWake, host);
    host.atExit(() => access.doorbells[ACCEPTOR].close());
    const timeout = host.after(TIMEOUT_MS, () => this.acceptClients());
    await this.load();
    await this.journalSwitch.applyAtStart();
    switchMemoryRules(access, settings.text('memory-rule'));
    startup.hasWriters = true;
    for (const part of featureParts) await part.afterLoad?.();
    await underAllLatchesSoon(access, () => {
      for (const part of featureParts) part.endLoading?.();
      setHistoryRules(access.process, settings.text('history-rule'), 0);
      for (const { gaps } of access.versions) gaps.markLoaded(this.host.clock.wallMs());
      access.setState(STATE.loading, false);
    });
    for (const part of featureParts) await part.beforeAccept?.();
    timeout.close();
    this.acceptClients();
    for (const part of featureParts) await part.afterStart?.();
    shutdown.recordServing();
    this.logReadiness();
    this.manager.ready();
  }

  private logReadiness(): void {
    const { settings, log, access, listeners } = this;
    const { min, max } = this.pool.range;
    const workers = min === max ? max : `${min} to ${max}`;
    log.line(
      'notice',
      `Workers: ${workers}, shards: ${access.spaces.length}, port: ${mainPort(settings)}, PID: ${this.host.machine.pid}`,
    );
    for (const line of startSummary(
      settings,
      (kind) => listeners.addressesOf(kind),
      this.durabilityProvider?.durability,
    ))
      log.line('notice', line);
    for (const { name } of listenersOf(settings)) log.line('notice', `Ready to accept connections ${name}`);
  }

  private acceptClients(): void {
    this.newConnections.acceptAll();
    this.manager.accepting();
  }

  /** Runs journal recovery and loads the data, which may come from the files of a Redis server. */
  private async load(): Promise<void> {
    const { dataDirectory, supervisor, access, dataFiles, saves } = this;
    const { journal } = this.memory;
    try {
      await this.pool.prepareLoad(() => dataDirectory.bytesToLoad());
      await dataDirectory.recover(supervisor, access, journal);
      const loaded = await dataDirectory.load(supervisor, access);
      saves[SAVE.loadedKeys] = loaded?.keys ?? 0;
      saves[SAVE.expiredKeys] = loaded?.expired ?? 0;
      await dataDirectory.takeOver(supervisor, dataFiles);
      dataDirectory.writeGuard();
      if (dataDirectory.hasDataSet) recordClaim(access.process, dataDirectory.location);
      if (dataDirectory.hasDataSet) dataFiles.recordSizes(dataDirectory.location);
    } catch (error) {
      this.startup.fail(CANNOT_LOAD, error);
    }
  }

  private async listen(): Promise<void> {
    const conflict = settingsConflict(this.settings);
    if (conflict !== null) this.startup.fatal(conflict);
    // Read the configured port first: if listening fails, the setting is reverted to the port that is open, which is
    // none.
    const port = this.settings.number('port');
    const failure = await this.listeners.applySettings();
    if (failure === null) return;
    const { setting, reason, fatal } = failure;
    this.startup.fatalPort(reason === TLS_REFUSED ? fatal : `${fatal} ${portAdvice(setting, port)}`);
  }

  private async listenUnix(): Promise<void> {
    const { settings, supervisor } = this;
    const path = settings.path('unixsocket');
    if (path === '') return;
    try {
      this.host.files.remove(path);
    } catch {
      // The socket file does not exist, or it cannot be removed, in which case listening fails below.
    }
    const done = Promise.race([
      supervisor.next(0, 'listening').then(() => ''),
      supervisor.next(0, 'listen-failed').then(({ message }) => message),
    ]);
    const [mode, group] = [settings.number('unixsocketperm'), settings.path('unixsocketgroup')];
    supervisor.send(0, { kind: 'listen-unix', path, mode, group });
    const failure = await done;
    if (failure !== '') this.startup.fatal(`Failed opening Unix socket ${path}: ${failure}`);
  }

  /** Lowers `maxclients` if that many clients would exhaust the file descriptors that the server needs for itself. */
  private limitClients(): void {
    const { settings, startup, log } = this;
    const { machine } = this.host;
    const laterWorkers = this.pool.range.max - this.firstWorkers.length;
    const max = maxClients(machine, this.newConnections.waiting, this.memory.shared.shards.length, laterWorkers);
    if (settings.number('maxclients') <= max) return;
    const allowed = `the system allows ${machine.openFileLimit()} open files (ulimit -n)`;
    if (max < 1) startup.fatal(`No file descriptors are left for clients: ${allowed}. Raise that limit.`);
    settings.change(() => new Map([['maxclients', max]]));
    log.line('warning', `maxclients has been reduced to ${max}: ${allowed}`);
  }

  private async startThreads(staticReader: boolean | null, usesUring: boolean): Promise<void> {
    const { memory, threads } = this;
    const identity: Identity = {
      pid: this.host.machine.pid,
      runId: this.host.random.hex(20),
      startedMs: this.startedMs,
      executablePath: process.argv[1] ?? '',
      configFile: this.loaded.configFile,
    };
    const movesConnections = this.router.canMove;
    const sockets = { staticReader, movesConnections, usesUring };
    const ready = this.pool.begin(this.firstWorkers, { ...memory, ...sockets, threads, identity });
    if (this.settings.flag('appendonly')) this.journalThreads.start();
    await ready;
  }
}
