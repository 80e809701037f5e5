/**
 * After the reply to ACL SETUSER, the new permissions also apply to commands sent earlier, and after that to CLIENT
 * KILL no such command runs. RACE_ROUNDS=200 runs longer.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { killRace, revocationRace } from './revocation-race.ts';

const ROUNDS = Number(process.env['RACE_ROUNDS'] ?? 1) * 20;

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

describe.each(['auto', 'ring'])('cross-shard %s', (crossShard) => {
  let server: ServerProcess;
  beforeAll(async () => {
    const skeinOptions = { workers: 2, shards: 4, 'cross-shard': crossShard };
    server = await servers.start({ command: serverUnderTest(), skeinOptions });
  });

  test('nothing is written after the reply to ACL SETUSER', async () => {
    for (let round = 0; round < ROUNDS; round++) {
      const { before, after } = await revocationRace(server, 4);
      expect(before).toBeGreaterThan(0);
      expect(after).toBe(0);
    }
  });

  test('nothing is written after CLIENT KILL', async () => {
    for (let round = 0; round < ROUNDS; round++) {
      const { before, after } = await killRace(server, 4);
      expect(before).toBeGreaterThan(0);
      expect(after).toBe(0);
    }
  });

  test('no element is popped for a killed client', async () => {
    const admin = await server.connect();
    for (let round = 0; round < ROUNDS; round++) {
      const blocked = await server.connect();
      const id = String(await blocked.must('CLIENT', 'ID'));
      const popped = Promise.allSettled([blocked.call('BLPOP', 'jobs', 0)]);
      await waitUntil('BLPOP blocks', async () =>
        String(await admin.must('CLIENT', 'LIST', 'ID', id)).includes('flags=b'),
      );
      await admin.pipeline([
        ['CLIENT', 'KILL', 'ID', id],
        ['RPUSH', 'jobs', 'job'],
      ]);
      expect(await popped).toMatchObject([{ status: 'rejected' }]);
      expect(await admin.must('LPOP', 'jobs')).toBe('job');
    }
    admin.close();
  });
});
