/**
 * Checks on real servers that search indexes stay consistent with the data across restarts, replication, leader changes
 * and concurrent writes.
 */

import { afterAll, expect, onTestFinished, test } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import { planted } from '../../support/planted-server.ts';
import { seedOf } from '../../support/property-seed.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { referenceServer, SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import {
  anyQuery,
  createIndex,
  MAX_EXPIRY_MS,
  randomChange,
  readDocuments,
} from '../../unit/features/search/search-model.ts';
import { blobOf } from '../../unit/features/search/search-server.ts';
import { SeededChoice } from '../differential/seeded-choice.ts';
import { RaftGroup } from '../raft/raft-group.ts';
import { untilApplied } from '../replication/info-waits.ts';

const SEED = seedOf('SEARCH_SEED');
const ROUNDS = Number(process.env['SEARCH_SERVER_ROUNDS'] ?? 1);
/** The default run of one round omits servers with one shard, except as replicas. */
const SHARDS = ROUNDS === 1 ? [8] : [1, 8];
const REDIS = referenceServer('redis-8.8');
const random = new SeededChoice(SEED);
const servers = new ServerGroup();
const group = new RaftGroup();
afterAll(() => Promise.all([servers.removeAll(), group.removeAll()]));

function untilShown(client: RespClient, pattern: RegExp): Promise<void> {
  return waitUntil(`INFO shows ${pattern}`, async () => pattern.test(String(await client.must('INFO', 'all'))));
}

/**
 * Applies random changes, then waits until their short TTLs have expired, so that the scan and the queries see the same
 * data.
 */
async function change(client: RespClient, isJson: boolean): Promise<void> {
  const commands = Array.from({ length: 400 }, () => randomChange(random, isJson));
  await client.pipeline(commands.filter(([name]) => name !== 'SWAPDB'));
  const endMs = Date.now() + MAX_EXPIRY_MS;
  await waitUntil('the last expiry time', () => Date.now() > endMs);
}

async function expectScan(client: RespClient, isJson: boolean): Promise<void> {
  const queries = Array.from({ length: 25 }, () => anyQuery(random));
  // Scan the documents after the queries, because the scan deletes expired keys.
  const replies = await client.pipeline(queries.map(({ words }) => words));
  const documents = await readDocuments((...words) => client.call(...words), isJson);
  expect(documents.length).toBeGreaterThan(5);
  for (const [i, { words, answer }] of queries.entries())
    expect(replies[i], `SEARCH_SEED=${SEED}: ${words.join(' ')}`).toEqual(answer(documents));
}

async function evictSome(client: RespClient): Promise<void> {
  const numberIn = async (name: string): Promise<number> =>
    Number(new RegExp(`^${name}:(\\d+)`, 'm').exec(String(await client.must('INFO', 'all')))![1]);
  const before = await numberIn('evicted_keys');
  // Give five keys a TTL. Under volatile-random only keys with a TTL are evicted, however low maxmemory is.
  const keys = ((await client.must('KEYS', 'd:*')) as string[]).slice(0, 5);
  await client.pipeline(keys.map((key) => ['EXPIRE', key, 100_000]));
  await client.must('CONFIG', 'SET', 'maxmemory-policy', 'volatile-random', 'maxmemory', 1);
  await waitUntil('an eviction', async () => {
    await client.call('SET', 'other', 'x');
    return (await numberIn('evicted_keys')) > before;
  });
  await client.must('CONFIG', 'SET', 'maxmemory', 0);
  // WAIT covers only the client's own writes. This write follows all evictions, so a later WAIT covers them.
  await client.must('SET', 'other', 'x');
}

test('an index matches a plain scan after kills, AOF rewrites and reloads, and on a replica', async () => {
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
  // Send the first search commands inside a transaction, which must wait until the search code has been loaded.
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

test.each(SHARDS)('with %i shards, an index stays correct after eviction, kills and full syncs', async (shards) => {
  const isJson = shards === 1;
  const options = {
    workers: Math.min(shards, 2),
    shards,
    'enable-debug-command': 'yes',
    'repl-diskless-sync-delay': 0,
  };
  let server = await servers.start({ command: SKEIN, skeinOptions: { ...options, appendonly: 'yes' } });
  const replica = await servers.start({ command: SKEIN, skeinOptions: { ...options, workers: 1, shards: 9 - shards } });
  let client = await server.connect();
  const reader = await replica.connect();
  await client.must(...createIndex(isJson));
  for (let round = 0; round < ROUNDS; round++) {
    // Give the future replica an index with its own documents, which the full sync must remove.
    await reader.call(...createIndex(isJson));
    await Promise.all([change(client, isJson), change(reader, isJson)]);
    await expectScan(reader, isJson);
    await reader.must('REPLICAOF', '127.0.0.1', server.port);
    await untilShown(reader, /master_link_status:up/);
    await expectScan(reader, isJson);
    await change(client, isJson);
    await evictSome(client);
    await expectScan(client, isJson);
    await client.must('WAIT', 1, 0);
    await expectScan(reader, isJson);
    await reader.must('REPLICAOF', 'NO', 'ONE');
    await server.kill();
    server = servers.add(await server.restart());
    client = await server.connect();
    await expectScan(client, isJson);
  }
  for (const one of [client, reader]) {
    await untilShown(one, /search_used_memory_indexes:[1-9]/);
    await one.must('FT.DROPINDEX', 'i');
    await untilShown(one, /search_used_memory_indexes:0\r/);
  }
  await servers.removeAll();
});

test.each(SHARDS)('with %i shards, an index stays correct after Raft snapshots and leader changes', async (shards) => {
  const options = { workers: 1, shards };
  onTestFinished(() => group.removeAll());
  const nodes = [await group.add(options)];
  let isJson = true;
  const writer = await nodes[0].connect();
  await writer.must(...createIndex(isJson));
  await change(writer, isJson);
  await writer.must('BGREWRITEAOF');
  await untilShown(writer, /^(?=.*aof_rewrite_in_progress:0)(?=.*aof_rewrites:1)/s);
  nodes.push(await group.add(options));
  await group.untilVoters(2);
  for (let round = 1; round <= 2 * ROUNDS; round++) {
    await group.takeOver(nodes[round % 2]);
    const [leader, follower] = [await nodes[round % 2].connect(), await nodes[1 - (round % 2)].connect()];
    await expectScan(leader, isJson);
    await change(leader, isJson);
    await expectScan(follower, isJson);
    await leader.must('FT.DROPINDEX', 'i', 'DD');
    isJson = !isJson;
    await leader.must(...createIndex(isJson));
    await change(leader, isJson);
    if (round % 4 !== 0) continue;
    await nodes[0].kill();
    nodes[0] = await group.restart(nodes[0]);
    // Wait for a committed write, because the other member may still report itself as leader just before it steps down.
    const restarted = await nodes[0].connect();
    await waitUntil('a committed write', async () => (await restarted.call('SET', 'other', 'x')) === 'OK');
  }
  await (await (await group.leader()).connect()).must('FT.DROPINDEX', 'i');
  for (const node of nodes) await untilShown(await node.connect(), /search_used_memory_indexes:0\r/);
});

test('a Raft follower above its own maxmemory indexes all keys, as a replica does', async () => {
  onTestFinished(() => group.removeAll());
  const leader = await (await group.add({ workers: 1 })).connect();
  const follower = await (await group.add({ workers: 1, maxmemory: 1 })).connect();
  await group.untilVoters(2);
  await leader.must('FT.CREATE', 'i', 'SCHEMA', 't', 'TAG');
  await leader.must('HSET', 'key', 't', 'x');
  await follower.must('READONLY');
  await waitUntil('the key', async () => (await follower.call('EXISTS', 'key')) === 1);
  expect(await follower.call('FT.SEARCH', 'i', '@t:{x}', 'NOCONTENT')).toEqual([1, 'key']);
});

test.skipIf(REDIS === null)('a Redis replica syncs despite indexes, and gets the deletions of DROPINDEX', async () => {
  const options = { workers: 1, shards: 2, 'repl-diskless-sync-delay': 0 };
  const master = await servers.start({ command: SKEIN, skeinOptions: options });
  const [client, reader] = [await master.connect(), await (await servers.start({ command: REDIS! })).connect()];
  await client.must(...createIndex(false));
  await client.must('HSET', 'd:0', 'n', 1);
  await reader.must('REPLICAOF', '127.0.0.1', master.port);
  await untilShown(reader, /master_link_status:up/);
  await client.must('FT.ALIASADD', 'a', 'i');
  await client.pipeline([['MULTI'], ['FT.ALTER', 'i', 'SCHEMA', 'ADD', 'x', 'TAG'], ['SET', 'kept', 1], ['EXEC']]);
  await client.must('FT.DROPINDEX', 'a', 'DD');
  await untilApplied(client, reader);
  expect(await reader.must('KEYS', '*')).toEqual(['kept']);
  expect(await reader.must('INFO', 'stats')).toMatch(/unexpected_error_replies:0/);
});

test('a cluster refuses queries, does not list the module, and can drop an index that came with its data', async () => {
  const options = { workers: 1, shards: 2 };
  const single = await servers.start({ command: SKEIN, skeinOptions: { ...options, appendonly: 'yes' } });
  await (await single.connect()).must(...createIndex(false));
  await single.kill();
  const clustered = { ...options, appendonly: 'yes', 'cluster-enabled': 'yes', 'cluster-port': await freePort() };
  const client = await servers.add(await single.restart({ skeinOptions: clustered })).connect();
  await client.must('CLUSTER', 'ADDSLOTSRANGE', 0, 16383);
  await waitUntil('the slots', async () => String(await client.must('CLUSTER', 'INFO')).includes('state:ok'));
  for (const line of ['FT.SEARCH i *', 'FT.AGGREGATE i *', 'FT.CREATE j SCHEMA a TAG', 'FT.DROPINDEX i DD'])
    expect(await client.call(...line.split(' ')), line).toEqual(
      new ReplyError(expect.stringContaining('cluster mode')),
    );
  const modules = String(await client.must('MODULE', 'LIST'));
  expect([modules.includes('ReJSON'), modules.includes('search')]).toEqual([true, false]);
  expect([await client.must('FT.DROPINDEX', 'i'), await client.must('FT._LIST')]).toEqual(['OK', []]);
});

test('an index outlives a SWAPDB between databases with different durability rules, also in the journal', async () => {
  const skeinOptions = { shards: 2, appendonly: 'yes', 'enable-debug-command': 'yes' };
  const client = await (await servers.start({ command: SKEIN, skeinOptions })).connect();
  await client.must('CONFIG', 'SET', 'durability-rule', 'db:1 none');
  await client.must('FT.CREATE', 'i', 'SCHEMA', 't', 'TAG');
  await client.must('FT.ALIASADD', 'alias', 'i');
  await client.pipeline([
    ['SELECT', 1],
    ['HSET', 'swapped', 't', 'x'],
    ['SWAPDB', 0, 1],
    ['SELECT', 0],
  ]);
  await client.must('DEBUG', 'LOADAOF');
  expect(await client.call('FT.SEARCH', 'alias', '@t:{x}', 'NOCONTENT')).toEqual([1, 'swapped']);
});

test('a temporary index does not expire on a replica, and its timeout restarts at promotion', async () => {
  const seconds = 2;
  const client = await (await servers.start({ command: SKEIN, skeinOptions: { workers: 1, shards: 1 } })).connect();
  const hasIndex = async (): Promise<boolean> => String(await client.must('FT._LIST')) === 'brief';
  const nobody = await freePort();
  await waitUntil('a replica with the index', async () => {
    await client.must('REPLICAOF', 'NO', 'ONE');
    await client.must('FT.CREATE', 'brief', 'TEMPORARY', seconds, 'SCHEMA', 'n', 'NUMERIC');
    await client.must('REPLICAOF', '127.0.0.1', nobody);
    return hasIndex();
  });
  await client.must('FT.SEARCH', 'brief', '*');
  const overdueMs = performance.now() + (seconds + 1) * 1000;
  await waitUntil('the index is overdue', async () => performance.now() > overdueMs || !(await hasIndex()));
  expect(await hasIndex()).toBe(true);
  const promotedMs = performance.now();
  await client.must('REPLICAOF', 'NO', 'ONE');
  await waitUntil('the index is dropped', async () => !(await hasIndex()));
  expect(performance.now() - promotedMs).toBeGreaterThan((seconds - 0.5) * 1000);
});

test('a script that is rolled back leaves the index unchanged', async () => {
  // Plant a fault: a script that needs an additional shard finds its latch busy, so it is rolled back and restarted.
  const text = 'tryLatchMore(wanted: ReadonlyShardList): boolean {';
  const build = planted([
    {
      file: 'src/engine/dispatch/run/compound-operation.ts',
      text,
      replacement: `${text} if (wanted.count > 0) return false;`,
    },
  ]);
  const client = await (await servers.start({ ...build, skeinOptions: { workers: 1, shards: 8 } })).connect();
  await client.must(...createIndex(false));
  for (let round = 0; round < ROUNDS; round++) {
    await change(client, false);
    await expectScan(client, false);
  }
  const script = `if redis.call('exists', 'd:new') == 1 then return 'twice' end redis.call('hset', KEYS[1], 'n', 1000)
    return redis.call('ft.search', 'i', '@n:[1000 1000]', 'NOCONTENT')`;
  expect(await client.must('EVAL', script, 1, 'd:new')).toEqual([1, 'd:new']);
  await expectScan(client, false);
});

test('a matching document appears exactly once in every result while it is constantly rewritten', async () => {
  const server = await servers.start({ command: SKEIN, skeinOptions: { workers: 2, shards: 2 } });
  const [client, writer] = [await server.connect(), await server.connect()];
  const keys = Array.from({ length: 3000 }, (_, n) => `k${n}`);
  const write = (key: string, version: number) => [
    ...['HSET', key, 't', `always word${version}`, 'n', version],
    ...['g', `always,${version}`, 'v', blobOf([version, 1])],
  ];
  await client.must(
    'FT.CREATE',
    'i',
    ...'SCHEMA t TEXT n NUMERIC g TAG v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2'.split(' '),
  );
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
    const queries = [
      'always',
      'word*',
      '@n:[0 inf]',
      '-never',
      '*ways',
      '@g:{always}',
      '@v:[VECTOR_RANGE 1e30 $v]',
      '*=>[KNN 9999 @v $v]',
    ];
    for (const query of Array.from({ length: ROUNDS }, () => [...queries, ...queries.slice(0, 2)]).flat()) {
      const options = ['RETURN', 2, 't', 'n', 'LIMIT', 0, 9999, 'PARAMS', 2, 'v', blobOf([0, 0]), 'DIALECT', 2];
      if (random.chance(1 / 2)) options.push('SORTBY', 'n');
      const [total, ...rest] = (await client.must('FT.SEARCH', 'i', query, ...options)) as string[];
      expect([total, rest.filter((_, i) => i % 2 === 0).sort()]).toEqual([keys.length, keys.toSorted()]);
      expect(rest.filter((fields, i) => i % 2 === 1 && fields[1] !== `always word${fields[3]}`)).toEqual([]);
    }
  };
  await Promise.all([rewrite(), search().finally(() => (isDone = true))]);
  await waitUntil('the temporary index is dropped', async () => String(await client.must('FT._LIST')) === 'i');
  expect(await client.must('DBSIZE')).toBe(keys.length);
});
