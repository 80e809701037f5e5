/**
 * Checks that the server starts with the module directives of Redis 8 and Redis Stack configurations, and logs which of
 * them have no effect.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const LINES = [
  ...['redisbloom', 'redisearch', 'redistimeseries', 'rejson'].map(
    (name) => `loadmodule /usr/local/lib/redis/modules//${name}.so`,
  ),
  'loadmodule /opt/redis-stack/lib/redisearch.so MAXSEARCHRESULTS 10000 MAXAGGREGATERESULTS 10000 NOGC',
  'search-timeout 500',
  'search-workers 4',
  'bf-error-rate 0.001',
  'ts-compaction-policy ""',
];

test('a config file may contain Redis modules, their settings and ACL rules; CONFIG REWRITE keeps them', async () => {
  const user = 'user app on nopass ~* +@all -@cuckoo -@timeseries -cf.add +ts.get -@json';
  const server = await servers.start({ command: SKEIN, config: `${[...LINES, user].join('\n')}\n` });
  const [warning] = /Settings without effect.*/.exec(server.log())!;
  for (const part of ['some arguments of loadmodule redisearch.so', 'search-workers']) expect(warning).toContain(part);
  expect(warning).not.toMatch(/rejson|redisbloom|redistimeseries/);
  const client = await server.connect();
  expect(await client.must('ACL', 'DRYRUN', 'app', 'JSON.GET', 'k')).toContain('no permissions');
  expect(await client.must('ACL', 'DRYRUN', 'app', 'BF.ADD', 'k', 'a')).toBe('OK');
  await client.must('CONFIG', 'REWRITE');
  const rewritten = readFileSync(join(server.directory, 'server.conf'), 'utf8');
  expect(rewritten.split('\n')).toEqual(expect.arrayContaining(LINES));
  expect(rewritten).toContain('-@cuckoo -@timeseries -cf.add +ts.get');
});

test('a Bloom filter keeps the sizes from the settings when the journal is replayed', async () => {
  const options = { appendonly: 'yes', 'enable-debug-command': 'yes' };
  const client = await (await servers.start({ command: SKEIN, options })).connect();
  await client.must('CONFIG', 'SET', 'bf-initial-size', 5000);
  await client.must('BF.ADD', 'f', 'a');
  await client.must('CONFIG', 'SET', 'bf-initial-size', 7);
  await client.must('DEBUG', 'LOADAOF');
  expect(await client.must('BF.INFO', 'f', 'CAPACITY')).toEqual([5000]);
});

test('CONFIG SET accepts a module setting that has no effect, and logs a warning', async () => {
  const server = await servers.start({ command: SKEIN });
  const client = await server.connect();
  expect(await client.must('CONFIG', 'SET', 'search-workers', 2)).toBe('OK');
  await waitUntil('the log warns', () =>
    server.log().includes('CONFIG SET search-workers is accepted, but has no effect'),
  );
  await expect(client.must('CONFIG', 'SET', 'searching', 2)).rejects.toThrow('Unknown option');
});
