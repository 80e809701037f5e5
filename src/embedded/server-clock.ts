/**
 * Implements `server.clock` on the application's thread. It computes the server's time and writes it to the
 * SharedClock:
 *
 *   if frozen:   the time at which the clock was frozen
 *   otherwise:   (the fake `Date.now()` or the system time) + the offset from `set` and `advance`
 *
 * Fake timers are only read. The server never schedules a fake timer, so `runAllTimers()` terminates and
 * `getTimerCount()` counts only the test's own timers.
 */
import { clearTimeout, isBuiltIn, realNow, setTimeout } from '../env/real-time.ts';
import { skeinError } from './errors.ts';
import type { ServerClock, ServerOptions } from './program-api.ts';
import type { SharedClock } from './shared-clock.ts';

/**
 * The intervals for polling the fake time between commands, while fake timers are installed (`fake`) and while they are
 * not (`real`). Polling is needed because no fake timer library signals a change. Each command also reads the fake
 * time.
 */
const POLL_MS = { fake: 2, real: 50 };
/** The maximum time value of a Date. */
const MAX_TIME_MS = 8.64e15;

/** The server's side of a clock change. The server may run on another thread. */
export interface ClockListener {
  /** Resolves when the server has started the commands that clients on the application's thread have already sent. */
  beforeChange(): Promise<void>;
  onChange(): void;
  /** Resolves when the server has fired the timers and expired the keys that became due. */
  afterChange(): Promise<void>;
}

/** Returns true if the `clock` option is 'fake-timers'. Throws SKEIN_INVALID_OPTION for an unknown value. */
export function followsFakeTimers(option: ServerOptions['clock'] = 'system'): boolean {
  if (option === 'system' || option === 'fake-timers') return option === 'fake-timers';
  throw skeinError('SKEIN_INVALID_OPTION', `The option clock must be 'system' or 'fake-timers', not ${String(option)}`);
}

/** Implements ServerClock. It is the only writer of its SharedClock, and notifies `server` of each change. */
export class ProgramClock implements ServerClock {
  private readonly shared: SharedClock;
  private readonly server: ClockListener;
  private offsetMs = 0;
  private frozenMs: number | null = null;
  /** The last time read from the fake timers, or null if no fake timers were installed. */
  private fakeMs: number | null = null;
  /**
   * Cache the results of `isBuiltIn`: the last `Date.now` that was a built-in function, and the last one that was not.
   */
  private builtInNow = realNow;
  private fakeNow: (() => number) | null = null;

  constructor(shared: SharedClock, server: ClockListener) {
    this.shared = shared;
    this.server = server;
  }

  /** Makes the clock follow this thread's fake timers whenever they are installed, until `closed` settles. */
  followFakeTimers(closed: Promise<void>): void {
    let timer: NodeJS.Timeout;
    const poll = (): void => {
      this.readFakeTimers();
      timer = setTimeout(poll, this.fakeMs === null ? POLL_MS.real : POLL_MS.fake).unref();
    };
    const stop = (): void => {
      clearTimeout(timer);
      this.shared.beforeReading = null;
    };
    this.shared.beforeReading = () => this.readFakeTimers();
    poll();
    closed.then(stop, stop);
  }

  private readFakeTimers(): void {
    const readingMs = this.readFakeDate();
    const fakeMs = Number.isFinite(readingMs) ? readingMs : null;
    if (fakeMs === this.fakeMs) return;
    this.fakeMs = fakeMs;
    // Switching from the fake time back to the real time does not count as elapsed time.
    this.publish(fakeMs !== null);
  }

  /** Returns the fake time in ms, or NaN if `Date.now` is the built-in function or a mock that returns no time. */
  private readFakeDate(): number {
    // `Date.now` is undefined under `jest.spyOn(global, 'Date')`.
    const now = globalThis.Date?.now;
    if (now === this.builtInNow || typeof now !== 'function') return Number.NaN;
    if (now !== this.fakeNow && isBuiltIn(now)) {
      this.builtInNow = now;
      return Number.NaN;
    }
    this.fakeNow = now;
    try {
      return Math.floor(Date.now());
    } catch {
      // A test can mock `Date.now` to throw, to detect calls from the code under test. Fall back to the system time.
      return Number.NaN;
    }
  }

  private get baseMs(): number {
    return this.fakeMs ?? realNow();
  }

  private publish(passes: boolean): void {
    const realMs = realNow();
    const wallMs = Math.max(this.frozenMs ?? (this.fakeMs ?? realMs) + this.offsetMs, 0);
    this.shared.write(wallMs, this.frozenMs !== null || this.fakeMs !== null, passes, realMs);
    this.server.onChange();
  }

  /**
   * Applies a clock change with `run`. Commands sent before this call see the old time, and commands sent after it
   * resolves see the new time. With `passes`, a forward step counts as elapsed time.
   */
  private async change(passes: boolean, run: () => void): Promise<void> {
    await this.server.beforeChange();
    this.shared.beforeReading?.();
    run();
    this.publish(passes);
    await this.server.afterChange();
  }

  private moveTo(timeMs: number): void {
    if (this.frozenMs === null) this.offsetMs = timeMs - this.baseMs;
    else this.frozenMs = timeMs;
  }

  readonly now = (): number => this.shared.wallMs();

  async advance(ms: number): Promise<void> {
    if (!(ms >= 0 && this.now() + ms <= MAX_TIME_MS))
      throw skeinError('SKEIN_OUT_OF_RANGE', `Cannot advance the clock by ${ms} ms`);
    await this.change(true, () => {
      if (this.frozenMs === null) this.offsetMs += Math.ceil(ms);
      else this.frozenMs += Math.ceil(ms);
    });
  }

  async set(time: number | Date): Promise<void> {
    const timeMs = checkedTime(time);
    await this.change(true, () => this.moveTo(timeMs));
  }

  async freeze(time?: number | Date): Promise<void> {
    const timeMs = time === undefined ? null : checkedTime(time);
    await this.change(true, () => {
      this.frozenMs = timeMs ?? this.now();
    });
  }

  unfreeze(): Promise<void> {
    return this.change(false, () => {
      const { frozenMs } = this;
      this.frozenMs = null;
      if (frozenMs !== null) this.moveTo(frozenMs);
    });
  }

  reset(): Promise<void> {
    return this.change(false, () => {
      this.frozenMs = null;
      this.offsetMs = 0;
    });
  }
}

function checkedTime(time: number | Date): number {
  const timeMs = time?.valueOf();
  if (typeof timeMs === 'number' && timeMs >= 0 && timeMs <= MAX_TIME_MS) return Math.floor(timeMs);
  throw skeinError('SKEIN_OUT_OF_RANGE', `Expected a Date or Unix time in ms, not before 1970: ${String(time)}`);
}
