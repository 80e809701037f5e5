/** The table of bench/server/scripts/script-speed.ts: medians, and their ratios to stock Redis. */
import { median } from '../../../src/tools/tune/rounds.ts';
import type { Stats } from './script-task.ts';

/** All samples of one measurement on one server. */
export interface Row {
  readonly name: string;
  readonly server: string;
  readonly inMs: boolean;
  readonly samples: Stats[];
}

export function speed(perSecond: number, inMs: boolean): string {
  return inMs ? `${(1000 / perSecond).toFixed(1)} ms` : `${Math.round(perSecond).toLocaleString('en')}/s`;
}

const medianSpeed = ({ samples }: Row): number => median(samples.map(({ perSecond }) => perSecond));
const medianCpu = ({ samples }: Row): number => median(samples.map(({ cpuMicros }) => cpuMicros));

function cells(row: Row, redis: Row): string[] {
  const { name, server, inMs, samples } = row;
  const speeds = samples.map(({ perSecond }) => perSecond);
  return [
    name,
    server,
    speed(medianSpeed(row), inMs),
    (medianSpeed(row) / medianSpeed(redis)).toFixed(2),
    `${speed(Math.min(...speeds), inMs)} – ${speed(Math.max(...speeds), inMs)}`,
    medianCpu(row).toLocaleString('en', { maximumFractionDigits: medianCpu(row) < 1000 ? 1 : 0 }),
    medianCpu(redis) > 0 ? (medianCpu(row) / medianCpu(redis)).toFixed(2) : '–',
  ];
}

/** The servers of a measurement are together. */
export function speedTable(rows: readonly Row[]): string {
  const head = ['measured', 'server', 'speed', 'speed × redis', 'slowest – fastest', 'CPU µs each', 'CPU × redis'];
  const lines = [...Map.groupBy(rows, ({ name }) => name).values()].flatMap((same) => {
    const redis = same.find(({ server }) => server === 'redis')!;
    return same.map((row) => cells(row, redis));
  });
  return [head, head.map(() => '---'), ...lines].map((line) => `| ${line.join(' | ')} |`).join('\n');
}
