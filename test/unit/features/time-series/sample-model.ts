/** A plain model of the samples of a time series, and of their aggregates. It never forgets a sample. */
import type { Aggregator } from '../../../../src/features/time-series/aggregate.ts';

export type Point = [timestamp: number, value: number];

const sum = (values: number[]): number => values.reduce((a, b) => a + b, 0);

function timeWeightedAverage(all: Point[], start: number, end: number): number {
  const inside = all.filter(([at, value]) => at >= start && at < end && !Number.isNaN(value));
  const before = all.findLast(([at, value]) => at < start && !Number.isNaN(value));
  const after = all.find(([at]) => at >= end);
  const between = ([t0, v0]: Point, [t1, v1]: Point, at: number): Point => [
    at,
    v0 + ((v1 - v0) * (at - t0)) / (t1 - t0),
  ];
  const line = [...inside];
  if (before !== undefined) line.unshift(between(before, inside[0], start));
  if (after !== undefined && !Number.isNaN(after[1])) line.push(between(inside.at(-1)!, after, end));
  const span = line.at(-1)![0] - line[0][0];
  const areas = line.slice(1).map(([at, value], i) => ((at - line[i][0]) * (value + line[i][1])) / 2);
  return span === 0 ? line.at(-1)![1] : sum(areas) / span;
}

/** Returns the result of a bucket, or undefined if it has none. */
export function resultOf(name: Aggregator, all: Point[], start: number, end: number): number | undefined {
  const values = all.filter(([at]) => at >= start && at < end).map(([, value]) => value);
  const numbers = values.filter((value) => !Number.isNaN(value));
  const count = numbers.length;
  if (name === 'countnan' || name === 'countall') return values.length - (name === 'countnan' ? count : 0) || undefined;
  if (count === 0) return undefined;
  if (name === 'twa') return timeWeightedAverage(all, start, end);
  const [min, max, avg] = [Math.min(...numbers), Math.max(...numbers), sum(numbers) / count];
  const squares = sum(numbers.map((value) => (value - avg) ** 2));
  const variance = squares / (name.endsWith('.p') ? count : Math.max(count - 1, 1));
  if (name.includes('.')) return name.startsWith('std') ? Math.sqrt(variance) : variance;
  const results = {
    min,
    max,
    avg,
    count,
    sum: sum(numbers),
    first: numbers[0],
    last: numbers.at(-1),
    range: max - min,
  };
  return results[name as keyof typeof results];
}

export class SampleModel {
  readonly samples = new Map<number, number>();
  retention: number;

  constructor(retention: number) {
    this.retention = retention;
  }

  get last(): number {
    return Math.max(-1, ...this.samples.keys());
  }

  get oldest(): number {
    return this.retention === 0 ? 0 : Math.max(this.last - this.retention, 0);
  }

  /** Returns the number of deleted samples. */
  delete(from: number, to: number): number {
    return [...this.samples.keys()].filter((at) => at >= from && at <= to && this.samples.delete(at)).length;
  }

  /** Returns false if the sample is rejected. */
  add(timestamp: number, value: number, policy: string): boolean {
    const old = this.samples.get(timestamp);
    if (timestamp < this.oldest || (old !== undefined && policy === 'block')) return false;
    if (old === undefined) this.samples.set(timestamp, value);
    else if (policy === 'last') this.samples.set(timestamp, Number.isNaN(value) ? old : value);
    else if (policy === 'first') this.samples.set(timestamp, Number.isNaN(old) ? value : old);
    else if (Number.isNaN(old) !== Number.isNaN(value)) return false;
    else this.samples.set(timestamp, policy === 'sum' ? old + value : Math[policy as 'min'](old, value));
    return true;
  }
}
