/**
 * MULTI/EXEC moves money across all shards while the server is killed. Recovery must keep the total. CRASH_ROUNDS=20
 * adds kills.
 */
import { afterEach, expect, test } from 'vitest';
import { seedOf } from '../../support/property-seed.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { bankRace } from '../checkers/list-append-clients.ts';
import { describeSkein } from './data-files.ts';
import { recordFaults } from './fault-tally.ts';

const KILLS = Number(process.env['CRASH_ROUNDS'] ?? 1);
const EACH = 1000;
const accounts = Array.from({ length: 8 }, (_, n) => `account:${n}`);

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

describeSkein('transactions over all shards', () => {
  test.each(['no', 'always'])('are recovered whole or not at all: appendfsync %s', async (appendfsync) => {
    const options = { appendonly: 'yes', appendfsync };
    let server = await servers.start({ command: SKEIN, options, skeinOptions: { workers: 2, shards: 4 } });
    await (await server.connect()).must('MSET', ...accounts.flatMap((account) => [account, EACH]));
    for (let kill = 0; kill < KILLS; kill++) {
      const probe = await server.connect();
      const before = await probe.must('MGET', ...accounts);
      const race = bankRace(server, {
        clients: 6,
        transactions: 100_000,
        keys: accounts,
        seed: seedOf('CRASH_SEED') + kill,
      });
      race.catch(() => {});
      await waitUntil('money moves', async () => String(await probe.must('MGET', ...accounts)) !== String(before));
      await waitUntil('much of it', async () =>
        /total_commands_processed:\d{4,}/.test(String(await probe.must('INFO'))),
      );
      await server.kill();
      recordFaults('kills at a random moment');
      await expect(race).rejects.toThrow();
      server = servers.add(await server.restart({}));
      const after = (await (await server.connect()).must('MGET', ...accounts)) as string[];
      expect(after.reduce((sum, amount) => sum + Number(amount), 0)).toBe(accounts.length * EACH);
    }
  });
});
