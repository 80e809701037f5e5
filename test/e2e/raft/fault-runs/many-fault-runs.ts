/**
 * Executes many Raft fault runs and prints their totals.
 *
 *   npm run test:long -- raft-faults [--runs 200] [--seconds 30] [--parallel 1] [--seed N] [--kinds 'kill -9,split']
 *
 * A seed determines the settings and the order of the faults, but not the timing. A run with too little activity (see
 * `isValid`) is still checked, but does not count towards `--runs`.
 */
import { writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { setup } from '../../../support/server-bundle.ts';
import { FAULTS } from './group-faults.ts';
import { canRunFaults, isValid, type PassedRun, runInNamespace } from './run-in-namespace.ts';
import { planOf } from './run-plan.ts';

const { values } = parseArgs({
  options: {
    runs: { type: 'string', default: '200' },
    seconds: { type: 'string', default: '30' },
    parallel: { type: 'string', default: '1' },
    seed: { type: 'string', default: String(Date.now() % 1_000_000) },
    kinds: { type: 'string' },
  },
});
const wanted = Number(values.runs);
const kinds = values.kinds?.split(',');
const runs = { valid: 0, invalid: 0, failed: 0 };
const totals: Record<string, number> = {};
let started = 0;

const print = (line: string) => process.stdout.write(`${line}\n`);

function recordPassed(seed: number, run: PassedRun): void {
  const { seconds, operations, faults, leaderChanges } = run;
  const verdict = isValid(run) ? 'valid' : 'invalid';
  runs[verdict]++;
  const counts = { operations, faults: faults.length, 'changes of leader': leaderChanges, ...run.counts };
  for (const [name, count] of Object.entries(counts)) totals[name] = (totals[name] ?? 0) + count;
  const pace = `${seconds.toFixed(0)} s, ${Math.floor(operations / seconds)} operations/s`;
  print(`seed ${seed}: ${verdict}, ${pace}, ${faults.length} faults, ${leaderChanges} changes of leader`);
}

async function runSeed(seed: number): Promise<void> {
  const plan = { ...planOf(seed, Number(values.seconds)), ...(kinds && { kinds }) };
  const result = await runInNamespace(plan);
  if (!('failure' in result)) return recordPassed(seed, result);
  runs.failed++;
  const path = join(tmpdir(), `skein-raft-faults-${seed}.log`);
  writeFileSync(path, [JSON.stringify(plan), result.failure, result.logs].join('\n'));
  const replay = `--runs 1 --seed ${seed} --seconds ${plan.seconds}${kinds ? ` --kinds '${kinds}'` : ''}`;
  print(
    `seed ${seed}: FAILED, ${result.failure}\n  logs: ${path}\n  replay: npm run test:long -- raft-faults ${replay}`,
  );
}

async function lane(): Promise<void> {
  while (started - runs.invalid < wanted && runs.invalid < wanted) await runSeed(Number(values.seed) + started++);
}

if (kinds?.some((kind) => !(kind in FAULTS))) throw new Error(`The kinds of faults are: ${Object.keys(FAULTS)}`);
if (!(await canRunFaults())) throw new Error('Fault runs need root, iproute2, nftables and loop devices.');
await setup();
await Promise.all(Array.from({ length: Number(values.parallel) }, lane));
for (const [name, count] of Object.entries(totals)) print(`${String(count).padStart(10)} ${name}`);
print(`${runs.valid} valid runs, ${runs.invalid} invalid, ${runs.failed} failed`);
process.exitCode = runs.valid === wanted ? 0 : 1;
