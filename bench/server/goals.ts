/**
 * The loads in which threads help least, each beside stock Redis and with its goal. A run without options writes results/goals.md.
 *
 *   npm run bench -- goals [--only regex] [--rounds 5] [--workers 2 | 1,2] [--scale 1] [--set name=value ...]
 *
 * `--scale` multiplies the length of a run. `--set` gives Skein a setting.
 */
import { parseArgs } from 'node:util';
import { LoadGenerator } from '../../src/tools/tune/load-generator.ts';
import { inTurns, median, mediansOf } from '../../src/tools/tune/rounds.ts';
import { USUAL_WORKLOAD } from '../../src/tools/tune/workload.ts';
import { createKeys } from '../../src/tools/tune/workload-data.ts';
import type { Options, ServerProcess } from '../../test/support/server-process.ts';
import { type Load, measure } from '../support/compare-measure.ts';
import { type Contender, type Persistence, startContenders, stopContenders } from '../support/compare-servers.ts';
import { loadKeys } from '../support/load-keys.ts';
import { cpuMs } from '../support/process-use.ts';
import { bundledSkein, conditions, Printout, settingsOf, tableHead, tableLine } from '../support/run-options.ts';
import { runLoad } from './atomic-load.ts';
import { handOver } from './hand-over.ts';
import { fillTypes, typeLoads } from './type-loads.ts';

/** `figure`: commands per second, or microseconds. */
type Result = { readonly figure: number; readonly cpuMicros: number };

interface Goal {
  readonly work: string;
  /** Limits for the ratios to Redis. A goal with `atMost` measures time. */
  readonly atLeast?: number;
  readonly atMost?: number;
  readonly cpuAtMost?: number;
  readonly persistence?: Persistence;
  readonly settings?: Options;
  readonly fill?: (server: ServerProcess) => Promise<unknown>;
  readonly run: (server: Contender) => Promise<Result>;
}

const text = { type: 'string' } as const;
const { values } = parseArgs({
  options: {
    only: { ...text, default: '' },
    rounds: { ...text, default: '5' },
    workers: { ...text, default: '2' },
    scale: { ...text, default: '1' },
    set: { ...text, multiple: true },
  },
});
const KEYS = 100_000;
const rounds = Number(values.rounds);
const scaled = (count: number) => Math.ceil(count * Number(values.scale));
const generator = new LoadGenerator();

function counted(count: number, figureOf: (server: Contender, count: number) => Promise<number>): Goal['run'] {
  return async (server) => {
    const before = cpuMs(server.process.pid);
    const figure = await figureOf(server, scaled(count));
    return { figure, cpuMicros: (1000 * (cpuMs(server.process.pid) - before)) / scaled(count) };
  };
}

/** A test of redis-benchmark, or a load of type-loads.ts. */
function benchmark(operation: string, count: number, clients = 50): Goal['run'] {
  const command = typeLoads([1], clients, count, KEYS).find((load) => load.operation === operation)?.command;
  const load: Omit<Load, 'requests'> = { operation, command, pipeline: 1, clients, keys: KEYS, valueBytes: 3 };
  return counted(count, async (server, requests) => (await measure(server, { ...load, requests })).perSecond);
}

async function mix({ process: { port } }: Contender): Promise<Result> {
  const { perSecond, cpuMicros } = await generator.measure({ port }, USUAL_WORKLOAD, scaled(1600));
  return { figure: perSecond, cpuMicros };
}

const publish = counted(150_000, async ({ process: { port } }, messages) => {
  return messages / (await runLoad({ kind: 'publish', port, subscribers: 1, pipeline: 16, messages })).seconds;
});

const blpop = counted(2000, async ({ process }, pushes) => {
  const [sink, pusher] = [await process.connect(), await process.connect()];
  const micros = await handOver(sink, pusher, pushes);
  sink.close();
  pusher.close();
  return median(micros);
});

/** The group starts over, or a long series would read an empty stream. */
async function readGroup(server: Contender): Promise<Result> {
  const client = await server.process.connect();
  await client.must('XGROUP', 'DESTROY', 'stream', 'readers');
  await client.must('XGROUP', 'CREATE', 'stream', 'readers', '0');
  client.close();
  return benchmark('xreadgroup-new', 50_000)(server);
}

const strings: Goal['fill'] = ({ port }) => loadKeys({ port, keys: KEYS, valueBytes: 3, order: 'scattered' });

const GOALS: readonly Goal[] = [
  { work: 'GET -P 1', atLeast: 1, cpuAtMost: 1.25, fill: strings, run: benchmark('get', 80_000) },
  { work: 'SET -P 1', atLeast: 1, cpuAtMost: 1.25, fill: strings, run: benchmark('set', 80_000) },
  { work: 'mix 10:1, 256 B', atLeast: 1, fill: ({ port }) => createKeys({ port }, USUAL_WORKLOAD), run: mix },
  { work: 'appendfsync always, 1 client', atLeast: 1, persistence: 'always', run: benchmark('set', 2500, 1) },
  { work: 'appendfsync always, 50 clients', atLeast: 1.3, persistence: 'always', run: benchmark('set', 30_000) },
  { work: 'PUBLISH to one subscriber, -P 16', atLeast: 1, run: publish },
  { work: 'BLPOP hand-over, p50', atMost: 1.2, run: blpop },
  { work: 'BLPOP hand-over, p50, other worker', atMost: 1.2, settings: { 'connection-routing': 'even' }, run: blpop },
  { work: 'ZRANGE of 10, -P 1', atLeast: 1, fill: fillTypes, run: benchmark('zrange-10', 50_000) },
  { work: 'XREADGROUP -P 1', atLeast: 1, fill: fillTypes, run: readGroup },
];

function row(goal: Goal, server: string, stockRuns: readonly Result[], runs: readonly Result[]): string {
  const { work, atLeast = 0, atMost = Infinity, cpuAtMost = Infinity } = goal;
  const [stock, own] = [mediansOf(stockRuns), mediansOf(runs)];
  const [ratio, cpuRatio] = [own.figure / stock.figure, own.cpuMicros / stock.cpuMicros];
  const ratios = runs.map(({ figure }, round) => figure / stockRuns[round].figure);
  const shown = ({ figure }: Result) => (goal.atMost ? `${figure.toFixed(0)} µs` : `${(figure / 1000).toFixed(1)} k/s`);
  return tableLine([
    ...[work, server, shown(stock), shown(own), ratio.toFixed(2)],
    `${Math.min(...ratios).toFixed(2)}–${Math.max(...ratios).toFixed(2)}`,
    ...[own.cpuMicros.toFixed(2), cpuRatio.toFixed(2)],
    `${goal.atMost ? `≤ ${atMost}` : `≥ ${atLeast}`}${goal.cpuAtMost ? `, CPU ≤ ${cpuAtMost}` : ''}`,
    ratio >= atLeast && ratio <= atMost && cpuRatio <= cpuAtMost ? 'yes' : 'no',
  ]);
}

const skein = await bundledSkein();
const out = new Printout();
out.add('# Speed goals', '', conditions(rounds), '');
out.add(tableHead(['work', 'server', 'Redis', 'Skein', '× redis', 'by round', 'CPU µs', '× redis', 'goal', 'met']));
for (const goal of GOALS.filter(({ work }) => new RegExp(values.only, 'i').test(work))) {
  const settings = { ...settingsOf(values.set), ...goal.settings };
  const all = await startContenders(skein, values.workers.split(',').map(Number), goal.persistence ?? 'off', settings);
  try {
    for (const server of all) await goal.fill?.(server.process);
    // the first run compiles the server's code
    await inTurns(all, 1, goal.run);
    const [stock, ...own] = await inTurns(all, rounds, goal.run);
    out.add(...own.map((runs, i) => row(goal, all[i + 1].name, stock, runs)));
  } finally {
    await stopContenders(all);
  }
}
await generator.close();
out.keepAs('goals');
