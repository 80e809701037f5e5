/** Checks that the revocation race detects planted faults. FAULT_ROUNDS=1000 allows more rounds. */
import { afterEach, expect, test } from 'vitest';
import { busy, type Plant, planted } from '../../support/planted-server.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { revocationRace } from '../checkers/revocation-race.ts';

const ROUNDS = Number(process.env['FAULT_ROUNDS'] ?? 900);

/**
 * Makes commands hold their latches longer, so that other commands wait for a latch even if all threads share one core.
 */
const LONG_LATCHES: Plant = {
  file: 'src/engine/dispatch/run/executor.ts',
  text: 'return this.ctx.publish();',
  replacement: `${busy(500)} return this.ctx.publish();`,
};

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

test.each([
  [
    'other threads do not learn of changes',
    [
      { file: 'src/engine/acl/users.ts', text: 'this.deps.announce();', replacement: '' },
      { file: 'src/server/worker/worker-thread.ts', text: 'this.server.users.sync();', replacement: '' },
    ],
  ],
  [
    'commands that wait for latches keep the old rights',
    [
      LONG_LATCHES,
      { file: 'src/engine/dispatch/waiting/waiting-commands.ts', text: 'this.refuseUser(item) ??', replacement: '' },
    ],
  ],
] as [string, Plant[]][])('the checker detects a planted fault: %s', async (_, plants) => {
  const server = await servers.start({ ...planted(plants), skeinOptions: { workers: 2, shards: 4 } });
  for (let round = 0; round < ROUNDS; round++) if ((await revocationRace(server, 4)).after > 0) return;
  expect.fail(`not found in ${ROUNDS} rounds`);
});
