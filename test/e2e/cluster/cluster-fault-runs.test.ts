/**
 * Kills nodes and partitions the network of a cluster under load (cluster-faults.ts). Requires root, iproute2 and
 * nftables.
 *
 *   npm run test:long -- cluster-faults        10 runs (CLUSTER_FAULT_RUNS) with all faults in random order; odd seeds mix Skein and Redis
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, test } from 'vitest';
import { seedOf } from '../../support/property-seed.ts';
import { SeededChoice } from '../differential/seeded-choice.ts';
import { canMakeBridges } from '../raft/fault-runs/switched-network.ts';
import type { FaultPlan } from './cluster-fault-run.ts';
import { FAULTS } from './cluster-faults.ts';

const SEED = seedOf('CLUSTER_FAULT_SEED');
const RUNS = Number(process.env['CLUSTER_FAULT_RUNS'] ?? 0);

/** Throws an error with the logs of all nodes if the run finds a violated guarantee. */
async function runPlan(plan: FaultPlan): Promise<string> {
  const program = join(import.meta.dirname, 'cluster-fault-run.ts');
  const args = ['--pdeathsig', 'KILL', 'unshare', '--net', process.execPath, program, JSON.stringify(plan)];
  return (await promisify(execFile)('setpriv', args)).stdout;
}

function shuffledFaults(seed: number): string[] {
  const choice = new SeededChoice(seed);
  const left = [...Object.keys(FAULTS), 'reshard'];
  return Array.from({ length: left.length }, () => left.splice(choice.between(0, left.length - 1), 1)[0]);
}

describe.runIf(canMakeBridges())('a cluster keeps its guarantees', { timeout: 900_000 }, () => {
  if (RUNS === 0)
    test('during a reshard, a partition and a kill', async () => {
      await runPlan({ seed: SEED, isMixed: false, faults: ['reshard', 'isolated master', 'restarted master'] });
    });

  for (let seed = SEED; seed < SEED + RUNS; seed++)
    test(`CLUSTER_FAULT_SEED=${seed} CLUSTER_FAULT_RUNS=1 npm run test:long -- cluster-faults`, async () => {
      process.stdout.write(await runPlan({ seed, isMixed: seed % 2 === 1, faults: shuffledFaults(seed) }));
    });
});
