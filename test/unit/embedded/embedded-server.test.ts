import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { afterEach, describe, expect, test } from 'vitest';
import { createServer } from '../../../src/embedded/embedded-server.ts';
import type { ServerOptions, SkeinServer } from '../../../src/embedded/program-api.ts';
import { settingsOf } from '../../../src/embedded/server-options.ts';
import { frame } from '../../support/resp-client.ts';
import { TIMEOUT_MS } from '../../support/wait-until.ts';

const clients: Redis[] = [];
const servers: SkeinServer[] = [];
const directories: string[] = [];

async function start(options?: ServerOptions): Promise<SkeinServer> {
  const server = await createServer(options);
  servers.push(server);
  return server;
}

function connect(url: string): Redis {
  const client = new Redis(url, { retryStrategy: null });
  client.on('error', () => {});
  clients.push(client);
  return client;
}

function directory(): string {
  const path = mkdtempSync(join(tmpdir(), 'skein-embedded-'));
  directories.push(path);
  return path;
}

afterEach(async () => {
  for (const client of clients.splice(0)) client.disconnect();
  for (const server of servers.splice(0)) await server.close();
  for (const path of directories.splice(0)) rmSync(path, { recursive: true, force: true });
});

describe('createServer', () => {
  test('serves any client, in memory', async () => {
    const server = await start();
    const client = connect(server.url);
    expect(await client.set('k', 'v')).toBe('OK');
    expect(await client.eval('return redis.call("GET", KEYS[1])', 1, 'k')).toBe('v');
    await server.flush();
    expect(await client.dbsize()).toBe(0);
    await server.close();
    await server.closed;
    await expect(client.get('k')).rejects.toThrow();
  });

  test('servers are isolated: data, renamed commands, passwords, scripts', async () => {
    const renamed = await start({ 'rename-command': ['FLUSHALL ""', 'GET fetch'], requirepass: 'a b/c' });
    const plain = await start();
    const [one, other] = [connect(renamed.url), connect(plain.url)];
    await one.set('k', 'one');
    await other.set('k', 'other');
    expect(await one.call('FETCH', 'k')).toBe('one');
    await expect(one.get('k')).rejects.toThrow('unknown command');
    await expect(one.flushall()).rejects.toThrow('unknown command');
    expect(await other.get('k')).toBe('other');
    await other.script('LOAD', 'return 1');
    expect(await one.script('EXISTS', 'e0e1f9fabfc9d4800c877a703b823ac0578ff8db')).toEqual([0]);
    // flush() works even though FLUSHALL is disabled for clients.
    await renamed.flush();
    expect(await one.dbsize()).toBe(0);
    expect(await other.dbsize()).toBe(1);
  });

  test.each<[ServerOptions, string]>([
    [{ nonsense: 1 } as ServerOptions, "Unknown option 'nonsense'"],
    [{ maxmemoryPolicy: 'allkeys-lru' } as ServerOptions, "Did you mean 'maxmemory-policy'?"],
    [{ daemonize: true } as ServerOptions, "does not support the setting 'daemonize'"],
    [{ maxmemory: 'much' }, 'Setting maxmemory: argument must be a memory value'],
    [{ appendonly: true }, 'require the setting dir'],
    ['./data' as never, 'must be an object'],
    [{ dir: new URL('file:///data') as never }, 'The option dir must be a string'],
    [{ dir: null as never }, 'The option dir must be a string'],
    [{ log: true as never }, 'must be a function'],
    [{ ownThread: 'yes' as never }, 'must be true or false'],
  ])('rejects %o', async (options, message) => {
    await expect(createServer(options)).rejects.toThrow(message);
  });

  test('rejects if the port is already in use', async () => {
    const { port } = await start();
    await expect(createServer({ port })).rejects.toThrow(`Failed listening on port ${port}`);
  });

  test('rejects an fsync policy for a shard that does not exist, and creates no data set', async () => {
    const options = { dir: directory(), 'shard-appendfsync': '2 always' };
    await expect(createServer({ ...options, shards: 2 })).rejects.toThrow('names shard 2');
    const server = await start({ ...options, shards: 3 });
    expect(await connect(server.url).info('shards')).toMatch(/^shard2:.*,fsync=always,/m);
  });

  test('persists data in `dir` with appendonly', async () => {
    const dir = directory();
    const first = await start({ dir, appendonly: true });
    await connect(first.url).set('k', 'v');
    await first.close();
    const second = await start({ dir, appendonly: true });
    expect(await connect(second.url).get('k')).toBe('v');
  });

  test('persists data in `dir` without another option', async () => {
    const dir = directory();
    const first = await start({ dir });
    first.db.set('k', 'v');
    await first.close();
    expect((await start({ dir })).db.get('k')).toBe('v');
  });

  test.each<[ServerOptions, number]>([
    [{ replicaof: 'no one' }, 1],
    [{ appendonly: false }, 0],
    [{ save: '3600 1' }, 1],
    [{ replicaof: '127.0.0.1 1' }, 0],
  ])('with `dir` and %o, appendonly is %i', (options, appendonly) => {
    expect(settingsOf({ dir: directory(), ...options }).values.get('appendonly')).toBe(appendonly);
  });

  test('keeps writes made after the journal was enabled, even if it closes immediately', async () => {
    const dir = directory();
    const first = await start({ dir, appendonly: false });
    const client = connect(first.url);
    await client.set('before', 'x');
    await Promise.all([client.config('SET', 'appendonly', 'yes'), client.set('after', 'x')]);
    await first.close();
    const second = await start({ dir, appendonly: true });
    expect(await connect(second.url).mget('before', 'after')).toEqual(['x', 'x']);
  });

  test('without `dir`, rejects persistence commands and writes no files', async () => {
    const before = readdirSync('.');
    const server = await start();
    const client = connect(server.url);
    for (const [name, ...words] of [['SAVE'], ['BGSAVE'], ['BGREWRITEAOF'], ['CONFIG', 'SET', 'appendonly', 'yes']])
      await expect(client.call(name, ...words)).rejects.toThrow('give createServer() the option dir');
    expect(existsSync(((await client.config('GET', 'dir')) as string[])[1])).toBe(false);
    expect(readdirSync('.')).toEqual(before);
  });
});

describe('stopping a server', () => {
  test('SHUTDOWN closes it', async () => {
    const server = await start();
    const client = connect(server.url);
    await client.set('k', 'v');
    void client.call('SHUTDOWN', 'NOSAVE').catch(() => {});
    await server.closed;
  });

  test.each([
    ['SEGFAULT', 'terminated by SIGSEGV'],
    ['PANIC', 'DEBUG PANIC'],
  ])('DEBUG %s stops only this server, and `closed` rejects with the cause', async (kind, cause) => {
    const server = await start({ 'enable-debug-command': 'yes' });
    const other = await start();
    const client = connect(server.url);
    const gone = new Promise((resolve) => client.once('end', resolve));
    void client.call('DEBUG', kind).catch(() => {});
    await expect(server.closed).rejects.toThrow(cause);
    await gone;
    await server.close();
    expect(await connect(other.url).ping()).toBe('PONG');
  });

  test('a client that does not read its output does not block close()', async () => {
    const server = await start();
    const client = connect(server.url);
    await client.set('k', Buffer.alloc(8_000_000));
    const socket = net.connect(server.port);
    await new Promise((resolve) => socket.write('GET k\r\n'.repeat(4), resolve));
    await client.ping();
    await server.close();
    socket.destroy();
  });
});

test('a program exits by itself after close()', () => {
  const program = `
    import { createServer } from './src/embedded/embedded-server.ts';
    const cwd = process.cwd();
    const signals = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGABRT', 'uncaughtException', 'unhandledRejection'];
    const count = () => signals.map((name) => process.listenerCount(name)).join();
    const before = count();
    await using server = await createServer();
    console.log(server.port > 0, cwd === process.cwd(), before === count());
  `;
  const { stdout, stderr, status } = spawnSync(process.execPath, ['--input-type=module-typescript', '-e', program], {
    encoding: 'utf8',
  });
  expect({ stdout, stderr, status }).toEqual({ stdout: 'true true true\n', stderr: '', status: 0 });
});

describe('helpers for application tests', () => {
  test('advancing the clock expires keys and times out blocked commands immediately', async () => {
    const server = await start();
    const client = connect(server.url);
    await client.set('short', 'x', 'EX', 60);
    await client.set('long', 'x', 'EX', 7200);
    const before = server.clock.now();
    const popped = client.blpop('q', 3600);
    await server.clock.advance(3600_000);
    expect(await popped).toBe(null);
    expect(server.clock.now() - before).toBeGreaterThanOrEqual(3600_000);
    expect(await client.dbsize()).toBe(1);
    expect(await client.ttl('long')).toBeLessThanOrEqual(3600);
    expect(Number((await client.time())[0]) * 1000).toBeGreaterThanOrEqual(before + 3599_000);
    await expect(server.clock.advance(-1)).rejects.toThrow(RangeError);
  });

  test('a server that was idle for minutes still replies', async () => {
    const server = await start();
    for (let i = 0; i < 3; i++) await server.clock.advance(60_000);
    expect(await connect(server.url).ping()).toBe('PONG');
  });

  test('advancing the clock deletes all expired keys, however many', async () => {
    const server = await start();
    const client = connect(server.url);
    const pipeline = client.pipeline();
    for (let i = 0; i < 20_000; i++) pipeline.set(`k${i}`, 'x', 'PX', 60_000 + i);
    await pipeline.exec();
    await server.clock.advance(100_000);
    expect(await client.dbsize()).toBe(0);
  });

  test('a snapshot restores all keys with their types, databases and TTLs, also in another server', async () => {
    const [server, other] = [await start(), await start()];
    const client = connect(server.url);
    await client.set('text', Buffer.from([0, 255, 10]), 'EX', 3000);
    await client.hset('hash', 'f', 'v');
    await client.zadd('sorted', 1.5, 'm');
    await client.xadd('stream', '1-1', 'f', 'v');
    await client.select(3);
    await client.rpush('list', ...Array.from({ length: 1000 }, (_, i) => i));
    const snapshot = await server.snapshot();
    expect(snapshot.keys).toBe(5);
    await client.flushall();
    await client.set('new', 'x');
    await server.clock.advance(3600_000);
    for (const one of [server, other]) {
      await one.restore(snapshot);
      const reader = connect(one.url);
      expect(await reader.dbsize()).toBe(4);
      expect(await reader.getBuffer('text')).toEqual(Buffer.from([0, 255, 10]));
      expect(await reader.ttl('text')).toBeGreaterThan(2700);
      expect(await reader.hgetall('hash')).toEqual({ f: 'v' });
      expect(await reader.zscore('sorted', 'm')).toBe('1.5');
      expect(await reader.xlen('stream')).toBe(1);
      await reader.select(3);
      expect(await reader.lrange('list', -2, -1)).toEqual(['998', '999']);
      expect(await reader.dbsize()).toBe(1);
    }
  });

  test('a snapshot restores the search indexes with their aliases, also in another thread', async () => {
    const [server, other] = [await start(), await start({ ownThread: true })];
    await server.db.async.ftCreate('all', [['t', 'TEXT']]);
    server.db.ftCreate('später', [['t', 'TEXT']], { skipinitialscan: true });
    server.db.ftAliasadd('alias', 'all');
    server.db.hset('k', { t: 'word' });
    const snapshot = await server.snapshot();
    server.db.ftCreate('newer', [['t', 'TAG']]);
    for (const one of [other, server]) {
      await one.restore(snapshot);
      await one.restore(await one.snapshot());
      expect(one.db.ftList()).toEqual(['all', 'später']);
      for (const index of ['alias', 'später']) expect(one.db.ftSearch(index, 'word').total).toBe(1);
    }
  });

  test('a snapshot restores an index after dictionaries that have filled the memory for definitions', async () => {
    const server = await start();
    const { db } = server;
    const names = Array.from({ length: 34 }, (_, i) => `d${i}`);
    for (const name of names) db.ftDictadd(name, 'a');
    db.ftCreate('i', [['t', 'TEXT']]);
    db.ftSynupdate('i', 'g', ['boot', 'shoe']);
    db.ftAliasadd('alias', 'i');
    db.hset('k', { t: 'boot' });
    for (const name of names) db.ftDictadd(name, 'x'.repeat(250_000));
    expect(() => db.ftDictadd('last', 'a')).toThrow(/^OOM/);
    await server.restore(await server.snapshot());
    expect([db.ftSearch('alias', 'shoe').total, db.ftDictdump('d33').length]).toEqual([1, 2]);
  });

  test('a snapshot restores an unsupported index from a Redis AOF, although FT.CREATE rejects its schema', async () => {
    const dir = mkdtempSync(join(tmpdir(), 'skein-embedded-'));
    directories.push(dir);
    const creation = ['FT.CREATE', 'areas', 'SCHEMA', 'a', 'GEOSHAPE'] as const;
    writeFileSync(join(dir, 'appendonly.aof'), Buffer.concat([frame([...creation]), frame(['SET', 'k', 'v'])]));
    const snapshot = await (await start({ dir })).snapshot();
    const server = await start();
    expect(() => server.db.call(...creation)).toThrow(/GEOSHAPE/);
    await server.restore(snapshot);
    expect([server.db.get('k'), server.db.ftList()]).toEqual(['v', ['areas']]);
  });

  test('a restore aborts transactions that watch a key', async () => {
    const server = await start();
    const client = connect(server.url);
    await client.set('k', '1');
    const snapshot = await server.snapshot();
    await client.watch('k');
    await server.restore(snapshot);
    expect(await client.multi().set('k', '2').exec()).toBe(null);
  });
});

test('a read-only replica rejects flush and restore', async () => {
  const server = await start();
  const snapshot = await server.snapshot();
  const client = connect(server.url);
  await client.set('k', 'v');
  await client.replicaof('127.0.0.1', 1);
  await expect(server.flush()).rejects.toThrow('read-only replica');
  await expect(server.restore(snapshot)).rejects.toThrow('read-only replica');
  expect(await client.get('k')).toBe('v');
});

test('an empty snapshot empties the server', async () => {
  const server = await start();
  const snapshot = await server.snapshot();
  const client = connect(server.url);
  await client.set('k', 'v');
  await server.restore(snapshot);
  expect(await client.dbsize()).toBe(0);
});

describe('with ownThread', () => {
  test('a server has the same methods, and replies while the main thread is blocked', async () => {
    const server = await start({ ownThread: true, requirepass: 'secret' });
    const client = connect(server.url);
    await client.set('k', 'v', 'EX', 60);
    const snapshot = await server.snapshot();
    await server.flush();
    await server.restore(snapshot);
    expect(await client.get('k')).toBe('v');
    await server.clock.advance(60_000);
    expect(await client.get('k')).toBe(null);
    const program = `
      const socket = require('node:net').connect(${server.port}, '127.0.0.1', () => socket.write('AUTH secret\\r\\n'));
      socket.on('data', () => process.exit(0));`;
    expect(spawnSync(process.execPath, ['-e', program], { timeout: TIMEOUT_MS })).toMatchObject({ status: 0 });
    await server.close();
    await server.closed;
    await expect(server.flush()).rejects.toThrow('The server is closed');
  });

  test('a crash or an invalid setting rejects the promise and leaves the host running', async () => {
    const server = await start({ ownThread: true, 'enable-debug-command': 'yes' });
    void connect(server.url)
      .call('DEBUG', 'PANIC')
      .catch(() => {});
    await expect(server.closed).rejects.toThrow('DEBUG PANIC');
    await expect(createServer({ ownThread: true, maxmemory: 'much' })).rejects.toThrow(TypeError);
  });
});
