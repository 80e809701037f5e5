/**
 * The samples of the last minutes, hours and of a day. Longer ranges have longer steps, so each needs the same memory
 * and time to draw.
 */
import { emptySample, type Sample, sampleBetween, type Totals } from '../load-sample.ts';

const SAMPLES = 300;
/** Timers are not exact. */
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
    // The clock of the server was set back, and a chart's time must run from left to right.
    if (now.timeMs < (this.samples.at(-1)?.timeMs ?? 0)) this.clear();
    if (this.last !== null && now.timeMs - this.last.timeMs < this.stepMs - EARLY_MS) return;
    if (this.last !== null) this.push(sampleBetween(this.last, now));
    this.last = now;
  }

  /** Ends the lines of the charts here. They begin anew with the next snapshots. */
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

  /** Takes the samples that the server has kept, oldest first. Call it before the first `add`. */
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
   * Returns the samples, oldest first. A long range ends with samples of the shorter ones, since it has none of the
   * last minutes itself. The array is always a new copy, because a chart renders again only when a prop changes.
   */
  samples(range: Range): readonly Sample[] {
    const own = this.ranges.get(range)?.samples ?? [];
    const shorter = RANGES[RANGES.indexOf(range) - 1];
    if (shorter === undefined) return [...own];
    const endMs = own.at(-1)?.timeMs ?? 0;
    return [...own, ...this.samples(shorter).filter(({ timeMs }) => timeMs > endMs)];
  }
}
