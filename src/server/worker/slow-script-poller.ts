/**
 * Handles scripts that run longer than busy-reply-threshold, during which the clients of all workers receive BUSY
 * errors (rule "stuck workers").
 *
 * While this thread runs such a script, its event loop is blocked. The script engine regularly calls `poll`, which does
 * the event loop's work:
 *
 *   script ──► every thousand instructions ──► ScriptHost.runsOn ──► poll ──► new connections, client input, SCRIPT KILL
 *
 * Invariant 1: commands that are served here acquire no latch and change no data. All other commands wait until the
 *              script ends.
 * Invariant 2: input that was read here but not served is the first input that the event loop serves afterwards.
 */
import type { Scripts } from '../../engine/dispatch/atomic/scripts.ts';
import { RUNS, type ScriptStore } from '../../engine/scripting/script-store.ts';
import type { Host } from '../../env/host.ts';
import { Args } from '../../resp/args.ts';
import { STATE } from '../../storage/shard/shared-memory.ts';
import type { Outbox } from '../net/outbox.ts';
import type { Transport } from '../net/transport.ts';
import type { ToWorker } from '../threads/thread-messages.ts';
import type { WorkerClients } from './worker-clients.ts';

/** The polling interval, and so the usual maximum time that a client waits for its BUSY error. */
const POLL_EVERY_MS = 10;
/** Between polls, the script runs for at least this many times the duration of the last poll. */
const SHARE_OF_SCRIPT = 10;
const BUFFER_BYTES = 64 * 1024;
/**
 * The messages that are handled during a slow script: new connections, and the messages needed to start another worker
 * that could receive SCRIPT KILL.
 */
const URGENT: ReadonlySet<ToWorker['kind']> = new Set(['client', 'client-arrives', 'add-rings', 'check-ring']);

export interface SlowScriptPollerDeps {
  host: Host;
  store: ScriptStore;
  scripts: Scripts;
  clients: WorkerClients;
  outbox: Pick<Outbox, 'sendInScript'>;
  transport: Pick<Transport, 'flush'>;
  /**
   * Returns the next message from the acceptor synchronously, bypassing the event loop, or undefined if there is none.
   */
  takeMessage: () => ToWorker | undefined;
  thread: number;
  log: (text: string) => void;
  onMessage: (message: ToWorker) => void;
}

/** Serves a worker's clients during a slow script. The constructor installs `poll` as `scripts.whileRunning`. */
export class SlowScriptPoller {
  /** The setting busy-reply-threshold. */
  busyAfterMs = Number.POSITIVE_INFINITY;
  private readonly deps: SlowScriptPollerDeps;
  /** The STATE busy bits for a slow script on this thread, and for one on another thread. */
  private ownBits = 0;
  private otherBits = 0;
  private buffer: Buffer | null = null;
  private readonly args = new Args();
  private readonly later: ToWorker[] = [];
  private nextPollMs = 0;
  /** The number of the last script run that was logged. */
  private loggedRun = -1;

  constructor(deps: SlowScriptPollerDeps) {
    this.deps = deps;
    deps.scripts.whileRunning = () => this.poll();
  }

  /** STATE.scriptBusy or STATE.functionBusy while commands must answer BUSY, otherwise 0. */
  get bits(): number {
    return this.ownBits | this.otherBits;
  }

  /** True while `poll` does the work of the event loop, in the middle of a script. */
  get isPolling(): boolean {
    return this.ownBits !== 0;
  }

  /** Checks for slow scripts on other threads. Called before each client quantum. */
  beforeQuantum(): void {
    if (this.otherBits !== 0 || this.deps.store.isAnySlow) this.checkOthers();
  }

  checkOthers(): void {
    const slow = this.deps.store.slowThread(this.busyAfterMs, this.deps.host.clock.uptimeMs());
    this.otherBits = slow === 0 ? 0 : this.busyBit(slow);
  }

  private busyBit(thread: number): number {
    return this.deps.store.runs(thread) === RUNS.function ? STATE.functionBusy : STATE.scriptBusy;
  }

  /** Serves clients if the script has become slow and a poll is due. Called by the running script. */
  private poll(): void {
    const { store, thread, clients, outbox } = this.deps;
    const now = this.deps.host.clock.uptimeMs();
    if (now < this.nextPollMs || store.runsForMs(thread, now) < this.busyAfterMs) return;
    this.report(now);
    this.ownBits = this.busyBit(thread);
    this.takeMessages();
    outbox.sendInScript();
    this.buffer ??= Buffer.allocUnsafeSlow(BUFFER_BYTES);
    clients.serveInScript(this.buffer, this.args);
    this.deps.transport.flush();
    this.ownBits = 0;
    const ended = this.deps.host.clock.uptimeMs();
    this.nextPollMs = ended + Math.max(POLL_EVERY_MS, (ended - now) * SHARE_OF_SCRIPT);
  }

  /** Logs the script once, and reports it to the other threads. */
  private report(now: number): void {
    const { store, thread, scripts, log } = this.deps;
    const run = store.runNumber(thread);
    if (this.loggedRun === run) return;
    this.loggedRun = run;
    scripts.describe();
    const verb = store.runs(thread) === RUNS.function ? 'FUNCTION KILL' : 'SCRIPT KILL';
    const ms = Math.round(store.runsForMs(thread, now));
    const name = scripts.runningName;
    log(`A slow script is still running after ${ms} milliseconds; use ${verb} to stop it. Script name is: ${name}.`);
  }

  /** Handles the URGENT messages from the acceptor, and defers all other messages to the event loop. */
  private takeMessages(): void {
    const { host, takeMessage, onMessage } = this.deps;
    for (let message = takeMessage(); message !== undefined; message = takeMessage()) {
      if (URGENT.has(message.kind)) onMessage(message);
      else if (this.later.push(message) === 1) host.soon(this.handleLater);
    }
  }

  /** Handles the deferred messages. Must be called before any later message is handled, to preserve their order. */
  readonly handleLater = (): void => {
    for (const message of this.later.splice(0)) this.deps.onMessage(message);
  };
}
