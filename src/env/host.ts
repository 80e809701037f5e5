/**
 * The server's interface to its environment: time, the event loop and the process. `processHost` is for a standalone
 * server, which may reconfigure and exit its process. An embedded server uses a host that does neither
 * (src/embedded/embedded-host.ts).
 */
import { writeSync } from 'node:fs';
import { getHeapStatistics } from 'node:v8';
import { containerMemoryLimit } from './cgroups.ts';
import { type Clock, microsecondClock, systemClock } from './clock.ts';
import { collectGarbage, collector } from './compiler.ts';
import { makeServerDirectory } from './files.ts';
import { trimHeapsOfLibc } from './page-advice.ts';

export interface ProcessEvents {
  onSignal(name: 'SIGTERM' | 'SIGINT'): void;
  /** Called on SIGABRT. The process aborts when this returns. */
  onAbort(): void;
  /** Called with an uncaught exception or unhandled rejection. Must terminate the server. */
  onError(error: unknown): void;
}

/** A pending call of `Host.after`. `close` cancels it. */
export type Timer = Pick<NodeJS.Timeout, 'close' | 'unref'>;

/**
 * Thrown by `exit` in an embedded server to unwind the stack, because the process keeps running. Any code that catches
 * it must rethrow it.
 */
export class ServerEndedError extends Error {}

export interface Host {
  readonly clock: Clock;
  /** True if the periodic tasks must not keep the process alive. */
  readonly letsProcessEnd?: boolean;
  /**
   * If true, `soon` runs its callback without yielding to the event loop, so work that may continue for seconds must
   * use `after`.
   */
  readonly isPrompt?: boolean;
  /** Returns the Unix time in µs. */
  nowMicros(): number;
  /** Runs `run` in the next iteration of the event loop. */
  soon(run: () => void): void;
  /** Runs `run` after `ms` milliseconds on the server's clock. */
  after(ms: number, run: () => void): Timer;
  /**
   * Wraps an event loop callback, so that an exception in it terminates the server. Once the server has stopped, the
   * wrapper returns `otherwise` without calling `run`.
   */
  guard<A extends unknown[], R>(run: (...args: A) => R, otherwise: R): (...args: A) => R;
  /** Observes a promise that nothing awaits, so that its rejection terminates the server. */
  watch(work: Promise<unknown>): void;
  /** Subscribes `events` to signals and uncaught errors. */
  follow(events: ProcessEvents): void;
  /** Writes a log line. Used when the `logfile` setting is empty. */
  print(line: string): void;
  /** Reports why the server is exiting, as a line on standard error. */
  printError(text: string): void;
  /**
   * Makes `dir` the base for relative paths, first creating it if `creates` is true. Throws the system error on
   * failure.
   */
  enterDirectory(dir: string, creates?: boolean): void;
  /**
   * Terminates the server, together with the process or thread that it owns. `cause` describes the failure, or is ''
   * for a clean exit.
   */
  exit(code: number, cause: string): never;
  /** Releases the memory that this thread used temporarily during startup to the OS. */
  trimMemory(): void;
  /**
   * Returns the memory limit in bytes at which the OS kills the process, or 0 if there is no such limit or the server
   * does not own the process.
   */
  memoryLimit(): number;
  /**
   * Returns the bytes allocated for this thread's buffers, including those not yet garbage collected and excluding
   * shared memory. Returns 0 if the server does not own the thread.
   */
  bufferBytes(): number;
  /** Runs a garbage collection to free this thread's unreferenced buffers. Takes a few milliseconds. */
  collectBuffers(): void;
  /** Terminates the server as if it had received this signal. */
  kill(signal: 'SIGSEGV'): void;
  /**
   * Registers a callback that runs when an embedded server stops. `free` should release the resources that process exit
   * would otherwise release. If it terminates a thread, it must return a promise that resolves when the thread has
   * exited.
   */
  atExit(free: () => unknown): void;
  /**
   * Like `atExit`, but `free` runs after the server's threads have exited. Use it for resources that those threads also
   * use: the application could reuse a closed file descriptor, and a thread that is still running would then write to
   * the wrong file.
   */
  afterThreads(free: () => void): void;
}

export const processHost: Host = {
  clock: systemClock,
  nowMicros: microsecondClock(systemClock),
  soon: (run) => void setImmediate(run),
  after: (ms, run) => setTimeout(run, ms),
  guard: (run) => run,
  watch() {},
  follow({ onSignal, onAbort, onError }) {
    process.on('SIGTERM', () => onSignal('SIGTERM'));
    process.on('SIGINT', () => onSignal('SIGINT'));
    // As in Redis: the server continues when its terminal closes.
    process.on('SIGHUP', () => {});
    const abort = (): void => {
      onAbort();
      process.off('SIGABRT', abort);
      process.kill(process.pid, 'SIGABRT');
    };
    process.on('SIGABRT', abort);
    process.on('uncaughtException', onError);
    process.on('unhandledRejection', onError);
    // The server continues when standard output is closed.
    process.stdout.on('error', () => {});
  },
  print: (line) => void writeSync(1, line),
  printError: (text) => void process.stderr.write(`${text}\n`),
  enterDirectory(dir, creates = false) {
    if (creates) makeServerDirectory(dir);
    process.chdir(dir);
  },
  exit: (code) => process.exit(code),
  trimMemory() {
    collectGarbage();
    trimHeapsOfLibc();
  },
  memoryLimit: containerMemoryLimit,
  bufferBytes: () => getHeapStatistics().external_memory,
  collectBuffers: () => collector()(),
  kill: (signal) => void process.kill(process.pid, signal),
  atExit() {},
  afterThreads() {},
};
