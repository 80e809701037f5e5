/**
 * What surrounds a server: the time, the event loop and the process. `processHost` belongs to a server with a process
 * of its own, which it may end and change. A server inside another program has one that does neither
 * (src/embedded/embedded-host.ts).
 */
import { writeSync } from 'node:fs';
import { getHeapStatistics } from 'node:v8';
import { type Clock, microsecondClock, systemClock } from './clock.ts';
import { collectGarbage, collector } from './compiler.ts';
import { makeServerDirectory } from './files.ts';
import { containerMemoryLimit } from './memory-limit.ts';
import { trimHeapsOfLibc } from './page-advice.ts';

export interface ProcessEvents {
  onSignal(name: 'SIGTERM' | 'SIGINT'): void;
  /** Called on SIGABRT. The process aborts when this returns. */
  onAbort(): void;
  /** Called with an error that nothing has caught. Must end the server. */
  onError(error: unknown): void;
}

/** A pending call of `Host.after`. `close` cancels it. */
export type Timer = Pick<NodeJS.Timeout, 'close' | 'unref'>;

/**
 * Thrown by the `exit` of a server whose process goes on, to leave the running functions. Whoever catches it must throw
 * it again.
 */
export class ServerEndedError extends Error {}

export interface Host {
  readonly clock: Clock;
  /** True if the periodic tasks must not keep the process alive. */
  readonly letsProcessEnd?: boolean;
  /** If true, `soon` does not let the event loop turn, so work that may go on for seconds must use `after`. */
  readonly isPrompt?: boolean;
  /** Returns the Unix time in µs. */
  nowMicros(): number;
  /** Runs `run` in the next iteration of the event loop. */
  soon(run: () => void): void;
  /** Runs `run` after `ms` of the server's time. */
  after(ms: number, run: () => void): Timer;
  /**
   * Wraps a function that the event loop calls, so that an error in it ends the server. After the server's end it
   * returns `otherwise`.
   */
  guard<A extends unknown[], R>(run: (...args: A) => R, otherwise: R): (...args: A) => R;
  /** Watches asynchronous work that nothing awaits, so that an error in it ends the server. */
  watch(work: Promise<unknown>): void;
  /** Reports signals and uncaught errors. */
  follow(events: ProcessEvents): void;
  /** Prints a line of the log. Used if the setting logfile names no file. */
  print(line: string): void;
  /** Reports why the server ends: a line on standard error. */
  complain(text: string): void;
  /** Makes relative paths begin at `dir`, which it creates if `creates`. Throws the system's error. */
  enterDirectory(dir: string, creates?: boolean): void;
  /** Ends the server, and with it the process or thread that it owns. `cause` is '' if nothing has failed. */
  exit(code: number, cause: string): never;
  /** Gives memory back that the start of this thread has used. */
  trimMemory(): void;
  /**
   * Returns the bytes at which the system ends the process, or 0 if there is no such limit or the server does not own
   * the process.
   */
  memoryLimit(): number;
  /**
   * Returns the bytes of this thread's buffers, garbage included, or 0 if the server does not own the thread. Shared
   * memory does not count.
   */
  bufferBytes(): number;
  /** Frees the buffers of this thread that nothing refers to. It takes some milliseconds. */
  collectBuffers(): void;
  /** Ends the server as a signal would. */
  kill(signal: 'SIGSEGV'): void;
  /**
   * Has `free` called at the end of a server whose process goes on. It should release what the end of the process
   * would. If it ends a thread, it returns a promise of that.
   */
  atExit(free: () => unknown): void;
  /**
   * Like `atExit`, but `free` is called when the threads have ended. It is for what they use, too: the program could
   * get the number of a closed file for one of its own, and a thread would write to that.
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
  complain: (text) => void process.stderr.write(`${text}\n`),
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
