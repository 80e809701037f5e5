/**
 * Runs kill -9 at random moments under load, repeatedly on the same data. Nothing acknowledged may be lost under any
 * policy, because the page cache survives the process. The data must be a prefix of each client's commands.
 *
 *   CRASH_ROUNDS=100 npx vitest run test/e2e/crash/kill-under-load      longer
 *   CRASH_SEED=…                                                    the same commands again (the timing still varies)
 */
import { afterEach, describe, expect, test } from 'vitest';
import { seedOf } from '../../support/property-seed.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { dice } from '../checkers/concurrent-clients.ts';
import { seedsOfBlock, stratifiedChoice } from '../differential/seeded-choice.ts';
import { ACKNOWLEDGED, checkRecovered } from './crash-check.ts';
import { type KeyValues, readBack, runLoad } from './crash-load.ts';
import { untilFlushLog } from './data-files.ts';
import { recordFaults } from './fault-tally.ts';

const ROUNDS = Number(process.env['CRASH_ROUNDS'] ?? 1);
const SEED = seedOf('CRASH_SEED');
const CLIENTS = 4;
const SHARDS = 3;

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const shapes = [1, 2].flatMap((workers) =>
  ['always', 'everysec', 'no'].map((appendfsync, i) => {
    const seed = seedsOfBlock(SEED + workers)[i];
    return { workers, appendfsync, seed, crossShard: stratifiedChoice(seed, 'cross-shard', ['auto', 'ring']) };
  }),
);

describe(`acknowledged writes survive kills under load (seed ${SEED})`, () => {
  test('the runs with two workers cover both modes of cross-shard', () => {
    const modes = shapes.filter(({ workers }) => workers === 2).map(({ crossShard }) => crossShard);
    expect(new Set(modes)).toEqual(new Set(['auto', 'ring']));
  });

  test.each(shapes)('$workers workers, appendfsync $appendfsync, cross-shard $crossShard', async (shape) => {
    const { workers, appendfsync, seed, crossShard } = shape;
    const roll = dice(seed);
    const skeinOptions = { workers, shards: SHARDS, 'cross-shard': crossShard };
    const options = { appendonly: 'yes', appendfsync };
    let server = await servers.start({ command: serverUnderTest(), options, skeinOptions });
    let contents: KeyValues[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      if (appendfsync !== 'always' && serverUnderTest().kind !== 'stock' && roll(4) > 0) await untilFlushLog(server);
      const killAfter = 1 + roll(6000);
      const onAnswer = (answers: number) => {
        if (answers === killAfter) server.signal('SIGKILL');
      };
      const load = { clients: CLIENTS, seed: seed + round, pipelines: Infinity, maxDepth: 40, onAnswer };
      const histories = await runLoad(server, load, contents);
      expect(await server.exit()).toEqual({ code: null, signal: 'SIGKILL' });
      recordFaults('kills at a random moment');
      // Restarts with a random number of workers, because the files must load with any number.
      server = servers.add(await server.restart({ skeinOptions: { ...skeinOptions, workers: 1 + roll(3) } }));
      contents = await readBack(server, CLIENTS);
      for (const history of histories) {
        checkRecovered(history, contents[history.client], { shards: SHARDS, durable: ACKNOWLEDGED });
      }
    }
  });
});
