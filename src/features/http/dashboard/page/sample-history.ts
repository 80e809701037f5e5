/**
 * The chart samples for the last 5 minutes, hour and day. Longer ranges use longer intervals, so each range needs the
 * same memory and drawing time.
 */
import { emptySample, type Sample, sampleBetween, type Totals } from '../load-sample.ts';

const SAMPLES = 300;
/** A reading may arrive this much before its interval has elapsed and still be used, because timers are imprecise. */
const EARLY_MS = 500;

export const RANGES = [
  { name: '5 min', ms: 5 * 60_000 },
  { name: '1 h', ms: 60 * 60_000 },
  { name: '24 h', ms: 24 * 60 * 60_000 },
] as const;
export type Range = (typeof RANGES)[number];

class RangeSamples {
  readonly samples: Sample[] = [];
  private readonly rangeMs: number;
  private readonly stepMs: number;
  private last: Totals | null = null;

  constructor(rangeMs: number) {
    this.rangeMs = rangeMs;
    this.stepMs = rangeMs / SAMPLES;
  }

  add(now: Totals): void {
    // Discard the samples if the server's clock was set back, because a chart's timestamps must increase.
    if (now.timeMs < (this.samples.at(-1)?.timeMs ?? 0)) this.clear();
    if (this.last !== null && now.timeMs - this.last.timeMs < this.stepMs - EARLY_MS) return;
    if (this.last !== null) this.push(sampleBetween(this.last, now));
    this.last = now;
  }

  /** Inserts a gap into the charts. The lines resume with the next snapshots. */
  interrupt(): void {
    if (this.last === null) return;
    this.push(emptySample(this.last.timeMs + 1));
    this.last = null;
  }

  private clear(): void {
    this.samples.length = 0;
    this.last = null;
  }

  push(sample: Sample): void {
    this.samples.push(sample);
    while (this.samples[0].timeMs < sample.timeMs - this.rangeMs) this.samples.shift();
  }
}

/** Turns totals into about 300 samples for each of RANGES. Totals that come sooner than a range's step are skipped. */
export class SampleHistory {
  private readonly ranges = new Map(RANGES.map((range) => [range, new RangeSamples(range.ms)]));

  /** Adds the history that the server has stored, oldest first. Call it before the first `add`. */
  begin(samples: readonly Sample[]): void {
    for (const range of this.ranges.values()) for (const sample of samples) range.push(sample);
  }

  add(snapshot: Totals): void {
    for (const range of this.ranges.values()) range.add(snapshot);
  }

  /** Leaves a gap in all ranges, such as when the server did not answer. */
  interrupt(): void {
    for (const range of this.ranges.values()) range.interrupt();
  }

  /**
   * Returns the samples of `range`, oldest first. A long range has no samples for the most recent minutes yet, so
   * samples from the shorter ranges are appended. The array is always a new copy, because a chart re-renders only when
   * a prop changes.
   */
  samples(range: Range): readonly Sample[] {
    const own = this.ranges.get(range)?.samples ?? [];
    const shorter = RANGES[RANGES.indexOf(range) - 1];
    if (shorter === undefined) return [...own];
    const endMs = own.at(-1)?.timeMs ?? 0;
    return [...own, ...this.samples(shorter).filter(({ timeMs }) => timeMs > endMs)];
  }
}
