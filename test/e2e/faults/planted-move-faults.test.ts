/** Checks that moveRace(), which moves busy connections between workers, detects planted faults. */
import { afterEach, expect, test } from 'vitest';
import { type Plant, planted } from '../../support/planted-server.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { moveRace, RAW_CLIENTS } from '../checkers/move-race.ts';

const CARRY_INPUT = 'connection.continueWith(Buffer.from(input.buffer));';
/** A lost reply is detected by this timeout. */
const TIMEOUT_MS = 5000;

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

test.each<[string, Plant]>([
  ['unparsed input is lost', { file: 'src/server/worker/worker-clients.ts', text: CARRY_INPUT, replacement: ';' }],
  [
    'unparsed input runs twice',
    {
      file: 'src/server/worker/worker-clients.ts',
      text: CARRY_INPUT,
      replacement: `for (const _ of [1, 2]) ${CARRY_INPUT}`,
    },
  ],
  [
    'a connection moves before its replies are sent',
    {
      file: 'src/server/net/connection.ts',
      text: 'this.isLeaving && this.output.bytes === 0',
      replacement: 'this.isLeaving',
    },
  ],
  ['a transaction moves', { file: 'src/engine/api/session/session.ts', text: '&& !isInTransaction', replacement: '' }],
  [
    'the database is forgotten',
    { file: 'src/server/net/packed-session.ts', text: 'id), fields)', replacement: 'id), fields, { db: 0 })' },
  ],
])('the checker detects a planted fault: %s', async (_, plant) => {
  const options = { appendonly: 'yes', appendfsync: 'always', 'enable-debug-command': 'yes' };
  const server = await servers.start({ ...planted([plant]), options, skeinOptions: { workers: 2, shards: 2 } });
  await expect(moveRace(server, 20_000, TIMEOUT_MS, RAW_CLIENTS)).rejects.toThrow(
    / got |no answer|ERR .*MULTI|EXECABORT|Protocol error/,
  );
});
