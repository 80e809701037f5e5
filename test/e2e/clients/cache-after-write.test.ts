/**
 * A caching client may read its cache as soon as its write gets a reply, so the invalidation must arrive with that
 * reply. The clients pipeline everything, so a late invalidation arrives after the next reply.
 */
import { setImmediate as turn } from 'node:timers/promises';
import { createClient } from 'redis';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Command } from '../../support/resp-client.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess, type StartOptions } from '../../support/server-process.ts';
import { CachingClient } from './caching-client.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

const isStock = serverUnderTest().kind === 'stock';
/** There are more keys than shards, so that every shard has some. */
const keyOf = (round: number) => `key${round % 13}`;

/** Command sequences that write a key, by name. The last command of each sequence modifies the key. */
const WAYS: Record<string, (key: string, round: number) => Command[]> = {
  SET: (key, round) => [['SET', key, round]],
  'MSET over several shards': (key, round) => [['MSET', key, round, 'other', round, 'third', round]],
  EXEC: (key, round) => [['MULTI'], ['SET', key, round], ['GET', 'other'], ['EXEC']],
  EVAL: (key, round) => [['EVAL', "return redis.call('SET', KEYS[1], ARGV[1])", 1, key, round]],
  'an expiry time in the past': (key, round) => [
    ['SET', key, round],
    ['PEXPIREAT', key, 1],
  ],
};
/** These commands wait until earlier flushes have been cleaned up. */
const SLOW_WAYS: typeof WAYS = { FLUSHDB: () => [['FLUSHDB']], FLUSHALL: () => [['FLUSHALL']] };

const SHAPES: [name: string, rounds: number, options: Partial<StartOptions>][] = [
  ['appendfsync everysec', 10_000, { options: { appendonly: 'yes', appendfsync: 'everysec' } }],
  ['appendfsync always', 500, { options: { appendonly: 'yes', appendfsync: 'always' } }],
];

describe.each(isStock ? SHAPES.slice(0, 1) : SHAPES)('%s', (_, rounds, options) => {
  let server: ServerProcess;
  beforeAll(async () => {
    server = await servers.start({ command: serverUnderTest(), skeinOptions: { workers: 2, shards: 4 }, ...options });
  });

  /**
   * Reads and writes a key repeatedly. Returns how often it was still cached when the reply after the write arrived.
   */
  async function staleCopies(way: (typeof WAYS)[string], times: number, ...tracking: Command): Promise<number> {
    const client = new CachingClient(server.port, ...tracking);
    let stale = 0;
    for (let round = 0; round < times; round++) {
      const key = keyOf(round);
      client.send(['GET', key], (value) => client.cache.set(key, value));
      for (const command of way(key, round)) client.send(command);
      client.send(['PING'], () => {
        if (client.cache.has(key)) stale++;
      });
    }
    await client.call('PING');
    expect(client.invalidations).toBeGreaterThanOrEqual(times);
    client.close();
    return stale;
  }

  test.each(Object.entries(WAYS))('no stale value stays cached after %s', async (_way, way) => {
    expect(await staleCopies(way, rounds)).toBe(0);
  });

  test.each(Object.entries(SLOW_WAYS))('no stale value stays cached after %s', async (_way, way) => {
    expect(await staleCopies(way, 20)).toBe(0);
  });

  // Redis sends broadcast invalidations at the end of the batch.
  test.skipIf(isStock)('no stale value stays cached after SET by a client in BCAST mode', async () => {
    expect(await staleCopies(WAYS.SET, 500, 'BCAST')).toBe(0);
  });

  test('no stale value stays cached after a blocking pop', async () => {
    const client = new CachingClient(server.port);
    const other = await server.connect();
    let stale = 0;
    for (let round = 0; round < 200; round++) {
      client.send(['LLEN', 'list'], (length) => client.cache.set('list', length));
      client.send(['BLPOP', 'list', 0]);
      client.send(['PING'], () => {
        if (client.cache.has('list')) stale++;
      });
    }
    for (let round = 0; round < 200; round++) await other.must('RPUSH', 'list', round);
    await client.call('PING');
    expect(stale).toBe(0);
    client.close();
  });

  test('node-redis with its cache reads its own writes made by SET, EXEC, EVAL and DEL', async () => {
    const client = createClient({
      url: `redis://127.0.0.1:${server.port}`,
      RESP: 3,
      clientSideCache: { ttl: 0, maxEntries: 0 },
    });
    client.on('error', () => {});
    await client.connect();
    const stale: string[] = [];
    for (let round = 0; round < 100; round++) {
      const key = keyOf(round);
      const value = String(round);
      const see = async (way: string, expected: string | null): Promise<void> => {
        const seen = await client.get(key);
        if (seen !== expected) stale.push(`${way}: ${seen} in place of ${expected}`);
      };
      await client.set(key, value);
      await see('SET', value);
      await client.multi().set(key, `${value}m`).exec();
      await see('EXEC', `${value}m`);
      await client.eval("return redis.call('SET', KEYS[1], ARGV[1])", { keys: [key], arguments: [`${value}e`] });
      await see('EVAL', `${value}e`);
      await client.del(key);
      await see('DEL', null);
    }
    expect(stale).toEqual([]);
    client.destroy();
  });
});

// Redis does not guarantee the second case.
test.each(['a client that it redirects to', ...(isStock ? [] : ['another client with copies'])])(
  '%s gets the invalidation before the writer gets its reply, on the same worker',
  async (who) => {
    const server = await servers.start({ command: serverUnderTest(), skeinOptions: { workers: 1, shards: 2 } });
    const redirects = who.includes('redirects');
    const listener = new CachingClient(server.port);
    const id = Number(await listener.call('CLIENT', 'ID'));
    const writer = new CachingClient(server.port, ...(redirects ? ['REDIRECT', id] : []));
    let late = 0;
    for (let round = 0; round < 200; round++) {
      await (redirects ? writer : listener).call('GET', 'key');
      const told = listener.invalidations;
      await writer.call('SET', 'key', round);
      // The operating system decides in which order this process reads two sockets.
      await turn();
      if (listener.invalidations === told) late++;
    }
    expect(late).toBe(0);
    listener.close();
    writer.close();
  },
);
