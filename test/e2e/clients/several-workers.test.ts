/** Checks that clients cannot tell from random numbers, statistics or logs that several workers serve them. */
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { untilRetired } from '../../support/worker-churn.ts';
import { readCounters } from './all-counters.ts';

const servers = new ServerGroup();
let server: ServerProcess;
let httpPort: number;
let clients: RespClient[];

beforeAll(async () => {
  httpPort = await freePort();
  server = await servers.start({
    command: SKEIN,
    options: { appendonly: 'yes', 'enable-debug-command': 'yes' },
    skeinOptions: { workers: 4, shards: 16, 'connection-routing': 'even', 'http-port': httpPort },
  });
  clients = [];
  while (clients.length < 16) clients.push(await server.connect());
});
afterAll(() => servers.removeAll());

describe('math.random', () => {
  const DRAW = 'local all = {} for i = 1, ARGV[1] do all[i] = math.random(1, 2000000000) end';
  const draw = async (client: RespClient, count: number, before = '', after = '') =>
    (await client.must('EVAL', `${before} ${DRAW} ${after} return all`, 0, count)) as number[];

  test('starts with the numbers of Redis', async () => {
    expect([...(await draw(clients[0], 1)), ...(await draw(clients[1], 1))]).toEqual([792929548, 1680970740]);
  });

  test('gives concurrent scripts different numbers', async () => {
    // Compare pairs, because two of 800 single numbers are equal by chance in one of 6,000 runs.
    const pairs = await Promise.all(clients.flatMap((client) => Array.from({ length: 50 }, () => draw(client, 2))));
    expect(new Set(pairs.map(String)).size).toBe(800);
  });

  test('continues a seeded sequence on every worker, also in a script that is restarted', async () => {
    const drawn = await draw(clients[0], 1, 'math.randomseed(7)');
    for (const [i, count] of [1, 250, 251, 252, 0, 1000].entries()) {
      drawn.push(...(await draw(clients[i], count)));
      drawn.push(...(await draw(clients[i + 1], count, '', `redis.call('PUBLISH', 'channel', ${i})`)));
    }
    expect(drawn).toEqual(await draw(clients[0], drawn.length, 'math.randomseed(7)'));
  });

  test('gives concurrent scripts with the same seed the same numbers', async () => {
    const lists = await Promise.all(clients.map((client) => draw(client, 5000, 'math.randomseed(7)')));
    expect(new Set(lists.map(String)).size).toBe(1);
  });
});

describe('a script that is restarted', () => {
  let scriptCount = 0;

  /** Runs a new script in which PUBLISH causes a restart after `code`. */
  async function restart(code: string, client = clients[0]): Promise<void> {
    await client.must('CONFIG', 'RESETSTAT');
    await client.must('EVAL', `${code} redis.call('PUBLISH', 'channel', ${scriptCount++})`, 1, 'n');
  }

  async function connect(...command: string[]): Promise<RespClient> {
    const client = await server.connect();
    onTestFinished(() => client.close());
    await client.must(...command);
    return client;
  }

  /** Returns what `listener` receives before a read of the missing key `marker`. */
  async function received(listener: RespClient): Promise<string> {
    await clients[0].must('GET', 'marker');
    let text = '';
    for (let one = ''; !one.includes('marker'); one = String(await listener.nextReply())) text += one;
    return text;
  }

  test('is counted once', async () => {
    await restart(`redis.call('INCR', 'n') redis.call('MGET', 'n', '{n}missing')
      redis.pcall('LPOP', 'n') redis.pcall('GET')`);
    const info = String(await clients[0].must('INFO', 'everything'));
    expect(info).toMatch(/^scripts_taken_back:1\b/m);
    for (const name of ['eval', 'incr', 'mget', 'lpop', 'publish']) expect(info).toContain(`cmdstat_${name}:calls=1,`);
    expect(info).toMatch(/^cmdstat_lpop:.*failed_calls=1\b/m);
    expect(info).toMatch(/^cmdstat_get:.*rejected_calls=1,/m);
    for (const line of ['keyspace_hits:1', 'keyspace_misses:1', 'total_error_replies:2', 'total_commands_processed:6'])
      expect(info).toContain(`${line}\r`);
  });

  test('is shown once by MONITOR, like a script that is not restarted', async () => {
    const monitor = await connect('MONITOR');
    const code = "redis.call('INCR', 'n') redis.call('SELECT', 1) redis.call('GET', 'n')";
    await restart(code);
    await clients[0].must('EVAL', code, 1, 'n');
    const lines = ['0 lua] "INCR"', '1 lua] "SELECT"', '1 lua] "GET"'];
    expect((await received(monitor)).match(/\d lua\] "\w+"/g)).toEqual([...lines, '1 lua] "PUBLISH"', ...lines]);
  });

  test('is logged once by SLOWLOG, ACL LOG and redis.log', async () => {
    await clients[0].must('ACL', 'SETUSER', 'limited', 'on', 'nopass', '~*', '&*', '+@all', '-decr');
    const client = await connect('AUTH', 'limited', 'any');
    await client.must('CONFIG', 'SET', 'slowlog-log-slower-than', 0);
    await restart("redis.call('INCRBY', 'n', 7) redis.pcall('DECR', 'n') redis.log(3, 'in the script')", client);
    await client.must('CONFIG', 'SET', 'slowlog-log-slower-than', 10_000);
    expect(String(await client.must('SLOWLOG', 'GET')).match(/INCRBY,n,7/g)).toHaveLength(1);
    expect(String(await client.must('ACL', 'LOG'))).toMatch(/^count,1,reason,command,context,lua/);
    await client.must('EVAL', "redis.log(3, 'after the script')", 0);
    await waitUntil('the log is written', () => server.log().includes('after the script'));
    expect(server.log().match(/in the script/g)).toHaveLength(1);
  });

  test('sends one keymiss event, like a script that is not restarted', async () => {
    await clients[0].must('CONFIG', 'SET', 'notify-keyspace-events', 'Em');
    onTestFinished(async () => void (await clients[0].must('CONFIG', 'SET', 'notify-keyspace-events', '')));
    const listener = await connect('SUBSCRIBE', '__keyevent@0__:keymiss');
    await restart("redis.call('GET', '{n}first')");
    await clients[0].must('EVAL', "redis.call('GET', '{n}second') redis.call('INCR', 'n')", 1, 'n');
    expect((await received(listener)).match(/\{n\}\w+/g)).toEqual(['{n}first', '{n}second']);
  });
});

describe('counters', () => {
  test('do not decrease when a script is rolled back after INFO has seen its counts', async () => {
    // INFO in the script stands for INFO on another worker. The second run begins with the counts that the first run
    // has shown, and repeats its work.
    const script = `local begun = redis.call('INFO', 'everything')
      redis.call('SET', 'n', 1) redis.call('MGET', 'n', '{n}missing') redis.call('SET', 'n', 1, 'PXAT', 1)
      local seen = redis.call('INFO', 'everything')
      redis.call('PUBLISH', 'channel', '')
      return {begun, seen}`;
    const counts = (info: unknown) =>
      String(info).match(/^(keyspace_hits|keyspace_misses|expired_keys|total_changes):\d+/gm);
    const before = counts(await clients[1].must('INFO', 'everything'));
    const [begun, seen] = ((await clients[0].must('EVAL', script, 1, 'n')) as string[]).map(counts);
    expect(seen!.filter((count) => !before!.includes(count))).toHaveLength(4);
    expect(begun).toEqual(seen);
    expect(counts(await clients[1].must('INFO', 'everything'))).toEqual(seen);
  });

  test('of INFO, LATENCY HISTOGRAM and /metrics do not decrease while workers and data change', async () => {
    const changes = ['CONFIG SET workers 1', 'CONFIG SET workers 4', 'DEBUG SHUFFLE-CLIENTS', 'FLUSHALL ASYNC'];
    changes.push('DEBUG RELOAD', 'CONFIG SET appendonly no', 'CONFIG SET appendonly yes', 'SCRIPT FLUSH');
    const last = new Map<string, number>();
    const decreases: string[] = [];
    for (let round = 0; round < 3 * changes.length; round++) {
      if (round % 3 === 1) await clients[0].must(...changes[(round - 1) / 3].split(' '));
      await untilRetired(clients[0]);
      const script = `redis.call('GET', KEYS[1]) redis.call('PUBLISH', 'channel', ${round})`;
      const commands = Array.from({ length: 10 }, (_, key) => [
        ['GET', key],
        ['SET', key, 1, 'PX', 1],
        ['INCR', `n${key}`],
        ['EVAL', script, 1, key],
      ]).flat();
      const load = Promise.all(clients.slice(8).map((client) => client.pipeline(commands)));
      for (const [name, value] of await readCounters(clients[round % 8], httpPort)) {
        if (value < (last.get(name) ?? value))
          decreases.push(`${name} in round ${round}: ${last.get(name)} to ${value}`);
        last.set(name, value);
      }
      await load;
    }
    expect(decreases).toEqual([]);
    for (const name of ['cmdstat_get.usec', 'redis_commands_latencies_usec_count{cmd="get"}'])
      expect(last.get(name)).toBeGreaterThan(0);
  });
});
