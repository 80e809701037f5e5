/**
 * A value that a reader has seen under `always` survives a power loss, even if its writer never got a reply.
 *
 *   POWER_ROUNDS=50 CRASH_SEED=1 npx vitest run test/e2e/crash/power-loss-readers
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { Plant } from '../../support/planted-server.ts';
import { seedOf } from '../../support/property-seed.ts';
import { type Command, ConnectionLost } from '../../support/resp-client.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { dice } from '../checkers/concurrent-clients.ts';
import { describeSkein } from './data-files.ts';
import { recordChecked } from './fault-tally.ts';
import { losePower, withNotedSyncs } from './power-loss.ts';

const ROUNDS = Number(process.env['POWER_ROUNDS'] ?? 2);
const SEED = seedOf('CRASH_SEED');
const SHARDS = 3;
const CLIENTS = 4;
const COUNTERS = Array.from({ length: 12 }, (_, n) => `counter:${n}`);
/** Slow syncs make the kill land before the sync that a premature reply did not wait for. */
const SLOW_SYNCS: Plant = {
  file: 'src/storage/journal/sync-lanes.ts',
  text: 'files.syncData(fd);',
  replacement: 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20); files.syncData(fd);',
};

type Roll = (limit: number) => number;

function someWrite(roll: Roll): Command[] {
  const [a, b] = [0, 1].map(() => COUNTERS[roll(COUNTERS.length)]);
  const writes: Command[][] = [
    [['INCR', a]],
    [['MULTI'], ['INCR', a], ['INCR', b], ['EXEC']],
    [['EVAL', "redis.call('INCR', KEYS[1]) redis.call('INCR', ARGV[1])", 1, a, b]],
  ];
  return writes[roll(writes.length)];
}

/** Kills the server right after a reader has seen a new value. Returns the greatest value seen of each counter. */
async function readUntilKill(server: ServerProcess, roll: Roll, round: number): Promise<number[]> {
  const seen = COUNTERS.map(() => 0);
  let newValuesLeft = 20 + roll(40);
  const clients = await Promise.all(Array.from({ length: 2 * CLIENTS }, () => server.connect()));
  await clients[0].must('CONFIG', 'SET', 'cross-shard', ['auto', 'ring'][round % 2]);
  const loops = clients.map(async (client, n) => {
    while (n < CLIENTS) await client.pipeline(someWrite(roll));
    for (;;) {
      const at = roll(COUNTERS.length);
      const value = Number(await client.must('GET', COUNTERS[at]));
      if (value <= seen[at]) continue;
      seen[at] = value;
      if (--newValuesLeft === 0) server.signal('SIGKILL');
    }
  });
  await Promise.all(loops.map((loop) => expect(loop).rejects.toThrow(ConnectionLost)));
  await server.exit();
  return seen;
}

async function crashWithReaders(rounds: number, plants: readonly Plant[]): Promise<void> {
  const roll = dice(SEED);
  const servers = new ServerGroup();
  const directory = mkdtempSync(join(tmpdir(), 'skein-power-'));
  const start = {
    directory,
    options: { appendonly: 'yes', appendfsync: 'always' },
    skeinOptions: { workers: 2, shards: SHARDS },
    ...withNotedSyncs(directory, [SLOW_SYNCS, ...plants]),
  };
  try {
    let server = await servers.start(start);
    for (let round = 0; round < rounds; round++) {
      const seen = await readUntilKill(server, roll, round);
      losePower(directory, SHARDS, roll);
      server = await servers.start(start);
      const client = await server.connect();
      for (const [at, key] of COUNTERS.entries())
        expect(Number(await client.must('GET', key)), `a reader has seen more of ${key}`).toBeGreaterThanOrEqual(
          seen[at],
        );
      recordChecked(COUNTERS.length);
    }
  } finally {
    await servers.removeAll();
    rmSync(directory, { recursive: true, force: true });
  }
}

describeSkein(`power loss with readers (CRASH_SEED=${SEED})`, () => {
  test('every value that was read survives', () => crashWithReaders(ROUNDS, []));

  test('a planted fault is detected: the change table gets wrong hashes', async () => {
    const plant: Plant = {
      file: 'src/engine/api/records/key-changes.ts',
      text: 'changes.setKey(this.hashes[shard]![i]);',
      replacement: 'changes.setKey(i);',
    };
    await expect(crashWithReaders(30, [plant])).rejects.toThrow(/a reader has seen more/);
  });
});
