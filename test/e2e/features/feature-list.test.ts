/** Checks that the core runs without any feature, and with a feature that is defined outside src. */
import { afterEach, expect, test } from 'vitest';
import { withFeature, withoutFeatures } from '../../support/feature-lists.ts';
import { planted } from '../../support/planted-server.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

/** All type ids are in use, so the sample takes one from the sketches. */
const sample = withFeature(new URL('sample-feature.ts', import.meta.url), 'SAMPLE', 'SKETCHES');
const servers = new ServerGroup();
afterEach(() => servers.removeAll());

test('a server without features runs commands, scripts and transactions, and keeps its data', async () => {
  const server = await servers.start({ ...withoutFeatures(), options: { appendonly: 'yes' } });
  const client = await server.connect();
  const replies = await client.pipeline([
    ['MULTI'],
    ['RPUSH', 'list', 'a'],
    ['EVAL', "return redis.call('incr', KEYS[1])", 1, 'n'],
    ['EXEC'],
  ]);
  expect(replies.at(-1)).toEqual([1, 1]);
  for (const name of ['ROLE', 'CLUSTER', 'MIGRATE', 'SENTINEL'])
    expect(String(await client.callRaw([name]))).toContain('unknown command');
  expect(await client.must('CONFIG', 'GET', 'raft-*', 'repl-[bdt]*')).toEqual([]);
  expect(await client.must('INFO', 'everything')).not.toContain('# Replication');
  await client.must('SAVE');
  await server.kill();
  const again = await servers.add(await server.restart()).connect();
  expect(await again.must('GET', 'n')).toBe('1');
});

test('a feature adds commands, a setting, a periodic task and a section of INFO', async () => {
  const server = await servers.start({ ...planted([sample]), skeinOptions: { 'tally-max-number': 10 } });
  const client = await server.connect();
  expect(String(await client.callRaw(['TALLY.ADD', 'k', 11]))).toContain('above tally-max-number');
  await client.must('CONFIG', 'SET', 'tally-max-number', 20);
  await client.must('TALLY.ADD', 'k', 11);
  expect(
    await client.pipeline([
      ['TALLY.GET', 'k'],
      ['TYPE', 'k'],
    ]),
  ).toEqual([[1, 11], 'tally']);
  expect(String(await client.callRaw(['GET', 'k']))).toContain('WRONGTYPE');
  await waitUntil('the task has run', async () =>
    /# Tally\r\ntally_ticks:[1-9]/.test(String(await client.must('INFO'))),
  );
});

test('a value of the type that a feature adds is copied, saved in the background, and loaded', async () => {
  const server = await servers.start(planted([sample]));
  const client = await server.connect();
  await client.must('TALLY.ADD', '{a}', 11);
  await client.must('COPY', '{a}', '{b}');
  await client.must('BGSAVE');
  await waitUntil('the snapshot is saved', async () =>
    /rdb_changes_since_last_save:0\r/.test(String(await client.must('INFO'))),
  );
  await server.kill();
  const again = await servers.add(await server.restart()).connect();
  expect(await again.must('TALLY.GET', '{b}')).toEqual([1, 11]);
});

test('a feature adds an ACL category', async () => {
  const client = await (await servers.start(planted([sample]))).connect();
  expect(await client.must('ACL', 'CAT')).toContain('tally');
  expect(await client.must('ACL', 'CAT', 'tally')).toEqual(['tally.add', 'tally.get']);
  await client.must('ACL', 'SETUSER', 'counter', 'on', '>secret', '~*', '+@tally');
  expect(String(await client.must('ACL', 'LIST'))).toContain('-@all +@tally');
  await client.must('AUTH', 'counter', 'secret');
  await client.must('TALLY.ADD', 'k', 1);
  expect(String(await client.callRaw(['DEL', 'k']))).toContain('NOPERM');
});
