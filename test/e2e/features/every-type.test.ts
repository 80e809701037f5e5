/** Runs every registered type through every path that copies, saves, sends or frees a value. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import '../../../src/features/list.ts';
import { DATA_TYPES } from '../../../src/storage/keyspace/data-type-table.ts';
import { type Plant, planted } from '../../support/planted-server.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import type { Command, RespClient } from '../../support/resp-client.ts';
import { SKEIN_FROM_SOURCE } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { TestCluster } from '../cluster/test-cluster.ts';
import { ask, RaftGroup } from '../raft/raft-group.ts';

interface Sample {
  /** Returns the command that creates the key, if `add` does not. */
  create?(key: string): Command;
  /** Returns the command that adds element `n`. */
  add(key: string, n: number): Command;
  /** Returns the command that reads the whole value. */
  show(key: string): Command;
}

const SAMPLES: Readonly<Record<string, Sample>> = {
  string: { add: (key, n) => ['APPEND', key, `part ${n} `.repeat(5)], show: (key) => ['GET', key] },
  list: { add: (key, n) => ['RPUSH', key, `item ${n} `.repeat(5)], show: (key) => ['LRANGE', key, 0, -1] },
  set: { add: (key, n) => ['SADD', key, `member ${n}`], show: (key) => ['SORT_RO', key, 'ALPHA'] },
  zset: { add: (key, n) => ['ZADD', key, n, `member ${n}`], show: (key) => ['ZRANGE', key, 0, -1, 'WITHSCORES'] },
  hash: {
    add: (key, n) => ['HSET', key, `field ${n}`, n],
    show: (key) => ['HMGET', key, ...range(1100).map((n) => `field ${n}`)],
  },
  stream: { add: (key, n) => ['XADD', key, `${n + 1}-0`, 'n', n], show: (key) => ['XRANGE', key, '-', '+'] },
  array: { add: (key, n) => ['ARSET', key, n * 7, `element ${n}`, n], show: (key) => ['ARSCAN', key, 0, 1e6] },
  'ReJSON-RL': {
    add: (key, n) => ['JSON.MERGE', key, '$', JSON.stringify({ map: { [`name ${n}`]: [n, 'text'] }, last: n })],
    show: (key) => ['JSON.GET', key],
  },
  'MBbloom--': {
    add: (key, n) => ['BF.INSERT', key, 'CAPACITY', 300, 'EXPANSION', 100, 'ITEMS', `item ${n}`],
    show: (key) => ['BF.MEXISTS', key, ...range(1100).map((n) => `item ${n}`)],
  },
  MBbloomCF: {
    create: (key) => ['CF.RESERVE', key, 64, 'EXPANSION', 512],
    add: (key, n) => ['CF.ADD', key, `item ${n}`],
    show: (key) => ['CF.MEXISTS', key, ...range(1100).map((n) => `item ${n}`)],
  },
  'CMSk-TYPE': {
    create: (key) => ['CMS.INITBYDIM', key, 2000, 5],
    add: (key, n) => ['CMS.INCRBY', key, `item ${n}`, n + 1],
    show: (key) => ['CMS.QUERY', key, ...range(1100).map((n) => `item ${n}`)],
  },
  'TopK-TYPE': {
    create: (key) => ['TOPK.RESERVE', key, 50, 400, 7, 0.9],
    add: (key, n) => ['TOPK.INCRBY', key, `item ${n}`, 1 + (n >> 5)],
    show: (key) => ['TOPK.LIST', key, 'WITHCOUNT'],
  },
  'TDIS-TYPE': {
    create: (key) => ['TDIGEST.CREATE', key],
    add: (key, n) => ['TDIGEST.ADD', key, (n * 37) % 101],
    show: (key) => ['TDIGEST.CDF', key, ...range(101)],
  },
  trietype0: {
    add: (key, n) => ['FT.SUGADD', key, `Text ${n}`, n % 7, ...(n % 2 ? ['PAYLOAD', `payload ${n}`] : [])],
    show: (key) => ['FT.SUGGET', key, 'text', 'MAX', 2000, 'WITHSCORES', 'WITHPAYLOADS'],
  },
  'TSDB-TYPE': {
    add: (key, n) => [
      'TS.ADD',
      key,
      (n * 7919) % 100_003,
      n / 7,
      'CHUNK_SIZE',
      128,
      'ON_DUPLICATE',
      'SUM',
      'LABELS',
      'a',
      'b',
    ],
    show: (key) => ['TS.RANGE', key, '-', '+'],
  },
  vectorset: {
    add: (key, n) => [
      'VADD',
      key,
      'VALUES',
      3,
      n,
      1,
      -(n % 7),
      `element ${n}`,
      ...(n % 2 ? ['SETATTR', `{"n":${n}}`] : []),
    ],
    show: (key) => ['VSIM', key, 'VALUES', 3, 9, 1, -2, 'COUNT', 2000, 'WITHSCORES', 'WITHATTRIBS'],
  },
};

/** Two keys per type: the sizes select the compact and the large encoding. All keys are in one slot. */
const KEYS = Object.entries(SAMPLES).flatMap(([type, sample]) =>
  [3, 1000].map((size) => ({ type, size, sample, key: `{a}${type}:${size}` })),
);
const SLOT = 15495;
const REWRITTEN = /^(?=.*aof_rewrite_in_progress:0)(?=.*aof_last_bgrewrite_status:ok)(?=.*aof_rewrites:1)/s;

/** A script that needs an additional shard always finds its latch busy, so the script is rolled back and restarted. */
const BUSY_LATCHES: Plant = {
  file: 'src/engine/dispatch/run/compound-operation.ts',
  text: 'tryLatchMore(wanted: ReadonlyShardList): boolean {',
  replacement: 'tryLatchMore(wanted: ReadonlyShardList): boolean { if (wanted.count > 0) return false;',
};
/** Defragmentation moves every block that is in a slab. */
const SPARSE_SLABS: Plant = {
  file: 'native-free-shm/memory/arena.ts',
  text: 'return isSparse && slab !== this.ctl[CTL_PARTIAL + sizeClass];',
  replacement: 'return true;',
};
const BUILD = planted([BUSY_LATCHES, SPARSE_SLABS]);
const OPTIONS = { workers: 1, shards: 4, 'enable-debug-command': 'yes' };

const servers = new ServerGroup();
const group = new RaftGroup();
afterAll(() => Promise.all([servers.removeAll(), group.removeAll()]));

function range(length: number): number[] {
  return Array.from({ length }, (_, n) => n);
}

async function fill(client: RespClient): Promise<void> {
  for (const { key, size, sample } of KEYS) {
    if (sample.create !== undefined) await client.must(...sample.create(key));
    const replies = await client.pipeline(range(size).map((n) => sample.add(key, n)));
    expect(replies.filter((reply) => reply instanceof ReplyError)).toEqual([]);
  }
}

function untilShown(client: RespClient, pattern: RegExp): Promise<void> {
  return waitUntil(`INFO shows ${pattern}`, async () => pattern.test(String(await client.must('INFO'))));
}

function shown(client: RespClient, suffix = ''): Promise<unknown[]> {
  return client.pipeline(KEYS.map(({ key, sample }) => sample.show(key + suffix)));
}

function digests(client: RespClient, suffix = ''): Promise<unknown> {
  return client.must('DEBUG', 'DIGEST-VALUE', ...KEYS.map(({ key }) => key + suffix));
}

let server: ServerProcess;
let client: RespClient;
let values: unknown[];
let digest: unknown;

async function expectAll(where: RespClient, suffix = ''): Promise<void> {
  expect(await shown(where, suffix)).toEqual(values);
  expect(await digests(where, suffix)).toEqual(digest);
}

async function restart(): Promise<void> {
  await server.kill();
  server = servers.add(await server.restart());
  client = await server.connect();
}

beforeAll(async () => {
  server = await servers.start({ ...BUILD, skeinOptions: { ...OPTIONS, appendonly: 'yes' } });
  client = await server.connect();
  await fill(client);
  values = await shown(client);
  digest = await digests(client);
});

test('each type has a sample', async () => {
  const names = DATA_TYPES.flatMap((type) => type?.name ?? []);
  expect(Object.keys(SAMPLES).sort()).toEqual(['string', ...names].sort());
  expect(await client.pipeline(KEYS.map(({ key }) => ['TYPE', key]))).toEqual(KEYS.map(({ type }) => type));
  expect(new Set(digest as string[]).size).toBe(KEYS.length);
});

describe('a value stays the same through', () => {
  test('DUMP and RESTORE', async () => {
    for (const { key } of KEYS) {
      const reply = await client.callRaw(['DUMP', key]);
      await client.must('RESTORE', `${key}:restored`, 0, reply.subarray(reply.indexOf('\n') + 1, -2));
    }
    await expectAll(client, ':restored');
  });

  test('COPY and RENAME, also to another shard', async () => {
    for (const { key } of KEYS) {
      await client.must('COPY', key, `{b}${key}`);
      await client.must('RENAME', `{b}${key}`, `${key}:copied`);
    }
    await expectAll(client, ':copied');
  });

  test('a restart, and a rewrite of the journal', async () => {
    await restart();
    await expectAll(client, ':copied');
    await client.must('BGREWRITEAOF');
    await untilShown(client, REWRITTEN);
    await restart();
    await expectAll(client);
  });

  test('later changes, for a reader of a snapshot', async () => {
    const reader = await server.connect();
    await reader.must('CLIENT', 'SNAPSHOT', 'ON');
    for (const { key, size, sample } of KEYS) await client.must(...sample.add(`${key}:copied`, size));
    await client.must('DEL', ...KEYS.map(({ key }) => `${key}:restored`));
    expect(await shown(reader, ':copied')).toEqual(values);
    expect(await shown(reader, ':restored')).toEqual(values);
    reader.close();
  });

  test('defragmentation, which is no change for WATCH', async () => {
    const eager = ['active-defrag-ignore-bytes', 1, 'active-defrag-threshold-lower', 0];
    const keys = Number(await client.must('DBSIZE'));
    await client.must('WATCH', ...KEYS.map(({ key }) => key));
    await client.must('CONFIG', 'SET', ...eager);
    await waitUntil('all keys have moved', async () => {
      const stats = String(await client.must('INFO', 'stats'));
      return Number(/active_defrag_key_hits:(\d+)/.exec(stats)![1]) >= keys;
    });
    await client.must('CONFIG', 'SET', 'activedefrag', 'no');
    await untilShown(client, /active_defrag_running:0/);
    expect(await client.pipeline([['MULTI'], ['DBSIZE'], ['EXEC']])).toEqual(['OK', 'QUEUED', [keys]]);
    await expectAll(client);
  });

  test('the rollback and restart of a script', async () => {
    const script = "redis.call(unpack(ARGV)); redis.call('get', '{b}'); return redis.call('get', '{c}')";
    for (const { key, size, sample } of KEYS) {
      await client.must('COPY', key, `${key}:script`);
      await client.must('EVAL', script, 1, `${key}:script`, ...sample.add(`${key}:script`, size));
    }
    // The `:copied` keys received the same element exactly once, without a script.
    expect(await digests(client, ':script')).toEqual(await digests(client, ':copied'));
  });

  test('a full synchronization', async () => {
    const replica = await servers.start({
      ...BUILD,
      skeinOptions: { ...OPTIONS, shards: 3, replicaof: ['127.0.0.1', server.port] },
    });
    const reader = await replica.connect();
    await untilShown(reader, /master_link_status:up/);
    await expectAll(reader);
    await replica.kill();
  });

  test('the snapshot and the log of a Raft group', async () => {
    const leader = await group.add(OPTIONS, BUILD);
    const writer = await leader.connect();
    await fill(writer);
    await writer.must('BGREWRITEAOF');
    await untilShown(writer, REWRITTEN);
    const follower = await group.add(OPTIONS, BUILD);
    await group.untilVoters(2);
    for (const { key } of KEYS) await writer.must('COPY', key, `${key}:copied`);
    await group.untilApplied();
    expect(await ask(follower, 'DEBUG', 'DIGEST')).toBe(await writer.must('DEBUG', 'DIGEST'));
    await expectAll(writer, ':copied');
    await group.removeAll();
  });

  test('MIGRATE, and an atomic migration of its slot', async () => {
    const cluster = await TestCluster.start(servers, { masters: [SKEIN_FROM_SOURCE, SKEIN_FROM_SOURCE], build: BUILD });
    const [target, source] = cluster.nodes;
    await fill(source.client);
    await cluster.moveSlot(SLOT, source, target);
    await expectAll(target.client);
    await cluster.moveAtomically(SLOT, SLOT, target, source);
    await expectAll(source.client);
  });
});

test('eviction frees all memory of each type', async () => {
  await client.must('CONFIG', 'SET', 'maxmemory-policy', 'allkeys-random', 'maxmemory', 1);
  await untilShown(client, /evicted_keys:[1-9].*# Keyspace\r\n(?!db)/s);
  await client.must('CONFIG', 'SET', 'maxmemory', 0);
  await client.must('FLUSHALL');
  await untilShown(client, /allocator_allocated:0\r/);
});
