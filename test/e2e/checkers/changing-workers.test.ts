/**
 * Runs the races of this directory while shards change owners and worker threads start and exit.
 * CHURN_THREADS=200 makes it longer; RACE_SEED repeats a run's commands.
 */
import { afterEach, expect, test } from 'vitest';
import { seedOf } from '../../support/property-seed.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { WorkerChurn } from '../../support/worker-churn.ts';
import { blockingRace } from './blocking-race.ts';
import { groupCommand, race, singleKeyCommand } from './concurrent-clients.ts';
import { expectLinearizable } from './history.ts';
import { checkListAppend } from './list-append.ts';
import { listRace } from './list-append-clients.ts';

const THREADS = Number(process.env['CHURN_THREADS'] ?? 3);
const SEED = seedOf('RACE_SEED');

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

async function raceOnce(server: ServerProcess, round: number): Promise<void> {
  const keys = (name: string) => [1, 2, 3, 4].map((n) => `${name}:${round}:${n}`);
  const plan = { clients: 5, pipelines: 30, depth: 3, seed: SEED + round };
  const [single, group, lists, blocking] = await Promise.all([
    race(server, { ...plan, command: singleKeyCommand(keys('single')) }),
    race(server, { ...plan, command: groupCommand(keys('group')) }),
    listRace(server, { clients: 4, transactions: 20, keys: keys('list'), seed: plan.seed }),
    blockingRace(server, { keys: 4, producers: 3, consumers: 4, elements: 30, prefix: `queue:${round}` }),
  ]);
  // Asserts that every command got a reply, because the linearizability checker alone would accept lost connections.
  expect([...single.operations, ...group.operations].filter(({ returnMs }) => returnMs === Infinity)).toEqual([]);
  expectLinearizable(single.operations);
  expectLinearizable(group.operations, () => 'group');
  expect(checkListAppend(lists)).toEqual([]);
  expect(blocking).toEqual({ lost: [], doubled: [] });
}

test.each(['auto', 'ring'])(`cross-shard %s: every history is linearizable (seed ${SEED})`, async (mode) => {
  const server = await servers.start({
    command: SKEIN,
    options: { appendonly: 'yes', 'enable-debug-command': 'yes' },
    skeinOptions: { workers: 1, shards: 4, 'cross-shard': mode },
  });
  const churn = await WorkerChurn.begin(server, SEED);
  for (let round = 0; churn.endedThreads < THREADS; round++) {
    await Promise.race([raceOnce(server, round), churn.done]);
    expect(server.running, server.log()).toBe(true);
  }
  expect(churn.moves).toBeGreaterThan(10 * THREADS);
  await churn.stop();
  expect(await server.stop()).toEqual({ code: 0, signal: null });
  expect(server.log().match(/Worker \d has ended/g)?.length).toBeGreaterThanOrEqual(THREADS);
});
