/**
 * Measures the CPU time and the memory of the first `createServer()` of a process, with the loading of the package: in a program's
 * first run, in later ones, and with other choices of cache. Other builds of the library can take turns with that in dist/. The figures are medians.
 *
 *   npm run bench -- first-server [--starts 11] [FILE…]
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { median } from '../../src/tools/tune/rounds.ts';

interface Sample {
  readonly cpuMs: number[];
  readonly residentMb: number[];
}

const { values, positionals } = parseArgs({
  options: { starts: { type: 'string', default: '11' } },
  allowPositionals: true,
});
const files = [join(import.meta.dirname, '../../dist/library/index.cjs'), ...positionals.map((file) => resolve(file))];

function startOnce(file: string, chosen: NodeJS.ProcessEnv): Sample {
  const args = [join(import.meta.dirname, 'footprint-program.cjs'), file, '1'];
  const env = { ...process.env, NODE_COMPILE_CACHE: undefined, NODE_DISABLE_COMPILE_CACHE: undefined, ...chosen };
  return JSON.parse(execFileSync(process.execPath, args, { env, encoding: 'utf8' }));
}

function measure(title: string, envOfStart: () => NodeJS.ProcessEnv): void {
  const startEach = () => files.map((file) => startOnce(file, envOfStart()));
  // This round fills the cache.
  startEach();
  const rounds = Array.from({ length: Number(values.starts) }, startEach);
  console.log(`\n| ${title} | CPU ms | lowest–highest | RSS MB |\n| --- | --- | --- | --- |`);
  for (const [i, file] of files.entries()) {
    const times = rounds.map((round) => round[i].cpuMs[0]);
    const range = `${Math.min(...times).toFixed(0)}–${Math.max(...times).toFixed(0)}`;
    const residentMb = median(rounds.map((round) => round[i].residentMb[0]));
    console.log(`| ${file} | ${median(times).toFixed(0)} | ${range} | ${residentMb.toFixed(1)} |`);
  }
}

const cache = mkdtempSync(join(tmpdir(), 'skein-first-server-'));
try {
  measure('a later run', () => ({ XDG_CACHE_HOME: cache }));
  measure("a later run with Node's compile cache", () => ({ NODE_COMPILE_CACHE: join(cache, 'node') }));
  measure('the first run, which writes the cache', () => ({ XDG_CACHE_HOME: mkdtempSync(join(cache, 'first-')) }));
  measure('without a cache', () => ({ NODE_DISABLE_COMPILE_CACHE: '1' }));
} finally {
  rmSync(cache, { recursive: true, force: true });
}
