/**
 * The `Host` of an embedded server. The server gets its own clock, its timers are cancelled when it stops, and anything
 * that would terminate a standalone server's process stops only this server.
 *
 * Invariant 1: after `end`, no server code runs, and no handle of the server keeps the process alive.
 * Invariant 2: the event loop calls server code only through `guard`, `soon`, `after` and `watch`, so server errors
 *              never become uncaught exceptions of the application.
 * Invariant 3: when `closed` settles, the server's threads have exited and the host holds no reference to the server.
 *              The application can therefore retain the host without leaking memory.
 */
import { microsecondClock } from '../env/clock.ts';
import { type Host, type ProcessEvents, ServerEndedError, type Timer } from '../env/host.ts';
import { forgetServers } from '../env/module-state.ts';
import { systemPlatform } from '../env/process-host.ts';
import { clearTimeout, setImmediate, setTimeout } from '../env/real-time.ts';
import { isError } from '../env/thrown.ts';
import { skeinError } from './errors.ts';
import { SharedClock } from './shared-clock.ts';

/** The memory footprint of an empty server. The `weight` buffer of this size consumes only address space. */
const WEIGHT_BYTES = 4 * 2 ** 20;

/**
 * With `isPrompt`, `soon` yields to the event loop after this many consecutive callbacks, such as replies. Otherwise a
 * loop of awaited commands would starve a timer that the loop is waiting for.
 */
const MAX_PROMPT_STEPS = 10_000;

/** Thrown by `exit` to unwind the stack. */
const ENDED = new ServerEndedError('the server is closed');

interface Waiting extends Timer {
  /** The server uptime at which the timer is due. */
  readonly dueMs: number;
  fire(): void;
  /** Restarts the underlying system timer so that it fires `ms` from now. */
  restart(ms: number): void;
}

/** The Host of one server, from startup until `end`. `closed` reports whether the server was closed or failed. */
export class EmbeddedHost implements Host {
  /**
   * V8's garbage collection heuristics ignore shared memory. This buffer adds equivalent pressure, so that closed
   * servers are collected before many accumulate.
   */
  weight: ArrayBuffer | null = new ArrayBuffer(WEIGHT_BYTES, { maxByteLength: WEIGHT_BYTES });
  /** Resolves when the server has stopped, or rejects with SKEIN_SERVER_FAILED if a failure stopped it. */
  readonly closed: Promise<void>;
  readonly clock: SharedClock;
  readonly nowMicros: () => number;
  readonly realClock = systemPlatform.realClock;
  readonly random = systemPlatform.random;
  readonly files = systemPlatform.files;
  readonly network = systemPlatform.network;
  readonly threads = systemPlatform.threads;
  readonly machine = systemPlatform.machine;
  readonly spinClockMs = systemPlatform.spinClockMs;
  readonly pause = systemPlatform.pause;
  readonly nextIteration = systemPlatform.nextIteration;
  readonly sleep = systemPlatform.sleep;
  readonly setImmediate = systemPlatform.setImmediate;
  readonly wait = systemPlatform.wait;
  readonly waitAsync = systemPlatform.waitAsync;
  letsProcessEnd = false;
  /**
   * If true, `soon` runs its callback in a microtask of the current event loop iteration. Tests written for a mock
   * allow no more time: they await one `setImmediate`, as `advanceTimersByTimeAsync` does after each timer. Other
   * servers must yield to the event loop.
   */
  isPrompt = false;
  hasEnded = false;
  private promptSteps = 0;
  private readonly settle: (failure: unknown) => void;
  private readonly onLine: (line: string) => void;
  private readonly waiting = new Set<Waiting>();
  private readonly frees: (() => unknown)[] = [];
  private readonly lastFrees: (() => void)[] = [];
  private onError: ProcessEvents['onError'] | null = null;
  /** The first error passed to `fail`, or null. */
  private failure: unknown = null;

  /** `onLine` is called with each log line. */
  constructor(onLine: (line: string) => void, clock = new SharedClock()) {
    this.clock = clock;
    const runningMicros = microsecondClock(clock);
    this.nowMicros = () => (clock.isFrozen ? clock.wallMs() * 1000 : runningMicros());
    this.onLine = onLine;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    this.closed = promise;
    this.settle = (failure) => (failure === null ? resolve() : reject(serverFailed(failure)));
    // A program that ignores `closed` must not get an unhandled rejection.
    promise.catch(() => {});
  }

  /**
   * Must be called after the clock has been stepped. Fires the timers that are now due, in order of their due times,
   * and restarts the remaining timers with their remaining delay.
   */
  rescheduleTimers(): void {
    const nowMs = this.clock.uptimeMs();
    for (const timer of [...this.waiting].sort((a, b) => a.dueMs - b.dueMs)) {
      if (!this.waiting.has(timer)) continue;
      if (timer.dueMs <= nowMs) timer.fire();
      else timer.restart(timer.dueMs - nowMs);
    }
  }

  // ---- the event loop

  readonly soon = (run: () => void): void => {
    if (!this.isPrompt || this.promptSteps === MAX_PROMPT_STEPS) return void setImmediate(this.enter, run);
    if (this.promptSteps++ === 0) setImmediate(() => (this.promptSteps = 0));
    // Use a promise, because no fake timer library replaces promises.
    void Promise.resolve(run).then(this.enter);
  };

  readonly after = (ms: number, run: () => void): Timer => {
    const fire = (): void => {
      waiting.close();
      this.enter(run);
    };
    let timer = setTimeout(fire, ms);
    const waiting: Waiting = {
      dueMs: this.clock.uptimeMs() + ms,
      fire,
      restart: (leftMs) => {
        const hasRef = timer.hasRef();
        clearTimeout(timer);
        timer = setTimeout(fire, leftMs);
        if (!hasRef) timer.unref();
      },
      close: () => {
        clearTimeout(timer);
        this.waiting.delete(waiting);
        return timer;
      },
      unref: () => timer.unref(),
    };
    this.waiting.add(waiting);
    return waiting;
  };

  readonly guard = <A extends unknown[], R>(run: (...args: A) => R, otherwise: R) => {
    return (...args: A): R => {
      if (this.hasEnded) return otherwise;
      try {
        return run(...args);
      } catch (error) {
        this.fail(error);
        return otherwise;
      }
    };
  };

  readonly enter = this.guard((run: () => void) => run(), undefined);

  readonly watch = (work: Promise<unknown>): void => {
    work.catch((error) => this.fail(error));
  };

  readonly follow = ({ onError }: ProcessEvents): void => {
    this.onError = onError;
  };

  /** Stops the server after an error that would have terminated the process of a standalone server. */
  readonly fail = (error: unknown): void => {
    if (error === ENDED || this.hasEnded) return;
    this.failure ??= error;
    try {
      if (this.onError === null) this.end(error);
      else this.onError(error);
    } catch (thrown) {
      if (thrown !== ENDED) this.end(thrown);
    }
  };

  // ---- the process

  /** These do nothing, because signals and the exit of the process belong to the application. */
  readonly onStopSignal = () => (): void => {};
  readonly onProcessExit = (): void => {};

  readonly print = (line: string): void => this.onLine(line);

  /** Does nothing, because `closed` rejects with the cause of the failure. */
  readonly printError = (): void => {};

  /** Does nothing, because the paths of an embedded server are absolute (server-options.ts). */
  readonly enterDirectory = (): void => {};
  readonly currentDirectory = (): string => process.cwd();

  readonly exit = (code: number, cause: string): never => {
    this.end(code === 0 ? null : (this.failure ?? cause));
    throw ENDED;
  };

  /** Does nothing, because garbage collection is left to the application. */
  readonly trimMemory = (): void => {};

  /**
   * Reports no process memory limit. Most of the process's memory belongs to the application, and must not cause key
   * eviction. Only `maxmemory` limits an embedded server.
   */
  readonly memoryLimit = (): number => 0;

  /** Reports no buffer memory, so that the server never forces a garbage collection of the application's heap. */
  readonly bufferBytes = (): number => 0;
  readonly collectBuffers = (): void => {};

  readonly kill = (signal: string): never => this.exit(1, `The server was terminated by ${signal}`);

  readonly atExit = (free: () => unknown): void => {
    this.frees.push(free);
  };

  readonly afterThreads = (free: () => void): void => {
    this.lastFrees.push(free);
  };

  /**
   * Stops the server: cancels its timers, releases its resources and settles `closed`. `failure` is null for an orderly
   * close.
   */
  end(failure: unknown): void {
    if (this.hasEnded) return;
    this.hasEnded = true;
    for (const timer of this.waiting) timer.close();
    Promise.all(this.frees.splice(0).map((free) => free()))
      .then(() => this.releaseReferences())
      .then(
        () => this.settle(failure),
        (error) => this.settle(failure ?? error),
      );
  }

  private releaseReferences(): void {
    this.onError = this.weight = null;
    for (const free of this.lastFrees.splice(0)) free();
    forgetServers();
  }
}

/** Returns the error with which `closed` rejects. */
function serverFailed(failure: unknown): Error {
  // Read `stack` now: until it is read, V8 keeps the receivers of the error's stack frames alive.
  if (isError(failure)) void failure.stack;
  return skeinError('SKEIN_SERVER_FAILED', firstLine(failure), { cause: failure });
}

function firstLine(failure: unknown): string {
  const text = isError(failure) ? failure.message : String(failure);
  return text.split('\n', 1)[0];
}
