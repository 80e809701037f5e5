/**
 * Requests per second and p99 with default settings and nothing pinned. The one thread of redis-benchmark limits the
 * faster servers.
 */

import { LoadGenerator } from '../../../src/tools/tune/load-generator.ts';
import { USUAL_WORKLOAD, type Workload } from '../../../src/tools/tune/workload.ts';
import { createKeys } from '../../../src/tools/tune/workload-data.ts';
import { isInstalled } from '../../../test/support/server-command.ts';
import type { Options, ServerProcess } from '../../../test/support/server-process.ts';
import { FILES, tlsOptions } from '../../../test/support/tls-server.ts';
import { type Load, measure } from '../../support/compare-measure.ts';
import type { Contender } from '../../support/compare-servers.ts';
import { loadKeys } from '../../support/load-keys.ts';
import { fillByMemtier, MEMTIER, measureByMemtier } from '../../support/memtier.ts';
import { compactJournal } from '../../support/server-data.ts';
import { measureInSlices } from '../../support/sliced-loads.ts';
import type { Stats } from '../../support/taking-turns.ts';
import { blockingPops, publish } from './client-loads.ts';
import { type Comparison, CPU, P99, RATE } from './comparison.ts';
import { connectionOf, type Served } from './tls-connection.ts';

const ABOUT =
  'Thousand requests per second, and p99 in ms; both × the better peer. 50 clients, default settings, nothing pinned.';
const GOAL = '≥ 1.0, ≤ 1.2';
const SHORT = { keys: 100_000, valueBytes: 64 };
const LONG = { keys: 5000, valueBytes: 16_384 };
const MIX_SECONDS = 1;

/** Its second element is a load for redis-benchmark, or a function that makes one whole run. */
type Row = readonly [title: string, load: Load | Run];
type Run = (server: ServerProcess) => Promise<Stats>;

/** Loads that share their servers and their data. */
interface Group {
  readonly options?: () => Options | Promise<Options>;
  /** Prepares a new server. `startOther` starts one more of its kind. */
  prepare(server: ServerProcess, startOther: (options: Options) => Promise<unknown>): Promise<unknown>;
  readonly goal: string;
  /** The number of runs that do not count, if it is not the usual one. */
  readonly warmRuns?: number;
  readonly rows: readonly Row[];
}

function benchmark(operation: string, pipeline: number, requests: number, data = SHORT): Load {
  return { ...data, operation, pipeline, requests, clients: 50 };
}

/** The p99 comes from whole runs. The rate of redis-benchmark comes from slices, which are far less noisy. */
async function resultsOf(
  comparison: Comparison,
  servers: readonly Served[],
  load: Row[1],
  warmRuns?: number,
): Promise<Stats[]> {
  if (typeof load === 'function') return comparison.medians(servers, (one) => load(one.process), warmRuns);
  const runs = await comparison.medians(servers, async (one) => {
    const sample = await measure(one, load, connectionOf(one));
    await compactJournal(one.process);
    return { ...sample };
  });
  const slices = await measureInSlices(servers, load, comparison.options.rounds, connectionOf);
  return slices.map((stats, i) => ({ ...stats, p99Ms: runs[i].p99Ms }));
}

function getAndSet(title: string, pipeline: number, requests: number, data = SHORT): [string, Load][] {
  return ['get', 'set'].map((name) => [`${name.toUpperCase()} ${title}`, benchmark(name, pipeline, requests, data)]);
}

function withKeys(data: typeof SHORT): (server: ServerProcess) => Promise<unknown> {
  return ({ port }) => loadKeys({ port, ...data, order: 'scattered' });
}

const REPLICATED: Group = {
  // A master that has dropped its replica would look fast.
  options: () => ({ 'client-output-buffer-limit': ['replica', 0, 0, 0] }),
  async prepare(master, startOther) {
    await startOther({ replicaof: ['127.0.0.1', master.port] });
    await withKeys(SHORT)(master);
    const client = await master.connect();
    await client.must('SET', 'last', 'write');
    if ((await client.must('WAIT', 1, 60_000)) !== 1) throw new Error('the replica has not caught up');
    client.close();
  },
  goal: '',
  rows: [['SET -P 16 with a replica', benchmark('set', 16, 240_000)]],
};

/** Returns the rows of the usual workload of memtier_benchmark, as `tool` sends it. */
function mixRows(
  tool: string,
  run: (server: ServerProcess, workload: Workload) => Promise<{ perSecond: number; p99Ms: number }>,
): Row[] {
  return [1, 16].map((pipeline) => [
    `GET and SET 10:1 of 256 bytes -P ${pipeline}, by ${tool}`,
    async (server) => {
      const { perSecond, p99Ms } = await run(server, { ...USUAL_WORKLOAD, pipeline });
      return { thousandsPerSecond: perSecond / 1000, p99Ms };
    },
  ]);
}

let generator: LoadGenerator | undefined;

const MIX: Group = {
  prepare: ({ port }) => createKeys({ port }, USUAL_WORKLOAD),
  goal: GOAL,
  rows: mixRows('the generator of `skein tune`', ({ port }, workload) =>
    (generator ??= new LoadGenerator()).measure({ port }, workload, 1000 * MIX_SECONDS),
  ),
};
const MIX_BY_MEMTIER: Group = {
  prepare: (server) => fillByMemtier(server, USUAL_WORKLOAD),
  goal: GOAL,
  rows: mixRows(MEMTIER, (server, workload) => measureByMemtier(server, workload, MIX_SECONDS)),
};

const PLAIN_ROWS = [
  ...getAndSet('-P 1', 1, 50_000),
  ...getAndSet('-P 16', 16, 400_000),
  ...getAndSet('-P 64', 64, 640_000),
];
const GROUPS: readonly Group[] = [
  { prepare: withKeys(SHORT), goal: GOAL, rows: PLAIN_ROWS },
  { prepare: withKeys(LONG), goal: GOAL, rows: getAndSet('of 16 KB', 1, 25_000, LONG) },
  MIX,
  ...(isInstalled(MEMTIER) ? [MIX_BY_MEMTIER] : []),
  {
    options: () => ({ appendfsync: 'always' }),
    prepare: withKeys(SHORT),
    goal: GOAL,
    rows: [['SET with appendfsync always, one client', { ...benchmark('set', 1, 2000), clients: 1 }]],
  },
  REPLICATED,
  {
    options: () => tlsOptions(FILES.rsa),
    prepare: withKeys(SHORT),
    goal: '',
    rows: [
      ['GET -P 1 over TLS', benchmark('get', 1, 30_000)],
      ['SET -P 16 over TLS', benchmark('set', 16, 240_000)],
    ],
  },
  {
    prepare: withKeys(SHORT),
    goal: '',
    // These runs are short: Skein needs about eleven of BLPOP until its rate no longer rises.
    warmRuns: 15,
    rows: [
      ['PUBLISH -P 1 to 10 subscribers', (server) => publish(server, 10, 1, 3000)],
      ['PUBLISH -P 16 to 100 subscribers', (server) => publish(server, 100, 16, 375)],
      ['RPUSH to a client in BLPOP', (server) => blockingPops(server, 2000)],
    ],
  },
];

export async function addThroughputTable(comparison: Comparison): Promise<void> {
  const chosen = GROUPS.map((group) => ({
    ...group,
    rows: group.rows.filter(([title]) => comparison.wants(`rate: ${title}`)),
  }));
  const groups = chosen.filter(({ rows }) => rows.length > 0);
  if (groups.length > 0) comparison.addHead('Throughput', ABOUT, 'goals');
  for (const { options: optionsOfOne, prepare, goal, warmRuns, rows } of groups)
    await comparison.withGroup(async (group) => {
      const servers: Served[] = [];
      for (const spec of comparison.all) {
        const options = (await optionsOfOne?.()) ?? {};
        const contender = await comparison.start(group, spec, options);
        await prepare(contender.process, (more) => comparison.start(group, spec, more));
        servers.push({ ...contender, options });
      }
      for (const [title, load] of rows)
        comparison.addRow(title, await resultsOf(comparison, servers, load, warmRuns), [RATE, P99], goal);
    });
  if (groups.length > 0 && !isInstalled(MEMTIER)) comparison.page.add('', `${MEMTIER} was not installed.`);
}

/** Shows that the workers which default settings allow cost nothing where they cannot help. */
export async function addWorkersTable(comparison: Comparison): Promise<void> {
  const rows = PLAIN_ROWS.filter(([title]) => title.startsWith('SET') && comparison.wants(`workers: ${title}`));
  if (rows.length === 0) return;
  const [skein] = comparison.options.skeins;
  // The goals are closer than the noise of a few rounds.
  const rounds = 3 * comparison.options.rounds;
  const about = `Thousand requests per second, and CPU per command in µs; both × one worker. ${skein.name}; medians of ${rounds}.`;
  comparison.addHead('Default settings beside one worker', about, 'goals', ['--workers 1', 'default']);
  await comparison.withGroup(async (group) => {
    const servers: Contender[] = [];
    for (const settings of [{ workers: 1 }, {}] as Options[])
      servers.push(await comparison.start(group, skein, {}, settings));
    for (const [title, load] of rows) {
      await comparison.warmUp(servers, (one) => measure(one, load));
      comparison.addRow(title, await measureInSlices(servers, load, rounds), [RATE, CPU], '≥ 0.97, ≤ 1.1', 1);
    }
  });
}
