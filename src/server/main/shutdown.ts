/**
 * How the process ends.
 *
 *   clean      SHUTDOWN or a signal: features drain and hand over (ShutdownHooks) ─► writes refused ─► snapshot, if wanted ─► no new connections ─► workers send
 *              pending replies to other workers, then to their own clients ─► journals sealed ─► exit 0
 *   at once    while the data is loaded ─► exit 0, the files stay unchanged       while a slow script runs ─► exit 0, its changes are lost
 *              a second signal ─► published records written ─► exit 1
 *   crash      a thread died, or a bug ─► crash report, published records written ─► exit 1
 *
 * Invariant 1: records that are published to a journal are written before every end, as far as the disk takes them.
 * Invariant 2: the acceptor's event loop runs during a shutdown, so signals and deaths of threads are noticed.
 */

import { rmSync } from 'node:fs';
import { SHUTDOWN_WORDS } from '../../config/settings-process.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import type { ShutdownRequest } from '../../engine/api/session/acceptor-requests.ts';
import type { Log } from '../../engine/stats/log.ts';
import type { Host } from '../../env/host.ts';
import { pause } from '../../env/pauses.ts';
import { stackOf } from '../../env/thrown.ts';
import { JournalControl } from '../../storage/journal/journal-control.ts';
import { type JournalMemory, POLICY } from '../../storage/journal/journal-memory.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { PROCESS, SHARD, STATE } from '../../storage/shard/shared-memory.ts';
import { workUnderWay } from '../persistence/data-set-lock.ts';
import { claimsOf } from '../persistence/directory-claim.ts';
import { writeOutJournals } from '../persistence/journal-write-out.ts';
import { temporaryName } from '../persistence/snapshots.ts';
import { underAllLatchesSoon } from '../threads/all-latches.ts';
import { crashReport } from '../threads/crash-report.ts';
import type { Supervisor } from '../threads/supervisor.ts';
import { isDaemon } from './daemon.ts';
import type { ServiceManager } from './service-manager.ts';

const REFUSED = '-ERR Errors trying to SHUTDOWN. Check logs.\r\n';
const JOURNAL_STOP_MS = 60_000;
/** A program that exits waits this long for the last sync of its embedded server. */
const JOURNAL_STOP_AT_EXIT_MS = 2000;
/**
 * The terminal sends Ctrl-C to the server and to `npm start`, which passes it on: a second signal so soon after the
 * first is ignored.
 */
const HAS_ECHO = process.env['npm_lifecycle_event'] === 'start';
const ECHO_MS = 1000;

/** The steps of a feature in a clean shutdown, in their order. SHUTDOWN NOW skips the first two. */
export interface ShutdownHooks {
  /** Waits until other nodes have what they need. Resolves with false if the wait was aborted. */
  drain?(): Promise<boolean>;
  /** Ends `drain` early. Returns false if it is not running. */
  interruptDrain?(how: 'hurried' | 'aborted'): boolean;
  /** Gives this node's duties to others. Commands still run meanwhile. */
  handOver?(): Promise<void>;
  /** Called if the shutdown has failed or was aborted, and the server goes on. */
  cancelStop?(): void;
  /** Called when no command changes data any more, and the ports are closed. */
  beforeStop?(): Promise<void>;
  /** Called when the journals have all changes, and are closed. */
  afterStop?(): void;
}

export interface ShutdownDeps {
  host: Host;
  log: Log;
  settings: SettingsStore;
  access: ShardAccess;
  journal: JournalMemory;
  supervisor: Supervisor;
  manager: ServiceManager;
  hooks: readonly ShutdownHooks[];
  /** Returns true if a slow script is running. */
  isBusy: () => boolean;
  /** Starts the journal thread if the journal has just been turned on. Returns false if there never was a journal. */
  hasJournalThread: () => boolean;
  /** Makes the journal fail if its files were removed or replaced. */
  checkDirectory: () => void;
  /** Called when the files of all shards are complete and synced. */
  removeCommitLog: () => void;
  /** Takes a snapshot. Returns null, or why it failed. */
  save: () => Promise<string | null>;
  stopSaving: () => Promise<void>;
  stopListening: () => void;
}

/** Runs on the acceptor. It handles signals and uncaught errors only after `watchProcess`. */
export class Shutdown {
  /** True while the shutdown has begun, but still waits for ShutdownHooks.handOver. */
  isHandingOver = false;
  private readonly deps: ShutdownDeps;
  private readonly control: JournalControl;
  /** The uptime at the last signal. It is reset if that signal's shutdown fails. */
  private signalledMs = Number.NEGATIVE_INFINITY;
  private begun = false;
  /** The `refuse` callbacks of all clients that have requested the running shutdown. */
  private readonly refusals: ((reply: string) => void)[] = [];
  /** True after SHUTDOWN FORCE, which ignores errors. */
  private forced = false;
  /** True once the server has served, so that the journal thread can run the last sync. */
  private served = false;
  /** Under `npm start`, the id of the process that gets the signals in place of this one (bin/skein.js). */
  private parent = isDaemon() ? undefined : process.env['SKEIN_PARENT'];

  constructor(deps: ShutdownDeps) {
    this.deps = deps;
    this.control = new JournalControl(deps.journal);
  }

  /** Handles signals and uncaught errors. */
  watchProcess(): void {
    this.deps.host.follow({
      onSignal: (name) => this.onSignal(name),
      onAbort: () => this.onAbort(),
      onError: (error) => this.die(stackOf(error)),
    });
  }

  /** Takes the end of the shell of `npm start` for the SIGTERM that has caused it. */
  checkParent(): void {
    if (this.parent === undefined || this.parent === String(process.ppid)) return;
    this.parent = undefined;
    if (!this.begun) this.onSignal('SIGTERM');
  }

  /** Notes that the data is loaded. */
  recordServing(): void {
    this.served = true;
  }

  get hasBegun(): boolean {
    return this.begun;
  }

  private get isLoading(): boolean {
    return (this.deps.access.stateBits() & STATE.loading) !== 0;
  }

  private onSignal(name: 'SIGTERM' | 'SIGINT'): void {
    const { log, settings, host } = this.deps;
    const isFirst = this.signalledMs === Number.NEGATIVE_INFINITY;
    const nowMs = host.clock.uptimeMs();
    if (HAS_ECHO && nowMs - this.signalledMs < ECHO_MS) return;
    if (!isFirst && (this.begun || this.control.state !== 0)) {
      log.line('warning', `Received ${name} again, exiting now without waiting for anything`);
      this.leave(1);
    }
    this.signalledMs = nowMs;
    if (this.isLoading) {
      log.line('warning', `Received ${name} during loading, exiting now`);
      host.watch(this.leaveWhileLoading());
      return;
    }
    log.line('warning', `Received ${name} scheduling shutdown...`);
    const bits = settings.number(name === 'SIGTERM' ? 'shutdown-on-sigterm' : 'shutdown-on-sigint');
    const has = (word: (typeof SHUTDOWN_WORDS)[number]) => (bits & (1 << SHUTDOWN_WORDS.indexOf(word))) !== 0;
    const save = has('save') ? true : has('nosave') ? false : null;
    host.watch(this.request({ save, now: has('now'), force: has('force') }, () => {}));
  }

  /**
   * Runs a clean shutdown. `refuse` gets an error reply if that is not possible; otherwise the client sees its
   * connection close.
   */
  async request(request: ShutdownRequest, refuse: (reply: string) => void): Promise<void> {
    const { log, access, supervisor, hooks } = this.deps;
    if (this.isLoading) return this.leaveWhileLoading();
    if (this.deps.isBusy()) {
      // The script may never end, and its changes are not published. Clients get here only with SHUTDOWN NOSAVE.
      log.line('warning', 'A script is busy: exiting now, without waiting for its end');
      this.leave(0);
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
        'The journal cannot be written; shutdown is refused. Use SHUTDOWN FORCE, or repeat the signal, to lose what is not on disk.',
      );
      refuse(REFUSED);
      return;
    }
    this.begun = true;
    Atomics.store(access.process, PROCESS.stopping, 1);
    this.refusals.push(refuse);
    log.line('warning', 'User requested shutdown...');
    if (!request.now) for (const hook of hooks) if ((await hook.drain?.()) === false) return this.goOn();
    this.isHandingOver = true;
    if (!request.now) for (const hook of hooks) await hook.handOver?.();
    this.isHandingOver = false;
    this.deps.manager.send('STOPPING=1\n');
    await underAllLatchesSoon(access, () => access.setState(STATE.shuttingDown, true));
    await this.deps.stopSaving();
    if (!(await this.saved(request))) return this.goOn();
    this.deps.stopListening();
    for (const hook of hooks) await hook.beforeStop?.();
    await this.quiesce();
    supervisor.broadcast({ kind: 'stop', now: request.now || this.forced });
    await supervisor.allStopped();
    await this.finish();
  }

  /** Runs SHUTDOWN ABORT. Returns false if no shutdown is waiting for replicas. Its later steps cannot be aborted. */
  abort(): boolean {
    const isAborted = this.interruptDrain('aborted');
    if (isAborted) this.deps.log.line('notice', 'Shutdown manually aborted.');
    return isAborted;
  }

  private interruptDrain(how: 'hurried' | 'aborted'): boolean {
    return this.deps.hooks.some((hook) => hook.interruptDrain?.(how) === true);
  }

  /** Returns to serving after the shutdown has failed or was aborted. */
  private goOn(): void {
    this.begun = this.forced = false;
    Atomics.store(this.deps.access.process, PROCESS.stopping, 0);
    this.signalledMs = Number.NEGATIVE_INFINITY;
    for (const hook of this.deps.hooks) hook.cancelStop?.();
    for (const refuse of this.refusals.splice(0)) refuse(REFUSED);
  }

  /**
   * Waits until every worker has sent the replies for blocked clients of other workers. Only then may a worker stop.
   */
  private async quiesce(): Promise<void> {
    const { supervisor } = this.deps;
    const quiet = supervisor.nextOfAll('quiet');
    supervisor.broadcast({ kind: 'quiesce' });
    await quiet;
  }

  /**
   * Takes the final snapshot if it was asked for, or if there are save points and no journal. Returns false if it
   * failed and the server must go on.
   */
  private async saved(request: ShutdownRequest): Promise<boolean> {
    const { settings, access, log, save } = this.deps;
    const wanted = request.save ?? (settings.text('save') !== '' && this.control.policy(0) === POLICY.none);
    if (!wanted) return true;
    log.line('notice', 'Saving the final RDB snapshot before exiting.');
    this.deps.manager.send('STATUS=Saving the final RDB snapshot\n');
    const errorText = await save();
    if (errorText === null || this.forced) return true;
    // Writes are accepted again before the log says that the server stays.
    await underAllLatchesSoon(access, () => access.setState(STATE.shuttingDown, false));
    log.line('warning', "Error trying to save the DB, can't exit.");
    this.deps.manager.send("STATUS=Error trying to save the DB, can't exit.\n");
    return false;
  }

  /** Syncs the journals and exits. All workers must have stopped. */
  private async finish(): Promise<never> {
    this.deps.checkDirectory();
    const clean = await this.stopJournal();
    if (clean) this.deps.removeCommitLog();
    if (clean) for (const hook of this.deps.hooks) hook.afterStop?.();
    this.deps.log.line(
      'warning',
      clean ? 'Skein is now ready to exit, bye bye...' : 'The journal could not be written to its end',
    );
    this.removeFiles();
    // After any other end threads may still write, so the locks last as long as the process.
    if (clean) claimsOf(this.deps.host).releaseAll();
    if (clean || this.forced) this.deps.host.exit(0, '');
    this.deps.host.exit(1, 'The journal could not be written to its end');
  }

  /** Has the journal thread write, sync and seal all files. Returns false if it could not. */
  private async stopJournal(): Promise<boolean> {
    const { control } = this;
    const { host, hasJournalThread, supervisor } = this.deps;
    if (!hasJournalThread()) return control.state === 0;
    supervisor.expectJournalEnd();
    control.stop();
    const endMs = host.clock.uptimeMs() + JOURNAL_STOP_MS;
    while (!control.stopped() && host.clock.uptimeMs() < endMs) await pause(1);
    return control.stopped() && control.state === 0;
  }

  /**
   * Closes the ports and stops the journal of an embedded server whose program exits, without the event loop.
   * Returns false if another thread may still write to the data set.
   */
  stopAtExit(): boolean {
    const { control } = this;
    const { host, access, hasJournalThread } = this.deps;
    if (this.isLoading || workUnderWay(access.process) !== 0) return false;
    this.deps.stopListening();
    if (control.stopped() || !hasJournalThread()) return true;
    control.stop();
    const endMs = host.clock.uptimeMs() + JOURNAL_STOP_AT_EXIT_MS;
    while (!control.stopped() && host.clock.uptimeMs() < endMs) control.nap();
    return control.stopped();
  }

  /**
   * Exits during a load. At the start there is nothing to write. Before DEBUG RELOAD everything was written, but
   * perhaps not synced.
   */
  private async leaveWhileLoading(): Promise<void> {
    if (this.begun) return;
    this.begun = true;
    if (this.served) await this.finish();
    this.removeFiles();
    this.deps.host.exit(0, '');
  }

  private leave(code: number): never {
    // This comes first, so that clients that see their connection close cannot connect again.
    this.deps.stopListening();
    writeOutJournals(this.deps.journal);
    this.removeFiles();
    this.deps.host.exit(code, code === 0 ? '' : 'The server was ended by a second signal');
  }

  private removeFiles(): void {
    const { settings } = this.deps;
    const snapshot = `${settings.path('dir')}/${temporaryName(settings)}`;
    for (const path of [settings.path('pidfile'), settings.path('unixsocket'), snapshot]) {
      try {
        if (path !== '') rmSync(path, { force: true });
      } catch {
        // The path may be a directory, for instance.
      }
    }
  }

  /** Ends the process if a command has left a shard half changed (rule "half a change ends the process"). */
  checkShards(): void {
    const shard = this.poisoned();
    if (shard >= 0) this.die(`shard ${shard} was left half changed`);
  }

  private poisoned(): number {
    return this.deps.access.headers.findIndex((header) => Atomics.load(header.i32, SHARD.poisoned) !== 0);
  }

  /** Ends the process after a thread died or a bug was found. */
  die(text: string): never {
    const shard = this.poisoned();
    const shown = `SKEIN BUG: ${shard < 0 ? '' : `(shard ${shard} was left half changed) `}${this.deps.log.shown(text)}`;
    this.report(shown);
    this.deps.host.complain(`=== ${shown}`);
    writeOutJournals(this.deps.journal);
    this.deps.host.exit(1, shown);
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
   * Handles SIGABRT: reports and writes the journals. The process then aborts, so that the system can write a core
   * dump.
   */
  private onAbort(): void {
    this.report(stackOf(new Error('Skein crashed by signal: SIGABRT')));
    writeOutJournals(this.deps.journal);
  }
}
