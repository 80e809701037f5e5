/**
 * Executes many runs with operator faults and prints their totals.
 *
 *   npm run test:long -- raft-operator-faults [--runs 100] [--parallel 3] [--seed N] [--faults 2]
 *     [--kinds 'upgrade,wiped disk']
 *
 * A seed determines the settings, the faults and their details, but not the timing. `--faults` is the number of faults
 * in each run.
 */
import { writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { bundleServer } from '../../../../build/cached-build.ts';
import { previousVersion } from '../../../support/previous-version.ts';
import { PROJECT_DIRECTORY, type ServerCommand } from '../../../support/server-command.ts';
import { canRunFaults } from '../fault-runs/run-in-namespace.ts';
import { OPERATOR_FAULTS, UPGRADE } from './operator-faults.ts';
import { operatorPlanOf, runOperatorPlan } from './operator-plan.ts';

const { values } = parseArgs({
  options: {
    runs: { type: 'string', default: '100' },
    parallel: { type: 'string', default: process.env['RAFT_PARALLEL'] ?? '3' },
    seed: { type: 'string', default: String(Date.now() % 1_000_000) },
    faults: { type: 'string', default: '2' },
    kinds: { type: 'string' },
  },
});
const kinds = values.kinds?.split(',');
if (kinds?.some((kind) => !(kind in OPERATOR_FAULTS)))
  throw new Error(`The kinds of faults are: ${Object.keys(OPERATOR_FAULTS)}`);
if (!(await canRunFaults())) throw new Error('Fault runs need root, iproute2, nftables and loop devices.');

const plans = Array.from({ length: Number(values.runs) }, (_, i) =>
  operatorPlanOf(Number(values.seed) + i, Number(values.faults), kinds),
);
const totals: Record<string, number> = {};
const print = (line: string) => process.stdout.write(`${line}\n`);
let passed = 0;

async function lane(waiting: typeof plans, previous?: ServerCommand): Promise<void> {
  for (let plan = waiting.shift(); plan !== undefined; plan = waiting.shift()) {
    const result = await runOperatorPlan(plan.kinds.includes(UPGRADE) ? { ...plan, previous } : plan);
    const title = `seed ${plan.seed} (${plan.kinds.join(', ')})`;
    if ('failure' in result) {
      const path = join(tmpdir(), `skein-operator-faults-${plan.seed}.log`);
      writeFileSync(path, [JSON.stringify(plan), result.failure, result.logs].join('\n'));
      const replay = `--runs 1 --seed ${plan.seed} --faults ${values.faults}${kinds ? ` --kinds '${kinds}'` : ''}`;
      print(`${title}: FAILED, ${result.failure}\n  logs: ${path}`);
      print(`  replay: npm run test:long -- raft-operator-faults ${replay}`);
      continue;
    }
    passed++;
    const { operations, seconds, counts, longestWait } = result;
    const faults = Object.fromEntries(plan.kinds.map((kind) => [`fault: ${kind}`, 1]));
    for (const [name, count] of Object.entries({ operations, ...counts, ...faults }))
      totals[name] = (totals[name] ?? 0) + count;
    const wait = `${longestWait?.seconds.toFixed(0)} s for: ${longestWait?.what}`;
    print(`${title}: passed, ${seconds.toFixed(0)} s, ${operations} operations; waited at most ${wait}`);
  }
}

process.env['NODE_COMPILE_CACHE'] = join(PROJECT_DIRECTORY, 'node_modules/.cache/tests-code');
process.env['SKEIN_BUNDLE'] = await bundleServer();
const previous = plans.some((plan) => plan.kinds.includes(UPGRADE)) ? previousVersion() : undefined;
const waiting = [...plans];
await Promise.all(Array.from({ length: Number(values.parallel) }, () => lane(waiting, previous)));
for (const name of Object.keys(totals).sort()) print(`${String(totals[name]).padStart(10)} ${name}`);
print(`${passed} of ${plans.length} runs have passed`);
process.exitCode = passed > 0 && passed === plans.length ? 0 : 1;
