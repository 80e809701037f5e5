/**
 * Measures what somebody sees who points memtier_benchmark and autocannon at a new server. Unlike the other benchmarks,
 * it leaves AOF rewrites on, and does not wait until V8 has compiled the code.
 *
 *   npm run bench -- first-look [--only <pattern>] [--rounds 3] [--seconds 1]
 *     [--shards 2,16] [--workers <number>] [--peers redis,valkey] [--commit <commit>] [--set name=value]
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { parseArgs } from 'node:util';
import { median, mediansOf, runInterleaved } from '../../src/tools/tune/rounds.ts';
import { isInstalled } from '../../test/support/server-command.ts';
import { freePort } from '../../test/support/server-process.ts';
import { measureByAutocannon } from '../support/autocannon.ts';
import { chooseServers, LINEUP_OPTIONS, type RunningServer, type ServerSpec, withServers } from '../support/lineup.ts';
import { MEMTIER, runMemtier } from '../support/memtier.ts';
import { cpuSecondsWithChildren } from '../support/process-use.ts';
import { ResultPage } from '../support/result-page.ts';
import { fixed, geometricMean, positiveNumber, tableHead, tableLine } from '../support/run-options.ts';
import { untilRewritten } from '../support/server-data.ts';

/** The arguments of memtier_benchmark. Its ratio is SET:GET, by default 1:10. */
const LOADS = {
  "memtier's defaults": '',
  "the tuning guide's load": '-t 2 -c 25 --pipeline 16 -d 256',
  'SET and GET without pipelines': '-t 1 -c 50 --ratio 1:1 -d 100',
  'SET in pipelines of 16': '-t 1 -c 50 --pipeline 16 --ratio 1:0 -d 100',
  'values of 4 KB': '-t 1 -c 20 --pipeline 8 --ratio 1:1 -d 4096 --key-maximum 20000',
  'values of 64 KB': '-t 1 -c 20 --ratio 1:4 -d 65536 --key-maximum 2000 --key-prefix m',
  'values of 1 MB': '-t 1 -c 8 --ratio 1:4 -d 1048576 --key-maximum 100 --key-prefix l',
  '2,000 connections': '-t 1 -c 2000 -d 100',
  'one connection': '-t 1 -c 1 --ratio 1:1 -d 100',
  'SETEX in pipelines of 16': '-t 1 -c 50 --pipeline 16 --ratio 1:1 -d 100 --expiry-range 1-3 --key-prefix e',
};
const HTTP_PATHS = ['/set/greeting/hello', '/get/greeting'];
const HTTP_CONNECTIONS = 50;
const KEYS = 100_000;
const WARM_UP_SECONDS = 2;
const REWRITES = { 'auto-aof-rewrite-percentage': 100 };

const { values } = parseArgs({
  options: {
    ...LINEUP_OPTIONS,
    only: { type: 'string', default: '' },
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '1' },
  },
});
const rounds = Math.ceil(positiveNumber('rounds', values.rounds));
/** memtier_benchmark takes only whole seconds. */
const seconds = Math.ceil(positiveNumber('seconds', values.seconds));
const loads = Object.entries(LOADS).filter(([title]) => title.match(values.only));
const paths = HTTP_PATHS.filter((path) => path.match(values.only));
if (loads.length + paths.length === 0)
  throw new Error(`--only matches none of: ${[...Object.keys(LOADS), ...HTTP_PATHS].join('; ')}`);
if (!isInstalled(MEMTIER)) throw new Error(`this benchmark needs ${MEMTIER} on the PATH`);

const specs = await chooseServers(values);
const skeins = specs.filter(({ skeinOptions }) => skeinOptions !== undefined);
const peerCount = specs.length - skeins.length;
const page = new ResultPage('first-look', 'A first look with memtier_benchmark');

/** Runs a load, and then waits for a rewrite that it has started, which would slow down the next server. */
async function measure({ process: server }: RunningServer, load: string, testSeconds: number) {
  const cpuBefore = cpuSecondsWithChildren(server.pid);
  const args = `--key-maximum ${KEYS} --test-time ${testSeconds} ${load}`.trim().split(' ');
  const { perSecond } = await runMemtier(server, args);
  await untilRewritten(server);
  return { perSecond, cpuMicros: (1e6 * (cpuSecondsWithChildren(server.pid) - cpuBefore)) / testSeconds / perSecond };
}

/** Adds the row of a load. Returns the rate of each Skein, relative to the better peer. */
async function addLoad(servers: readonly RunningServer[], title: string, load: string): Promise<number[]> {
  for (const server of servers) await measure(server, load, WARM_UP_SECONDS);
  const results = (await runInterleaved(servers, rounds, (server) => measure(server, load, seconds))).map((runs) =>
    mediansOf(runs),
  );
  const [peers, own] = [results.slice(0, peerCount), results.slice(peerCount)];
  const bestRate = Math.max(...peers.map(({ perSecond }) => perSecond));
  const leastCpu = Math.min(...peers.map(({ cpuMicros }) => cpuMicros));
  const ratios = own.map(
    ({ perSecond, cpuMicros }) => `${fixed(perSecond / bestRate)} (${fixed(cpuMicros / leastCpu)})`,
  );
  page.add(tableLine([title, ...peers.map(({ perSecond }) => fixed(perSecond / 1000, 1)), ...ratios]));
  return own.map(({ perSecond }) => perSecond / bestRate);
}

async function addMemtierTable(loads: readonly [string, string][]): Promise<void> {
  page.add(
    '',
    '## Rates',
    '',
    'The peers show thousands of requests per second. Skein shows its rate relative to the faster peer, and in parentheses its CPU time per request relative to the more frugal one, including rewrites.',
    '',
    tableHead(['load', ...specs.map(({ name }) => name)]),
  );
  const ratios: number[][] = [];
  await withServers(specs, REWRITES, async (servers) => {
    for (const [title, load] of loads) ratios.push(await addLoad(servers, title, load));
  });
  const means = skeins.map((_, i) => `**${fixed(geometricMean(ratios.map((row) => row[i])))}**`);
  page.add(tableLine(['**geometric mean**', ...new Array<string>(peerCount).fill(''), ...means]));
}

/** Runs `use` beside a node:http server that answers every request with a constant. */
async function withEmptyServer(use: (port: number) => Promise<void>): Promise<void> {
  const port = await freePort();
  const program = `http.createServer((_, out) => out.end('{"result":"OK"}')).listen(${port}, '127.0.0.1', () => console.log())`;
  const child = spawn(process.execPath, ['-e', program], { stdio: ['ignore', 'pipe', 'inherit'] });
  try {
    await once(child.stdout, 'data', { signal: AbortSignal.timeout(10_000) });
    await use(port);
  } finally {
    child.kill();
  }
}

async function addHttpRow(ports: readonly number[], path: string): Promise<void> {
  const load = { connections: HTTP_CONNECTIONS, headers: { authorization: 'Bearer secret' } };
  const rateOf = async (port: number, duration: number): Promise<number> =>
    (await measureByAutocannon({ ...load, url: `http://127.0.0.1:${port}${path}`, duration })).perSecond;
  for (const port of ports) await rateOf(port, WARM_UP_SECONDS);
  const [empty, ...own] = (await runInterleaved(ports, rounds, (port) => rateOf(port, seconds))).map(median);
  page.add(tableLine([`\`${path}\``, fixed(empty / 1000, 1), ...own.map((rate) => fixed(rate / empty))]));
}

async function addHttpTable(paths: readonly string[]): Promise<void> {
  page.add(
    '',
    '## The HTTP port',
    '',
    `autocannon with ${HTTP_CONNECTIONS} connections. The peers have no HTTP port, so the baseline is a node:http server that does nothing, in thousands of requests per second. Skein shows its rate relative to that.`,
    '',
    tableHead(['path', 'node:http', ...skeins.map(({ name }) => name)]),
  );
  const ports = await Promise.all(skeins.map(() => freePort()));
  const withPort = (spec: ServerSpec, i: number) => ({
    ...spec,
    skeinOptions: { ...spec.skeinOptions, 'http-port': ports[i] },
  });
  await withServers(skeins.map(withPort), REWRITES, () =>
    withEmptyServer(async (emptyPort) => {
      for (const path of paths) await addHttpRow([emptyPort, ...ports], path);
    }),
  );
}

page.add(
  '',
  'New servers with their default settings and `appendonly yes`, with automatic rewrites and without snapshots, run one load after another.',
  `Each load has ${WARM_UP_SECONDS} s of warm-up, and at most ${KEYS.toLocaleString('en')} keys. Medians of ${rounds} alternating rounds of ${seconds} s. \`bench/server/first-look.ts\` has the arguments of each load.`,
);
if (loads.length > 0) await addMemtierTable(loads);
if (paths.length > 0) await addHttpTable(paths);
page.save();
