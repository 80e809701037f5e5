/**
 * After the reply to ACL SETUSER, the new permissions also apply to commands sent earlier. RACE_ROUNDS=200 runs longer.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { revocationRace } from './revocation-race.ts';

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
});
