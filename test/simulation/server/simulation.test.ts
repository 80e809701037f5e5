/** Fixed seeds of the simulator, and faults that its oracles must find. `.ci/full` runs new seeds. */
import { expect, onTestFinished, test } from 'vitest';
import type { Plant } from '../../support/planted-server.ts';
import { referenceServer } from '../../support/server-command.ts';
import { copyOnWriteStates } from './copy-on-write-sites.ts';
import { isCalm } from './operations/calm-seeds.ts';
import type { SeedOrder } from './seed-process.ts';
import { SeedRunner } from './seed-runner.ts';

/** More seeds run only until everything is drawn, because each change of a generator gives a seed another plan. */
const MIN_SEEDS = 14;
const MAX_SEEDS = 512;
const TOPOLOGIES = ['single', 'replicas', 'raft', 'cluster'];
/**
 * The seeds must reach these entries of `History.states` and those of the catalog, or an oracle or an operation would
 * be tested by nothing.
 */
const RARE_STATES = [
  ...['CLIENT KILL', 'CLIENT PAUSE', 'CONFIG SET appendonly no', 'CONFIG SET appendonly yes'].map(
    (operation) => `${operation} succeeds`,
  ),
  ...[
    'before an acquisition',
    'after a release',
    'between the runs of a batch',
    'before the last stage of a batch',
    'between the commands of a batch',
    'between the commands of a transaction',
    'between the commands of a script',
  ].map((point) => `workers overlap ${point}`),
  'a command waits for a latch in an overlap',
  'a script finds a latch busy in an overlap',
  'a batch queues for a ticket in an overlap',
  'a worker waits until the batch before it has ended in an overlap',
  'a restart loads an AOF that was turned on at run time',
  'a saved file has the data of its instant',
  'OOM because of a memory limit',
  'OOM because of refused memory',
  'a server survives refused buffers',
  'a server exits for lack of memory',
  'MISCONF because of a disk error',
  'CLUSTERDOWN because of an event in a group',
  'LOADING because of an event',
  'aborted EXEC because of a write',
  'a watched transaction runs',
  'the model of time series checks TS.ADD',
  ...(referenceServer('redis-8.8') === null ? [] : ['Redis agrees with a request']),
  'WAIT counts a replica with a write',
  'WAITAOF confirms a local write',
  'WAITAOF confirms a write on the disk of a replica',
  'WAIT confirms a write on the disk of a follower',
  'a replica lacks an acknowledged write',
  'a promoted replica uses a key that it has shown',
  'the recovery of a promoted replica is checked',
];
const ONCE: Omit<SeedOrder, 'seed'> = { twice: false, traces: false, shrinkSeconds: 0 };

function newRunner(plants: readonly Plant[] = []): SeedRunner {
  const runner = new SeedRunner(plants);
  onTestFinished(() => runner.stop());
  return runner;
}

test('the fixed seeds pass, replay byte for byte, and reach every topology, feature, event and rare state', async () => {
  const runner = newRunner();
  const drawn = new Set<string>();
  const missing = (): string[] => {
    const { features, events, logStates } = runner.catalog!;
    return [...TOPOLOGIES, ...features, ...events.map(({ name }) => name), ...logStates, ...RARE_STATES].filter(
      (one) => !drawn.has(one),
    );
  };
  const missingOperations = () => runner.catalog!.operations.filter(({ success }) => !drawn.has(success));
  // Any other healthy seed takes longer, and cannot draw a fault.
  const canHelp = (seed: number): boolean =>
    isCalm(seed)
      ? missingOperations().some(({ topologies }) => topologies.includes(TOPOLOGIES[seed % 4]))
      : seed % 8 < 4 && missing().length > 0;
  for (let seed = 0; seed < MAX_SEEDS; seed++) {
    if (seed >= MIN_SEEDS && !canHelp(seed)) continue;
    const { failure, topology, features, events, states } = await runner.run({ ...ONCE, seed, twice: seed < 4 });
    expect(failure?.text, `npm run simulate -- --seed ${seed}`).toBeUndefined();
    for (const name of [topology, ...features, ...Object.keys({ ...events, ...states })]) drawn.add(name);
  }
  expect([...missing(), ...missingOperations()]).toEqual([]);
}, 900_000);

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
