/**
 * The three paths by which the process exits.
 *
 *   clean      SHUTDOWN or a signal: features drain and hand over (ShutdownHooks) ─► writes wait
 *              ─► snapshot, if wanted ─► listeners close ─► workers send pending replies to other workers,
 *              then to their own clients ─► journals are sealed ─► exit 0
 *   immediate  while the data is loading ─► exit 0, the files stay unchanged
 *              while a slow script runs, if no other data is lost ─► exit 0, the script's changes are lost
 *              a second signal ─► published records are written ─► exit 1
 *   crash      a thread died, or a bug ─► crash report, published records are written ─► exit 1
 *
 * Invariant 1: on every path, records that were published to a journal are written before the exit, if the disk accepts
 *              them.
 * Invariant 2: the acceptor's event loop keeps running during a shutdown, so signals and thread deaths are still
 *              detected.
 */

import { writeSync } from 'node:fs';
import { resolve } from 'node:path';
import { SHUTDOWN_WORDS } from '../../config/settings-process.ts';
import type { ShutdownRequest } from '../../engine/api/session/acceptor-requests.ts';
import { isSystemError, OUT_OF_MEMORY, outOfMemoryLine, stackOf } from '../../env/thrown.ts';
import { recordFinalSnapshot } from '../../storage/files/final-snapshot.ts';
import type { JournalControl } from '../../storage/journal/journal-control.ts';
import { PROCESS, SHARD, STATE } from '../../storage/shard/shared-memory.ts';
import type { DataFiles, DataFilesDeps } from '../persistence/data-files.ts';
import { claimsOf } from '../persistence/directory-claim.ts';
import { writeOutJournals } from '../persistence/journal-write-out.ts';
import { temporaryName } from '../persistence/snapshots.ts';
import { underAllLatchesSoon } from '../threads/all-latches.ts';
import { crashReport } from '../threads/crash-report.ts';
import type { Supervisor } from '../threads/supervisor.ts';
import { isDaemon } from './daemon.ts';
import type { ServiceManager } from './service-manager.ts';

const REFUSED = '-ERR Errors trying to SHUTDOWN. Check logs.\r\n';
const NO_FAILOVER = '-ERR SHUTDOWN FAILOVER needs other nodes that can take over.\r\n';
const INCOMPLETE = 'The AOF could not be written completely before exiting';
const WAITS_FOR_AOF =
  'The shutdown waits for the new AOF. To exit without it, use SHUTDOWN FORCE or repeat the signal.';
const WAITS_FOR_SCRIPT =
  'The shutdown waits for a slow script, and then saves the data. To exit without saving, use SHUTDOWN NOSAVE or repeat the signal.';
const JOURNAL_STOP_MS = 60_000;
const FILES_POLL_MS = 10;
/** An exiting host program waits at most this long for the final fsync of its embedded server. */
const JOURNAL_STOP_AT_EXIT_MS = 2000;
/**
 * True under `npm start`, where Ctrl-C arrives twice: from the terminal, and forwarded by npm. A second signal within
 * DUPLICATE_SIGNAL_MS is then ignored.
 */
const MAY_DUPLICATE_SIGNAL = process.env['npm_lifecycle_event'] === 'start';
const DUPLICATE_SIGNAL_MS = 1000;

/**
 * A feature's hooks for a clean shutdown, in call order. SHUTDOWN NOW skips `drain`, and without FAILOVER also
 * `handOver`.
 */
export interface ShutdownHooks {
  /** Returns the reason why other nodes depend on this one, or null. SHUTDOWN SAFE fails if there is a reason. */
  stopRisk?(): string | null;
  /** Waits until other nodes have received the data that they need. Resolves with false if the wait was aborted. */
  drain?(): Promise<boolean>;
  /** Interrupts the wait of `drain` or `handOver`. Returns false if there is no wait that it can end. */
  interruptDrain?(how: 'hurried' | 'aborted'): boolean;
  /** Transfers this node's responsibilities to other nodes. Commands still run meanwhile. */
  handOver?(request: ShutdownRequest): Promise<void>;
  /** Called if the shutdown has failed or was aborted, so that the server keeps running. */
  cancelStop?(): void;
  /** Called after writes have stopped and the listening sockets are closed. */
  beforeStop?(): Promise<void>;
  /** Called after the workers have sent their last replies and stopped. */
  afterWorkersStop?(): Promise<void>;
  /** Called after all changes have been written to the journals and the journals are closed. */
  afterStop?(): void;
}

export interface ShutdownDeps extends DataFilesDeps {
  dataFiles: DataFiles;
  supervisor: Supervisor;
  manager: ServiceManager;
  hooks: readonly ShutdownHooks[];
  /** Returns true if a slow script is running. */
  isBusy: () => boolean;
  /** Returns false if journaling was never enabled. */
  hasJournalThread: () => boolean;
  /** Marks the journal as failed if its files were removed or replaced. */
  checkDirectory: () => void;
  /** Called when the files of all shards are complete and synced. */
  removeCommitLog: () => void;
  /** Returns true if startup has ignored a newer RDB file, and no data has changed since. */
  hasIgnoredSnapshot: () => boolean;
  stopListening: () => void;
}

/**
 * Coordinates the termination of the server, on the acceptor. Signals and uncaught errors are handled only after
 * `watchProcess` is called.
 */
export class Shutdown {
  /** True while the shutdown has begun, but still waits for ShutdownHooks.handOver. */
  isHandingOver = false;
  private readonly deps: ShutdownDeps;
  private readonly control: JournalControl;
  /** True if a restart with the same configuration loads the AOF or Raft's files, and not the snapshot. */
  private readonly startsFromJournal: boolean;
  /** The uptime at the last signal. It is reset if that signal's shutdown fails. */
  private signalledMs = Number.NEGATIVE_INFINITY;
  private begun = false;
  private hasFinalSnapshot = false;
  /** The callbacks of all clients that requested the shutdown in progress, or that wait for its outcome. */
  private readonly refusals: ((reply: string) => void)[] = [];
  /** The requests that wait for new files or a script, and can be aborted. As in Redis, one with NOW cannot. */
  private readonly waiting = new Set<ShutdownRequest>();
  /** True after SHUTDOWN FORCE, which ignores errors. */
  private forced = false;
  /** True once the initial load has completed, after which the journal thread can run the final fsync. */
  private served = false;
  /**
   * Under `npm start`, the pid of the parent process, which receives signals instead of this process (bin/skein.js).
   */
  private parent = isDaemon() ? undefined : process.env['SKEIN_PARENT'];

  constructor(deps: ShutdownDeps) {
    this.deps = deps;
    this.control = deps.dataFiles.control;
    this.startsFromJournal = deps.settings.flag('appendonly') || deps.memory.hasDurabilityProvider;
  }

  /** Installs the handlers for signals and uncaught errors. */
  watchProcess(): void {
    this.deps.host.follow({
      onSignal: (name) => this.onSignal(name),
      onAbort: () => this.onAbort(),
      onError: (error) => this.die(outOfMemoryLine('the main thread', error) ?? stackOf(error)),
    });
  }

  /**
   * Detects that the parent shell of `npm start` has exited, and treats that as the SIGTERM that the shell received.
   */
  checkParent(): void {
    if (this.parent === undefined || this.parent === String(process.ppid)) return;
    this.parent = undefined;
    if (!this.begun) this.onSignal('SIGTERM');
  }

  /** Records that the initial load has completed. */
  recordServing(): void {
    this.served = true;
  }

  get hasBegun(): boolean {
    return this.begun;
  }

  /** Resolves if the shutdown in progress fails or is aborted. Otherwise the server exits first. */
  untilCancelled(): Promise<unknown> {
    return new Promise((refuse) => this.refusals.push(refuse));
  }

  private get isLoading(): boolean {
    return (this.deps.access.stateBits() & STATE.loading) !== 0;
  }

  /** True during a DEBUG RELOAD after which a final snapshot is due, because a restart would not load its files. */
  private get isReloadingUnsaved(): boolean {
    return ['reloading', 'syncing'].includes(this.deps.dataFiles.state) && this.reliesOnSnapshot;
  }

  /** True if a final snapshot is due, and a restart would find the newest data nowhere else. */
  private get reliesOnSnapshot(): boolean {
    const { settings, memory } = this.deps;
    const isJournalled = memory.hasDurabilityProvider || (this.startsFromJournal && settings.flag('appendonly'));
    return settings.text('save') !== '' && !isJournalled;
  }

  private onSignal(name: 'SIGTERM' | 'SIGINT'): void {
    const { log, settings, host, dataFiles, isBusy } = this.deps;
    const isFirst = this.signalledMs === Number.NEGATIVE_INFINITY;
    const nowMs = host.clock.uptimeMs();
    if (MAY_DUPLICATE_SIGNAL && nowMs - this.signalledMs < DUPLICATE_SIGNAL_MS) return;
    if (!isFirst && (this.begun || dataFiles.isTurningOn || isBusy() || this.control.state !== 0)) {
      log.line('warning', `Received ${name} again, exiting now without waiting for anything`);
      this.exitNow(1);
    }
    this.signalledMs = nowMs;
    if (this.isLoading && !(isFirst && this.isReloadingUnsaved)) {
      log.line('warning', `Received ${name} during loading, exiting now`);
      host.watch(this.exitWhileLoading());
      return;
    }
    log.line('warning', `Received ${name} scheduling shutdown...`);
    const bits = settings.number(name === 'SIGTERM' ? 'shutdown-on-sigterm' : 'shutdown-on-sigint');
    const has = (word: (typeof SHUTDOWN_WORDS)[number]) => (bits & (1 << SHUTDOWN_WORDS.indexOf(word))) !== 0;
    const save = has('save') ? true : has('nosave') ? false : null;
    const failover = has('failover') && this.canHandOver;
    host.watch(this.request({ save, now: has('now'), force: has('force'), safe: has('safe'), failover }, () => {}));
  }

  private get canHandOver(): boolean {
    return this.deps.hooks.some((hook) => hook.handOver !== undefined);
  }

  /** Returns the error reply if FAILOVER or SAFE prevents the shutdown, otherwise null. FORCE overrides SAFE. */
  private refusalOf({ safe, failover, force }: ShutdownRequest): string | null {
    if (failover && !this.canHandOver) return NO_FAILOVER;
    const [risk] = safe ? this.deps.hooks.flatMap((hook) => hook.stopRisk?.() ?? []) : [];
    if (risk === undefined) return null;
    this.deps.log.line('warning', `${risk} ${force ? 'Exit anyway.' : "Can't exit."}`);
    return force ? null : REFUSED;
  }

  /**
   * Runs a clean shutdown. If it fails, calls `refuse` with an error reply. On success the client receives no reply,
   * and its connection closes.
   */
  async request(request: ShutdownRequest, refuse: (reply: string) => void): Promise<void> {
    const { log, access, supervisor, hooks } = this.deps;
    const refusal = this.refusalOf(request);
    if (refusal !== null) return refuse(refusal);
    if (this.waitsForScript(request)) log.line('warning', WAITS_FOR_SCRIPT);
    else if (!request.force && this.deps.dataFiles.isTurningOn) log.line('warning', WAITS_FOR_AOF);
    while (this.waitsForFiles(request) || this.waitsForScript(request)) {
      if (!request.now) this.waiting.add(request);
      await this.deps.host.pause(FILES_POLL_MS);
      if (!request.now && !this.waiting.delete(request)) return refuse(REFUSED);
    }
    if (this.isLoading) return this.exitWhileLoading();
    if (this.deps.isBusy()) {
      // Exit without waiting: the script may never finish, and its changes are not published.
      log.line('warning', 'A script is busy: exiting now, without waiting for it to finish');
      this.exitNow(0);
    }
    this.forced = this.forced || request.force;
    if (this.begun) {
      this.refusals.push(refuse);
      const isUrgent = request.now || request.force;
      if (isUrgent && !this.interruptDrain('hurried')) supervisor.broadcast({ kind: 'stop', now: true });
      return;
    }
    this.deps.checkDirectory();
    if (this.control.state !== 0 && !request.force) {
      log.line(
        'warning',
        'The AOF cannot be written, so the shutdown is refused. To exit anyway and lose the writes that are not on disk, use SHUTDOWN FORCE or repeat the signal.',
      );
      refuse(REFUSED);
      return;
    }
    this.begun = true;
    Atomics.store(access.process, PROCESS.stopping, 1);
    this.refusals.push(refuse);
    log.line('warning', 'User requested shutdown...');
    if (!request.now) for (const hook of hooks) if ((await hook.drain?.()) === false) return this.resumeServing();
    this.isHandingOver = true;
    if (!request.now || request.failover) for (const hook of hooks) await hook.handOver?.(request);
    this.isHandingOver = false;
    this.deps.manager.send('STOPPING=1\n');
    await underAllLatchesSoon(access, () => access.setState(STATE.shuttingDown, true));
    await this.deps.snapshots.stop();
    if (!(await this.saveFinalSnapshot(request))) return this.resumeServing();
    this.deps.stopListening();
    for (const hook of hooks) await hook.beforeStop?.();
    await this.quiesce();
    supervisor.broadcast({ kind: 'stop', now: request.now || this.forced });
    await supervisor.allStopped();
    for (const hook of hooks) await hook.afterWorkersStop?.();
    await this.finish();
  }

  /**
   * True while an operation on the files must end first. An AOF that is being turned on may be the only copy of
   * acknowledged writes. During a slow script, `waitsForScript` decides instead.
   */
  private waitsForFiles({ save, force }: ShutdownRequest): boolean {
    const { dataFiles, isBusy } = this.deps;
    return (save !== false && this.isReloadingUnsaved) || (!force && dataFiles.isTurningOn && !isBusy());
  }

  /** True while a slow script prevents a snapshot or a new AOF that the request must not go without. */
  private waitsForScript({ save, force }: ShutdownRequest): boolean {
    const { dataFiles, isBusy } = this.deps;
    return isBusy() && !force && (save ?? (this.reliesOnSnapshot || dataFiles.isTurningOn));
  }

  /**
   * Runs SHUTDOWN ABORT. Returns false if no shutdown is waiting for replicas, new files or a script. The later steps
   * of a shutdown cannot be aborted.
   */
  abort(): boolean {
    const isAborted = this.interruptDrain('aborted') || this.waiting.size > 0;
    if (this.waiting.size > 0) this.signalledMs = Number.NEGATIVE_INFINITY;
    this.waiting.clear();
    if (isAborted) this.deps.log.line('notice', 'Shutdown manually aborted.');
    return isAborted;
  }

  private interruptDrain(how: 'hurried' | 'aborted'): boolean {
    return this.deps.hooks.some((hook) => hook.interruptDrain?.(how) === true);
  }

  /** Returns to serving after the shutdown has failed or was aborted. */
  private resumeServing(): void {
    this.begun = this.forced = false;
    Atomics.store(this.deps.access.process, PROCESS.stopping, 0);
    this.signalledMs = Number.NEGATIVE_INFINITY;
    for (const hook of this.deps.hooks) hook.cancelStop?.();
    for (const refuse of this.refusals.splice(0)) refuse(REFUSED);
  }

  /**
   * Waits until every worker has sent the replies for blocked clients of other workers. Only then may any worker
   * stop.
   */
  private async quiesce(): Promise<void> {
    const { supervisor } = this.deps;
    const quiet = supervisor.nextOfAll('quiet');
    supervisor.broadcast({ kind: 'quiesce' });
    await quiet;
  }

  /**
   * Saves the final snapshot if one was requested, or by default if there are save points and Raft is off.
   * A start that has only shown that the RDB file is ignored leaves that file, which may be the only copy of its data.
   * Returns false if the save failed and the shutdown must be cancelled.
   */
  private async saveFinalSnapshot(request: ShutdownRequest): Promise<boolean> {
    const { settings, access, memory, log, snapshots, hasIgnoredSnapshot } = this.deps;
    const isDue = settings.text('save') !== '' && !memory.hasDurabilityProvider && !hasIgnoredSnapshot();
    if (!(request.save ?? isDue)) return true;
    log.line('notice', 'Saving the final RDB snapshot before exiting.');
    this.deps.manager.send('STATUS=Saving the final RDB snapshot\n');
    const errorText = await snapshots.save(() => {}, false);
    this.hasFinalSnapshot = errorText === null;
    if (errorText === null || this.forced) return true;
    // Accept writes again before logging that the shutdown has failed.
    await underAllLatchesSoon(access, () => access.setState(STATE.shuttingDown, false));
    access.wakeWorkers();
    log.line('warning', "Error trying to save the DB, can't exit.");
    this.deps.manager.send("STATUS=Error trying to save the DB, can't exit.\n");
    return false;
  }

  /** Syncs the journals and exits. All workers must have stopped. */
  private async finish(): Promise<never> {
    this.deps.checkDirectory();
    const outcome = this.stopJournal(JOURNAL_STOP_MS);
    while (outcome() === 'pending') await this.deps.host.pause(1);
    const clean = outcome() === 'synced';
    if (clean) this.deps.removeCommitLog();
    if (clean && this.hasFinalSnapshot) this.recordSameData();
    if (clean) for (const hook of this.deps.hooks) hook.afterStop?.();
    this.deps.log.line('warning', clean ? 'Skein is now ready to exit, bye bye...' : INCOMPLETE);
    this.removeFiles();
    // Release the directory locks only after a clean stop. Otherwise threads may still write, so the locks must last
    // until the process exits.
    if (clean) claimsOf(this.deps.host).releaseAll();
    if (clean || this.forced) this.deps.host.exit(0, '');
    this.deps.host.exit(1, INCOMPLETE);
  }

  /** Records that the final snapshot has the data of the AOF, so that a start or a tool may take either. */
  private recordSameData(): void {
    const { settings, host, memory, log, dataFiles } = this.deps;
    if (memory.hasDurabilityProvider || !dataFiles.isOn) return;
    const { location } = dataFiles;
    try {
      if (dataFiles.isClaimed)
        recordFinalSnapshot(host.files, location.directory, resolve(location.parent, settings.path('dbfilename')));
    } catch (error) {
      if (!isSystemError(error)) throw error;
      log.line('warning', `Cannot record that the RDB file and the AOF have the same data: ${error.message}`);
    }
  }

  /**
   * Instructs the journal thread to write, sync and seal all files. Returns a function that the caller polls for the
   * outcome, because only a clean shutdown can wait asynchronously.
   */
  private stopJournal(timeoutMs: number): () => 'pending' | 'synced' | 'failed' | 'timed out' {
    const { control } = this;
    const { host, hasJournalThread, supervisor } = this.deps;
    const isRunning = !control.stopped() && hasJournalThread();
    supervisor.expectJournalEnd();
    if (isRunning) control.stop();
    const endMs = host.clock.uptimeMs() + timeoutMs;
    return () => {
      if (isRunning && !control.stopped()) return host.clock.uptimeMs() < endMs ? 'pending' : 'timed out';
      return control.state === 0 ? 'synced' : 'failed';
    };
  }

  /**
   * Synchronously closes the listening sockets and stops the journal of an embedded server whose host program is
   * exiting. Returns false if another thread may still write to the data set.
   */
  stopAtExit(): boolean {
    if (this.isLoading || this.deps.dataFiles.state !== 'idle') return false;
    this.deps.stopListening();
    const outcome = this.stopJournal(JOURNAL_STOP_AT_EXIT_MS);
    while (outcome() === 'pending') this.control.nap();
    const last = outcome();
    if (last !== 'synced') this.reportAtExit(last === 'failed' ? this.control.diskErrorText() : 'the fsync timed out');
    return last !== 'timed out';
  }

  /**
   * Reports an incomplete AOF directly to the file descriptor of standard error. The host program's event loop does not
   * run again, so it would receive no rejection, no warning, and no log line or output of another thread.
   */
  private reportAtExit(cause: string): void {
    try {
      writeSync(2, `Skein: ${INCOMPLETE} (${this.deps.settings.path('dir')}): ${cause}\n`);
    } catch {
      // Standard error is closed or full, and no other channel remains.
    }
  }

  /**
   * Exits while data is loading. During the initial load there is nothing to write. During DEBUG RELOAD all changes
   * have been written, but may still need an fsync.
   */
  private async exitWhileLoading(): Promise<void> {
    if (this.begun) return;
    this.begun = true;
    if (this.served) await this.finish();
    this.removeFiles();
    this.deps.host.exit(0, '');
  }

  private exitNow(code: number): never {
    // Stop listening first, so that clients whose connections close cannot reconnect.
    this.deps.stopListening();
    writeOutJournals(this.deps.host, this.deps.memory);
    this.removeFiles();
    this.deps.host.exit(code, code === 0 ? '' : 'The server was terminated by a second signal');
  }

  private removeFiles(): void {
    const { settings } = this.deps;
    const snapshot = `${settings.path('dir')}/${temporaryName(settings, this.deps.host.machine.pid)}`;
    for (const path of [settings.path('pidfile'), settings.path('unixsocket'), snapshot]) {
      try {
        if (path !== '') this.deps.host.files.remove(path);
      } catch {
        // Ignore failures; the path may be a directory, for instance.
      }
    }
  }

  /**
   * Terminates the process if a command has left a shard partially modified (rule "half a change ends the process").
   */
  checkShards(): void {
    const shard = this.poisoned();
    if (shard >= 0) this.die(`shard ${shard} was left partially modified`);
  }

  private poisoned(): number {
    return this.deps.access.headers.findIndex((header) => Atomics.load(header.i32, SHARD.poisoned) !== 0);
  }

  /**
   * Logs a crash report, writes the published journal records, and exits with code 1. Called after a thread has died or
   * a bug was detected. A lack of memory is no bug, so a `text` from `outOfMemoryLine` is logged without a report.
   */
  die(text: string): never {
    const shown = text.startsWith(OUT_OF_MEMORY) ? this.reportOutOfMemory(text) : this.reportBug(text);
    writeOutJournals(this.deps.host, this.deps.memory);
    this.deps.host.exit(1, shown);
  }

  private reportOutOfMemory(line: string): string {
    const { log, settings, host } = this.deps;
    log.line('warning', line);
    if (settings.path('logfile') !== '') host.printError(line);
    return line;
  }

  private reportBug(text: string): string {
    const shard = this.poisoned();
    const shown = `SKEIN BUG: ${shard < 0 ? '' : `(shard ${shard} was left partially modified) `}${this.deps.log.shown(text)}`;
    this.report(shown);
    this.deps.host.printError(`=== ${shown}`);
    return shown;
  }

  private report(error: string): void {
    const { log, settings, access, host } = this.deps;
    const isWanted = settings.flag('crash-log-enabled');
    log.line(
      'warning',
      isWanted ? crashReport(error, access, host.clock.monotonicMs()) : `=== ${error.split('\n', 1)[0]}`,
    );
  }

  /**
   * Handles SIGABRT: logs a crash report and writes the journals. The process then aborts, so that the OS can write a
   * core dump.
   */
  private onAbort(): void {
    this.report(stackOf(new Error('Skein crashed by signal: SIGABRT')));
    writeOutJournals(this.deps.host, this.deps.memory);
  }
}
