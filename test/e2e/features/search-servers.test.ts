/** Indexes follow the data of real servers: through restarts, replicas and changes of leader, and while other clients write. */
import { afterAll, expect, test } from 'vitest';
import { planted } from '../../support/planted-server.ts';
import { seedOf } from '../../support/property-seed.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { createIndex, randomChange, randomQuery, readDocuments } from '../../unit/features/search/search-model.ts';
import { SeededChoice } from '../differential/seeded-choice.ts';
import { RaftGroup } from '../raft/raft-group.ts';

const SEED = seedOf('SEARCH_SEED');
const random = new SeededChoice(SEED);
const servers = new ServerGroup();
const group = new RaftGroup();
afterAll(() => Promise.all([servers.removeAll(), group.removeAll()]));

function untilShown(client: RespClient, pattern: RegExp): Promise<void> {
  return waitUntil(`INFO shows ${pattern}`, async () => pattern.test(String(await client.must('INFO', 'all'))));
}

/** Keys and fields that expire do so at once, so that the scan and the queries see the same data. */
async function change(client: RespClient, isJson: boolean): Promise<void> {
  const commands = Array.from({ length: 300 }, () => randomChange(random, isJson));
  const lasting = commands.map((words) => (/PEXPIRE$/.test(String(words[0])) ? words.with(2, 0) : words));
  await client.pipeline(
    lasting.filter(([name]) => name !== 'SWAPDB').map((words) => (words[0] === 'SET' ? words.slice(0, 3) : words)),
  );
}

async function expectScan(client: RespClient, isJson: boolean): Promise<void> {
  const documents = await readDocuments((...words) => client.call(...words), isJson);
  expect(documents.length).toBeGreaterThan(5);
  for (let i = 0; i < 25; i++) {
    const { words, answer } = randomQuery(random);
    expect(await client.call(...words), `SEARCH_SEED=${SEED}: ${words.join(' ')}`).toEqual(answer(documents));
  }
}

test('kills, rewrites, reloads and replicas', async () => {
  const options = { workers: 2, shards: 8, 'enable-debug-command': 'yes', 'repl-diskless-sync-delay': 0 };
  let server = await servers.start({ command: SKEIN, skeinOptions: { ...options, appendonly: 'yes' } });
  let client = await server.connect();
  const restart = async (): Promise<void> => {
    await server.kill();
    server = servers.add(await server.restart());
    client = await server.connect();
    await expectScan(client, false);
    expect(await client.must('FT._LIST')).toEqual(['i']);
    expect(await client.must('FT.SEARCH', 'alias', '@other:{x}', 'LIMIT', 0, 1)).toHaveLength(3);
  };
  // The first commands of search are in a transaction, which must wait for their code.
  const first = await client.pipeline([['MULTI'], createIndex(true), ['FT.SEARCH', 'i', '*'], ['FLUSHALL'], ['EXEC']]);
  expect(first.at(-1)).toEqual(['OK', [0], 'OK']);
  await client.must(...createIndex(false));
  await client.must('FT.ALIASADD', 'alias', 'i');
  await client.must('FT.ALTER', 'i', 'SCHEMA', 'ADD', 'other', 'TAG');
  await change(client, false);
  await restart();
  await client.must('BGREWRITEAOF');
  await untilShown(client, /^(?=.*aof_rewrite_in_progress:0)(?=.*aof_rewrites:1)/s);
  await change(client, false);
  await restart();
  await client.must('DEBUG', 'RELOAD');
  await expectScan(client, false);
  await client.must('CONFIG', 'SET', 'appendonly', 'no');
  await client.must('CONFIG', 'SET', 'appendonly', 'yes');
  await untilShown(client, /^(?=.*aof_enabled:1)(?=.*aof_rewrite_in_progress:0)/s);
  await restart();

  const reader = await (
    await servers.start({ command: SKEIN, skeinOptions: { ...options, workers: 1, shards: 1 } })
  ).connect();
  await reader.must('FT.CREATE', 'own', 'SCHEMA', 'a', 'TEXT');
  await reader.must('REPLICAOF', '127.0.0.1', server.port);
  await untilShown(reader, /master_link_status:up/);
  expect(await reader.must('FT._LIST')).toEqual(['i']);
  await expectScan(reader, false);
  await client.must('FT.DROPINDEX', 'i', 'DD');
  await client.must(...createIndex(true));
  await change(client, true);
  await client.must('WAIT', 1, 0);
  await expectScan(reader, true);
  expect(await reader.must('DEBUG', 'DIGEST')).toBe(await client.must('DEBUG', 'DIGEST'));
  await client.must('FT.DROPINDEX', 'i');
  for (const one of [client, reader]) await untilShown(one, /search_used_memory_indexes:0\r/);
});

test('the snapshot and the log of a Raft group, and changes of leader', async () => {
  const options = { workers: 1, shards: 8 };
  const first = await group.add(options);
  const writer = await first.connect();
  await writer.must(...createIndex(true));
  await change(writer, true);
  await writer.must('BGREWRITEAOF');
  await untilShown(writer, /^(?=.*aof_rewrite_in_progress:0)(?=.*aof_rewrites:1)/s);
  const second = await group.add(options);
  await group.untilVoters(2);
  const other = await second.connect();
  await group.takeOver(second);
  await expectScan(other, true);
  await change(other, true);
  await expectScan(writer, true);
  await other.must('FT.DROPINDEX', 'i', 'DD');
  await other.must(...createIndex(false));
  await change(other, false);
  await group.takeOver(first);
  await expectScan(writer, false);
  await group.removeAll();
});

test('a script that is undone leaves no trace in the index', async () => {
  // A script that needs a further shard finds its latch busy, so it is undone and starts again.
  const text = 'tryLatchMore(shards: Int32Array, count: number): boolean {';
  const build = planted([
    { file: 'src/engine/dispatch/atomic-batch.ts', text, replacement: `${text} if (count > 0) return false;` },
  ]);
  const client = await (await servers.start({ ...build, skeinOptions: { workers: 1, shards: 8 } })).connect();
  await client.must(...createIndex(false));
  await change(client, false);
  await expectScan(client, false);
  const script = `if redis.call('exists', 'd:new') == 1 then return 'twice' end redis.call('hset', KEYS[1], 'n', 1000)
    return redis.call('ft.search', 'i', '@n:[1000 1000]', 'NOCONTENT')`;
  expect(await client.must('EVAL', script, 1, 'd:new')).toEqual([1, 'd:new']);
  await expectScan(client, false);
});

test('a document that is rewritten all the time, and always matches, is in every answer once', async () => {
  const server = await servers.start({ command: SKEIN, skeinOptions: { workers: 2, shards: 2 } });
  const [client, writer] = [await server.connect(), await server.connect()];
  const keys = Array.from({ length: 3000 }, (_, n) => `k${n}`);
  const write = (key: string, version: number) => ['HSET', key, 't', `always word${version}`, 'n', version];
  await client.must('FT.CREATE', 'i', 'SCHEMA', 't', 'TEXT', 'n', 'NUMERIC');
  await client.must('FT.CREATE', 'brief', 'TEMPORARY', 1, 'SCHEMA', 'n', 'NUMERIC');
  await client.pipeline(keys.map((key) => write(key, 0)));
  let isDone = false;
  const rewrite = async (): Promise<void> => {
    for (let version = 1; !isDone; version++) {
      const chosen = Array.from({ length: 20 }, () => random.one(keys));
      await writer.pipeline(chosen.flatMap((key) => [['MULTI'], ['DEL', key], write(key, version), ['EXEC']]));
    }
  };
  const search = async (): Promise<void> => {
    for (const query of ['always', 'word*', '@n:[0 inf]', '-never', '*ways'].flatMap((one) => [one, one])) {
      const [total, ...rest] = (await client.must('FT.SEARCH', 'i', query, 'LIMIT', 0, 9999)) as string[];
      expect([total, rest.filter((_, i) => i % 2 === 0).sort()]).toEqual([keys.length, keys.toSorted()]);
      expect(rest.filter((fields, i) => i % 2 === 1 && fields[1] !== `always word${fields[3]}`)).toEqual([]);
    }
  };
  await Promise.all([rewrite(), search().finally(() => (isDone = true))]);
  await waitUntil('the temporary index is dropped', async () => String(await client.must('FT._LIST')) === 'i');
  expect(await client.must('DBSIZE')).toBe(keys.length);
});
