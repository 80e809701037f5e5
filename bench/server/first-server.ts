/**
 * Measures the CPU time and the memory of the first `createServer()` of a process, with the loading of the package: without a compile
 * cache, and with a warm one. Other builds of the library can take turns with that in dist/. The figures are medians.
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

function startOnce(file: string, cache: string | undefined): Sample {
  const args = [join(import.meta.dirname, 'footprint-program.cjs'), file, '1'];
  const env = { ...process.env, NODE_COMPILE_CACHE: cache };
  return JSON.parse(execFileSync(process.execPath, args, { env, encoding: 'utf8' }));
}

function measure(title: string, cache: string | undefined): void {
  // This round fills the cache.
  for (const file of files) startOnce(file, cache);
  const rounds = Array.from({ length: Number(values.starts) }, () => files.map((file) => startOnce(file, cache)));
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
  measure('with a compile cache', cache);
  measure('without', undefined);
} finally {
  rmSync(cache, { recursive: true, force: true });
}
