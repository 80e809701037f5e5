/**
 * Measures how throughput scales with the cores of this machine. The requests are pregenerated, so the server gets
 * nearly all the CPU time. Skein's default settings are compared with Redis and Valkey, with one worker, and with one
 * process per core, which is the upper bound.
 *
 *   npm run bench -- cores [--only <loads>] [--servers <servers>] [--rounds 5] [--seconds 1] [--clients <number>]
 *     [--also 'shards=16 connection-routing=even'] [--commit <commit>]
 *
 * `--only` and `--servers` are regular expressions that match titles. `--also` adds a Skein server with the given
 * settings, and `--commit` adds the build of another commit. Both may be repeated. `--only curve` measures only the
 * scaling by core count.
 */

import { availableParallelism } from 'node:os';
import { setTimeout } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { LoadGenerator, type Run } from '../../../src/tools/tune/load-generator.ts';
import { median, mediansOf, runInterleaved } from '../../../src/tools/tune/rounds.ts';
import { infoFields } from '../../../src/tools/tune/server-questions.ts';
import type { ServerCommand } from '../../../test/support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess } from '../../../test/support/server-process.ts';
import { coreCounts, onCores } from '../../support/affinity.ts';
import { type Line, lineChart, rateChart } from '../../support/charts.ts';
import { serverOfTree, unpackCommit } from '../../support/earlier-commit.ts';
import { defaultStart, SETTINGS_NOTE, SHARD_COUNTS } from '../../support/lineup.ts';
import { peers } from '../../support/peers.ts';
import { conditions, ResultPage } from '../../support/result-page.ts';
import { bundledSkein, settingsOf, tableHead, tableLine } from '../../support/run-options.ts';
import { compactJournal, sendAll } from '../../support/server-data.ts';
import { type CoreLoad, LOADS, prepare, type Rival, taggedLoad } from './core-loads.ts';

const CORES = availableParallelism();
/** One load generator thread can saturate about this many workers. */
const CORES_PER_LOAD_THREAD = 6;
/**
 * Each run opens new connections. Skein gets this much time to distribute them and start workers before the measurement
 * begins.
 */
const SETTLING_MS = 1000;
const PEER_SETTLING_MS = 100;
/** The duration of the warm-up run, in which V8 optimizes each worker's code. */
const WARM_MS = 5000;
const RIVALS: readonly Rival[] = ['one worker', 'peer', 'processes'];
/** The workloads for which scaling by core count is measured. */
const CURVES = ['GET -P 128', 'SET -P 128', 'MSET of 5 -P 16'];
/**
 * Keeps idle workers running. On a large machine a round is so long that workers would otherwise exit and lose their
 * optimized code.
 */
const KEEP_WORKERS = { 'worker-idle-time': 3600 };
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

interface Contender {
  readonly title: string;
  readonly kind: Rival | 'judged';
  readonly command: ServerCommand;
  readonly options?: Options;
  readonly skeinOptions?: Options;
}

async function chooseContenders(): Promise<Contender[]> {
  const command = await bundledSkein();
  const skeinOptions = { workers: 1, shards: 1 };
  const usual: Contender[] = [
    ...peers().flatMap(([title, command]): Contender[] => [
      { title, kind: 'peer', command },
      { title: `${title}, io-threads ${CORES}`, kind: 'peer', command, options: { 'io-threads': CORES } },
    ]),
    { title: 'Skein, one worker', kind: 'one worker', command, skeinOptions },
    { title: `Skein, ${CORES} processes`, kind: 'processes', command, skeinOptions },
    { title: 'Skein, default', kind: 'judged', command },
    ...SHARD_COUNTS.filter((shards) => shards !== CORES).map(
      (shards): Contender => ({ title: `Skein, ${shards} shards`, kind: 'judged', command, skeinOptions: { shards } }),
    ),
  ];
  return [
    ...usual.filter(({ title }) => new RegExp(values.servers).test(title)),
    ...values.also.map(
      (title): Contender => ({ title, kind: 'judged', command, skeinOptions: settingsOf(title.split(' ')) }),
    ),
    ...values.commit.map((title): Contender => ({ title, kind: 'judged', command: serverOfTree(unpackCommit(title)) })),
  ];
}

/** Starts one process of a contender, with the data of the load, and with its replica if the load has one. */
async function startProcess(group: ServerGroup, contender: Contender, load: CoreLoad): Promise<ServerProcess> {
  // Disable the replica output buffer limit, because a master that disconnected its replica would appear faster.
  const options = { ...contender.options, ...load.options, 'client-output-buffer-limit': ['replica', 0, 0, 0] };
  const server = await group.start(defaultStart(contender, options));
  await sendAll(server, load.data(clients));
  if (load.hasReplica)
    await group.start(defaultStart({ command: contender.command }, { replicaof: ['127.0.0.1', server.port] }));
  return server;
}

/** Waits until the replica has all writes, so that it takes no CPU time from the next server. */
async function awaitReplica(server: ServerProcess): Promise<void> {
  const client = await server.connect();
  await client.must('SET', 'last', 'write');
  if ((await client.must('WAIT', 1, 60_000)) !== 1) throw new Error('the replica has not caught up');
  client.close();
}

/** Returns the runs of each contender, by round. */
async function measure(generator: LoadGenerator, contenders: readonly Contender[], load: CoreLoad): Promise<Run[][]> {
  const requests = prepare(load, clients);
  const group = new ServerGroup();
  try {
    const runners: ((ms: number) => Promise<Run>)[] = [];
    for (const contender of contenders) {
      const servers: ServerProcess[] = [];
      while (servers.length < (contender.kind === 'processes' ? CORES : 1))
        servers.push(await startProcess(group, contender, load));
      const targets = servers.map(({ port }) => ({ port }));
      const settlingMs = contender.kind === 'judged' ? SETTLING_MS : PEER_SETTLING_MS;
      const isPeer = contender.kind === 'peer';
      const run = async (ms: number): Promise<Run> => {
        if (isPeer) servers[0].signal('SIGCONT');
        const result = await generator.measure(targets, requests, settlingMs + ms, settlingMs);
        if (load.hasReplica) await Promise.all(servers.map(awaitReplica));
        await Promise.all(servers.map(compactJournal));
        // Suspend Redis and Valkey between runs, because their `io-threads` can keep spinning and take a core from the
        // next server.
        if (isPeer) servers[0].signal('SIGSTOP');
        return result;
      };
      if (load.hasReplica) await Promise.all(servers.map(awaitReplica));
      await run(isPeer ? 0 : WARM_MS);
      runners.push(run);
    }
    return await runInterleaved(runners, rounds, (run) => run(1000 * Number(values.seconds)));
  } finally {
    await group.removeAll();
  }
}

/**
 * Returns the median of the per-round throughput ratios to the fastest contender of a kind, or a dash if there is no
 * such contender.
 */
function ratioTo(kind: Rival, own: readonly Run[], contenders: readonly Contender[], all: Run[][]): string {
  const [best] = all
    .filter((_, i) => contenders[i].kind === kind)
    .sort((a, b) => mediansOf(b).perSecond - mediansOf(a).perSecond);
  return best === undefined ? '–' : median(own.map((run, round) => run.perSecond / best[round].perSecond)).toFixed(2);
}

/** Formats a goal, and marks it as missed if the ratio is below `min`. A dash (no measurement) is never marked. */
function goalText(min: number, ratio: string, rival = 'default'): string {
  return `≥ ${min} × ${rival}${Number(ratio) < min ? ': **missed**' : ''}`;
}

function titleOf({ title, pipeline }: CoreLoad): string {
  return `${title} -P ${pipeline}`;
}

function cellOf(runs: readonly Run[]): string {
  const { perSecond, p99Ms, cpuMicros } = mediansOf(runs);
  return `${(perSecond / 1000).toFixed(0)}, ${p99Ms.toFixed(1)}, ${((perSecond * cpuMicros) / 1e6).toFixed(1)}`;
}

/** Returns the throughput of the fastest contender whose title starts with `name`. */
function bestRate(name: string, contenders: readonly Contender[], all: Run[][]): number {
  const own = all.filter((_, i) => contenders[i].title.startsWith(name));
  return Math.max(...own.map((runs) => mediansOf(runs).perSecond));
}

/** Returns the table row that compares `cross-shard ring` with the default settings. */
async function ringRow(generator: LoadGenerator, load: CoreLoad): Promise<string> {
  const usual: Contender = { title: '', kind: 'judged', command: await bundledSkein() };
  const [own, ring] = await measure(generator, [usual, { ...usual, skeinOptions: { 'cross-shard': 'ring' } }], load);
  const ratio = median(ring.map((run, round) => run.perSecond / own[round].perSecond)).toFixed(2);
  return tableLine([titleOf(load), cellOf(own), cellOf(ring), ratio]);
}

/** Adds a table and a chart of one load on servers that are restricted to 1, 2, 4, … cores. */
async function addCurve(page: ResultPage, generator: LoadGenerator, load: CoreLoad): Promise<void> {
  const counts = coreCounts(CORES);
  const servers = [...peers(), ['Skein', await bundledSkein()] as const];
  const points = counts.flatMap((cores) =>
    servers.map(([title, unrestricted]): Contender => {
      const command = onCores(unrestricted, cores);
      if (command.kind === 'skein') return { title, kind: 'judged', command, skeinOptions: KEEP_WORKERS };
      return { title, kind: 'peer', command, options: { 'io-threads': cores } };
    }),
  );
  // Alternate between all data points, so that drift in the machine's speed does not distort the curve.
  const all = await measure(generator, points, load);
  const rows = counts.map((_, row) => all.slice(row * servers.length, (row + 1) * servers.length));
  const about = `Skein uses its default settings for each core count, and Redis and Valkey use one I/O thread per core. The load generator may use all ${CORES} cores. It is the bottleneck when it is nearly 100 % busy.`;
  const head = tableHead(['cores', ...servers.map(([title]) => title), 'Skein × one core', 'load generator busy, %']);
  page.add('', `## ${titleOf(load)} by the number of cores`, '', about, '', head);
  const skein = rows.map((row) => mediansOf(row.at(-1)!));
  for (const [i, row] of rows.entries()) {
    const gain = (skein[i].perSecond / skein[0].perSecond).toFixed(2);
    page.add(tableLine([counts[i], ...row.map(cellOf), gain, (100 * skein[i].generatorBusy).toFixed(0)]));
  }
  const lines = servers.map(
    ([title], at): Line => [title, rows.map((row, i) => [counts[i], mediansOf(row[at]).perSecond / 1000])],
  );
  const caption = `${titleOf(load)}: thousand commands per second, by cores`;
  const file = `cores-${load.title.toLowerCase().replaceAll(' ', '-')}.svg`;
  page.addChart(file, caption, lineChart(caption, lines, '{value}', conditions()));
}

/**
 * Starts a new server and a workload in which each client uses one slot. Returns, after one second, the number of
 * serving workers and the fraction of commands that run on their shard's owner.
 */
async function afterOneSecond(generator: LoadGenerator): Promise<{ workers: number; atOwner: number }> {
  const load = taggedLoad(clients);
  const requests = prepare(load, clients);
  const group = new ServerGroup();
  try {
    const server = await startProcess(group, { title: '', kind: 'judged', command: await bundledSkein() }, load);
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

const contenders = await chooseContenders();
const judged = contenders.filter(({ kind }) => kind === 'judged');
const generator = new LoadGenerator(Math.ceil(CORES / CORES_PER_LOAD_THREAD));
const page = new ResultPage('cores', 'Multi-core scaling');
page.add(
  '',
  SETTINGS_NOTE,
  `${clients} clients send pregenerated requests, and only count the replies and check them for errors.`,
  `Each cell shows thousands of commands per second, the p99 latency in ms, and the number of cores that the server used, as medians of ${rounds} rounds.`,
  'The ratios are relative to one worker, to the faster of Redis and Valkey, and to one process per core. Each is the median of the per-round ratios.',
  'On a noisy machine they differ from the ratios of the cells, which the chart shows. Compare only within a row.',
  'The one-worker configuration also has one shard. A replica runs on the same cores as its master.',
);
const loads = [...LOADS, taggedLoad(clients)].filter((load) => new RegExp(values.only).test(titleOf(load)));
const columns = [...contenders.map(({ title }) => title), ...judged.map(({ title }) => `${title}: ratios`)];
if (loads.length > 0) page.add('', tableHead(['', ...columns, 'goal']));
const SERIES = [...peers().map(([title]) => title), ...judged.map(({ title }) => title), 'Skein, one worker'];
const charted = new Map<string, number[]>();
for (const load of loads) {
  const title = titleOf(load);
  const all = await measure(generator, contenders, load);
  const ratios = judged.map((one) =>
    RIVALS.map((rival) => ratioTo(rival, all[contenders.indexOf(one)], contenders, all)),
  );
  const goals = RIVALS.flatMap((rival, i) => {
    const min = load.goal[rival];
    return min === undefined ? [] : goalText(min, ratios[0]?.[i] ?? '–', rival);
  });
  page.add(tableLine([title, ...all.map(cellOf), ...ratios.map((own) => own.join(', ')), goals.join('; ')]));
  if (title in CHARTED)
    charted.set(
      CHARTED[title],
      SERIES.map((name) => bestRate(name, contenders, all)),
    );
}
if (values.only + values.servers === '')
  page.addChart('cores.svg', 'Commands per second', rateChart(SERIES, charted, conditions()));
for (const load of LOADS.filter((one) => CURVES.includes(titleOf(one))))
  if (new RegExp(values.only).test(`curve: ${titleOf(load)}`)) await addCurve(page, generator, load);
if (new RegExp(values.only).test('rings')) {
  page.add('', '## Rings', '', tableHead(['', 'default', '`cross-shard ring`', 'ratio']));
  for (const load of LOADS.slice(0, 2)) page.add(await ringRow(generator, load));
}
if (new RegExp(values.only).test('the first second')) {
  const [starts] = await runInterleaved([generator], rounds, afterOneSecond);
  page.add(
    '',
    '## The first second',
    '',
    'A newly started server receives the workload in which each client uses one hash tag. The state after one second, for each round:',
    '',
    `- active workers: ${starts.map(({ workers }) => workers).join(', ')}`,
    `- commands that run on the worker that owns their shard: ${starts.map(({ atOwner }) => `${(100 * atOwner).toFixed(0)} %`).join(', ')}`,
  );
}
page.save();
await generator.close();
