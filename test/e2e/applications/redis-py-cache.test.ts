/** redis-py 7 uses its client-side cache only with a server that reports version 7.4 or later. */
import { fileURLToPath } from 'node:url';
import { afterAll, expect, test } from 'vitest';
import { run } from '../../support/run-program.ts';
import { referenceProgram, SKEIN, serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';

const python = referenceProgram('redis-py-7', 'python');
const script = fileURLToPath(new URL('./redis-py-cache.py', import.meta.url));
const servers = new ServerGroup();
afterAll(() => servers.removeAll());

test.skipIf(python === null)('redis-py serves reads from its cache, and drops changed and expired keys', async () => {
  const server = await servers.start({ command: serverUnderTest(), skeinOptions: { workers: 2, shards: 2 } });
  const { stdout, stderr } = await run(python!, [script, String(server.port)]);
  expect(stderr).toBe('');
  expect(JSON.parse(stdout)).toEqual({
    values: ['first'],
    'reads at the server': 1,
    'after SET': 'second',
    'after expiry': null,
    'after the expiry of a field': { stays: '1' },
    'after FLUSHALL': {},
  });
});

test.skipIf(python === null)('redis-version sets the version that INFO, redis-py and scripts see', async () => {
  const server = await servers.start({ command: SKEIN, skeinOptions: { 'redis-version': '7.2.4', workers: 1 } });
  expect((await run(python!, [script, String(server.port)])).stderr).toContain('7.4 or later');
  const client = await server.connect();
  expect(await client.must('INFO', 'server')).toContain('redis_version:7.2.4\r');
  expect(await client.must('EVAL', 'return {redis.REDIS_VERSION, redis.REDIS_VERSION_NUM}', 0)).toEqual([
    '7.2.4',
    0x070204,
  ]);
});
