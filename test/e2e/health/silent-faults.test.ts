/** Causes faults for which no client gets an error, and checks that INFO counts them and nothing else. */
import { afterEach, expect, test } from 'vitest';
import { infoFields } from '../../../src/tools/tune/server-questions.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const start = () => servers.start({ command: SKEIN, options: { 'repl-diskless-sync-delay': 0 } });
const count = async (client: RespClient, field: string) =>
  Number(infoFields(String(await client.must('INFO', 'load'))).get(field));

test('counts a WAIT that times out, and a write to a replica', async () => {
  const server = await start();
  const [master, replica] = [await server.connect(), await (await start()).connect()];
  await replica.must('CONFIG', 'SET', 'replica-read-only', 'no');
  await replica.must('REPLICAOF', '127.0.0.1', server.port);
  for (const value of ['in the snapshot', 'in the stream']) {
    await master.must('SET', 'k', value);
    expect(await master.must('WAIT', 1, 0)).toBe(1);
  }
  await master.must('BLPOP', 'list', 0.001);
  await master.must('WAIT', 2, 1);
  await master.must('WAITAOF', 0, 2, 1);
  expect(await count(master, 'wait_timeouts')).toBe(2);

  await replica.must('SET', 'own', 'v', 'PX', 1);
  await waitUntil('the expiry', async () => (await replica.must('DBSIZE')) === 1);
  expect([await count(master, 'local_writes'), await count(replica, 'local_writes')]).toEqual([0, 1]);
});

test('counts a document that cannot be indexed', async () => {
  const client = await (await start()).connect();
  await client.must('FT.CREATE', 'i', 'SCHEMA', 'n', 'NUMERIC');
  await client.must('FT.SEARCH', 'i', '*');
  await client.must('HSET', 'good', 'n', 1);
  await client.must('HSET', 'bad', 'n', 'one');
  expect(await client.must('FT.SEARCH', 'i', '*', 'NOCONTENT')).toEqual([1, 'good']);
  expect(await count(client, 'indexing_failures')).toBe(1);
});
