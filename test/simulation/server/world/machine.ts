/**
 * A simulated machine, the process that runs on it, and the `Host` of each of that process's threads. This file knows
 * nothing of Skein but its `Host`; ../server.ts supplies the code of the threads.
 */
import type { MessageChannel, Worker } from 'node:worker_threads';
import type { Clock } from '../../../../src/env/clock.ts';
import { type Host, type ProcessEvents, ServerEndedError, type Threads, type Timer } from '../../../../src/env/host.ts';
import type { Machine as Measurements } from '../../../../src/env/machine.ts';
import type { ThreadPool } from '../../../../src/env/new-thread.ts';
import type { Random } from '../../../../src/env/random.ts';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { Disk, type File } from './disk.ts';
import { simulatedFiles } from './machine-files.ts';
import type { Network } from './network.ts';
import { cloneFor, Port } from './ports.ts';
import { EventLoop, type Scheduler } from './scheduler.ts';
import { hostNetwork } from './sockets.ts';

/** The Unix time at which every simulation begins. */
export const EPOCH_MS = 1_800_000_000_000;
/** Unwinds the stack of a thread that has ended. */
const ENDED = new ServerEndedError('the thread has ended');

export interface MachineTraits {
  readonly cores: number;
  /** The longest usual duration of a sync. */
  readonly syncMs: number;
  readonly readAheadBytes: number;
}

/** The code of a process. Each function works like the entry file of the same name in `workers`. */
export interface Program {
  main(host: Host, process: Process): Promise<void>;
  readonly threads: Readonly<Record<string, (host: Host, port: Port, workerData: never) => void>>;
  readonly pools: Readonly<Record<string, (host: Host) => (task: never) => unknown>>;
  /** Returns true for a task of a pool that may wait for other threads. */
  mayBlock(task: never): boolean;
}

export class Machine {
  readonly ip: string;
  readonly network: Network;
  readonly scheduler: Scheduler;
  readonly traits: MachineTraits;
  readonly choice: SeededChoice;
  disk = new Disk();
  process: Process | null = null;
  /** The error of the system clock. */
  clockOffsetMs = 0;
  /** Multiplies the duration of syncs. */
  diskSlowdown = 1;
  /** The probability that a sync fails. */
  syncFailureChance = 0;
  /** Called before each system call that changes the disk. */
  beforeChange = (_syscall: string): void => {};
  private processes = 0;

  constructor(network: Network, ip: string, traits: MachineTraits, seed: number) {
    this.network = network;
    this.scheduler = network.scheduler;
    this.ip = ip;
    this.traits = traits;
    this.choice = new SeededChoice(seed);
  }

  start(program: Program, observer: ProcessObserver): Process {
    this.network.silent.delete(this.ip);
    return (this.process = new Process(this, 100 + this.processes++, program, observer));
  }

  /** Ends the process without a word to its peers, and loses a part of what is not synced. */
  losePower(): void {
    for (const endpoint of this.network.endpointsOf(this.ip)) endpoint.forget();
    this.network.silent.add(this.ip);
    this.process?.end({ how: 'power loss' });
    this.disk.losePower(this.choice);
  }

  drawSyncMs(): number {
    return this.traits.syncMs * this.diskSlowdown * (0.1 + 0.9 * this.choice.fraction());
  }
}

export type Ending = { how: 'kill' | 'power loss' } | { how: 'exit'; code: number; cause: string };

export interface ProcessObserver {
  onLine(line: string): void;
  onEnd(ending: Ending): void;
}

/** A thread that waits in `waitAsync`. */
interface Waiter {
  readonly words: Int32Array;
  readonly index: number;
  readonly value: number;
  readonly wake: () => void;
}

export class Process {
  readonly machine: Machine;
  readonly pid: number;
  readonly program: Program;
  readonly observer: ProcessObserver;
  readonly descriptors = new Map<number, File>();
  readonly threads = new Set<Thread>();
  readonly clock: Clock;
  readonly random: Random;
  ending: Ending | null = null;
  hadFailedSync = false;
  /** The first task in which a thread has ended itself with an error, or 0. */
  failedTask = 0;
  /** The functions that close the listening sockets. */
  readonly listening: (() => void)[] = [];
  readonly stopListeners = new Set<() => void>();
  readonly exitListeners: (() => void)[] = [];
  events: ProcessEvents | null = null;
  directory = '/';
  waiters: Waiter[] = [];
  private readonly main: Thread;

  constructor(machine: Machine, pid: number, program: Program, observer: ProcessObserver) {
    const { scheduler } = machine;
    this.machine = machine;
    this.pid = pid;
    this.program = program;
    this.observer = observer;
    const startMs = scheduler.nowMs;
    const originMs = EPOCH_MS + machine.clockOffsetMs;
    this.clock = {
      wallMs: () => Math.floor(EPOCH_MS + machine.clockOffsetMs + scheduler.readClock()),
      uptimeMs: () => scheduler.readClock() - startMs + 100,
      monotonicMs: () => Math.floor(originMs + scheduler.readClock()),
    };
    this.random = seededRandom(new SeededChoice(machine.choice.between(0, 2 ** 31)));
    this.main = new Thread(this, 'main', (code, error) => this.exit(code, String((error as Error)?.stack ?? error)));
    this.main.handleError = (error) => (this.events === null ? this.main.end(1, error) : this.events.onError(error));
    this.main.loop.post(() => void program.main(this.main.host, this));
  }

  sendStopSignal(): void {
    this.main.loop.post(() => {
      for (const listener of [...this.stopListeners]) listener();
      if (this.events !== null) this.events.onSignal('SIGTERM');
      else if (this.stopListeners.size === 0) this.end({ how: 'kill' });
    });
  }

  /** The time until which some thread waits for the syncs that it has begun, or is suspended. */
  get busyUntilMs(): number {
    return Math.max(0, ...[...this.threads].map(({ loop }) => loop.busyUntilMs));
  }

  /** Stops all threads for `ms`, as SIGSTOP or a paused virtual machine does. */
  suspend(ms: number): void {
    for (const { loop } of this.threads)
      loop.busyUntilMs = Math.max(loop.busyUntilMs, this.machine.scheduler.nowMs + ms);
  }

  exit(code: number, cause: string): void {
    if (this.ending === null) for (const listener of this.exitListeners.splice(0)) listener();
    this.end({ how: 'exit', code, cause });
  }

  end(ending: Ending): void {
    if (this.ending !== null) return;
    const { machine } = this;
    this.ending = ending;
    machine.process = null;
    for (const { loop } of this.threads) loop.end();
    for (const stop of this.listening) stop();
    for (const endpoint of machine.network.endpointsOf(machine.ip)) endpoint.close();
    for (const file of this.descriptors.values()) machine.disk.close(file);
    this.descriptors.clear();
    machine.disk.locks.clear();
    this.observer.onEnd(ending);
  }

  /** Wakes the threads whose words have changed. */
  readonly wakeWaiters = (): void => {
    const { waiters } = this;
    for (let i = waiters.length - 1; i >= 0; i--)
      if (waiters[i].words[waiters[i].index] !== waiters[i].value) waiters.splice(i, 1)[0].wake();
  };
}

function seededRandom(choice: SeededChoice): Random {
  const uint32 = (): number => choice.fraction() * 2 ** 32;
  const bytes = (length: number): Buffer => {
    const buf = Buffer.allocUnsafe(length);
    // The server takes long runs of bytes only to fill files with data that cannot be compressed.
    for (let i = 0; i < Math.min(length, 256); i++) buf[i] = uint32();
    return length <= 256 ? buf : buf.fill(Buffer.from(buf.subarray(0, 256)));
  };
  return { uint32, bytes, hex: (length) => bytes(length).toString('hex') };
}

/** The simulated thread of each event loop. */
export const THREADS = new WeakMap<EventLoop, Thread>();

export class Thread {
  readonly process: Process;
  readonly loop: EventLoop;
  readonly host: Host;
  handleError = (error: unknown): void => this.end(1, error);
  private readonly onEnd: (code: number, error: unknown) => void;

  constructor(process: Process, name: string, onEnd: (code: number, error: unknown) => void) {
    this.process = process;
    this.onEnd = onEnd;
    this.loop = new EventLoop(process.machine.scheduler, name, (error) => this.fail(error));
    this.loop.afterTask = process.wakeWaiters;
    this.host = this.createHost();
    process.threads.add(this);
    THREADS.set(this.loop, this);
  }

  end(code: number, error?: unknown): void {
    if (this.loop.hasEnded) return;
    const { scheduler } = this.process.machine;
    if (code !== 0 && scheduler.current === this.loop) this.process.failedTask ||= scheduler.task;
    this.onEnd(code, error);
    this.loop.end();
    this.process.threads.delete(this);
  }

  private fail(error: unknown): void {
    if (error === ENDED || this.loop.hasEnded) return;
    try {
      this.handleError(error);
    } catch (thrown) {
      if (thrown !== ENDED) this.end(1, thrown);
    }
  }

  /** Throws if the thread has ended, so that it runs no further code. */
  mustRun(): void {
    if (this.loop.hasEnded) throw ENDED;
  }

  private block(ms: number, isOver: () => boolean): void {
    this.mustRun();
    this.process.machine.scheduler.block(ms, isOver);
    this.mustRun();
  }

  private createHost(): Host {
    const { process, loop } = this;
    const { machine, clock, observer } = process;
    const { scheduler } = machine;
    const soon = (run: () => void): void => loop.post(run);
    const exit = (code: number, cause: string): never => {
      this.end(code, loop.name === 'main' ? cause : undefined);
      throw ENDED;
    };
    return {
      clock,
      realClock: clock,
      nowMicros: () => Math.floor((EPOCH_MS + machine.clockOffsetMs + scheduler.readClock()) * 1000),
      spinClockMs: clock.uptimeMs,
      random: process.random,
      files: this.createFiles(),
      network: hostNetwork(machine.network, loop, machine.ip, process.listening),
      threads: this.createThreads(),
      machine: this.createMeasurements(),
      soon,
      setImmediate: soon,
      after(ms, run) {
        const cancel = loop.after(Math.max(ms, 1), run);
        const timer = { close: cancel, unref: () => timer };
        return timer as unknown as Timer;
      },
      pause: (ms) => loop.pause(Math.max(ms, 1)),
      nextIteration: () => new Promise(soon),
      sleep: (ms) => this.block(ms, () => false),
      wait: (words, index, value, ms = Number.POSITIVE_INFINITY) => {
        if (words[index] !== value) return 'not-equal';
        this.block(ms, () => words[index] !== value);
        return words[index] === value ? 'timed-out' : 'ok';
      },
      waitAsync(words, index, value) {
        if (words[index] !== value) return null;
        return new Promise<void>((resolve) => process.waiters.push({ words, index, value, wake: () => soon(resolve) }));
      },
      guard: (run) => run,
      watch() {},
      follow: (events) => void (process.events = events),
      onStopSignal(run) {
        process.stopListeners.add(run);
        return () => void process.stopListeners.delete(run);
      },
      onProcessExit: (run) => void process.exitListeners.push(run),
      print: (line) => loop.hasEnded || observer.onLine(line.trimEnd()),
      printError: (text) => loop.hasEnded || observer.onLine(text),
      enterDirectory(dir, creates) {
        if (creates) machine.disk.makeDirectory(dir);
        machine.disk.directory(dir, 'chdir');
        process.directory = dir;
      },
      currentDirectory: () => process.directory,
      exit,
      kill: (signal) => exit(1, `terminated by ${signal}`),
      trimMemory() {},
      memoryLimit: () => 0,
      bufferBytes: () => 0,
      collectBuffers() {},
      atExit() {},
      afterThreads() {},
    };
  }

  private createFiles(): Host['files'] {
    const { process, loop } = this;
    const { machine } = process;
    const { scheduler } = machine;
    let isInPool = false;
    return simulatedFiles({
      disk: machine.disk,
      descriptors: process.descriptors,
      readAheadBytes: machine.traits.readAheadBytes,
      beforeChange: (syscall) => {
        this.mustRun();
        machine.beforeChange(syscall);
        this.mustRun();
      },
      beforeSync() {
        // No other thread runs during the sync, because this thread may hold a lock. It loses the time afterwards.
        if (!isInPool) loop.busyUntilMs = Math.max(loop.busyUntilMs, scheduler.nowMs) + machine.drawSyncMs();
        const fails = machine.choice.chance(machine.syncFailureChance);
        process.hadFailedSync ||= fails;
        return !fails;
      },
      inPool: (call) =>
        new Promise((resolve, reject) =>
          loop.after(machine.drawSyncMs(), () => {
            isInPool = true;
            try {
              resolve(call());
            } catch (error) {
              reject(error);
            }
            isInPool = false;
          }),
        ),
    });
  }

  private createThreads(): Threads {
    const { process, loop } = this;
    return {
      hasMemoryFor: () => true,
      channel() {
        const [port1, port2] = Port.pair(loop, loop);
        return { port1, port2 } as unknown as MessageChannel;
      },
      start: (name, options = {}) => {
        const thread = new Thread(process, name, (code, error) =>
          loop.post(() => {
            own.drain();
            if (error !== undefined) own.emit('error', error);
            own.emit('exit', code);
          }),
        );
        const [own, theirs] = Port.pair(loop, thread.loop);
        const data = cloneFor(thread.loop, options.workerData, options.transferList) as never;
        thread.loop.isExclusive = name === 'shard';
        thread.loop.takesNoLatch = !thread.loop.isExclusive;
        if (name === 'journal') thread.loop.extraDelayMs = () => process.machine.drawSyncMs();
        const startMs = 20 * process.machine.choice.fraction() ** 4;
        thread.loop.after(startMs, () => process.program.threads[name](thread.host, theirs, data));
        return Object.assign(own, { terminate: async () => thread.end(1) }) as unknown as Worker;
      },
      pool: (name, { maxThreads }) => this.createPool(name, maxThreads),
    };
  }

  private createPool<Task, Result>(name: string, size: number): ThreadPool<Task, Result> {
    const { process, loop } = this;
    const members = Array.from({ length: size }, () => {
      const thread = new Thread(process, name, () => {});
      return { thread, run: process.program.pools[name](thread.host), tasks: 0 };
    });
    const rejects = new Set<(error: unknown) => void>();
    const closed = new Error('the thread pool is closed');
    return {
      run: (task) =>
        new Promise((resolve, reject) => {
          const member = members.reduce((best, one) => (one.tasks < best.tasks ? one : best));
          if (member.thread.loop.hasEnded) return reject(closed);
          const copy = cloneFor(member.thread.loop, task) as never;
          member.tasks++;
          rejects.add(reject);
          const answer = (settle: () => void): void =>
            member.thread.loop.post(() =>
              loop.post(() => {
                member.tasks--;
                rejects.delete(reject);
                settle();
              }),
            );
          const attempt = (): void => {
            // Above a blocked worker, the task could wait for that worker, which cannot continue before the task ends.
            if (process.machine.scheduler.heldTurns !== null && process.program.mayBlock(copy))
              return void member.thread.loop.after(1, attempt);
            try {
              const result = structuredClone(member.run(copy)) as Result;
              answer(() => resolve(result));
            } catch (error) {
              answer(() => reject(error));
            }
          };
          member.thread.loop.post(attempt);
        }),
      async close() {
        for (const { thread } of members) thread.end(1);
        for (const reject of rejects) reject(closed);
      },
    };
  }

  private createMeasurements(): Measurements {
    const { process, loop } = this;
    const { cores } = process.machine.traits;
    const { uptimeMs } = process.clock;
    return {
      pid: process.pid,
      cores,
      availableCores: () => cores,
      facts: () => ({ system: 'simulated', memoryBytes: 2 ** 34 }),
      uptimeMs,
      threadCpuMs: () => loop.activeMs(),
      cpuUsage: () => ({ user: 1000 * loop.activeMs(), system: 0 }),
      cpuTimes: () => ({ idle: cores * uptimeMs(), all: cores * uptimeMs() }),
      cpuThrottling: () => ({ periods: 0, throttledPeriods: 0, throttledMs: 0 }),
      runQueueMs: () => 0,
      eventLoop: () => ({ cycles: loop.tasks, activeMs: loop.activeMs(), idleMs: uptimeMs() - loop.activeMs() }),
      observeGcPauses: () => ({ totalMs: () => 0, stop() {} }),
      residentBytes: () => 2 ** 27,
      freeBytes: () => 2 ** 34,
      heapBytes: () => 2 ** 24,
      addressLimits: () => ({ memoryBytes: Infinity, addressBytes: Infinity }),
      openFileLimit: () => Number.POSITIVE_INFINITY,
      openFiles: () => process.descriptors.size,
    };
  }
}
