/**
 * Transactions over keys of all shards are strictly serializable, and money neither appears nor vanishes.
 * RACE_ROUNDS=200 makes it longer; RACE_SEED repeats a run's commands.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { seedOf } from '../../support/property-seed.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { checkListAppend } from './list-append.ts';
import { bankRace, listRace } from './list-append-clients.ts';

const LONG = process.env['RACE_ROUNDS'] !== undefined;
const ROUNDS = Number(process.env['RACE_ROUNDS'] ?? 2);
const SEED = seedOf('RACE_SEED');
const ACCOUNTS = 6;
const EACH = 1000;

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

describe.each(LONG ? [2, 4, 8] : [2, 4])(`%i workers (seed ${SEED})`, (workers) => {
  let server: ServerProcess;
  beforeAll(async () => {
    const skeinOptions = { workers, shards: 4 };
    server = await servers.start({ command: serverUnderTest(), skeinOptions });
  });
  afterAll(() => server.remove());

  test('transactions of appends and reads are strictly serializable', async () => {
    for (let round = 0; round < ROUNDS; round++) {
      const keys = Array.from({ length: 6 }, (_, n) => `list:${round}:${n}`);
      const history = await listRace(server, { clients: 8, transactions: 60, keys, seed: SEED + round });
      expect(checkListAppend(history)).toEqual([]);
      // A history without conflicts would prove nothing.
      expect(history.filter(({ outcome }) => outcome === 'fail').length).toBeGreaterThan(10);
      expect(history.filter(({ outcome }) => outcome === 'ok').length).toBeGreaterThan(100);
    }
  });

  test('the total of all accounts stays constant', async () => {
    for (let round = 0; round < ROUNDS; round++) {
      const keys = Array.from({ length: ACCOUNTS }, (_, n) => `account:${round}:${n}`);
      const bank = await server.connect();
      await bank.must('MSET', ...keys.flatMap((key) => [key, EACH]));
      const sums = await bankRace(server, { clients: 8, transactions: 80, keys, seed: SEED + round });
      expect(sums.length).toBeGreaterThan(50);
      expect(new Set(sums)).toEqual(new Set([ACCOUNTS * EACH]));
      bank.close();
    }
  });
});
