/**
 * Measures what `string-compression yes` and `list-compress-depth` gain and cost on real data, beside Redis 8.8 and
 * Valkey 9.1, and compares each result with its goal.
 *
 *   npm run bench -- compression [--only keys,resident,rates,fit,lists] [--sets cities,django]
 *     [--mb 256] [--resident-mb 1024] [--rounds 5] [--round-ms 600] [--jobs 200000]
 *
 * `--sets` replaces the sets of each part; data-sets.ts has their names. `--mb` is the memory of `keys` and `fit`.
 */
import { parseArgs } from 'node:util';
import { integer } from '../../../src/diagnosis/evidence-text.ts';
import { LoadGenerator } from '../../../src/tools/tune/load-generator.ts';
import { keysChart } from '../../support/charts.ts';
import type { ServerSpec } from '../../support/lineup.ts';
import { peers } from '../../support/peers.ts';
import { ResultPage } from '../../support/result-page.ts';
import { bundledSkein, fixed, positiveNumber, tableHead, tableLine } from '../../support/run-options.ts';
import { type DataSet, dataSet, type Kind, meanBytes, SET_NAMES } from './data-sets.ts';
import {
  backlogOf,
  type Capacity,
  capacityOf,
  type Fit,
  fitsOf,
  RATE_CLIENTS,
  RATE_DATA_MB,
  ratesOf,
} from './measurements.ts';

const PARTS = { keys, resident, rates, fit, lists };

/** The least multiple of Redis's keys at the same `maxmemory`, and per resident MB. */
const KEY_GOALS: Partial<Record<Kind, number>> = { 'JSON records': 3.3, 'HTML pages': 2.8 };
const RESIDENT_GOALS: Partial<Record<Kind, number>> = { 'JSON records': 2.7, 'HTML pages': 2.3 };
/** The least rate of JSON records, as a share of the rate without compression. */
const RATE_GOALS = { unpipelined: 0.85, pipelined: 0.55 };
/** The most CPU time for random bytes, and the most memory after a restart or on a replica, each as a multiple. */
const MAX_EXCESS = 1.1;

const text = (value: string) => ({ type: 'string', default: value }) as const;
const { values: options } = parseArgs({
  options: {
    only: text(Object.keys(PARTS).join()),
    sets: { type: 'string' },
    mb: text('256'),
    'resident-mb': text('1024'),
    rounds: text('5'),
    'round-ms': text('600'),
    jobs: text('200000'),
  },
});
const [megabytes, residentMegabytes, rounds, roundMs, jobs] = (
  ['mb', 'resident-mb', 'rounds', 'round-ms', 'jobs'] as const
).map((name) => positiveNumber(name, options[name]));
const parts = options.only.split(',').map((name) => {
  if (!Object.hasOwn(PARTS, name)) throw new Error(`--only takes ${Object.keys(PARTS).join(', ')}, not "${name}"`);
  return PARTS[name as keyof typeof PARTS];
});
const chosenSets = options.sets?.split(',').map(dataSet);
const setsOr = (...names: string[]): DataSet[] => chosenSets ?? names.map(dataSet);

const command = await bundledSkein();
const [redis, valkey] = peers().map(([name, peer]): ServerSpec => ({ name, command: peer }));
const plain: ServerSpec = { name: 'Skein', command };
const compressing: ServerSpec = { name: 'Skein, compressed', command, skeinOptions: { 'string-compression': 'yes' } };
const SERVERS = [redis, valkey, plain, compressing];
const NAMES = SERVERS.map(({ name }) => name);

const page = new ResultPage('compression', 'Compression');

function section(title: string, method: string, columns: readonly string[]): void {
  page.add('', `## ${title}`, '', method, '', tableHead(columns));
}

function atLeast(value: number, goal: number | undefined): string {
  return goal === undefined ? '' : `≥ ${goal}: ${value >= goal ? 'met' : '**missed**'}`;
}

function atMost(value: number, goal: number): string {
  return `≤ ${goal}: ${value <= goal ? 'met' : '**missed**'}`;
}

async function capacities(set: DataSet, maxmemoryMb: number): Promise<Capacity[]> {
  const all: Capacity[] = [];
  for (const spec of SERVERS) all.push(await capacityOf(spec, set, maxmemoryMb));
  return all;
}

async function keys(): Promise<void> {
  section(
    'Keys at the same maxmemory',
    `The keys that a server with \`maxmemory ${megabytes}mb\` holds at its first eviction. The distinct values of a set are repeated under new keys. The server samples its dictionaries from them, so a small set gains a little from values that are in a dictionary.`,
    ['data', 'kind', 'distinct values', 'mean bytes', ...NAMES, '× Redis', 'goal'],
  );
  const chart = new Map<string, number[]>();
  for (const set of setsOr(...SET_NAMES)) {
    const counts = (await capacities(set, megabytes)).map((one) => one.keys);
    const ratio = counts[3] / counts[0];
    const figures = [set.values.length, meanBytes(set), ...counts].map(integer);
    page.add(tableLine([set.title, set.kind, ...figures, fixed(ratio), atLeast(ratio, KEY_GOALS[set.kind])]));
    const format = set.kind === 'HTML pages' ? 'HTML' : 'JSON';
    // The example webhooks share whole objects, so they shrink more than the responses of a real API would.
    if (set.name !== 'random' && set.name !== 'webhooks')
      chart.set(`${set.title}\n${format}, ${integer(meanBytes(set))} bytes`, counts.toSpliced(2, 1));
  }
  const footnote = 'Real data, except for the generated sessions. Skein samples its dictionaries by itself.';
  const legend = [redis.name, valkey.name, 'Skein with string-compression yes'];
  page.addChart(
    'compression.svg',
    `Keys in ${megabytes} MB, relative to Redis 8.8`,
    keysChart(`Keys in ${megabytes} MB of maxmemory. Longer is better.`, legend, chart, footnote),
  );
}

async function resident(): Promise<void> {
  section(
    'Keys per resident MB',
    `The same with \`maxmemory ${residentMegabytes}mb\`, divided by the peak resident size of the process, which is in parentheses.`,
    ['data', ...NAMES, '× Redis', 'goal'],
  );
  for (const set of setsOr('cities', 'airports', 'postgresql', 'django')) {
    const all = await capacities(set, residentMegabytes);
    const densities = all.map((one) => one.keys / one.peakMb);
    const cells = all.map(({ peakMb }, i) => `${fixed(densities[i], densities[0] < 100 ? 1 : 0)} (${integer(peakMb)})`);
    const ratio = densities[3] / densities[0];
    page.add(tableLine([set.title, ...cells, fixed(ratio), atLeast(ratio, RESIDENT_GOALS[set.kind])]));
  }
}

async function rates(): Promise<void> {
  section(
    'Rates',
    `Thousands of commands per second from ${RATE_CLIENTS} clients on ${RATE_DATA_MB} MB of values, and the server's CPU µs per command in parentheses: medians of ${rounds} alternating rounds. The ratios compare Skein with and without compression. The load generator shares the cores, so the CPU time shows the cost more fully than the rate.`,
    ['data', 'load', ...NAMES, '× rate', '× CPU', 'goal'],
  );
  const generator = new LoadGenerator();
  try {
    for (const set of setsOr('cities', 'postgresql', 'random'))
      for (const [load, all] of await ratesOf(SERVERS, set, { generator, rounds, roundMs })) {
        const cells = all.map(({ perSecond, cpuMicros }) => `${fixed(perSecond / 1000, 1)} (${fixed(cpuMicros, 1)})`);
        const [rate, cpu] = ['perSecond', 'cpuMicros'].map((figure) => all[3][figure] / all[2][figure]);
        const least = load.endsWith('-P 1') ? RATE_GOALS.unpipelined : RATE_GOALS.pipelined;
        const rateGoal = set.kind === 'JSON records' ? `rate ${atLeast(rate, least)}` : '';
        const goal = set.name === 'random' ? `CPU ${atMost(cpu, MAX_EXCESS)}` : rateGoal;
        page.add(tableLine([set.title, load, ...cells, fixed(rate), fixed(cpu), goal]));
      }
  } finally {
    await generator.close();
  }
}

async function fit(): Promise<void> {
  section(
    'After a restart and on a replica',
    `Skein with compression receives the sets one after another, each into an equal share of ${megabytes} MB. A new replica and the restarted server load them mixed, and sample their own dictionaries. The figures are \`used_memory\` in MB, and the peak resident MB in parentheses.`,
    ['data', 'keys', 'as written', 'replica', 'restarted', 'the larger, × as written', 'goal'],
  );
  const cell = ({ usedMb, peakMb }: Fit) => `${integer(usedMb)} (${integer(peakMb)})`;
  const histories = [
    ['cities', 'strikes', 'airports', 'earthquakes'],
    ['postgresql', 'airports', 'webhooks', 'django'],
  ];
  for (const sets of chosenSets === undefined ? histories.map((names) => names.map(dataSet)) : [chosenSets]) {
    const { keys: count, master, replica, restarted } = await fitsOf(compressing, sets, megabytes);
    const ratio = Math.max(replica.usedMb, restarted.usedMb) / master.usedMb;
    const titles = sets.map(({ title }) => title).join(', ');
    const cells = [master, replica, restarted].map(cell);
    page.add(tableLine([titles, integer(count), ...cells, fixed(ratio), atMost(ratio, MAX_EXCESS)]));
  }
}

async function lists(): Promise<void> {
  section(
    'A backlog in a list',
    `${integer(jobs)} jobs enter one list with LPUSH and then leave it with RPOP, in pipelines. The figures are bytes of \`used_memory\` per job, and the server's CPU µs per push and per pop in parentheses.`,
    ['data', '`list-compress-depth`', ...NAMES.slice(0, 3)],
  );
  for (const set of setsOr('cities'))
    for (const depth of [0, 1]) {
      const cells: string[] = [];
      for (const spec of [redis, valkey, plain]) {
        const { bytesPerJob, pushMicros, popMicros } = await backlogOf(spec, set, jobs, depth);
        cells.push(`${integer(bytesPerJob)} (${fixed(pushMicros, 1)}, ${fixed(popMicros, 1)})`);
      }
      page.add(tableLine([set.title, depth, ...cells]));
    }
}

page.add(
  '',
  'All servers use their default settings, without persistence. "Skein, compressed" adds `string-compression yes`. [The benchmarks](../README.md#data-for-compression) name the sources of the data.',
);
for (const part of parts) await part();
page.save();
