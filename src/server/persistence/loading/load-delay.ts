/**
 * Implements the key-load-delay setting, which slows down loading. The delays of the loaded keys are accumulated and
 * then waited for with a timer between time slices, so the event loop keeps running. Lowering the setting also reduces
 * the delay that has already accumulated.
 */
const MICROS_PER_MS = 1000;
/** The longest single wait. It is short because the setting may change. */
const MAX_WAIT_MS = 20;

/** Only computes the delay; the caller sets the timer. All `nowMs` must come from one clock. */
export class LoadDelay {
  private readonly setting: () => number;
  /** The delay per key, in microseconds. */
  private perKey = 0;
  private owedMs = 0;
  /** When the current wait began, or -1 if there is none. */
  private waitBeganMs = -1;

  /** `setting` returns the microseconds per key. A value of -n means one microsecond per n keys. */
  constructor(setting: () => number) {
    this.setting = setting;
  }

  /** Starts a time slice: deducts the time just waited from the accumulated delay, and reads the setting again. */
  beginSlice(nowMs: number): void {
    const micros = this.setting();
    const perKey = micros < 0 ? -1 / micros : micros;
    if (perKey < this.perKey) this.owedMs *= perKey / this.perKey;
    this.perKey = perKey;
    if (this.waitBeganMs >= 0) this.owedMs -= nowMs - this.waitBeganMs;
    this.waitBeganMs = -1;
  }

  loaded(keys: number): void {
    this.owedMs += (keys * this.perKey) / MICROS_PER_MS;
  }

  get isOn(): boolean {
    return this.perKey > 0;
  }

  /** True if the accumulated delay has reached 1 ms, the resolution of a timer. */
  get isDue(): boolean {
    return this.owedMs >= 1;
  }

  /** Starts a wait and returns its duration in ms. The caller must call `beginSlice` after the wait. */
  beginWait(nowMs: number): number {
    this.waitBeganMs = nowMs;
    return Math.min(this.owedMs, MAX_WAIT_MS);
  }
}
