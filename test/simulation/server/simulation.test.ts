/** Fixed seeds of the simulator, and faults that its oracles must find. `.ci/full` runs new seeds. */
import { expect, onTestFinished, test } from 'vitest';
import type { Plant } from '../../support/planted-server.ts';
import type { SeedOrder, SeedReport } from './seed-process.ts';
import { SeedRunner } from './seed-runner.ts';

const SEEDS = 32;
const TOPOLOGIES = ['single', 'replicas', 'raft', 'cluster'];
const ONCE: Omit<SeedOrder, 'seed'> = { twice: false, traces: false, shrinkSeconds: 0 };

function newRunner(plants: readonly Plant[] = []): SeedRunner {
  const runner = new SeedRunner(plants);
  onTestFinished(() => runner.stop());
  return runner;
}

test('the fixed seeds pass, replay byte for byte, and draw every topology, feature and event', async () => {
  const runner = newRunner();
  const reports: SeedReport[] = [];
  for (let seed = 0; seed < SEEDS; seed++) reports.push(await runner.run({ ...ONCE, seed, twice: seed < 4 }));
  const failures = reports.flatMap(({ seed, failure }) => (failure ? `--seed ${seed}: ${failure.text}` : []));
  expect(failures).toEqual([]);
  const drawn = new Set(reports.flatMap((one) => [one.topology, ...one.features, ...Object.keys(one.events)]));
  const { features, events } = runner.catalog!;
  expect([...TOPOLOGIES, ...features, ...events.map(({ name }) => name)].filter((one) => !drawn.has(one))).toEqual([]);
}, 900_000);

test('a seed gives the same bytes in a new process as after other seeds', async () => {
  const [used, fresh] = [newRunner(), newRunner()];
  await used.run({ ...ONCE, seed: 1 });
  expect((await used.run({ ...ONCE, seed: 2 })).hash).toBe((await fresh.run({ ...ONCE, seed: 2 })).hash);
});
