/**
 * Checks that scripts over declared and undeclared keys of all shards are strictly serializable together with
 * transactions, that money is conserved, and that a reload keeps the data. RACE_TRANSACTIONS=100000 makes each run
 * longer; RACE_SEED repeats a run's commands.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { seedOf } from '../../support/property-seed.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { checkListAppend } from './list-append.ts';
import { scriptBank, scriptRace } from './script-race.ts';

const TRANSACTIONS = Number(process.env['RACE_TRANSACTIONS'] ?? 600);
const SEED = seedOf('RACE_SEED');
const ACCOUNTS = 8;
const EACH = 1000;
/**
 * On an idle machine a script rarely finds a shard's latch busy, so the test repeats rounds, up to this limit, until a
 * script has been rolled back.
 */
const MAX_ROUNDS = 50;

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

async function takenBack(server: ServerProcess): Promise<number> {
  const client = await server.connect();
  const info = String(await client.must('INFO', 'stats'));
  client.close();
  return Number(/scripts_taken_back:(\d+)/.exec(info)![1]);
}

describe.each([2, 4, 8])(`%i workers (seed ${SEED})`, (workers) => {
  let server: ServerProcess;
  beforeAll(async () => {
    server = await servers.start({
      command: serverUnderTest(),
      options: { appendonly: 'yes', appendfsync: 'no', 'enable-debug-command': 'yes' },
      skeinOptions: { workers, shards: Math.max(4, workers) },
    });
  });
  afterAll(() => server.remove());

  test('scripts and transactions are strictly serializable', async () => {
    for (let round = 0; round === 0 || (await takenBack(server)) === 0; round++) {
      expect(round, 'rounds without a script that was taken back').toBeLessThan(MAX_ROUNDS);
      const plan = { clients: 8, transactions: TRANSACTIONS, lists: 6, prefix: `list:${round}`, seed: SEED + round };
      const history = await scriptRace(server, plan);
      expect(checkListAppend(history)).toEqual([]);
      expect(history.length).toBeGreaterThanOrEqual(TRANSACTIONS);
      expect(history.filter(({ outcome }) => outcome === 'ok').length).toBe(history.length);
    }
  });

  test('the total of all accounts stays constant, and none is overdrawn', async () => {
    const accounts = Array.from({ length: ACCOUNTS }, (_, n) => `account:${n}`);
    const bank = await server.connect();
    await bank.must('MSET', ...accounts.flatMap((account) => [account, EACH]));
    bank.close();
    const statements = await scriptBank(server, { clients: 8, transactions: TRANSACTIONS, accounts, seed: SEED });
    expect(statements.length).toBeGreaterThan(TRANSACTIONS / 5);
    expect(new Set(statements.map(({ sum }) => sum))).toEqual(new Set([ACCOUNTS * EACH]));
    expect(statements.reduce((min, one) => Math.min(min, one.min), EACH)).toBeGreaterThanOrEqual(0);
  });

  test('a reload keeps the data', async () => {
    const client = await server.connect();
    const before = await client.must('DEBUG', 'DIGEST');
    await client.must('DEBUG', 'RELOAD');
    expect(await client.must('DEBUG', 'DIGEST')).toBe(before);
    client.close();
  });
});

test('a script takes all latches only if it may write and declares keys of many shards', async () => {
  const server = await servers.start({ command: serverUnderTest(), skeinOptions: { workers: 1, shards: 16 } });
  const client = await server.connect();
  /**
   * Runs a script that declares `keys` keys, and returns the number of shards with nonzero busy time. A script's run
   * time is charged to every shard whose latch it holds.
   */
  const busyShardsAfter = async (name: string, keys: number): Promise<number> => {
    const names = Array.from({ length: keys }, (_, n) => `key:${n}`);
    await client.must(name, 'for i = 1, 1e6 do end', keys, ...names);
    return String(await client.must('INFO', 'shards')).match(/busy_usec=[1-9]/g)!.length;
  };
  expect(await busyShardsAfter('EVAL', 3)).toBeLessThanOrEqual(3);
  expect(await busyShardsAfter('EVAL_RO', 12)).toBeLessThanOrEqual(12);
  expect(await busyShardsAfter('EVAL', 12)).toBe(16);
  await server.remove();
});
