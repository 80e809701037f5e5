/**
 * Streams that use Redis 8 features survive a round trip from Redis 8.8 to Skein and back, in every kind of file.
 * Changes that Redis 7.0 can express are written to the AOF in a form that Redis 7.0 can load.
 */
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { FIELDS_OF_REDIS_8 } from '../e2e/differential/stream-agreement.ts';
import { describeWith } from '../support/describe-with.ts';
import { type Reply, ReplyError } from '../support/reply-reader.ts';
import type { Command, RespClient } from '../support/resp-client.ts';
import { referenceServer, type ServerCommand, SKEIN, STOCK } from '../support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess } from '../support/server-process.ts';
import { waitUntil } from '../support/wait-until.ts';

const REDIS_8 = referenceServer('redis-8.8');
const KEYS = ['s:1', 's:2', 's:3'];
/**
 * XINFO fields that are never compared: no AOF records when consumers were last seen, and the radix tree layout is not
 * part of the logical state.
 */
const LEFT_OUT: readonly Reply[] = ['seen-time', 'active-time', 'radix-tree-keys', 'radix-tree-nodes'];
/**
 * XINFO fields to ignore when the state was loaded from commands: the commands that Redis 8.8 logs do not carry the
 * count of producer duplicates.
 */
const IN_COMMANDS: readonly Reply[] = [...LEFT_OUT, 'iids-duplicates'];
/** Redis 7.0 lacks these fields, or computes them less accurately. */
const NOT_IN_7: readonly Reply[] = [...LEFT_OUT, ...FIELDS_OF_REDIS_8, 'lag'];

/** Adds entries 1-0 … 8-0. Group g has read seven of them, and group h three. */
const filled = (key: string): Command[] => [
  ...Array.from({ length: 8 }, (_, i): Command => ['XADD', key, `${i + 1}-0`, 'f', 'v']),
  ['XGROUP', 'CREATE', key, 'g', 0],
  ['XGROUP', 'CREATE', key, 'h', 0],
  ['XREADGROUP', 'GROUP', 'g', 'alice', 'COUNT', 7, 'STREAMS', key, '>'],
  ['XREADGROUP', 'GROUP', 'h', 'alice', 'COUNT', 3, 'STREAMS', key, '>'],
];
/** The effects of these commands can be expressed in commands of Redis 7.0. */
const PLAIN = KEYS.flatMap((key): Command[] => [
  ...filled(key),
  ['XACKDEL', key, 'g', 'DELREF', 'IDS', 2, '2-0', '7-0'],
  ['XACK', key, 'h', '1-0', '3-0'],
  ['XACK', key, 'g', '3-0'],
  ['XDELEX', key, 'ACKED', 'IDS', 2, '1-0', '3-0'],
  ['XREADGROUP', 'GROUP', 'g', 'bob', 'CLAIM', 0, 'COUNT', 3, 'STREAMS', key, '>'],
  ['XADD', key, 'DELREF', 'MAXLEN', 3, '9-0', 'f', 'v'],
  ['XTRIM', key, 'ACKED', 'MAXLEN', '~', 1],
]);
const NEW_STATES = KEYS.flatMap((key): Command[] => [
  ['DEL', key],
  ...filled(key),
  ['XNACK', key, 'g', 'FAIL', 'IDS', 2, '5-0', '2-0'],
  ['XNACK', key, 'g', 'FATAL', 'IDS', 1, '3-0'],
  ['XADD', key, 'IDMP', 'p', 'one', '*', 'f', 'v'],
  ['XADD', key, 'IDMP', 'p', 'one', '*', 'f', 'v'],
  ['XADD', key, 'IDMP', 'q', 'one', '*', 'f', 'v'],
]);
const MORE = KEYS.flatMap((key): Command[] => [
  ['XNACK', key, 'g', 'SILENT', 'IDS', 1, '6-0'],
  ['XADD', key, 'IDMP', 'p', 'two', '*', 'f', 'v'],
  ['XADD', key, 'IDMP', 'q', 'one', '*', 'f', 'v'],
  ['XDELEX', key, 'DELREF', 'IDS', 1, '1-0'],
]);

function withoutFields(reply: Reply, names: readonly Reply[]): Reply {
  if (!Array.isArray(reply)) return reply;
  const kept = reply.filter((_, i) => !names.includes(reply[i]) && !names.includes(reply[i - 1]));
  return kept.map((item) => withoutFields(item, names));
}

/** Returns the full state of the streams, without the fields in `leftOut`. */
async function statesIn(client: RespClient, keys = KEYS, leftOut = LEFT_OUT): Promise<Reply[]> {
  const replies = await client.pipeline(keys.map((key) => ['XINFO', 'STREAM', key, 'FULL', 'COUNT', 0]));
  return replies.map((reply) => withoutFields(reply, leftOut));
}

async function rewritten(client: RespClient): Promise<void> {
  await client.must('BGREWRITEAOF');
  const isDone = /aof_rewrite_in_progress:0\r\naof_rewrite_scheduled:0/;
  await waitUntil('the rewrite', async () => isDone.test(String(await client.call('INFO', 'persistence'))));
}

async function stopped(server: ServerProcess): Promise<void> {
  server.signal('SIGTERM');
  await server.exit();
}

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const SHARDS = 2;
const skein = (options: Options, directory?: string): Promise<ServerProcess> =>
  servers.start({
    command: SKEIN,
    ...(directory === undefined ? {} : { directory }),
    options: { save: '', ...options },
    skeinOptions: { workers: 2, shards: SHARDS },
  });

describe.skipIf(REDIS_8 === null)('streams of Redis 8.8', () => {
  const redis = (options: Options, directory?: string): Promise<ServerProcess> =>
    servers.start({
      command: REDIS_8!,
      ...(directory === undefined ? {} : { directory }),
      options: { save: '', ...options },
    });

  test.each(['yes', 'no'])('Skein loads its append-only files, aof-use-rdb-preamble %s', async (preamble) => {
    const server = await redis({ appendonly: 'yes', 'aof-use-rdb-preamble': preamble });
    const client = await server.connect();
    await client.pipeline(NEW_STATES);
    await rewritten(client);
    await client.pipeline(MORE);
    const leftOut = preamble === 'yes' ? LEFT_OUT : IN_COMMANDS;
    const expected = await statesIn(client, KEYS, leftOut);
    await stopped(server);
    const loaded = await skein({ appendonly: 'yes' }, server.directory);
    expect(await statesIn(await loaded.connect(), KEYS, leftOut)).toEqual(expected);
  });

  test('Skein loads the RDB file of Redis, and Redis loads the one that Skein writes', async () => {
    const server = await redis({});
    const client = await server.connect();
    await client.pipeline([...NEW_STATES, ...MORE]);
    const expected = await statesIn(client);
    await client.must('SAVE');
    await stopped(server);
    const loaded = await skein({ appendonly: 'no' }, server.directory);
    const own = await loaded.connect();
    expect(await statesIn(own)).toEqual(expected);
    await own.must('SAVE');
    await stopped(loaded);
    const back = await redis({}, server.directory);
    expect(await statesIn(await back.connect())).toEqual(expected);
  });

  test('Redis loads the journals of Skein, before and after a rewrite', async () => {
    const server = await skein({ appendonly: 'yes' });
    const client = await server.connect();
    await client.pipeline(NEW_STATES);
    await rewritten(client);
    await client.pipeline(MORE);
    const expected = await statesIn(client, KEYS, IN_COMMANDS);
    await stopped(server);
    expect(await loadedByShard(server, REDIS_8!, IN_COMMANDS)).toEqual(expected);
  });
});

/** Returns the streams that another server loads from the shard directories. */
async function loadedByShard(server: ServerProcess, command: ServerCommand, leftOut = LEFT_OUT): Promise<Reply[]> {
  const found = new Map<string, Reply>();
  for (let shard = 0; shard < SHARDS; shard++) {
    const stock = await servers.start({
      command,
      directory: join(server.directory, 'appendonlydir'),
      options: { appendonly: 'yes', appenddirname: `shard-${shard}`, save: '' },
    });
    const client = await stock.connect();
    const keys = (await client.must('KEYS', '*')) as string[];
    const states = await statesIn(client, keys, leftOut);
    keys.forEach((key, i) => {
      found.set(key, states[i]);
    });
    expect(stock.log()).not.toContain('CRITICAL');
    await stopped(stock);
  }
  return KEYS.map((key) => found.get(key)!);
}

describeWith(['redis-server'], 'the journal of newer stream commands', () => {
  test('is loaded by Redis 7.0, with all pending entries', async () => {
    const server = await skein({ appendonly: 'yes' });
    const client = await server.connect();
    expect((await client.pipeline(PLAIN)).filter((reply) => reply instanceof ReplyError)).toEqual([]);
    const expected = await statesIn(client, KEYS, NOT_IN_7);
    await stopped(server);
    expect(await loadedByShard(server, STOCK, NOT_IN_7)).toEqual(expected);
  });
});
