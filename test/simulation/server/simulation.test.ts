/** Fixed seeds of the simulator, and faults that its oracles must find. `.ci/full` runs new seeds. */
import { expect, onTestFinished, test } from 'vitest';
import type { Plant } from '../../support/planted-server.ts';
import type { SeedOrder } from './seed-process.ts';
import { SeedRunner } from './seed-runner.ts';

/** More seeds run only until everything is drawn, because each change of a generator gives a seed another plan. */
const MIN_SEEDS = 32;
const MAX_SEEDS = 96;
const TOPOLOGIES = ['single', 'replicas', 'raft', 'cluster'];
const ONCE: Omit<SeedOrder, 'seed'> = { twice: false, traces: false, shrinkSeconds: 0 };

function newRunner(plants: readonly Plant[] = []): SeedRunner {
  const runner = new SeedRunner(plants);
  onTestFinished(() => runner.stop());
  return runner;
}

test('the fixed seeds pass, replay byte for byte, and draw every topology, feature and event', async () => {
  const runner = newRunner();
  const drawn = new Set<string>();
  const missing = (): string[] => {
    const { features, events } = runner.catalog!;
    return [...TOPOLOGIES, ...features, ...events.map(({ name }) => name)].filter((one) => !drawn.has(one));
  };
  for (let seed = 0; seed < MIN_SEEDS || (seed < MAX_SEEDS && missing().length > 0); seed++) {
    const { failure, topology, features, events } = await runner.run({ ...ONCE, seed, twice: seed < 4 });
    expect(failure?.text, `npm run simulate -- --seed ${seed}`).toBeUndefined();
    for (const name of [topology, ...features, ...Object.keys(events)]) drawn.add(name);
  }
  expect(missing()).toEqual([]);
}, 900_000);

test('a seed gives the same bytes in a new process as after other seeds', async () => {
  const [used, fresh] = [newRunner(), newRunner()];
  await used.run({ ...ONCE, seed: 1 });
  expect((await used.run({ ...ONCE, seed: 2 })).hash).toBe((await fresh.run({ ...ONCE, seed: 2 })).hash);
});
