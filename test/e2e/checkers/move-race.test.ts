/**
 * Checks that no reply is lost, duplicated or reordered while connections move between workers. MOVES=100000 runs
 * longer.
 */
import { afterEach, test } from 'vitest';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup } from '../../support/server-process.ts';
import { moveRace } from './move-race.ts';

const MOVES = Number(process.env['MOVES'] ?? 4000);

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

test.each<[string, number, Options]>([
  ['commands run in place', MOVES, { 'connection-routing': 'slot', 'min-workers': 3 }],
  ['owners execute the runs', MOVES / 5, { 'cross-shard': 'ring' }],
  ['replies wait for the disk', MOVES / 5, { appendonly: 'yes', appendfsync: 'always' }],
])('%s: replies stay correct over %i connection moves', async (_, moves, options) => {
  const skeinOptions = { workers: 3, shards: 4, 'enable-debug-command': 'yes', ...options };
  await moveRace(await servers.start({ command: SKEIN, skeinOptions }), moves);
});
