/**
 * Skein must report the same information about keys and clients as Redis 8.8: keyspace events, INFO keysizes, the
 * eventloop_* fields, and the totals in CLIENT INFO.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Command, RespClient } from '../support/resp-client.ts';
import { referenceServer, SKEIN } from '../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../support/server-process.ts';
import { waitUntil } from '../support/wait-until.ts';

const redis = referenceServer('redis-8.8');
const servers = new ServerGroup();
let both: ServerProcess[];
afterAll(() => servers.removeAll());

const commandsOf = (lines: string): Command[] => lines.split(/\s*;\s*/).map((line) => line.split(' '));

/** Runs `story` on an empty Redis and an empty Skein, expects the same result, and returns it. */
async function sameOnBoth<T>(story: (client: RespClient, server: ServerProcess) => Promise<T>): Promise<T> {
  const results: T[] = [];
  for (const server of both) {
    const client = await server.connect();
    await client.must('FLUSHALL');
    results.push(await story(client, server));
    client.close();
  }
  expect(results[1]).toEqual(results[0]);
  return results[1];
}

/** Runs the commands, and returns their replies followed by the keyspace events that they caused. */
async function withEvents(client: RespClient, server: ServerProcess, commands: Command[]): Promise<string[]> {
  const listener = await server.connect(3);
  listener.send('PSUBSCRIBE __keyevent*\r\n');
  await waitUntil('the subscription', () => listener.pushes.length === 1);
  const replies = (await client.pipelineRaw(commands)).map(String);
  await client.must('PUBLISH', '__keyevent', 'end');
  await waitUntil('the last message', () => listener.pushes.at(-1)!.items[3] === 'end');
  listener.close();
  return [...replies, ...listener.pushes.slice(1, -1).map(({ items }) => `${items[2]} ${items[3]}`)];
}

const field = async (client: RespClient, name: string): Promise<number> =>
  Number(new RegExp(`^${name}:(\\d+)`, 'm').exec(String(await client.must('INFO')))![1]);

describe.skipIf(redis === null)('as in Redis 8.8', () => {
  beforeAll(async () => {
    const options = { 'enable-debug-command': 'yes', 'notify-keyspace-events': 'EAnoc' };
    const skeinOptions = { workers: 2, shards: 4 };
    both = await Promise.all([redis!, SKEIN].map((command) => servers.start({ command, options, skeinOptions })));
    for (const server of both) await (await server.connect()).must('DEBUG', 'SET-ACTIVE-EXPIRE', 0);
  });

  test.each([
    'SET a 1; SET a 2; SET a 3 EX 100; SETEX a 100 1; GETSET a 1; APPEND a 1; INCR a; SETRANGE a 0 x; MSET a 1 b 2; SET a 1 NX',
    'RPUSH l 1; SET l 1; RPUSH m 1; RENAME m l; RPUSH m 1; COPY m l REPLACE; SET s 1; COPY s l REPLACE; COPY s l DB 1; COPY m l DB 1 REPLACE',
    'SADD s 1; SET d 1; SUNIONSTORE d s; SDIFFSTORE d s; ZUNIONSTORE d 1 s; SORT s STORE d; SET x 1; BITOP NOT d x; SINTERSTORE d none',
    'PFADD p 1; PFADD p 2; PFMERGE p q; GEOADD g 1 1 a; GEORADIUS g 1 1 1 km STORE p; ZRANGESTORE p g 0 -1; SET i 1; INCREX i',
    'MSETEX 2 a 1 b 2 EX 100; MSETEX 2 a 1 b 2 KEEPTTL; MSETEX 2 a 1 a 2 PX 100000',
    'HSETEX h EX 100 FIELDS 1 a 1; HSETEX h PXAT 1 FIELDS 1 b 1; HSETEX h PXAT 1 FIELDS 1 a 1; HSETEX h PXAT 1 FIELDS 1 a 1; EXISTS h',
  ])('keyspace events are the same for %s', async (lines) => {
    await sameOnBoth((client, server) => withEvents(client, server, commandsOf(lines)));
  });

  test('notify-keyspace-events accepts the array flag, and refuses subkey flags with a reason', async () => {
    const set = (letters: string) => `CONFIG SET notify-keyspace-events ${letters}; CONFIG GET notify-keyspace-events`;
    const lines = ['KEa', 'cagKE', 'g$lshzxetdaKE', 'aAK', 'EAnoc'].map(set).join('; ');
    await sameOnBoth((client) => client.pipeline(commandsOf(lines)));
    const [refusal] = await (await both[1].connect()).pipelineRaw(commandsOf(set('Sh')));
    expect(String(refusal)).toMatch(/^-ERR .*does not support subkey notifications/);
  });

  test('RESTORE over a key of another type emits the same keyspace events, including type_changed', async () => {
    const seen = await sameOnBoth(async (client, server) => {
      await client.pipeline(commandsOf('SET s 1; RPUSH l 1'));
      const payload = Buffer.from(String(await client.must('DUMP', 's')), 'latin1');
      return withEvents(client, server, [['RESTORE', 'l', 0, payload, 'REPLACE']]);
    });
    expect(seen).toContain('__keyevent@0__:type_changed l');
  });

  test.each([
    'HMGET h a b; EXISTS h',
    'HRANDFIELD h; TYPE h; SET h 1 NX',
    'HGETDEL h FIELDS 2 a b; DBSIZE',
    'HGETEX h EX 100 FIELDS 2 a b; TTL h',
    'HSET k c 1; HMGET k a b c; HLEN k',
  ])('accessing expired hash fields emits the same events, including hexpired: %s', async (lines) => {
    const seen = await sameOnBoth(async (client, server) => {
      await client.pipeline(commandsOf('HSET k c 1; HSETEX k PX 1 FIELDS 2 a 1 b 2; HSETEX h PX 1 FIELDS 2 a 1 b 2'));
      const setMs = Date.now();
      await waitUntil('the time of the fields is over', () => Date.now() > setMs + 2);
      // Ignore the hset event, because its position differs: Skein removes expired fields before HSET runs, whereas
      // Redis removes them when they are read.
      return (await withEvents(client, server, commandsOf(lines))).filter((one) => !one.includes(':hset '));
    });
    expect(seen.join()).toContain(':hexpired ');
  });

  test('INFO keysizes is the same after each command', async () => {
    const lines = `SET a 1; SET a 12; APPEND a 345; SETRANGE b 5000 x; SETRANGE b 2000000 x; INCRBY n 1000; PFADD p 1; SETBIT z 70 1;
      RPUSH l 1 2 3 4; LPOP l; LMOVE l m LEFT LEFT; LINSERT l BEFORE 3 x; LTRIM l 0 0; SADD s 1 2 3 a; SMOVE s t a; SPOP s 2; SUNIONSTORE a s t;
      ZADD y 1 a 2 b; ZPOPMIN y; HSET h a 1 b 2; HDEL h a; HINCRBY h c 1; XADD x 1 a 1; EXPIRE h 100; RENAME h b; MOVE l 1; COPY y y DB 2;
      SWAPDB 0 1; FLUSHDB; SELECT 1; DEL a; DEBUG RELOAD; FLUSHALL`;
    const seen = await sameOnBoth(async (client) =>
      (await client.pipeline(commandsOf(lines).flatMap((one) => [one, ['INFO', 'keysizes']]))).filter(
        (_, i) => i % 2 === 1,
      ),
    );
    expect(seen[4]).toContain('db0_distrib_strings_sizes:4=1,1M=1\r\n');
  });

  test('CLIENT INFO counts bytes and commands', async () => {
    const seen = await sameOnBoth(async (client) => {
      await client.pipeline(commandsOf('SET a 1; GET a; GET a; GET; MULTI; INCR a; INCR b; EXEC'));
      // Declare the key. Otherwise a script that finds the key's shard busy is restarted, and its commands are counted
      // twice.
      await client.must('EVAL', "return redis.call('get', KEYS[1])", 1, 'a');
      return String(await client.must('CLIENT', 'INFO')).match(/tot-(net-in|net-out|cmds)=\d+/g);
    });
    expect(seen).toContain('tot-cmds=10');
  });

  test('subscriptions are refused over maxmemory', async () => {
    const seen = await sameOnBoth(async (client) => {
      await client.pipeline(commandsOf('SET a 1; CONFIG SET maxmemory 1'));
      const replies = await client.pipelineRaw(commandsOf('SUBSCRIBE c; PSUBSCRIBE c; SSUBSCRIBE c; UNSUBSCRIBE c'));
      await client.must('CONFIG', 'SET', 'maxmemory', 0);
      return replies.map(String);
    });
    expect(seen[0]).toMatch(/^-OOM/);
  });

  test('INFO counts the cycles of the event loops and their time', async () => {
    const client = await both[1].connect();
    const names = ['eventloop_cycles', 'eventloop_duration_sum', 'eventloop_duration_cmd_sum'];
    const before = await Promise.all(names.map((name) => field(client, name)));
    for (let i = 0; i < 100; i++) await client.must('PING');
    await client.must('EVAL', 'local began = os.clock() while os.clock() - began < 0.05 do end', 0);
    for (const [i, least] of [100, 50_000, 50_000].entries())
      await waitUntil(names[i], async () => (await field(client, names[i])) >= before[i] + least);
    for (const name of ['instantaneous_eventloop_cycles_per_sec', 'instantaneous_eventloop_duration_usec'])
      await waitUntil(name, async () => (await field(client, name)) > 0);
  });
});
