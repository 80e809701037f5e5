/**
 * What the package costs before it does any work: start, memory and idle CPU of the program and of embedded servers. Takes about a minute,
 * and writes bench/results/footprint.md.
 *
 *   npm run bench -- footprint
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { availableParallelism, loadavg, tmpdir } from 'node:os';
import { join } from 'node:path';
import { median } from '../../src/tools/tune/rounds.ts';
import { SKEIN_FROM_SOURCE } from '../../test/support/server-command.ts';
import { ServerProcess } from '../../test/support/server-process.ts';
import { pauseFor } from '../../test/support/wait-until.ts';
import { cpuMs, residentMb } from '../support/process-use.ts';

const DIST = join(import.meta.dirname, '../../dist');
const STARTS = 11;
/** An idle server collects the garbage of its start after 20 s, and V8 collects once more some 10 s later. */
const SETTLE_MS = 35_000;
const IDLE_MS = 10_000;
/** With them the memory of V8 itself does not grow, so any growth is Skein's. */
const STEADY_ENGINE = ['--no-maglev', '--no-opt', '--max-semi-space-size=4'];

const cache = mkdtempSync(join(tmpdir(), 'skein-footprint-'));
const lines: string[] = [];

function say(...more: string[]): void {
  lines.push(...more);
  console.log(more.join('\n'));
}

const row = (what: string, figure: string, aim = ''): void => say(`| ${what} | ${figure} | ${aim} |`);
const middle = (numbers: number[], unit: string): string => `${median(numbers).toFixed(0)} ${unit}`;

function start(appendonly: string): Promise<ServerProcess> {
  return ServerProcess.start({
    command: { ...SKEIN_FROM_SOURCE, args: [join(DIST, 'src/main.js')] },
    options: { appendonly },
    skeinOptions: { workers: 2, shards: 2 },
    env: { TMPDIR: cache },
    startsOver: true,
  });
}

async function measureStarts(): Promise<void> {
  // fills the compile cache
  await (await start('yes')).stop();
  const [bare, ready, used]: number[][] = [[], [], []];
  for (let i = 0; i < STARTS; i++) {
    const began = performance.now();
    execFileSync(process.execPath, ['-e', '0']);
    bare.push(performance.now() - began);
    const server = await start('yes');
    ready.push(server.readyMs);
    used.push(cpuMs(server.pid));
    await server.stop();
  }
  row('`node -e 0`, for comparison', middle(bare, 'ms'));
  row('program: ready after', middle(ready, 'ms'), '350');
  row('program: CPU until then', middle(used, 'ms'));
}

async function measureIdle(appendonly: string, aimMb: string): Promise<void> {
  const server = await start(appendonly);
  await pauseFor(SETTLE_MS);
  const before = cpuMs(server.pid);
  await pauseFor(IDLE_MS);
  const percent = (100 * (cpuMs(server.pid) - before)) / IDLE_MS;
  row(`idle, appendonly ${appendonly}: CPU`, `${percent.toFixed(2)} % of a core`, '0.5');
  row(`idle, appendonly ${appendonly}: RSS`, `${residentMb(server.pid).toFixed(0)} MB`, aimMb);
  await server.stop();
}

/** The lists have an element for each server. */
function embed(servers: number, flags: string[] = []): { beforeMb: number; cpuMs: number[]; residentMb: number[] } {
  const args = [join(import.meta.dirname, 'footprint-program.cjs'), join(DIST, 'library/index.cjs'), `${servers}`];
  const env = { ...process.env, NODE_COMPILE_CACHE: cache };
  return JSON.parse(execFileSync(process.execPath, [...flags, ...args], { env, encoding: 'utf8' }));
}

function measureEmbedded(): void {
  row('first createServer with loading, empty compile cache: CPU', middle(embed(1).cpuMs, 'ms'));
  const runs = Array.from({ length: STARTS }, () => embed(5));
  const firstMs = runs.map((run) => run.cpuMs[0]);
  const laterMs = runs.flatMap((run) => run.cpuMs.slice(1));
  const moreMb = runs.map((run) => run.residentMb[0] - run.beforeMb);
  row('first createServer with loading: CPU', middle(firstMs, 'ms'), '100');
  row('first createServer: more RSS', middle(moreMb, 'MB'), '40');
  row('later createServer: CPU', middle(laterMs, 'ms'), '20');
  const growth = (flags: string[]): string => {
    const all = embed(1000, flags).residentMb;
    return `${[100, 500, 1000].map((servers) => all[servers - 1].toFixed(0)).join(', ')} MB`;
  };
  row('RSS after 100, 500 and 1,000 servers', growth([]), 'flat');
  row(`the same with \`${STEADY_ENGINE.join(' ')}\``, growth(STEADY_ENGINE));
}

say(`# Footprint, ${new Date().toISOString().slice(0, 10)}`, '');
say(
  `${availableParallelism()} CPUs, load ${loadavg()[0].toFixed(1)}, Node ${process.version}. The program may have two workers, and runs one.`,
);
say(`Starts are medians of ${STARTS}, with a warm compile cache. A MB has 2^20 bytes.`, '');
say('| | measured | aim |', '| --- | --- | --- |');
try {
  await measureStarts();
  await Promise.all([measureIdle('no', '100'), measureIdle('yes', '100')]);
  measureEmbedded();
} finally {
  rmSync(cache, { recursive: true, force: true });
}
writeFileSync(new URL('../results/footprint.md', import.meta.url), `${lines.join('\n')}\n`);
