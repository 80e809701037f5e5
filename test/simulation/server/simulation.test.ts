/** Fixed seeds of the simulator, and faults that its oracles must find. `.ci/full` runs new seeds. */
import { expect, onTestFinished, test } from 'vitest';
import type { Plant } from '../../support/planted-server.ts';
import { copyOnWriteStates } from './copy-on-write-sites.ts';
import { isCalm } from './operations/calm-seeds.ts';
import { reachedStates, requiredStates } from './rare-states.ts';
import type { SeedOrder } from './seed-process.ts';
import { SeedRunner } from './seed-runner.ts';

/** These seeds reach all required states in little time. `--report` prints such a list. */
const CHOSEN_SEEDS = [
  800756, 800788, 800792, 800803, 800810, 800813, 800816, 800831, 800846, 800847, 800859, 800881, 800882, 800904,
  800920, 800921, 800949, 800958, 0, 1, 8, 9, 12, 17, 18,
];
/** If a change of the server or of a generator makes them miss a state, these run until nothing is missing. */
const OTHER_SEEDS = Array.from({ length: 512 }, (_, seed) => seed).filter((seed) => seed % 8 < 4 || isCalm(seed));
const ONCE: Omit<SeedOrder, 'seed'> = { twice: false, traces: false, shrinkSeconds: 0 };

function newRunner(plants: readonly Plant[] = []): SeedRunner {
  const runner = new SeedRunner(plants);
  onTestFinished(() => runner.stop());
  return runner;
}

test('the fixed seeds pass, replay byte for byte, and reach every topology, feature, event and rare state', async () => {
  const runner = newRunner();
  const replayed = new Set<number>();
  let missing: string[] | undefined;
  for (const seed of new Set([...CHOSEN_SEEDS, ...OTHER_SEEDS])) {
    if (missing?.length === 0) break;
    // The first seed of each topology runs twice. The next test performs all drills.
    const twice = !replayed.has(seed % 4);
    const report = await runner.run({ ...ONCE, seed, twice, omitsDrills: !twice });
    replayed.add(seed % 4);
    expect(report.failure?.text, `npm run simulate -- --seed ${seed}`).toBeUndefined();
    const reached = reachedStates(report);
    missing = (missing ?? requiredStates(runner.catalog!)).filter((name) => !reached.has(name));
    // CI takes a long silence for a stuck test.
    console.log(`seed ${seed}: ${missing.length} states are missing`);
  }
  expect(missing).toEqual([]);
}, 900_000);

test('each drill passes', async () => {
  const runner = newRunner();
  const reached: string[] = [];
  // A mutant gets at least this many seeds.
  for (let seed = 0; seed < 20; seed++) {
    const { failure, states } = await runner.run({ ...ONCE, seed, onlyDrill: true });
    expect(failure?.text, `npm run simulate -- --drills --seed ${seed}`).toBeUndefined();
    reached.push(...Object.keys(states));
  }
  expect(reached).toEqual(expect.arrayContaining([...runner.catalog!.drillStates]));
});

test('each copy-on-write site runs during a snapshot', async () => {
  const runner = newRunner();
  let missing = copyOnWriteStates();
  expect(missing.length).toBeGreaterThan(100);
  // These seeds have all lives of workload/large-structures.ts. The background work depends on chance.
  for (let seed = 252; seed < 8 * 256 && missing.length > 0; seed += 256) {
    const { failure, states } = await runner.run({ ...ONCE, seed });
    expect(failure?.text, `npm run simulate -- --seed ${seed}`).toBeUndefined();
    missing = missing.filter((name) => !(name in states));
  }
  expect(missing).toEqual([]);
});

test('a seed gives the same bytes in a new process as after other seeds', async () => {
  const [used, fresh] = [newRunner(), newRunner()];
  await used.run({ ...ONCE, seed: 1 });
  expect((await used.run({ ...ONCE, seed: 2 })).hash).toBe((await fresh.run({ ...ONCE, seed: 2 })).hash);
});
