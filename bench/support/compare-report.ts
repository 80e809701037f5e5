/** The table of the fsync policies in bench/server/persistence.ts. */
import { median } from '../../src/tools/tune/rounds.ts';
import type { Load, Sample } from './compare-measure.ts';
import { tableHead, tableLine } from './run-options.ts';

/** All samples of one load on one server. */
export interface Cell {
  readonly group: string;
  readonly server: string;
  readonly load: Load;
  readonly samples: Sample[];
}

function medians(samples: readonly Sample[]): Sample {
  const of = (field: keyof Sample) => median(samples.map((sample) => sample[field]));
  return { perSecond: of('perSecond'), p50Ms: of('p50Ms'), p99Ms: of('p99Ms'), cpuMicros: of('cpuMicros') };
}

function sameLoad(a: Cell, b: Cell): boolean {
  return a.group === b.group && JSON.stringify(a.load) === JSON.stringify(b.load);
}

function thousands(n: number): string {
  return n >= 1e6 ? `${(n / 1e6).toFixed(2)} M` : `${(n / 1e3).toFixed(1)} k`;
}

/** Medians of each load on each server, and their ratios to Redis, the first server. */
export function throughputTable(cells: readonly Cell[]): string {
  const head = [
    'load',
    'server',
    'per second',
    '× redis',
    'lowest–highest',
    'p50 ms',
    'p99 ms',
    'CPU µs',
    'CPU × redis',
  ];
  const rows = cells.map((cell) => {
    const { load, samples } = cell;
    const own = medians(samples);
    const stock = cells.find((other) => sameLoad(other, cell));
    const redis = stock ? medians(stock.samples) : own;
    const rates = samples.map((sample) => sample.perSecond);
    return [
      `${cell.group} ${load.operation.toUpperCase()} -P ${load.pipeline} -d ${load.valueBytes}`,
      cell.server,
      thousands(own.perSecond),
      (own.perSecond / redis.perSecond).toFixed(2),
      `${thousands(Math.min(...rates))} – ${thousands(Math.max(...rates))}`,
      own.p50Ms.toFixed(3),
      own.p99Ms.toFixed(3),
      own.cpuMicros.toFixed(2),
      redis.cpuMicros > 0 ? (own.cpuMicros / redis.cpuMicros).toFixed(2) : '–',
    ];
  });
  return [tableHead(head), ...rows.map(tableLine)].join('\n');
}
