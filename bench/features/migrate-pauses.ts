/**
 * The longest GET at the source, the target and its replica while MIGRATE moves a large key.
 *
 *   node bench/features/migrate-pauses.ts [--elements 1000000] [--rounds 5] [kinds …]
 */
import { parseArgs } from 'node:util';
import { fill, type Kind } from '../../test/e2e/migrate/large-keys.ts';
import type { RespClient } from '../../test/support/resp-client.ts';
import { type ServerCommand, STOCK } from '../../test/support/server-command.ts';
import { ServerGroup } from '../../test/support/server-process.ts';
import { pauseFor } from '../../test/support/wait-until.ts';
import { bundledSkein, conditions, Printout } from '../support/run-options.ts';
import { alternate, figureTable, type Stats } from '../support/taking-turns.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { elements: { type: 'string', default: '1000000' }, rounds: { type: 'string', default: '5' } },
});
const kinds = (positionals.length > 0 ? positionals : ['string', 'hash']) as Kind[];
const OPTIONS = { 'enable-debug-command': 'yes', 'client-output-buffer-limit': 'replica 0 0 0' };
const COLUMNS = ['source', 'target', 'replica', 'whole move'].map((name) => [name, 0] as const);

async function longestMs(client: RespClient, goesOn: () => boolean): Promise<number> {
  let longest = 0;
  for (; goesOn(); await pauseFor(1)) {
    const began = performance.now();
    await client.must('GET', 'other');
    longest = Math.max(longest, performance.now() - began);
  }
  return longest;
}

async function waitForReplica(master: RespClient): Promise<void> {
  await master.must('INCR', 'writes');
  await master.must('WAIT', 1, 0);
}

async function move(kind: Kind, command: ServerCommand, servers: ServerGroup): Promise<Stats> {
  const start = { command, options: OPTIONS, skeinOptions: { workers: 1, shards: 1 } };
  const [from, to, copy] = [await servers.start(start), await servers.start(start), await servers.start(start)];
  const [mover, waiter, ...readers] = await Promise.all([from, to, from, to, copy].map((server) => server.connect()));
  await readers[2].must('REPLICAOF', '127.0.0.1', to.port);
  await waitForReplica(waiter);
  await mover.must(...fill(kind, 'k', Number(values.elements)));
  const digest = String(await mover.must('DEBUG', 'DIGEST-VALUE', 'k'));
  let tookMs = 0;
  const pauses = Promise.all(readers.map((reader) => longestMs(reader, () => tookMs === 0)));
  const began = performance.now();
  await mover.must('MIGRATE', '127.0.0.1', to.port, 'k', 0, 600_000);
  await waitForReplica(waiter);
  tookMs = performance.now() - began;
  const [source, target, replica] = await pauses;
  if (String(await readers[2].must('DEBUG', 'DIGEST-VALUE', 'k')) !== digest) throw new Error(`the ${kind} differs`);
  return { source, target, replica, 'whole move': tookMs };
}

const printout = new Printout();
const skein = { name: 'skein', command: await bundledSkein() };
printout.add('# The longest GET during MIGRATE, in milliseconds', '');
for (const kind of kinds) {
  // Redis 7.0 has no deadlines of fields
  const contenders = kind === 'timedHash' ? [skein] : [{ name: 'redis', command: STOCK }, skein];
  const results = await alternate(contenders, Number(values.rounds), ({ command }) => {
    const servers = new ServerGroup();
    return move(kind, command, servers).finally(() => servers.removeAll());
  });
  printout.add(figureTable(`A ${kind} made of ${values.elements} pieces of 40 bytes`, COLUMNS, results));
}
printout.add(conditions(Number(values.rounds)));
printout.keepAs('migrate-pauses');
