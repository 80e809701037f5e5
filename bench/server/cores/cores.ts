/**
 * Measures how throughput scales with the cores of this machine. The requests are pregenerated, so the server gets
 * nearly all the CPU time. Skein's default settings are compared with Redis and Valkey, with one worker, and with one
 * process per core, which is the upper bound.
 *
 *   npm run bench -- cores [--only <loads>] [--servers <servers>] [--rounds 5] [--seconds 1] [--clients <number>]
 *     [--also 'shards=16 connection-routing=even'] [--commit <commit>]
 *
 * `--only` and `--servers` are regular expressions that match titles. `--only` also matches the parts `goals`, `rings`,
 * `cluster-ports`, `curve` and `the first second`, each of which starts only the servers that it needs. `--also` adds a
 * Skein server with the given settings, and `--commit` adds the build of another commit. Both may be repeated.
 */

import { setTimeout } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { LoadGenerator } from '../../../src/tools/tune/load-generator.ts';
import { mediansOf, runInterleaved } from '../../../src/tools/tune/rounds.ts';
import { infoFields } from '../../../src/tools/tune/server-questions.ts';
import { isInstalled } from '../../../test/support/server-command.ts';
import { ServerGroup } from '../../../test/support/server-process.ts';
import { coreCounts, onCores } from '../../support/affinity.ts';
import { type Line, lineChart, rateChart } from '../../support/charts.ts';
import { serverOfTree, unpackCommit } from '../../support/earlier-commit.ts';
import { SETTINGS_NOTE } from '../../support/lineup.ts';
import { MEMTIER } from '../../support/memtier.ts';
import { peers } from '../../support/peers.ts';
import { conditions, ResultPage } from '../../support/result-page.ts';
import { bundledSkein, settingsOf, tableHead, tableLine } from '../../support/run-options.ts';
import { goalsOfLoad, goalTable, RING_GOALS, rolesFor, WRITE_GOALS } from './core-goals.ts';
import {
  type CoreLoad,
  GUIDE_TITLE,
  LOADS,
  MEMTIER_TITLE,
  prepare,
  SLOT_AWARE_LOADS,
  taggedLoad,
  titleOf,
} from './core-loads.ts';
import {
  ALLOWED_WORKERS,
  CORES_USED,
  figureTable,
  LATCH_SHARE,
  type Measured,
  P99,
  type Results,
  type Role,
  rateOf,
  ratioFigure,
  serverTable,
  THROUGHPUT,
} from './core-results.ts';
import { CORES, type Contender, CoreRuns } from './core-runs.ts';

/** One load generator thread can saturate about this many workers. */
const CORES_PER_LOAD_THREAD = 6;
const DEFAULT_SHARDS = Math.min(CORES, 16);
/** The servers that are compared with the baselines, and all servers of the main tables. */
const JUDGED: readonly Role[] = ['default', '16 shards', 'other'];
const USUAL: readonly Role[] = ['peer', 'one worker', 'processes', ...JUDGED];
/** The workloads for which scaling by core count is measured. */
const CURVES = ['GET -P 128', 'SET -P 128', 'MSET of 5 -P 16'];
/** The loads of the chart, with their labels. */
const CHARTED: Readonly<Record<string, string>> = {
  'GET -P 128': 'GET',
  'SET -P 128': 'SET',
  'SET without AOF -P 128': 'SET without AOF',
  'MGET of 10 -P 16': 'MGET of 10',
  'MSET of 5 -P 16': 'MSET of 5',
  'a rate limiter by EVAL -P 16': 'a rate limiter by EVAL',
  'ZRANK of one key -P 128': 'ZRANK of one key',
  'INCR of one key -P 128': 'INCR of one key',
};

const text = { type: 'string' } as const;
const { values } = parseArgs({
  options: {
    only: { ...text, default: '' },
    servers: { ...text, default: '' },
    rounds: { ...text, default: '5' },
    seconds: { ...text, default: '1' },
    clients: { ...text, default: String(16 * CORES) },
    also: { ...text, multiple: true, default: [] },
    commit: { ...text, multiple: true, default: [] },
  },
});
const [rounds, clients] = [Number(values.rounds), Number(values.clients)];

const isSelected = (title: string): boolean => new RegExp(values.only).test(title);
const skein = await bundledSkein();

function chooseContenders(): Contender[] {
  const variant = (name: string, role: Role, skeinOptions = {}): Contender => ({
    title: `Skein, ${name}`,
    role,
    command: skein,
    skeinOptions,
  });
  const known: Contender[] = [
    ...peers().flatMap(([title, command]): Contender[] => [
      { title, role: 'peer', command },
      { title: `${title}, io-threads ${CORES}`, role: 'peer', command, options: { 'io-threads': CORES } },
    ]),
    variant('one worker', 'one worker', { workers: 1, shards: 1 }),
    variant(`${CORES} processes`, 'processes', { workers: 1, shards: 1 }),
    variant('default', 'default'),
    ...(DEFAULT_SHARDS === 2 ? [] : [variant('2 shards', 'other', { shards: 2 })]),
    variant('16 shards', '16 shards', { shards: 16 }),
    variant('one worker, 16 shards', 'one worker, 16 shards', { workers: 1, shards: 16 }),
    variant('`cross-shard ring`', 'ring', { 'cross-shard': 'ring' }),
    variant('`cluster-ports`', 'cluster-ports', { 'cluster-ports': 'yes' }),
    variant('`cluster-ports`, 16 shards', 'cluster-ports', { 'cluster-ports': 'yes', shards: 16 }),
  ];
  return [
    ...known.filter(({ title }) => new RegExp(values.servers).test(title)),
    ...values.also.map((title): Contender => ({ ...variant('', 'other', settingsOf(title.split(' '))), title })),
    ...values.commit.map((title): Contender => ({ title, role: 'other', command: serverOfTree(unpackCommit(title)) })),
  ];
}

const contenders = chooseContenders();
const withRoles = (roles: readonly Role[]): Contender[] => contenders.filter(({ role }) => roles.includes(role));
const titlesOf = (roles: readonly Role[]): string[] => withRoles(roles).map(({ title }) => title);
const generator = new LoadGenerator(Math.ceil(CORES / CORES_PER_LOAD_THREAD));
const runs = new CoreRuns(generator, clients, rounds, Number(values.seconds));
const page = new ResultPage('cores', 'Multi-core scaling');

/** Measures each load with the servers that have one of its roles. Reports the progress, because tables come later. */
async function measureAll(loads: readonly CoreLoad[], rolesOf: (title: string) => Role[]): Promise<Results> {
  const results = new Map<string, Measured[]>();
  for (const load of loads) {
    const title = titleOf(load);
    const servers = withRoles(rolesOf(title));
    if (servers.length === 0) continue;
    const all = await runs.measure(servers, load);
    results.set(title, all);
    console.error(`${title}: ${all.map((one) => `${one.title} ${THROUGHPUT(one, all)}`).join('; ')}`);
  }
  return results;
}

/** Adds a heading, a description and a table, unless the table is empty. */
function addSection(heading: string, about: string, table: readonly string[]): void {
  if (table.length > 0) page.add('', heading, '', about, '', ...table);
}

function addChart(results: Results): void {
  const skeins = [...titlesOf(JUDGED), ...titlesOf(['one worker'])].filter((title) => !values.commit.includes(title));
  const series = [...peers().map(([title]) => title), ...skeins];
  const ratesOf = (all: readonly Measured[]): number[] =>
    series.map((name) => {
      const own = all.filter(({ title, role }) => (role === 'peer' ? title.startsWith(name) : title === name));
      return Math.max(...own.map(rateOf));
    });
  const rates = new Map(Object.entries(CHARTED).map(([title, label]) => [label, ratesOf(results.get(title)!)]));
  page.addChart('cores.svg', 'Commands per second', rateChart(series, rates, conditions()));
}

/** Adds the table of WRITE_GOALS. Returns the measurements of the guide's workload, which only that table needs. */
async function addWriteGoals(results: Results): Promise<Results> {
  const hasMemtier = isInstalled(MEMTIER);
  const servers = withRoles(rolesFor(WRITE_GOALS, GUIDE_TITLE)).filter(({ options }) => options === undefined);
  const guide = new Map([[GUIDE_TITLE, await runs.measureGuide(servers)]]);
  if (hasMemtier) guide.set(MEMTIER_TITLE, await runs.measureByMemtier(servers));
  const skipped = new Map(hasMemtier ? [] : [[MEMTIER_TITLE, `${MEMTIER} is missing`]]);
  const table = goalTable(WRITE_GOALS, new Map([...results, ...guide]), DEFAULT_SHARDS, skipped);
  addSection('## Goals for writes', 'The goals were set for two cores.', table);
  return guide;
}

function addDetails(results: Results): void {
  const addFigure = (heading: string, about: string, roles: readonly Role[], figure: typeof P99): void =>
    addSection(heading, about, figureTable(results, titlesOf(roles), figure));
  addFigure(
    '## Latch utilization per busy worker',
    "The share of a worker's busy time, without its waits for latches, in which it holds the busiest latch exclusively. Reads that share a latch do not count.",
    JUDGED,
    LATCH_SHARE,
  );
  addFigure(
    '## Workers that the latches allow',
    'The inverse of the table above: with this many busy workers, the busiest latch would be held all the time. It is an upper bound for any number of cores, not a measured speedup.',
    JUDGED,
    ALLOWED_WORKERS,
  );
  addFigure('## Relative to one worker', 'That server also has one shard.', JUDGED, ratioFigure('one worker'));
  addFigure(
    '## Relative to the better peer',
    'The fastest of Redis and Valkey, with and without `io-threads`.',
    JUDGED,
    ratioFigure('peer'),
  );
  addFigure('## Relative to one process per core', 'These processes share nothing.', JUDGED, ratioFigure('processes'));
  addFigure('## p99 latency', 'The time from sending a pipeline to receiving a reply.', USUAL, P99);
  addFigure('## Cores used', "The server's CPU time per second, without its replica.", USUAL, CORES_USED);
}

const SERVER_FIGURES = { throughput: THROUGHPUT, p99: P99, CPU: CORES_USED };

function addRings(results: Results): void {
  const withRing = new Map([...results].filter(([, all]) => all.some(({ role }) => role === 'ring')));
  const figures = { ...SERVER_FIGURES, '× the default': ratioFigure('default') };
  const about = 'With `cross-shard ring`, the worker that owns a shard runs its commands.';
  addSection('## Rings', about, serverTable(withRing, ['default', 'ring'], figures));
}

async function addClusterPorts(): Promise<void> {
  const roles: Role[] = ['processes', 'cluster-ports'];
  const figures = { ...SERVER_FIGURES, '× one process per core': ratioFigure('processes') };
  addSection(
    '## cluster-ports',
    "Each connection goes to one worker's port, and sends only keys of the slots that CLUSTER SLOTS lists for that node. The separate processes divide the slots evenly, and each stores only its own keys.",
    serverTable(await measureAll(SLOT_AWARE_LOADS, () => roles), roles, figures),
  );
}

/** Adds a table and a chart of one load on servers that are restricted to 1, 2, 4, … cores. */
async function addCurve(load: CoreLoad): Promise<void> {
  const counts = coreCounts(CORES);
  const servers = [...peers(), ['Skein', skein] as const];
  const points = counts.flatMap((cores) =>
    servers.map(([title, unrestricted]): Contender => {
      const command = onCores(unrestricted, cores);
      if (command.kind === 'skein') return { title, role: 'default', command };
      return { title, role: 'peer', command, options: { 'io-threads': cores } };
    }),
  );
  // Alternate between all data points, so that drift in the machine's speed does not distort the curve.
  const all = await runs.measure(points, load);
  const rows = counts.map((_, row) => all.slice(row * servers.length, (row + 1) * servers.length));
  const about = `Skein uses its default settings for each core count, and Redis and Valkey use one I/O thread per core. The load generator may use all ${CORES} cores. It is the bottleneck when it is nearly 100 % busy.`;
  const head = ['cores', ...servers.map(([title]) => title), 'Skein × one core', "Skein's CPU", 'load generator busy'];
  const table = rows.map((row, i) => {
    const own = row.at(-1)!;
    const [gain, cpu] = [ratioFigure('default')(own, rows[0]), CORES_USED(own, row)];
    const generatorBusy = `${(100 * mediansOf(own.rounds).generatorBusy).toFixed(0)} %`;
    return tableLine([counts[i], ...row.map((one) => THROUGHPUT(one, row)), gain, cpu, generatorBusy]);
  });
  addSection(`## ${titleOf(load)} by the number of cores`, about, [tableHead(head), ...table]);
  const lines = servers.map(([title], at): Line => [title, rows.map((row, i) => [counts[i], rateOf(row[at]) / 1000])]);
  const caption = `${titleOf(load)}: thousand commands per second, by cores`;
  const file = `cores-${load.title.toLowerCase().replaceAll(' ', '-')}.svg`;
  page.addChart(file, caption, lineChart(caption, lines, '{value}', conditions()));
}

/**
 * Starts a new server and a workload in which each client uses one slot. Returns, after one second, the number of
 * serving workers and the fraction of commands that run on their shard's owner.
 */
async function afterOneSecond(): Promise<{ workers: number; atOwner: number }> {
  const load = taggedLoad(clients);
  const requests = prepare(load, clients);
  const group = new ServerGroup();
  try {
    const server = await runs.startProcess(group, { title: '', role: 'default', command: skein }, load);
    const client = await server.connect();
    const read = async (afterMs: number) => {
      await setTimeout(afterMs);
      const info = infoFields(String(await client.must('INFO')));
      return ['serving_workers', 'owner_commands', 'single_shard_commands'].map((name) => Number(info.get(name)));
    };
    const [before, after] = await Promise.all([
      read(1000),
      read(1200),
      generator.measure({ port: server.port }, requests, 1400, 0),
    ]);
    return { workers: before[0], atOwner: (after[1] - before[1]) / (after[2] - before[2]) };
  } finally {
    await group.removeAll();
  }
}

async function addFirstSecond(): Promise<void> {
  const [starts] = await runInterleaved([generator], rounds, afterOneSecond);
  addSection(
    '## The first second',
    'A newly started server receives the workload in which each client uses one hash tag. The state after one second, for each round:',
    [
      `- active workers: ${starts.map(({ workers }) => workers).join(', ')}`,
      `- commands that run on the worker that owns their shard: ${starts.map(({ atOwner }) => `${(100 * atOwner).toFixed(0)} %`).join(', ')}`,
    ],
  );
}

page.add(
  '',
  SETTINGS_NOTE,
  `${clients} clients send pregenerated requests, and only count the replies and check them for errors. \`-P\` is the length of their pipelines.`,
  `The figures are medians of ${rounds} rounds. A ratio is the median of the per-round ratios, so on a noisy machine it differs from the ratio of two throughputs.`,
  'Skein is warmed up until the V8 compiler threads use at most 5 % of its CPU time. `worker-idle-time` is raised, so that its workers do not exit while other servers are measured.',
  'Compare only within a load. A replica runs on the same cores as its master.',
);
const loads = [...LOADS, taggedLoad(clients)];
const goals = [...(isSelected('goals') ? WRITE_GOALS : []), ...(isSelected('rings') ? RING_GOALS : [])];
const results = await measureAll(loads, (title) => [...(isSelected(title) ? USUAL : []), ...rolesFor(goals, title)]);
addSection('## Throughput', 'Thousands of commands per second.', figureTable(results, titlesOf(USUAL), THROUGHPUT));
if (values.only + values.servers === '') addChart(results);
const guide = isSelected('goals') ? await addWriteGoals(results) : new Map();
const otherGoals = loads.filter((load) => isSelected(titleOf(load))).flatMap(goalsOfLoad);
addSection('## Other goals', 'These were also set for two cores.', goalTable(otherGoals, results, DEFAULT_SHARDS));
addDetails(results);
addRings(results);
addSection(
  '## The workload of the tuning guide',
  '50 clients send GET and SET 10:1 of 256 bytes, in pipelines of 16. Redis and Valkey run without `io-threads`.',
  serverTable(guide, USUAL, { throughput: THROUGHPUT, p99: P99 }),
);
if (isSelected('cluster-ports')) await addClusterPorts();
for (const load of LOADS)
  if (CURVES.includes(titleOf(load)) && isSelected(`curve: ${titleOf(load)}`)) await addCurve(load);
if (isSelected('the first second')) await addFirstSecond();
page.save();
await generator.close();
