/**
 * The operations of client commands that reach beyond their worker thread: requests to the acceptor, CONFIG, logging,
 * and process termination.
 */

import { resolve } from 'node:path';
import { Counters } from '../../../native-free-shm/sync/counters.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import type { Users } from '../../engine/acl/users.ts';
import type { AcceptorRequest } from '../../engine/api/session/acceptor-requests.ts';
import type { ServerControl } from '../../engine/api/session/server-control.ts';
import type { Session } from '../../engine/api/session/session.ts';
import { ClientRecords } from '../../engine/stats/client-records.ts';
import { Log, type LogLevel } from '../../engine/stats/log.ts';
import { SAVE } from '../../engine/stats/save-state.ts';
import { COUNTER_NAMES } from '../../engine/stats/server-counters.ts';
import { shownText } from '../../engine/stats/user-data.ts';
import type { Host } from '../../env/host.ts';
import { outOfMemoryLine, stackOf } from '../../env/thrown.ts';
import { DiskWaits } from '../../storage/journal/disk-waits.ts';
import { JournalControl } from '../../storage/journal/journal-control.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { PROCESS, STATE } from '../../storage/shard/shared-memory.ts';
import { TlsStore } from '../net/tls/tls-store.ts';
import { askForClaim, type Purpose } from '../persistence/directory-claim.ts';
import { saveAfterFlush } from '../persistence/flush-save.ts';
import { crashReport } from '../threads/crash-report.ts';
import { logSink } from '../threads/log-sink.ts';
import { RunningScripts } from '../threads/running-scripts.ts';
import type { AcceptorLink, FromWorker, ThreadStart } from '../threads/thread-messages.ts';
import { loadAclFile, saveAclFile, usersAsSetting } from '../threads/user-settings.ts';
import { rewriteConfigFile } from './config-file.ts';
import { applySettings } from './settings-effects.ts';
import { StuckThreads } from './stuck-threads.ts';
import type { WorkerPart } from './worker-part.ts';

/** Implements ServerControl for one worker, and sends the worker's messages to the acceptor. */
export class WorkerControl implements ServerControl {
  private readonly host: Host;
  private readonly start: ThreadStart;
  private readonly port: AcceptorLink;
  private readonly access: ShardAccess;
  private readonly settings: SettingsStore;
  readonly stuckThreads: StuckThreads;
  private readonly users: Users;
  private readonly featureParts: readonly WorkerPart[];
  /** The callbacks for the acceptor's replies, by session id. Those of `askAfterExec` have the negated id. */
  private readonly onReplies = new Map<number, (reply: string) => void>();

  constructor(
    host: Host,
    start: ThreadStart,
    port: AcceptorLink,
    access: ShardAccess,
    settings: SettingsStore,
    users: Users,
    featureParts: readonly WorkerPart[],
  ) {
    this.host = host;
    this.start = start;
    this.port = port;
    this.access = access;
    this.settings = settings;
    this.stuckThreads = new StuckThreads(access, settings);
    this.users = users;
    this.featureParts = featureParts;
  }

  /** Sends a message to the acceptor. `handles` are the handles of the sockets in the message. */
  send(message: FromWorker, handles: object[] = []): void {
    this.port.postMessage(message, handles as ArrayBuffer[]);
  }

  logAt(level: LogLevel, text: string): void {
    this.send({ kind: 'log', level, text });
  }

  log(text: string): void {
    this.logAt('notice', text);
  }

  ask(session: Session, request: AcceptorRequest, onError?: () => void): void {
    this.awaitAnswer(session, request.kind);
    if (onError !== undefined) this.onReplies.set(session.id, (reply) => void (reply.startsWith('-') && onError()));
    this.send({ ...request, worker: this.start.worker, session: session.id });
  }

  askAfterExec(sessionId: number, request: AcceptorRequest, onReply: (reply: string) => void): void {
    this.onReplies.set(-sessionId, onReply);
    this.send({ ...request, worker: this.start.worker, session: -sessionId });
  }

  /** Parks a session until the acceptor has answered a request of this kind, which the caller sends. */
  awaitAnswer(session: Session, kind: AcceptorRequest['kind']): void {
    // Reject a call from a script, which cannot be parked to wait for the reply.
    if (session.isExecuting && session.multi === null) throw new Error(`${kind} needs the command flag noscript`);
    session.park();
  }

  /** Called when the acceptor has replied to a request. The session may have closed by then. */
  answered(session: number, reply: string): void {
    const onReply = this.onReplies.get(session);
    this.onReplies.delete(session);
    onReply?.(reply);
  }

  /**
   * Asks the acceptor to claim (lock) the file `name` in `parent`, and blocks until it responds. Returns null on
   * success, or an error message.
   */
  claim(purpose: Purpose, parent: string, name: string): string | null {
    return askForClaim(this.host, (request) => this.send(request), purpose, parent, name);
  }

  isStuck(): boolean {
    return this.stuckThreads.longestStuck() !== 0;
  }

  setActiveExpire(on: boolean): void {
    Atomics.store(this.access.process, PROCESS.expiryPaused, on ? 0 : 1);
  }

  skipChecksums(on: boolean): void {
    Atomics.store(this.access.process, PROCESS.checksumsSkipped, on ? 1 : 0);
  }

  sleepSync(ms: number): void {
    this.host.sleep(ms);
  }

  directory(base: string, path: string): string | null {
    return this.host.files.realDirectory(resolve(base, path));
  }

  afterFlushAll(): void {
    const { host, start, settings, access } = this;
    // With Raft a restart does not read the RDB file, and the flush is not committed yet.
    if (start.journal.hasDurabilityProvider || (access.stateBits() & STATE.loading) !== 0) return;
    const saves = new Float64Array(start.saves);
    const errorText = saveAfterFlush({
      host,
      files: new DiskWaits(start.journal, host.realClock).measuredFiles('admin', host.files),
      settings,
      access,
      saves,
      changes: () => new Counters(start.counters, COUNTER_NAMES, start.shared.maxWorkers + 1).sum('changes'),
      libraries: () => new RunningScripts(start.scripts).libraryCodes(),
    });
    if (errorText === null) return;
    this.logAt('warning', `FLUSHALL cannot replace the RDB file at once, starting a background save: ${errorText}`);
    saves[SAVE.owedByFlush] = 1;
  }

  rewriteConfig(): string | null {
    const user = usersAsSetting(this.settings, this.users);
    const values = { ...this.settings.all(), user };
    for (const { rewrittenSettings } of this.featureParts) Object.assign(values, rewrittenSettings);
    const forced = this.featureParts.flatMap(({ alwaysRewritten }) => alwaysRewritten ?? []);
    return new DiskWaits(this.start.journal, this.host.realClock).measure('admin', () =>
      rewriteConfigFile(this.host.files, this.start.identity.configFile, values, forced),
    );
  }

  loadUsers(): string | null {
    return loadAclFile(this.host.files, this.settings, this.users);
  }

  saveUsers(): string | null {
    return new DiskWaits(this.start.journal, this.host.realClock).measure('admin', () =>
      saveAclFile(this.host.files, this.settings, this.users),
    );
  }

  settingsChanged(names: readonly string[]): string | null {
    const { host, start, settings, access, users } = this;
    return applySettings(names, {
      host,
      users,
      settings,
      access,
      journal: new JournalControl(start.journal),
      maxWorkers: start.shared.maxWorkers,
      saves: new Float64Array(start.saves),
      clients: () => new ClientRecords(start.clients, -1).count(),
      featureParts: this.featureParts,
      tls: new TlsStore(start.tls),
      log: (text) => this.logAt('warning', text),
      claimSnapshot: (parent, name) => this.claim('snapshot', parent, name),
    });
  }

  crash(kind: 'segfault' | 'panic' | 'restart' | 'oom'): void {
    const error = new Error(`DEBUG ${kind.toUpperCase()}`);
    if (kind !== 'segfault') this.die(error);
    this.report(stackOf(new Error(`crashed by signal: SIGSEGV, for ${error.message}`)));
    this.host.kill('SIGSEGV');
  }

  private report(text: string): void {
    if (!this.settings.flag('crash-log-enabled')) return;
    const { host, start, access } = this;
    const { wallMs } = host.clock;
    const log = new Log(host.machine.pid, wallMs, logSink(this.settings.path('logfile'), host), this.settings);
    log.line('warning', crashReport(`worker ${start.worker}: ${text}`, access, host.clock.monotonicMs()));
  }

  /**
   * Terminates the whole server, because it cannot continue without one of its threads
   * (rule "half a change ends the process"). Logs a crash report, unless the cause is a lack of memory.
   */
  die(error: unknown): never {
    const line = outOfMemoryLine(`worker ${this.start.worker}`, error);
    if (line !== null) {
      // This message reaches the acceptor before the thread's exit event.
      this.send({ kind: 'out-of-memory', line });
      this.host.exit(1, line);
    }
    const text = shownText(this.settings, stackOf(error));
    this.report(text);
    this.host.printError(`worker ${this.start.worker} failed, terminating the process: ${text}`);
    this.host.exit(1, text);
  }
}
