/**
 * Tests how `server.db` interacts with the rest of the server. test/e2e/differential/library-calls.test.ts compares the
 * results of all methods.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { Worker } from 'node:worker_threads';
import { afterEach, describe, expect, test } from 'vitest';
import type { Db } from '../../../../src/embedded/db/db-api.ts';
import { createServer, startInThisThread } from '../../../../src/embedded/embedded-server.ts';
import type { ServerOptions, SkeinServer } from '../../../../src/embedded/program-api.ts';
import type { SharedClock } from '../../../../src/embedded/shared-clock.ts';
import type { WorkerThread } from '../../../../src/server/worker/worker-thread.ts';
import { RespClient } from '../../../support/resp-client.ts';
import { withStackLeft } from '../../../support/stack-left.ts';
import { TIMEOUT_MS, waitUntil } from '../../../support/wait-until.ts';

const DEEP_OBJECT = `${'{"a":'.repeat(126)}"${'x'.repeat(9000)}"${'}'.repeat(126)}`;

const servers: SkeinServer[] = [];
const directories: string[] = [];

async function start(options?: ServerOptions): Promise<SkeinServer> {
  servers.push(await createServer(options));
  return servers.at(-1)!;
}

function directory(): string {
  directories.push(mkdtempSync(join(tmpdir(), 'skein-db-')));
  return directories.at(-1)!;
}

afterEach(async () => {
  for (const server of servers.splice(0)) await server.close();
  for (const path of directories.splice(0)) rmSync(path, { recursive: true, force: true });
});

const withCode = (code: string) => expect.objectContaining({ code });
const info = (db: Db, field: string): number =>
  Number(new RegExp(`^${field}:(\\d+)`, 'm').exec(String(db.call('INFO')))![1]);
const blockedClients = (db: Db, count: number) => waitUntil('blocked', () => info(db, 'blocked_clients') === count);
const workerOf = (server: SkeinServer): WorkerThread => (server as unknown as { worker: WorkerThread }).worker;

describe('values', () => {
  test('strings of each length and alphabet, bytes, numbers and BigInts come back as they were given', async () => {
    const { db } = await start({ port: false });
    for (const length of [0, 1, 4, 5, 9, 10, 24, 25, 34, 99, 100, 334, 1024, 1025, 70_000, 3_000_000])
      for (const letter of ['a', 'é', '€', '😀']) {
        const text = letter.repeat(length);
        db.set(text.slice(0, 1000), text);
        expect(db.get(text.slice(0, 1000)) === text).toBe(true);
      }
    db.set(new Uint8Array([0, 255]), Buffer.from([200, 13, 10]));
    expect(db.buffers.get(Buffer.from([0, 255]))).toEqual(Buffer.from([200, 13, 10]));
    expect(db.incrby('n', 2 ** 53 - 1)).toBe(2 ** 53 - 1);
    expect(db.incrby('n', 1n)).toBe(2n ** 53n);
    expect(db.decrby('m', 2n ** 62n)).toBe(-(2n ** 62n));
    db.zadd('z', { low: -Infinity, high: Infinity });
    expect(db.zmscore('z', 'low', 'high')).toEqual([-Infinity, Infinity]);
  });

  test('a hash field named __proto__ is returned as an own property and does not change the prototype', async () => {
    const { db } = await start({ port: false });
    db.hset('h', '__proto__', 'x');
    expect(Object.entries(db.hgetall('h'))).toEqual([['__proto__', 'x']]);
    expect(Object.getPrototypeOf(db.hgetall('h'))).toBe(Object.prototype);
  });

  test('bad arguments are refused and change nothing', async () => {
    const { db } = await start({ port: false, 'proto-max-bulk-len': '1mb' });
    const calls = [
      () => db.set('k', undefined as never),
      () => db.set('k', {} as never),
      () => db.set('k', 'v', { ttl: 5 } as never),
      () => db.set('k', 'v', { nx: 'no' } as never),
      () => db.set('k', 'v', 'EX' as never),
      () => db.mset([['k'], ['v', 'a', 'b']] as never),
      () => db.call('SELECT', 1),
      () => db.call('SUBSCRIBE', 'c'),
      () => db.multi().call('EXEC'),
    ];
    for (const call of calls) expect(call).toThrow(withCode('SKEIN_INVALID_ARGUMENT'));
    expect(() => db.set('k', Buffer.alloc(2 ** 20 + 1))).toThrow(withCode('SKEIN_OUT_OF_RANGE'));
    await expect(db.async.set('k', Buffer.alloc(2 ** 20 + 1))).rejects.toEqual(withCode('SKEIN_OUT_OF_RANGE'));
    expect(() => db.withDatabase(16).set('k', 'v')).toThrow('DB index is out of range');
    await expect(db.async.withDatabase(16).set('k', 'v')).rejects.toThrow('DB index is out of range');
    expect(db.dbsize()).toBe(0);
  });

  test('an error without an upper-case prefix has the code ERR, not its first word', async () => {
    const { db } = await start({ port: false });
    const codes = {
      'MY_CODE2 text': 'MY_CODE2',
      'Unknown index name': 'ERR',
      'IDX: no such index': 'ERR',
      'A text': 'ERR',
    };
    for (const [message, code] of Object.entries(codes))
      expect(() => db.eval('return { err = ARGV[1] }', [], message)).toThrow(
        expect.objectContaining({ code, message }),
      );
  });

  test('methods accept and return 200,000 members, and scan iterators yield all of them', async () => {
    const { db } = await start({ port: false });
    const members = Array.from({ length: 200_000 }, (_, i) => `m${i}`);
    expect(db.sadd('s', members)).toBe(members.length);
    expect(new Set(db.sscanIterator('s', { count: 1000 })).size).toBe(members.length);
    expect((await db.async.smembers('s')).length).toBe(members.length);
    db.zadd('z', 1.5, 'a');
    db.hset('h', new Map([['f', 'v']]));
    expect([...db.zscanIterator('z'), ...db.hscanIterator('h')]).toEqual([{ value: 'a', score: 1.5 }, ['f', 'v']]);
    expect(await Array.fromAsync(db.async.scanIterator({ type: 'hash' }))).toEqual(['h']);
  });

  test('a property getter of an argument can itself call the database', async () => {
    const { db } = await start({ port: false });
    const fields = {
      get f() {
        return db.incr('inner');
      },
    };
    db.hset('h', fields);
    expect([db.hgetall('h'), db.get('inner')]).toEqual([{ f: '1' }, '1']);
  });
});

describe('limits', () => {
  test('an invalid UTF-8 byte is decoded as U+FFFD at any position of a string', async () => {
    const { db } = await start({ port: false });
    for (let before = 0; before < 9; before++)
      for (let after = 0; after < 9; after++) {
        const [head, tail] = ['a'.repeat(before), 'b'.repeat(after)];
        db.set('k', Buffer.from(`${head}\x80${tail}`, 'latin1'));
        expect(db.get('k')).toBe(`${head}\ufffd${tail}`);
      }
  });

  test('a reply above client-output-buffer-limit throws, and later calls still work', async () => {
    const { db } = await start({ port: false, 'client-output-buffer-limit': 'normal 1mb 0 0' });
    db.set('long', 'x'.repeat(200_000));
    const keys = new Array<string>(100).fill('long');
    expect(() => db.mget(keys)).toThrow(withCode('SKEIN_CONNECTION_CLOSED'));
    expect(() => db.multi().incr('n').mget(keys).exec()).toThrow(withCode('SKEIN_CONNECTION_CLOSED'));
    expect(db.mget('n', 'long').map((value) => value!.length)).toEqual([1, 200_000]);
  });

  test('a stack overflow in the caller corrupts no data, before and after V8 optimizes the code', async () => {
    const { db } = await start({ port: false });
    let done = 0;
    const recurse = (): number => {
      db.hincrby('h', 'n', 1);
      done++;
      return recurse() + 1;
    };
    for (let round = 0; round < 4; round++) {
      expect(recurse).toThrow(RangeError);
      expect(db.hget('h', 'n')).toBe(String(done));
    }
  });

  test("a script that fills the application's stack with a few calls leaves no command half done", async () => {
    const { db } = await start({ port: false });
    const script = `local values = {} for i = 1, 1000 do values[i] = i end
      local function fill(...) redis.call('JSON.MERGE', 'j', '$', ARGV[1]) fill(...) return 1 end
      fill(unpack(values))`;
    expect(() => db.call('EVAL', script, 0, DEEP_OBJECT)).toThrow('stack overflow');
    expect(db.call('JSON.GET', 'j')).toBe(DEEP_OBJECT);
  });

  test('connect() and restore() run no command on a nearly exhausted stack', async () => {
    const server = await start({ port: false });
    const stream = server.connect();
    withStackLeft(60_000, () => stream.write(`JSON.SET j $ '${DEEP_OBJECT}'\r\n`));
    expect(await text(stream.end('EXISTS j\r\n'))).toBe('+OK\r\n:1\r\n');
    const snapshot = await server.snapshot();
    await expect(withStackLeft(60_000, () => server.restore(snapshot))).rejects.toThrow(RangeError);
    expect(server.db.exists('j')).toBe(1);
  });

  test('JSON commands handle a document of maximum depth when the call stack is nearly exhausted', async () => {
    const { db } = await start({ port: false });
    const deep = `${'{"a":'.repeat(126)}1${`,"b":"${'x'.repeat(3000)}"}`.repeat(126)}`;
    const atStackEnd = (call: () => unknown): unknown => {
      try {
        return atStackEnd(call);
      } catch (error) {
        if (error instanceof RangeError) return call();
        throw error;
      }
    };
    expect(atStackEnd(() => db.call('JSON.SET', 'j', '$', deep))).toBe('OK');
    expect(atStackEnd(() => db.copy('j', 'copy'))).toBe(1);
    expect(atStackEnd(() => db.call('JSON.MERGE', 'copy', '$', deep.replace('1', '2')))).toBe('OK');
    expect(atStackEnd(() => db.del('j', 'copy'))).toBe(2);
  });

  test.each([false, true])('an oversized request fails and others still succeed, ownThread: %s', async (ownThread) => {
    const { db } = await start({ port: false, ownThread, 'proto-max-bulk-len': '1mb' });
    const long = Buffer.alloc(2 ** 20 + 1);
    const tooLarge = withCode('SKEIN_OUT_OF_RANGE');
    for (const call of [() => db.get(long), () => db.multi().set('k', long).incr('n').exec()])
      expect(call).toThrow(tooLarge);
    const calls = [db.async.set('k', long), db.async.multi().set('k', long).incr('n').exec(), db.async.incr('n')];
    expect(await Promise.all(calls.map((call) => call.catch((error) => error)))).toEqual([tooLarge, tooLarge, 1]);
  });

  test('the setting timeout closes idle clients, but not those of the program', async () => {
    const server = await start({ timeout: 10 });
    const { db } = server;
    const results = await db.async.watch('k', async (multi) => {
      await (await RespClient.connect(server.port)).call('CLIENT', 'SETNAME', 'outsider');
      await server.clock.advance(60_000);
      await waitUntil('the client is closed', () => !String(db.call('CLIENT', 'LIST')).includes('outsider'));
      return multi.incr('k').exec();
    });
    expect(results).toEqual([1]);
  });
});

describe('transactions', () => {
  test('a watch that was refused aborts no later transaction', async () => {
    const server = await start({ port: false });
    const { db } = server;
    await server.clock.freeze();
    await db.async.call('CLIENT', 'PAUSE', 1000, 'ALL');
    expect(() => db.watch('k', (multi) => multi.exec())).toThrow(withCode('SKEIN_MUST_WAIT'));
    await server.clock.advance(2000);
    await db.async.call('PING');
    expect(db.multi().incr('k').exec()).toEqual([1]);
  });

  test('watch and subscribe take any iterable, as their types say', async () => {
    const { db } = await start({ port: false });
    expect(db.watch(new Set(['a', 'b']), (multi) => db.incr('b') && multi.incr('a').exec())).toBe(null);
    expect(db.watch(Buffer.from('ab'), (multi) => db.incr('ab') && multi.incr('a').exec())).toBe(null);
    await db.async.subscribe(new Set(['a', 'b']));
    expect(db.publish('b', 'hello')).toBe(1);
  });

  test('exec throws a runtime error with all results attached, and runs nothing if a command is rejected', async () => {
    const { db } = await start({ port: false });
    const failing = db.multi().set('k', 'v').lpush('k', 'x').get('k');
    expect(() => failing.exec()).toThrow(
      expect.objectContaining({ code: 'WRONGTYPE', results: ['OK', expect.any(Error), 'v'] }),
    );
    expect(() => failing.exec()).toThrow(withCode('SKEIN_INVALID_STATE'));
    expect(() => db.multi().del('k').call('NOSUCH').exec()).toThrow(withCode('EXECABORT'));
    expect(db.get('k')).toBe('v');
  });

  test('watch aborts exec if the key changes, and its transaction is invalid after the callback returns', async () => {
    const { db } = await start({ port: false });
    expect(db.watch('k', (multi) => db.set('k', 1) && multi.incr('k').exec())).toBe(null);
    expect(db.watch(['k'], (multi) => multi.incr('k').exec())).toEqual([2]);
    expect(() => db.watch('k', () => db.multi().incr('k').exec())).toThrow(withCode('SKEIN_INVALID_STATE'));
    const late = db.watch('k', (multi) => multi.incr('k'));
    expect(() => late.exec()).toThrow(withCode('SKEIN_INVALID_STATE'));
    expect(await db.async.watch('k', (multi) => db.incr('k') && multi.incr('k').exec())).toBe(null);
    expect(await db.async.watch('k', (multi) => multi.incr('k').exec())).toEqual([4]);
  });
});

describe('integration with the rest of the server', () => {
  test('blocked clients, WATCH, tracking, MONITOR, keyspace events and statistics see a call', async () => {
    const { db, port } = await start({ 'notify-keyspace-events': 'KA' });
    const [blocked, watcher, monitor] = await Promise.all([3, 3, 3].map(() => RespClient.connect(port, 3)));
    const events = (await db.async.psubscribe('__keyspace@0__:*'))[Symbol.asyncIterator]();
    const popped = blocked.call('BLPOP', 'list', 0);
    await watcher.pipeline([
      ['CLIENT', 'TRACKING', 'ON'],
      ['GET', 'k'],
      ['WATCH', 'k'],
    ]);
    await blockedClients(db, 1);
    await monitor.call('MONITOR');
    db.set('k', 'v');
    db.rpush('list', 'x');
    expect(await popped).toEqual(['list', 'x']);
    expect(String(await monitor.nextReply())).toMatch(/in-process.*"SET" "k" "v"/);
    expect((await watcher.pipeline([['MULTI'], ['EXEC']]))[1]).toBe(null);
    expect(watcher.pushes[0].items).toEqual(['invalidate', ['k']]);
    expect((await events.next()).value).toEqual({
      pattern: '__keyspace@0__:*',
      channel: '__keyspace@0__:k',
      message: 'set',
    });
    expect(db.call('INFO', 'commandstats')).toContain('cmdstat_rpush:calls=1,');
  });

  test('requirepass, ACL rules and CLIENT KILL do not affect calls through db', async () => {
    const { db, port } = await start({ requirepass: 'secret' });
    const client = await RespClient.connect(port);
    await db.async.set('k', 1);
    await client.pipeline([
      ['AUTH', 'secret'],
      ['ACL', 'SETUSER', 'default', '-@write'],
      ['CLIENT', 'KILL', 'TYPE', 'normal'],
    ]);
    expect([db.incr('k'), await db.async.incr('k'), db.eval("return redis.call('INCR', 'k')")]).toEqual([2, 3, 4]);
  });

  test('a replica gets the writes and refuses its own', async () => {
    const master = await start({ 'repl-diskless-sync-delay': 0 });
    const replica = await start({ replicaof: `127.0.0.1 ${master.port}`, dir: directory() });
    await waitUntil('the link', async () =>
      String(await replica.db.async.call('INFO')).includes('master_link_status:up'),
    );
    master.db.set('k', 'v');
    expect(await master.db.async.wait(1, 0)).toBe(1);
    expect(replica.db.get('k')).toBe('v');
    expect(() => replica.db.set('k', 'w')).toThrow(
      expect.objectContaining({ code: expect.stringMatching(/READONLY|MUST_WAIT/) }),
    );
  });

  test('a write is in the file when its call returns, and survives a restart', async () => {
    const dir = directory();
    const server = await start({ port: false, dir, appendonly: true });
    server.db.withDatabase(3).set('k', 'first');
    server.db.multi().set('a', 'second').exec();
    const entries = readdirSync(join(dir, 'appendonlydir'), { recursive: true, withFileTypes: true });
    const files = entries.filter((file) => file.isFile());
    expect(files.map((file) => readFileSync(join(file.parentPath, file.name), 'latin1')).join()).toMatch(
      /first.*second/s,
    );
    await server.close();
    expect(() => server.db.get('k')).toThrow(withCode('SKEIN_SERVER_CLOSED'));
    await expect(server.db.async.get('k')).rejects.toEqual(withCode('SKEIN_SERVER_CLOSED'));
    expect((await start({ port: false, dir, appendonly: true })).db.withDatabase(3).get('k')).toBe('first');
  });

  test('port: false opens no socket', async () => {
    const sockets = () => process.getActiveResourcesInfo().filter((name) => name === 'TCPServerWrap').length;
    await waitUntil('the end of earlier servers', () => sockets() === 0);
    const server = await start({ port: false });
    expect([sockets(), server.port]).toEqual([0, 0]);
    expect(() => server.url).toThrow(withCode('SKEIN_INVALID_STATE'));
  });
});

describe('without a turn of the event loop', () => {
  test('time passes, and keys expire without being read', async () => {
    const { db } = await start({ port: false });
    for (let i = 0; i < 1000; i++) db.set(`k${i}`, i, { px: 5 });
    const deadline = Date.now() + TIMEOUT_MS;
    while (info(db, 'expired_keys') < 1000 && Date.now() < deadline);
    expect(info(db, 'expired_keys')).toBe(1000);
  });

  test('keys are evicted while the journal is enabled, and a subscriber receives every keyspace event', async () => {
    const options = { port: false, dir: directory(), appendonly: true, 'notify-keyspace-events': 'E$' } as const;
    const { db } = await start({ ...options, maxmemory: '8mb', 'maxmemory-policy': 'allkeys-lru' });
    const events = await db.async.subscribe('__keyevent@0__:set');
    const value = 'v'.repeat(2000);
    for (let i = 0; i < 30_000; i++) db.set(`k${i}`, value);
    expect(info(db, 'evicted_keys')).toBeGreaterThan(20_000);
    let count = 0;
    for await (const { message } of events) if (message !== `k${count++}` || count === 30_000) break;
    expect(count).toBe(30_000);
  });

  test('a call waits for a latch that another thread holds', async () => {
    const server = await start({ port: false });
    const { words, index } = workerOf(server).access.latches[0] as unknown as { words: Int32Array; index: number };
    // The other thread releases the latch once this thread has registered as a waiter, which changes the latch word.
    const code = `const { words, index } = require('node:worker_threads').workerData;
      while (Atomics.load(words, index) === 30) Atomics.wait(words, index, 30, 1);
      Atomics.store(words, index, 0);`;
    server.db.set('k', 1);
    const holder = new Worker(code, { eval: true, workerData: { words, index } });
    holder.on('error', () => {});
    Atomics.store(words, index, 30);
    expect(server.db.incr('k')).toBe(2);
    await holder.terminate();
  });

  test('a synchronous RESTORE of a large payload, which is loaded in steps, completes', async () => {
    const { db } = await start({ port: false });
    db.sadd(
      's',
      Array.from({ length: 100_000 }, (_, i) => `member${i}`),
    );
    db.restore('copy', 0, db.buffers.dump('s')!);
    expect(db.scard('copy')).toBe(100_000);
  });

  test('a command that runs in steps is not aborted by the wait timeout of synchronous calls', async () => {
    const server = await start({ port: false });
    const { db } = server;
    for (let i = 0; i < 1000; i++) db.hset(`item:${i}`, 'n', i);
    // Use the async API first: a synchronous call can load the search module only in the built package. The guide's
    // example covers that case.
    await db.async.ftCreate('items', [['n', 'NUMERIC']], { prefix: 'item:' });
    const time = workerOf(server).host.clock as SharedClock;
    let nowMs = server.clock.now();
    time.beforeReading = () => time.write((nowMs += 1000), true, true);
    expect([db.ftDropindex('items', { dd: true }), db.dbsize()]).toEqual(['OK', 0]);
    time.beforeReading = null;
  });
});

describe('calls that have to wait', () => {
  test('appendfsync always: synchronous writes and reads return only when their data is durable', async () => {
    // With a journal, createServer would return a handle that gives no access to the worker.
    const server = await startInThisThread({ port: false, dir: directory(), appendonly: true, appendfsync: 'always' });
    servers.push(server);
    const { db } = server;
    const [journal] = workerOf(server).durability.journals;
    const writes = [
      () => db.set('w', 1),
      () => db.eval("return redis.call('INCR', 'w')"),
      () => db.multi().incr('w').exec(),
      () => db.transaction((tx) => tx.incr('w')),
    ];
    for (const write of writes) {
      const before = journal.head();
      write();
      expect([journal.head() > before, journal.durable()], String(write)).toEqual([true, journal.head()]);
    }
    expect(await db.async.incr('k')).toBe(1);
    const second = db.async.incr('k');
    expect(db.get('k')).toBe('2');
    expect(journal.durable()).toBe(journal.head());
    await second;
  });

  test('a durability rule syncs only the writes of its keys', async () => {
    const rules = { appendfsync: 'no', 'durability-rule': 'order:* always' } as const;
    const server = await startInThisThread({ port: false, dir: directory(), ...rules });
    servers.push(server);
    const [journal] = workerOf(server).durability.journals;
    server.db.set('order:1', 1);
    expect(journal.durable()).toBe(journal.head());
    // With a rule, the journal thread syncs once a second. Retry until no such sync falls between the write and the
    // check.
    const isUnsynced = (): boolean => server.db.incr('cache:1') > 0 && journal.durable() < journal.head();
    await waitUntil('a write that has not waited for a sync', isUnsynced);
  });

  test('during a pause, synchronous writes throw and never run, and promises, flush and restore wait', async () => {
    const server = await start({ port: false });
    const { db } = server;
    db.set('k', 'kept');
    const snapshot = await server.snapshot();
    await db.async.call('CLIENT', 'PAUSE', 100_000, 'WRITE');
    expect(() => db.set('refused', 1)).toThrow(withCode('SKEIN_MUST_WAIT'));
    expect(() => db.multi().set('refused', 1).exec()).toThrow(withCode('SKEIN_MUST_WAIT'));
    const later = db.async.withDatabase(1).set('later', 1);
    // The read must not overtake the paused write.
    expect(() => db.withDatabase(1).get('later')).toThrow(withCode('SKEIN_MUST_WAIT'));
    server.connect().end('CLIENT UNPAUSE\r\n');
    expect([await later, db.exists('refused')]).toEqual(['OK', 0]);
    for (const change of [() => server.flush(), () => server.restore(snapshot)]) {
      db.set('k', 'paused');
      await db.async.call('CLIENT', 'PAUSE', 100_000, 'WRITE');
      const done = change();
      expect(await db.async.get('k')).toBe('paused');
      await db.async.call('CLIENT', 'UNPAUSE');
      await done;
      expect(db.get('k')).not.toBe('paused');
    }
  });

  test('a blocking command throws if synchronous; otherwise it delays no other call and can be aborted', async () => {
    const { db } = await start({ port: false });
    expect(() => db.call('BLPOP', 'list', 0)).toThrow(withCode('SKEIN_MUST_WAIT'));
    expect(() => db.xread('s', '$', { block: 0 })).toThrow(withCode('SKEIN_MUST_WAIT'));
    expect(() => db.call('SAVE')).toThrow(withCode('SKEIN_MUST_WAIT'));
    expect(db.xread('block', '0')).toBe(null);
    const controller = new AbortController();
    const aborted = db.async
      .withSignal(controller.signal)
      .blpop('list', 0)
      .catch((error) => error);
    const served = db.async.blpop('list', 0);
    await blockedClients(db, 2);
    controller.abort('enough');
    await db.async.rpush('list', 'x');
    expect([await aborted, await served]).toEqual(['enough', { key: 'list', element: 'x' }]);
  });

  test('a subscription ends when its loop exits, its signal aborts or the server closes', async () => {
    const server = await start({ port: false });
    const { db } = server;
    const controller = new AbortController();
    const left = await db.async.buffers.subscribe(['a', 'b']);
    const aborted = await db.async.withSignal(controller.signal).subscribe('b');
    const last = await db.async.subscribe('b');
    expect(db.publish('b', 'hello')).toBe(3);
    for await (const { message } of left) if (message.equals(Buffer.from('hello'))) break;
    controller.abort('enough');
    await expect(Array.fromAsync(aborted)).rejects.toBe('enough');
    expect(db.pubsubNumsub('b')).toEqual({ b: 1 });
    await server.close();
    await expect(Array.fromAsync(last)).rejects.toEqual(withCode('SKEIN_SERVER_CLOSED'));
  });

  test('the log callback can call the database, even for a line that a slow script logs', async () => {
    const seen: unknown[] = [];
    let db: Db | undefined;
    const log = (): void => void seen.push(db?.incr('lines'));
    db = (await start({ port: false, log, 'busy-reply-threshold': 1 })).db;
    db.eval("redis.log(redis.LOG_WARNING, 'x') for i = 1, 3e6 do end");
    await waitUntil('a line', () => seen.includes(1));
  });
});
