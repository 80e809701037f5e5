/**
 * The host of a server inside another program. The server gets its own clock, its timers end with it, and what would
 * end the process ends only the server.
 *
 * Invariant 1: after `end` no function of the server runs any more, and nothing of it keeps the process alive.
 * Invariant 2: the event loop calls the server only through `guard`, `soon`, `after` and `watch`, so no error reaches
 *              the program.
 * Invariant 3: when `closed` settles, the server's threads have ended and the host refers to nothing of the server. So
 *              the program may keep the host.
 */
import { microsecondClock } from '../env/clock.ts';
import { type Host, type ProcessEvents, ServerEndedError, type Timer } from '../env/host.ts';
import { forgetServers } from '../env/module-state.ts';
import { clearTimeout, setImmediate, setTimeout } from '../env/real-time.ts';
import { isError } from '../env/thrown.ts';
import { skeinError } from './errors.ts';
import { SharedClock } from './shared-clock.ts';

/** What an empty server uses; it takes only address space. */
const WEIGHT_BYTES = 4 * 2 ** 20;

/**
 * After this many steps, such as replies, a prompt server waits for the event loop. Otherwise a loop of awaited
 * commands would keep out the timer that it waits for.
 */
const MAX_PROMPT_STEPS = 10_000;

/** Thrown by `exit` to leave the functions that are running. */
const ENDED = new ServerEndedError('the server has ended');

interface Waiting extends Timer {
  /** The server's uptime at which the timer is due. */
  readonly dueMs: number;
  fire(): void;
  /** Sets the system's timer again, to `ms` from now. */
  restart(ms: number): void;
}

/** The Host of one server, from its start until `end`. `closed` tells the program how it has ended. */
export class EmbeddedHost implements Host {
  /**
   * V8 does not count shared memory. This buffer stands in for it, so that closed servers are collected before there
   * are many.
   */
  weight: ArrayBuffer | null = new ArrayBuffer(WEIGHT_BYTES, { maxByteLength: WEIGHT_BYTES });
  /** Resolves at the end of the server; rejects if it was a failure. */
  readonly closed: Promise<void>;
  readonly clock: SharedClock;
  readonly nowMicros: () => number;
  letsProcessEnd = false;
  /**
   * Makes `soon` run its function in this iteration of the event loop. A test gives a mock no more than that: it awaits
   * one `setImmediate`, and so does `advanceTimersByTimeAsync` after each timer. Other servers must let the loop turn.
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
  /** The error that has ended the server. */
  private failure: unknown = null;

  /** `onLine` gets the lines of the log. */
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
   * Must be called after a step of the clock. Timers that have become due run now, in their order, and the others
   * earlier.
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
    // No library of fake timers replaces promises.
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

  /** Ends the server for an error that would have ended a server's own process. */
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

  readonly print = (line: string): void => this.onLine(line);

  /** Does nothing, because `closed` has the cause. */
  readonly complain = (): void => {};

  /** Does nothing, because the paths of an embedded server are absolute (server-options.ts). */
  readonly enterDirectory = (): void => {};

  readonly exit = (code: number, cause: string): never => {
    this.end(code === 0 ? null : (this.failure ?? cause));
    throw ENDED;
  };

  /** Does nothing, because the program itself decides when it collects garbage. */
  readonly trimMemory = (): void => {};

  /**
   * The memory of the process is mostly the program's, and keys must not be evicted for that. Only maxmemory limits
   * this server.
   */
  readonly memoryLimit = (): number => 0;

  /** The heap is the program's, too, so the server does not stop it for a collection. */
  readonly bufferBytes = (): number => 0;
  readonly collectBuffers = (): void => {};

  readonly kill = (signal: string): never => this.exit(1, `The server was ended by ${signal}`);

  readonly atExit = (free: () => unknown): void => {
    this.frees.push(free);
  };

  readonly afterThreads = (free: () => void): void => {
    this.lastFrees.push(free);
  };

  /**
   * Ends the server: cancels its timers, frees its resources and settles `closed`. `failure` is null if the server was
   * closed.
   */
  end(failure: unknown): void {
    if (this.hasEnded) return;
    this.hasEnded = true;
    for (const timer of this.waiting) timer.close();
    Promise.all(this.frees.splice(0).map((free) => free()))
      .then(() => this.letGo())
      .then(
        () => this.settle(failure),
        (error) => this.settle(failure ?? error),
      );
  }

  private letGo(): void {
    this.onError = this.weight = null;
    for (const free of this.lastFrees.splice(0)) free();
    forgetServers();
  }
}

/** Returns the error with which `closed` rejects. */
function serverFailed(failure: unknown): Error {
  // Until its stack is read, an error refers to the objects whose methods were running.
  if (isError(failure)) void failure.stack;
  return skeinError('SKEIN_SERVER_FAILED', firstLine(failure), { cause: failure });
}

function firstLine(failure: unknown): string {
  const text = isError(failure) ? failure.message : String(failure);
  return text.split('\n', 1)[0];
}
