/**
 * Like kill-under-load.test.ts, while shards change owners and worker threads start and exit. CRASH_ROUNDS=50 makes it
 * longer.
 */
import { afterEach, expect, test } from 'vitest';
import { seedOf } from '../../support/property-seed.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { WorkerChurn } from '../../support/worker-churn.ts';
import { dice } from '../checkers/concurrent-clients.ts';
import { ACKNOWLEDGED, checkRecovered } from './crash-check.ts';
import { type KeyValues, readBack, runLoad } from './crash-load.ts';
import { recordFaults } from './fault-tally.ts';

const ROUNDS = Number(process.env['CRASH_ROUNDS'] ?? 1);
const SEED = seedOf('CRASH_SEED');
const CLIENTS = 4;
const SHARDS = 3;

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

test.each([
  ['always', 'ring'],
  ['everysec', 'auto'],
])(`appendfsync %s, cross-shard %s: nothing acknowledged is lost (seed ${SEED})`, async (appendfsync, mode) => {
  const roll = dice(SEED);
  const options = { appendonly: 'yes', appendfsync, 'enable-debug-command': 'yes' };
  const skeinOptions = { workers: 1, shards: SHARDS, 'cross-shard': mode };
  let server = await servers.start({ command: SKEIN, options, skeinOptions });
  let contents: KeyValues[] = [];
  let seed = SEED;
  for (let round = 0; round < ROUNDS; round++) {
    const churn = await WorkerChurn.begin(server, SEED + round);
    const load = { clients: CLIENTS, pipelines: 10, maxDepth: 40 };
    // Runs many short loads, so that their new connections reach the newly started workers.
    for (const moves = 40 + roll(40); churn.endedThreads === 0 || churn.moves < moves;) {
      const histories = await runLoad(server, { ...load, seed: seed++ }, contents);
      contents = histories.map(({ states }) => states.at(-1)!);
    }
    const killAfter = 200 + roll(2000);
    const onAnswer = (answers: number) => {
      if (answers === killAfter) server.signal('SIGKILL');
    };
    const histories = await runLoad(server, { ...load, seed: seed++, pipelines: Infinity, onAnswer }, contents);
    expect(await server.exit()).toEqual({ code: null, signal: 'SIGKILL' });
    await churn.done;
    expect(server.log()).toMatch(/Worker \d has ended/);
    recordFaults('kills at a random moment');
    server = servers.add(await server.restart());
    contents = await readBack(server, CLIENTS);
    for (const history of histories)
      checkRecovered(history, contents[history.client], { shards: SHARDS, durable: ACKNOWLEDGED });
  }
});
