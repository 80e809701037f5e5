/**
 * Runs the server benchmarks and writes a single report for this machine: report.md and its charts. It does not modify
 * the result pages in the repository. If a part fails, the report records the failure, the other parts still run, and
 * the exit status is 1.
 *
 *   npm run bench -- report [--out bench/report] [--quick] [--parts applications,sweep,cores,speed,counts,restart,memory]
 *
 * `--quick` runs fewer workloads and rounds.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { isInstalled } from '../test/support/server-command.ts';
import { MEMTIER } from './support/memtier.ts';
import { peers } from './support/peers.ts';
import { conditions, OUTPUT_VARIABLE } from './support/result-page.ts';

/**
 * Maps each part to its script in bench/server and the options that `--quick` adds. A part has the name of its result
 * page.
 */
const PARTS: Readonly<Record<string, readonly [script: string, ...quickOptions: string[]]>> = {
  applications: ['applications/applications.ts', '--rounds', '3', '--shards', '2,16'],
  sweep: ['sweep/sweep.ts', '--subset', 'overview'],
  cores: ['cores/cores.ts', '--rounds', '3', '--only', '^curve: [GS]ET'],
  speed: ['speed/speed.ts', '--rounds', '3', '--only', 'rate: GET and SET'],
  counts: ['counts/counts.ts', '--shards', '16'],
  restart: ['restart.ts', '--transactions', '100000'],
  memory: ['memory/memory.ts', '--only', 'idle'],
};

const { values } = parseArgs({
  options: {
    out: { type: 'string', default: join(import.meta.dirname, 'report') },
    quick: { type: 'boolean', default: false },
    parts: { type: 'string', default: Object.keys(PARTS).join(',') },
  },
});
const directory = resolve(values.out);
const parts = values.parts.split(',');

/** Checks the options and prerequisites up front, so that a part does not fail much later. */
function checkRequirements(): void {
  const unknown = parts.find((name) => !Object.hasOwn(PARTS, name));
  if (unknown !== undefined) throw new Error(`unknown part ${unknown}: ${Object.keys(PARTS).join(', ')}`);
  if (process.platform !== 'linux') throw new Error('the benchmarks read /proc, so they need Linux');
  const missing = ['redis-benchmark', 'taskset'].filter((program) => !isInstalled(program));
  if (missing.length > 0) throw new Error(`install ${missing.join(' and ')} first`);
  peers();
}

/** Runs one part, and returns its section of the report. */
async function runPart(name: string): Promise<string> {
  const [script, ...quickOptions] = PARTS[name];
  const args = [join(import.meta.dirname, 'server', script), ...(values.quick ? quickOptions : [])];
  const env = { ...process.env, [OUTPUT_VARIABLE]: directory };
  const [code, signal] = await once(spawn(process.execPath, args, { env, stdio: 'inherit' }), 'exit');
  if (code !== 0) {
    process.exitCode = 1;
    return `## ${name}\n\n**This part failed** with ${signal ?? `exit status ${code}`}.\n`;
  }
  const page = join(directory, `${name}.md`);
  const section = readFileSync(page, 'utf8').replaceAll(/^#/gm, '##');
  rmSync(page);
  return section;
}

checkRequirements();
mkdirSync(directory, { recursive: true });
const report = join(directory, 'report.md');
const machine = `The machine has ${(totalmem() / 2 ** 30).toFixed(0)} GiB of memory. ${MEMTIER} is ${isInstalled(MEMTIER) ? '' : 'not '}installed.`;
writeFileSync(report, `# Benchmark report\n\n${conditions()}\n${machine}\n`);
for (const name of parts) appendFileSync(report, `\n${await runPart(name)}`);
console.log(`\nThe report is in ${report}`);
