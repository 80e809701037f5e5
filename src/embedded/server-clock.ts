/**
 * `server.clock`, in the program's thread. It decides what time it is, and writes that into the SharedClock:
 *
 *   the time at which it was frozen,   or else   (the fake `Date.now()` or the system's time) + what `set` and `advance` have added
 *
 * Fake timers are only read. The server never sets one, so `runAllTimers()` ends and `getTimerCount()` counts only
 * those of the test.
 */
import { clearTimeout, isBuiltIn, realNow, setTimeout } from '../env/real-time.ts';
import { skeinError } from './errors.ts';
import type { ServerClock, ServerOptions } from './program-api.ts';
import type { SharedClock } from './shared-clock.ts';

/**
 * No library announces that its fake time has moved. Each command looks at it, and between commands a timer does, at
 * these intervals.
 */
const POLL_MS = { fake: 2, real: 50 };
/** The latest time that a Date can show. */
const MAX_TIME_MS = 8.64e15;

/** The server, which may be in another thread. */
export interface ClockListener {
  /** Resolves when the commands that clients in the program's thread have already sent have begun. */
  beforeChange(): Promise<void>;
  onChange(): void;
  /** Resolves when the server has done what is due. */
  afterChange(): Promise<void>;
}

/** Returns true if the option `clock` asks for the fake timers. Throws if it has an unknown value. */
export function followsFakeTimers(option: ServerOptions['clock'] = 'system'): boolean {
  if (option === 'system' || option === 'fake-timers') return option === 'fake-timers';
  throw skeinError('SKEIN_INVALID_OPTION', `The option clock must be 'system' or 'fake-timers', not ${String(option)}`);
}

/** Implements ServerClock. It is the only writer of its SharedClock, and tells `server` of each change. */
export class ProgramClock implements ServerClock {
  private readonly shared: SharedClock;
  private readonly server: ClockListener;
  private offsetMs = 0;
  private frozenMs: number | null = null;
  /** The last reading of the fake timers, or null if there were none. */
  private fakeMs: number | null = null;
  /** The last `Date.now` that was found to be a built-in function, and the last that was not. */
  private builtInNow = realNow;
  private fakeNow: (() => number) | null = null;

  constructor(shared: SharedClock, server: ClockListener) {
    this.shared = shared;
    this.server = server;
  }

  /** Follows the fake timers of this thread, whenever there are any, until `closed` settles. */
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
    // The way back from a fake date to the real one is not time that has passed.
    this.publish(fakeMs !== null);
  }

  /** Returns no number if `Date.now` is the real one, or a mock that has no time to give. */
  private readFakeDate(): number {
    // Under `jest.spyOn(global, 'Date')` there is no `now`.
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
      // The test wants its own code to fail for reading the date. The server has the system's time then.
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

  /** Makes a change between the commands that were sent before the call and those that are sent after its result. */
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
      throw skeinError('SKEIN_OUT_OF_RANGE', `Time cannot advance by ${ms} ms`);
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
  throw skeinError('SKEIN_OUT_OF_RANGE', `The clock takes a Date or Unix time in ms from 1970 on, not ${String(time)}`);
}
