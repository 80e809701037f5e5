/**
 * Scripts that run longer than busy-reply-threshold: clients of all workers get BUSY (rule "stuck workers").
 *
 * While this thread runs such a script, its event loop stands still. The script engine calls `poll` regularly, which
 * does the event loop's work:
 *
 *   script ──► every thousand instructions ──► ScriptHost.runsOn ──► poll ──► new connections, input of clients, SCRIPT KILL
 *
 * Invariant 1: commands that are served here take no latch and change no data. The others wait for the end of the
 *              script.
 * Invariant 2: input that was read and not served is the first that the event loop serves.
 */
import type { Scripts } from '../../engine/dispatch/atomic/scripts.ts';
import { RUNS, type ScriptStore } from '../../engine/scripting/script-store.ts';
import type { Host } from '../../env/host.ts';
import { Args } from '../../resp/args.ts';
import { STATE } from '../../storage/shard/shared-memory.ts';
import type { Outbox } from '../net/outbox.ts';
import type { Transport } from '../net/transport.ts';
import { MAX_TURN_READ_BYTES } from '../net/turn.ts';
import type { ToWorker } from '../threads/thread-messages.ts';
import type { WorkerClients } from './worker-clients.ts';

/** A client waits no longer than this for BUSY. */
const POLL_EVERY_MS = 10;
/** The script runs this many times as long as clients are served. */
const SHARE_OF_SCRIPT = 10;
/**
 * The messages that do not wait for the script: connections, and those without which no other worker could start to
 * take SCRIPT KILL.
 */
const URGENT: ReadonlySet<ToWorker['kind']> = new Set(['client', 'client-arrives', 'add-rings', 'check-ring']);

export interface SlowScriptPollerDeps {
  host: Host;
  store: ScriptStore;
  scripts: Scripts;
  clients: WorkerClients;
  outbox: Pick<Outbox, 'sendInScript'>;
  transport: Pick<Transport, 'flush'>;
  /** Returns the next message of the acceptor, without the event loop. */
  takeMessage: () => ToWorker | undefined;
  thread: number;
  log: (text: string) => void;
  onMessage: (message: ToWorker) => void;
}

/** One worker's object. The constructor sets itself as `whileRunning` of the scripts. */
export class SlowScriptPoller {
  /** The setting busy-reply-threshold. */
  busyAfterMs = Number.POSITIVE_INFINITY;
  private readonly deps: SlowScriptPollerDeps;
  /** Bits of the process state, for slow scripts of this thread and of others. */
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

  /** Looks for slow scripts of other threads. Called before each batch of a client. */
  beforeBatch(): void {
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
    this.buffer ??= Buffer.allocUnsafeSlow(MAX_TURN_READ_BYTES);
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
    log(`A slow script is still running after ${ms} milliseconds; ${verb} ends it. Script name is: ${name}.`);
  }

  /** Handles the urgent messages of the acceptor. The others wait for the event loop. */
  private takeMessages(): void {
    const { host, takeMessage, onMessage } = this.deps;
    for (let message = takeMessage(); message !== undefined; message = takeMessage()) {
      if (URGENT.has(message.kind)) onMessage(message);
      else if (this.later.push(message) === 1) host.soon(this.handleLater);
    }
  }

  /** Handles the messages that had to wait. Must be called before any later message is handled. */
  readonly handleLater = (): void => {
    for (const message of this.later.splice(0)) this.deps.onMessage(message);
  };
}
