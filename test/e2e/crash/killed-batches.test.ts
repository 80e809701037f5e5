/**
 * Kills and simulated power losses (power-loss.ts) under long pipelines over many shards. A sorted batch publishes the
 * records of each shard separately, and a batch of MSET and DEL publishes all its records as one transaction.
 *
 *   CRASH_ROUNDS=20 npx vitest run test/e2e/crash/killed-batches      longer
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { seedOf } from '../../support/property-seed.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { infoNumber } from '../../support/worker-churn.ts';
import { dice } from '../checkers/concurrent-clients.ts';
import { acknowledgedBefore, checkRecovered } from './crash-check.ts';
import { BULK, type KeyValues, readBack, runLoad } from './crash-load.ts';
import { describeSkein } from './data-files.ts';
import { recordFaults } from './fault-tally.ts';
import { losePower, withNotedSyncs } from './power-loss.ts';

const ROUNDS = Number(process.env['CRASH_ROUNDS'] ?? 1);
const SEED = seedOf('CRASH_SEED');
const CLIENTS = 8;
const SHARDS = 16;
/** The server must have run this many batches of each kind before it is killed. */
const MIN_BATCHES = 30;
/** A strict `everysec` guarantees two seconds. Another half second allows for a busy machine. */
const EVERYSEC_MS = 2500;

const servers = new ServerGroup();
let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'skein-batches-'));
});
afterEach(async () => {
  await servers.removeAll();
  rmSync(directory, { recursive: true, force: true });
});

async function untilBatched(server: ServerProcess): Promise<void> {
  const client = await server.connect();
  const usesRings = String(await client.must('CONFIG', 'GET', 'cross-shard')).includes('ring');
  for (const field of ['batches_sorted', 'batches_in_order_cross_shard', ...(usesRings ? ['forwarded_commands'] : [])])
    await waitUntil(field, async () => (await infoNumber(client, field)) >= MIN_BATCHES);
}

/**
 * Runs a load, and kills the server at a random reply once it has run batches and `minMs` have passed. Returns the
 * clients' histories and the time of the kill.
 */
async function killUnderLoad(server: ServerProcess, seed: number, minMs: number, before: readonly KeyValues[]) {
  let answersLeft = 1 + dice(seed)(3000);
  let notBeforeMs = Number.POSITIVE_INFINITY;
  let killedAtMs = 0;
  const onAnswer = (): void => {
    if (performance.now() < notBeforeMs || --answersLeft !== 0) return;
    killedAtMs = performance.now();
    server.signal('SIGKILL');
  };
  const load = { clients: CLIENTS, seed, pipelines: Infinity, maxDepth: 200, mix: BULK, onAnswer };
  const arming = untilBatched(server).then(() => (notBeforeMs = performance.now() + minMs));
  const [histories] = await Promise.all([runLoad(server, load, before), arming]);
  expect(await server.exit()).toEqual({ code: null, signal: 'SIGKILL' });
  return { histories, killedAtMs };
}

describeSkein(`sorted batches and batches of MSET and DEL, with 4 workers and 16 shards (seed ${SEED})`, () => {
  test.each([
    ['auto', 'a kill', 'always', 0],
    ['auto', 'a kill', 'everysec', 0],
    ['auto', 'a power loss', 'always', 0],
    ['auto', 'a power loss', 'everysec', EVERYSEC_MS],
    ['ring', 'a kill', 'everysec', 0],
    ['ring', 'a power loss', 'always', 0],
  ])(
    'cross-shard %s: %s with appendfsync %s loses no write that was acknowledged %i ms before',
    async (mode, fault, appendfsync, lagMs) => {
      const losesPower = fault === 'a power loss';
      const start = {
        ...(losesPower ? withNotedSyncs(directory) : { command: SKEIN }),
        directory,
        options: { appendonly: 'yes', appendfsync },
        skeinOptions: {
          workers: 4,
          shards: SHARDS,
          'cross-shard': mode,
          'aof-strict-everysec': lagMs > 0 ? 'yes' : 'no',
        },
      };
      let server = await servers.start(start);
      let contents: KeyValues[] = [];
      for (let round = 0; round < ROUNDS; round++) {
        const { histories, killedAtMs } = await killUnderLoad(server, SEED + round, lagMs, contents);
        if (losesPower) losePower(directory, SHARDS, dice(SEED + round));
        else recordFaults('kills at a random moment');
        server = await servers.start(start);
        contents = await readBack(server, CLIENTS, BULK);
        // Replies that were on their way during the kill count as well.
        const durable = acknowledgedBefore(lagMs > 0 ? killedAtMs - lagMs : Number.POSITIVE_INFINITY);
        for (const history of histories) checkRecovered(history, contents[history.client], { shards: SHARDS, durable });
      }
    },
  );
});
