/** A Skein server on a simulated machine, and the processes that it has had. */

import { loadSettings } from '../../../src/config/settings-parser.ts';
import type { SettingName } from '../../../src/config/settings-table.ts';
import type { Host } from '../../../src/env/host.ts';
import { ClusterThread } from '../../../src/features/cluster/node/cluster-thread.ts';
import { FEATURES } from '../../../src/features/list.ts';
import { RaftThread } from '../../../src/features/raft/node/raft-thread.ts';
import { Acceptor } from '../../../src/server/main/acceptor.ts';
import { prepareFeatures } from '../../../src/server/main/feature.ts';
import { backgroundTaskRunner } from '../../../src/server/persistence/background-save.ts';
import type { TaskRequest } from '../../../src/server/threads/background-tasks.ts';
import { startWorkerThread } from '../../../src/server/threads/supervisor.ts';
import { ThreadBudget } from '../../../src/server/threads/thread-budget.ts';
import type { ThreadStart, ToWorker } from '../../../src/server/threads/thread-messages.ts';
import { maxWorkers, workerRange } from '../../../src/server/threads/worker-count.ts';
import { WorkerThread } from '../../../src/server/worker/worker-thread.ts';
import { GLOBAL } from '../../../src/storage/journal/journal-memory.ts';
import { type JournalThreadData, journalThread } from '../../../src/storage/journal/journal-thread.ts';
import type { History } from './history.ts';
import { watchMember } from './oracles/raft-state.ts';
import type { State } from './oracles/values.ts';
import type { Settings } from './plan.ts';
import { isMemoryExit } from './refused-memory.ts';
import { Disk } from './world/disk.ts';
import { type Ending, type Machine, type Process, type Program, THREADS } from './world/machine.ts';
import type { Port } from './world/ports.ts';

export const PORT = 6379;
const DIRECTORY = '/data';
const RESTART_MS = 100;
/** Log lines that mean a defect, even if the server continues. */
const DEFECT_IN_LOG = /BUG|CRITICAL|internal error|=== worker \d/;

/** The threads other than the acceptor. Each entry repeats the wiring of its file in `workers`. */
const OTHER_THREADS: Omit<Program, 'main'> = {
  threads: {
    shard(host, port) {
      const take = () => port.take() as ToWorker | undefined;
      port.once('message', (start: ThreadStart) => {
        const worker = new WorkerThread(FEATURES, host, start, port, take);
        LIVES.get(THREADS.get(port.loop)!.process)!.workers[start.worker] = worker;
        return worker.run(port);
      });
    },
    journal: runJournalThread,
    raft(host, port, data) {
      const thread = new RaftThread(data, port as never, host);
      LIVES.get(THREADS.get(port.loop)!.process)!.server.onRaftThread(thread);
      thread.answerRequests();
    },
    cluster: (host, port, data) => new ClusterThread(data, port as never, host).open(),
  },
  pools: { background: backgroundTaskRunner },
  mayBlock: ({ name }: TaskRequest) => name === 'runSave',
};

// Sync lanes block in a loop, so none may start.
const { allows } = ThreadBudget.prototype;
ThreadBudget.prototype.allows = function (this: ThreadBudget, kind, ...rest) {
  return kind === 'lane' ? 0 : allows.call(this, kind, ...rest);
};

/** Waits for the doorbell in the event loop, where the real thread blocks. */
function runJournalThread(host: Host, port: Port, data: JournalThreadData): void {
  const { bell, steps } = journalThread(data, host, (message) => port.postMessage(message));
  const words = new Int32Array(data.journal.control);
  let timer = host.after(0, () => {});
  bell.listen(() => {
    // The real thread would sleep until a rewrite has released the lock of the group commit.
    const { done, value } = words[GLOBAL.round] === 0 ? steps.next() : { done: false, value: 1 };
    if (done) host.exit(0, '');
    timer.close();
    if (value !== Number.POSITIVE_INFINITY) timer = host.after(value as number, () => bell.ring());
    return false;
  }, host);
}

/** Settings that were, or may have been, in effect between two sequence numbers of the history. */
export interface SettingsPeriod {
  readonly settings: Settings;
  readonly fromSeq: number;
  toSeq: number;
}

/** One process of a server, from its start to its end. */
export class Life {
  readonly server: Server;
  readonly previous: Life | null;
  readonly periods: SettingsPeriod[];
  process!: Process;
  acceptor: Acceptor | null = null;
  readonly workers: WorkerThread[] = [];
  raft: RaftThread | null = null;
  isReady = false;
  isOutOfMemory = false;
  /** Decides on each buffer while the system refuses some. */
  refusesBuffer: ((bytes: number, isAhead: boolean) => boolean) | null = null;
  /** Shows in the report of a failure where a buffer was last refused. */
  lastRefusal: Error | null = null;
  readonly startMs: number;
  endSeq = Number.POSITIVE_INFINITY;
  endMs = Number.POSITIVE_INFINITY;
  /** True if the disk was full, slow or failing at some time. */
  hadDiskFault = false;
  hadDiskError = false;
  hadMemoryError = false;
  /** True once the process was told to shut down. */
  isStopping = false;
  /** The data that the process has loaded, and when it was read. */
  loaded: { readonly state: State; readonly seq: number; readonly horizonMs: number } | null = null;
  /** True if the process has received data from another server, so that its executions do not explain its data. */
  hasReceivedData = false;
  /** True from the time at which it has received data as a replica, until its promotion is recorded. */
  hasFollowed = false;
  /** The data with which it became a master. Its later executions explain its data, until it receives more. */
  promoted: { readonly state: State; readonly seq: number } | null = null;
  /** The sequence number of the start, or of the last full synchronization. It is Infinity during a load. */
  loadSeq: number;

  constructor(server: Server, previous: Life | null, seq: number) {
    this.server = server;
    this.previous = previous;
    this.loadSeq = seq;
    this.startMs = server.machine.scheduler.nowMs;
    this.periods = [{ settings: server.settings, fromSeq: seq, toSeq: Number.POSITIVE_INFINITY }];
  }

  /** True if the disk has returned an error or memory was refused. */
  get hadSystemError(): boolean {
    return this.hadDiskError || this.hadMemoryError;
  }

  get ending(): Ending | null {
    return this.process.ending;
  }

  recordReceivedData(): void {
    this.hasReceivedData = true;
    this.hasFollowed = this.acceptor?.stream.follows === true && this.server.settings['raft-peers'] === undefined;
    this.promoted = null;
  }

  /** Returns the settings that may have been in effect at some time in a range of sequence numbers. */
  settingsDuring(fromSeq: number, toSeq: number): Settings[] {
    return this.periods.filter((one) => one.fromSeq <= toSeq && one.toSeq >= fromSeq).map(({ settings }) => settings);
  }
}

export interface ServerListener {
  onReady(life: Life): void;
  /** Receives each line without its process ID and time. */
  onLog(line: string): void;
  onEnd(life: Life): void;
}

/** The lives of all processes. */
export const LIVES = new WeakMap<Process, Life>();

/** Starts a server's process, and restarts it after each end, as a service manager does. */
export class Server {
  readonly name: string;
  readonly machine: Machine;
  /** The settings of the next start. */
  settings: Settings;
  readonly lives: Life[] = [];
  /** The time between the next end of the process and its restart. */
  downMs = RESTART_MS;
  /** The number of disk faults that are in effect, and how many of them cause errors. */
  readonly diskFaults = { all: 0, errors: 0 };
  /** Matches the log lines that a drill provokes, which would otherwise mean a defect. The server may then exit too. */
  provoked: RegExp | null = null;
  private readonly history: History;
  private readonly listener: ServerListener;

  constructor(name: string, machine: Machine, settings: Settings, history: History, listener: ServerListener) {
    this.listener = listener;
    this.name = name;
    this.machine = machine;
    this.settings = settings;
    this.history = history;
  }

  get ip(): string {
    return this.machine.ip;
  }

  /** The newest life, which may have ended. */
  get life(): Life {
    return this.lives.at(-1)!;
  }

  get isServing(): boolean {
    return this.life.isReady && this.life.ending === null && !this.life.isStopping;
  }

  start(): void {
    const { history, machine } = this;
    if (machine.process !== null) return;
    const life = new Life(this, this.lives.at(-1) ?? null, history.nextSeq());
    life.hadDiskFault = this.diskFaults.all > 0;
    life.hadDiskError = this.diskFaults.errors > 0;
    this.lives.push(life);
    history.note(this.name, 'starts');
    const program = { ...OTHER_THREADS, main: (host: Host) => this.runAcceptor(host, life) };
    life.process = machine.start(program, {
      onLine: (line) => this.onLine(line),
      onEnd: (end) => this.onEnd(life, end),
    });
    LIVES.set(life.process, life);
  }

  /** Ends the process, and starts the next one on an empty disk. */
  loseDisk(): void {
    this.machine.losePower();
    this.machine.disk = new Disk();
    this.life.recordReceivedData();
  }

  stop(): void {
    this.life.isStopping = true;
    this.machine.process?.sendStopSignal();
  }

  onRaftThread(thread: RaftThread): void {
    this.life.raft = thread;
    watchMember(thread, this.name, this.history);
  }

  /** Works like workers/acceptor.ts. The empty standard input selects the defaults of Redis. */
  private async runAcceptor(host: Host, life: Life): Promise<void> {
    this.machine.disk.makeDirectory(DIRECTORY);
    this.machine.disk.syncDirectory(this.machine.disk.directory('/', 'fsync'));
    const lines = Object.entries({ dir: DIRECTORY, ...life.periods[0].settings }).flatMap(directivesOf);
    const loaded = loadSettings(['-'], {
      readFile: host.files.readToEnd,
      readStdin: () => Buffer.from(lines.join('\n')),
      listFiles: () => [],
      directory: host.files.realDirectory,
      cwd: '/',
    });
    const number = (name: SettingName) => loaded.values.get(name) as number;
    const { cores } = host.machine;
    const { idle } = workerRange({ number }, maxWorkers(number('max-workers'), number('workers'), cores), cores);
    const workers = Array.from({ length: idle }, (_, worker) => startWorkerThread(host.threads, worker));
    life.acceptor = new Acceptor(await prepareFeatures(FEATURES, loaded, host), workers, host);
    await life.acceptor.run();
    life.isReady = true;
    this.listener.onReady(life);
  }

  private onLine(line: string): void {
    const text = line.replace(/^\d+:\w \d+ \w+ \d+ \S+ /, '');
    this.history.note(this.name, text, 'log');
    // A full synchronization runs no handler that the probe would see.
    if (/REPLICA sync: (Flushing old data|Loading DB in memory|Finished with success)/.test(line)) {
      this.life.recordReceivedData();
      this.life.loadSeq = line.includes('Finished') ? this.history.nextSeq() : Number.POSITIVE_INFINITY;
    }
    // A replica that cannot apply a record says so, and tries again.
    const isExpected = this.life.hadSystemError && /CRITICAL.*(OOM|MISCONF|not enough memory)/.test(line);
    if (isExpected) this.history.reach('a replica cannot apply a record after a disk error or refused memory');
    if (DEFECT_IN_LOG.test(line) && !isExpected && !this.provoked?.test(line))
      this.history.fail('log', `${this.name} logs: ${line}`);
    this.listener.onLog(text);
  }

  private onEnd(life: Life, ending: Ending): void {
    const { history, machine } = this;
    life.endSeq = history.nextSeq();
    life.endMs = machine.scheduler.nowMs;
    history.note(this.name, ending.how === 'exit' ? `exits with ${ending.code}` : `ends: ${ending.how}`);
    const reason = ending.how === 'exit' ? findReasonToExit(life, ending) : null;
    if (reason !== null) history.reach(`a server exits because of ${reason}`);
    else if (ending.how === 'exit' && !isMemoryExit(life, ending.cause, history))
      history.fail('exit', `${this.name} has exited with code ${ending.code}: ${ending.cause}`);
    this.listener.onEnd(life);
    machine.scheduler.at(machine.scheduler.nowMs + this.downMs, () => this.life === life && this.start());
    this.downMs = RESTART_MS;
  }
}

/** Returns the reason for an exit that the guides describe, other than those for lack of memory. */
function findReasonToExit(life: Life, { code, cause }: { code: number; cause: string }): string | null {
  const { isStopping, isReady, hadDiskError } = life;
  if (isStopping && code === 0) return 'a shutdown';
  if (code !== 0 && life.server.provoked !== null) return 'a drill';
  if (hadDiskError && cause.startsWith("Fatal: can't update cluster config file")) return 'a disk error in nodes.conf';
  const hasRegions = Number(life.server.settings['raft-regions']) > 1;
  if (hasRegions && life.process.hadFailedSync && cause.startsWith('Raft cannot go on: EIO'))
    return 'a failed sync of a new region';
  // A start needs a working disk, and a shutdown reports that it could not write everything.
  if (hadDiskError && !isReady && /ENOSPC|EIO/.test(cause)) return 'a disk error in its start';
  return hadDiskError && isReady && isStopping ? 'a disk error in its shutdown' : null;
}

/** Converts a setting in the format of CONFIG SET to lines of a configuration file. */
function directivesOf([name, value]: [string, string]): string[] {
  if (value === '') return name === 'save' ? ['save ""'] : [];
  return [`${name} ${value}`];
}
