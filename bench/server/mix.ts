/**
 * The usual workload of memtier_benchmark beside stock Redis: by the load generator of `skein tune`, and by memtier_benchmark itself
 * where it is installed. A run without options writes results/mix.md and results/mix.svg.
 *
 *   npm run bench -- mix [--workers 1,2] [--pipeline 1,16] [--rounds 5] [--seconds 2] [--load-threads N] [--set name=value ...] [--chart file.svg]
 */
import { writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { LoadGenerator, USUAL_LOAD_THREADS } from '../../src/tools/tune/load-generator.ts';
import { inTurns, mediansOf } from '../../src/tools/tune/rounds.ts';
import { usualChoices } from '../../src/tools/tune/trial-settings.ts';
import { USUAL_WORKLOAD, type Workload } from '../../src/tools/tune/workload.ts';
import { createKeys } from '../../src/tools/tune/workload-data.ts';
import { isInstalled } from '../../test/support/server-command.ts';
import type { ServerProcess } from '../../test/support/server-process.ts';
import { startContenders, stopContenders } from '../support/compare-servers.ts';
import { fillByMemtier, MEMTIER, measureByMemtier } from '../support/memtier.ts';
import { mixChart, type Panel } from '../support/mix-chart.ts';
import { bundledSkein, conditions, Printout, settingsOf, tableHead, tableLine } from '../support/run-options.ts';
import type { Stats } from '../support/taking-turns.ts';

interface Tool {
  readonly name: string;
  fill(server: ServerProcess, workload: Workload): Promise<void>;
  measure(server: ServerProcess, workload: Workload): Promise<Stats>;
}

const TITLE = 'GET and SET 10:1, 256-byte values, 50 clients, without persistence';
const text = { type: 'string' } as const;
const { values } = parseArgs({
  options: {
    workers: { ...text, default: usualChoices(availableParallelism()).workers.toReversed().join(',') },
    pipeline: { ...text, default: '1,16' },
    rounds: { ...text, default: '5' },
    seconds: { ...text, default: '2' },
    'load-threads': { ...text, default: String(USUAL_LOAD_THREADS) },
    set: { ...text, multiple: true },
    chart: text,
  },
});
const [rounds, seconds, threads] = [values.rounds, values.seconds, values['load-threads']].map(Number);
const workers = values.workers.split(',').map(Number);
const names = ['Redis', ...workers.map((count) => `Skein, ${count} worker${count === 1 ? '' : 's'}`)];
const generator = new LoadGenerator(threads);
const out = new Printout();

const OWN: Tool = {
  name: "Skein's load generator",
  fill: ({ port }, workload) => createKeys({ port }, workload),
  measure: ({ port }, workload) => generator.measure({ port }, workload, 1000 * seconds),
};
const ORIGINAL: Tool = {
  name: MEMTIER,
  fill: fillByMemtier,
  measure: (server, workload) => measureByMemtier(server, workload, seconds, threads),
};

function row(name: string, runs: readonly Stats[], stock: Stats): string {
  const { perSecond, p50Ms, p99Ms, cpuMicros, generatorBusy } = mediansOf(runs);
  const rates = runs.map((run) => run['perSecond']);
  const rate = (value: number) => `${(value / 1000).toFixed(1)} k`;
  return tableLine([
    ...[name, rate(perSecond), `${rate(Math.min(...rates))} – ${rate(Math.max(...rates))}`],
    ...[perSecond / stock['perSecond'], p50Ms, p99Ms, cpuMicros, cpuMicros / stock['cpuMicros']].map((n) =>
      n.toFixed(2),
    ),
    generatorBusy === undefined ? '–' : `${Math.round(100 * generatorBusy)} %`,
  ]);
}

async function compare(tool: Tool, servers: readonly ServerProcess[], pipeline: number): Promise<Panel> {
  const once = (server: ServerProcess) => tool.measure(server, { ...USUAL_WORKLOAD, pipeline });
  // the first run compiles the server's code
  await inTurns(servers, 1, once);
  const runs = await inTurns(servers, rounds, once);
  const title = `${pipeline === 1 ? 'No pipeline' : `Pipelines of ${pipeline}`}, by ${tool.name}`;
  out.add('', `## ${title}`, '');
  out.add(
    tableHead([
      'server',
      'per second',
      'lowest – highest',
      '× redis',
      'p50 ms',
      'p99 ms',
      'CPU µs',
      '× redis',
      'generator busy',
    ]),
  );
  out.add(...runs.map((own, i) => row(names[i], own, mediansOf(runs[0]))));
  return { title, bars: runs.map((own, i) => ({ server: names[i], perSecond: mediansOf(own)['perSecond'] })) };
}

const tools = isInstalled(MEMTIER) ? [OWN, ORIGINAL] : [OWN];
const skein = await bundledSkein();
const panels: Panel[] = [];
out.add(
  `# ${TITLE}`,
  '',
  conditions(rounds),
  'Where the generator is busy more than 90 % of the time, the server may be faster than shown.',
);
if (!tools.includes(ORIGINAL)) out.add('', `Not run against the original: ${MEMTIER} is not installed.`);
for (const tool of tools) {
  const contenders = await startContenders(skein, workers, 'off', settingsOf(values.set));
  const servers = contenders.map(({ process }) => process);
  try {
    for (const server of servers) await tool.fill(server, USUAL_WORKLOAD);
    for (const pipeline of values.pipeline.split(',')) panels.push(await compare(tool, servers, Number(pipeline)));
  } finally {
    await stopContenders(contenders);
  }
}
await generator.close();
const chart = out.keepAs('mix') ? new URL('../results/mix.svg', import.meta.url) : values.chart;
if (chart !== undefined) writeFileSync(chart, mixChart(TITLE, panels, conditions(rounds)));
