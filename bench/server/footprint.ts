/**
 * Measures Skein's fixed costs: the startup and idle CPU of the server, compared with Redis 8.8 and Valkey 9.1, and the
 * startup of an embedded server. `npm run bench -- memory` measures the memory of an idle server.
 *
 *   npm run bench -- footprint [--starts 11] [--servers 1000]
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { bundleLibrary } from '../../build/cached-build.ts';
import { median, mediansOf, runInterleaved } from '../../src/tools/tune/rounds.ts';
import { ServerProcess } from '../../test/support/server-process.ts';
import { pauseFor } from '../../test/support/wait-until.ts';
import { defaultStart, publishedServers, type ServerSpec } from '../support/lineup.ts';
import { cpuMs } from '../support/process-use.ts';
import { ResultPage } from '../support/result-page.ts';
import { tableHead, tableLine } from '../support/run-options.ts';

/** An idle server collects its startup garbage after 20 s, and V8 collects again about 10 s later. */
const SETTLE_MS = 35_000;
const IDLE_MS = 10_000;
/** V8 flags that keep V8's own memory from growing, so that any growth is attributable to Skein. */
const STEADY_ENGINE = ['--no-maglev', '--no-opt', '--max-semi-space-size=4'];

/** The output of footprint-program.cjs. The arrays have one element per server. */
interface Embedded {
  readonly beforeMb: number;
  readonly cpuMs: number[];
  readonly residentMb: number[];
}

const { values } = parseArgs({
  options: { starts: { type: 'string', default: '11' }, servers: { type: 'string', default: '1000' } },
});
const [starts, servers] = [Number(values.starts), Number(values.servers)];
const library = await bundleLibrary();
const page = new ResultPage('footprint', 'Footprint');

function addRow(title: string, figures: readonly number[], digits = 0): void {
  page.add(tableLine([title, ...figures.map((figure) => figure.toFixed(digits))]));
}

function start(spec: ServerSpec): Promise<ServerProcess> {
  return ServerProcess.start(defaultStart(spec));
}

async function startOnce(spec: ServerSpec): Promise<{ readyMs: number; cpuMs: number; committedMb: number }> {
  const server = await start(spec);
  const [, committedKb] = /VmData:\s+(\d+)/.exec(readFileSync(`/proc/${server.pid}/status`, 'latin1'))!;
  const stats = { readyMs: server.readyMs, cpuMs: cpuMs(server.pid), committedMb: Number(committedKb) / 1024 };
  await server.stop();
  return stats;
}

async function idlePercent(spec: ServerSpec): Promise<number> {
  const server = await start(spec);
  await pauseFor(SETTLE_MS);
  const before = cpuMs(server.pid);
  await pauseFor(IDLE_MS);
  const percent = (100 * (cpuMs(server.pid) - before)) / IDLE_MS;
  await server.stop();
  return percent;
}

async function addProgram(): Promise<void> {
  const { peers, skeins } = await publishedServers();
  const all = [...peers, ...skeins];
  const about = `An empty directory, \`appendonly yes\`. Medians of ${starts} starts, after one warm-up start.`;
  page.add('', '## The standalone server', '', about, '', tableHead(['', ...all.map(({ name }) => name)]));
  const results = (await runInterleaved(all, 1 + starts, startOnce)).map((runs) => mediansOf(runs.slice(1)));
  for (const [title, name] of [
    ['time until ready, ms', 'readyMs'],
    ['CPU time until ready, ms', 'cpuMs'],
    ['committed MB, as `ulimit -d` counts them', 'committedMb'],
  ] as const) {
    const figures = results.map((stats) => stats[name]);
    addRow(title, figures);
  }
  addRow('CPU when idle, % of a core', await Promise.all(all.map(idlePercent)), 2);
}

function embed(count: number, compileCache?: string, flags: string[] = []): Embedded {
  const args = [...flags, join(import.meta.dirname, 'footprint-program.cjs'), library, String(count)];
  const env = { ...process.env, NODE_COMPILE_CACHE: compileCache };
  return JSON.parse(execFileSync(process.execPath, args, { env, encoding: 'utf8' }));
}

function addLibrary(compileCache: string): void {
  const about = `The first call includes loading the package. Medians of ${starts} processes.`;
  page.add('', '## `createServer()`', '', about, '', tableHead(['', 'Skein']));
  const runs = Array.from({ length: starts }, () => embed(5));
  const cached = Array.from({ length: 1 + starts }, () => embed(1, compileCache)).slice(1);
  addRow('first call: CPU, ms', [median(runs.map((run) => run.cpuMs[0]))]);
  addRow('first call with `NODE_COMPILE_CACHE`', [median(cached.map((run) => run.cpuMs[0]))]);
  addRow('first call: additional resident MB', [median(runs.map((run) => run.residentMb[0] - run.beforeMb))]);
  addRow('later calls: CPU, ms', [median(runs.flatMap((run) => run.cpuMs.slice(1)))]);
  const open = execFileSync(process.execPath, [join(import.meta.dirname, 'open-servers.cjs'), library]);
  const { empty, withKey } = JSON.parse(String(open)) as Record<string, { committed: number; resident: number }>;
  addRow('per empty server (20 open): committed MB, including heap', [empty.committed], 1);
  addRow('per server with one key (20 open): committed MB', [withKey.committed], 1);
  addRow('per server with one key (20 open): resident MB', [withKey.resident], 1);
  const { residentMb } = embed(servers, undefined, STEADY_ENGINE);
  for (const count of [Math.ceil(servers / 10), servers])
    addRow(`resident MB after ${count} servers, without V8's optimizers`, [residentMb[count - 1]]);
}

await addProgram();
const compileCache = mkdtempSync(join(tmpdir(), 'skein-footprint-'));
try {
  addLibrary(compileCache);
} finally {
  rmSync(compileCache, { recursive: true, force: true });
}
page.save();
