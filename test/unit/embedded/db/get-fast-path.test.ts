/**
 * Checks that synchronous calls of `server.db` notify all observers, and that GET takes its fast path only when there
 * is no observer.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { Db } from '../../../../src/embedded/db/db-api.ts';
import { GetFastPath } from '../../../../src/embedded/db/get-fast-path.ts';
import { createServer, startInThisThread } from '../../../../src/embedded/embedded-server.ts';
import type { ServerOptions } from '../../../../src/embedded/program-api.ts';
import { Args } from '../../../../src/resp/args.ts';
import { RespClient } from '../../../support/resp-client.ts';
import { waitUntil } from '../../../support/wait-until.ts';

/**
 * A sample of the calls is timed, and a timed GET runs the regular handler. With this many calls, most are not timed.
 */
const CALLS = 100;
const KEYS = Array.from({ length: CALLS }, (_, i) => `key${i}`);

/** Starts a server and warms up RPUSH, because the first calls of a command are always timed. */
async function start(options: ServerOptions = {}) {
  const server = await startInThisThread(options);
  onTestFinished(() => server.close());
  const { db } = server;
  for (let i = 0; i < CALLS; i++) db.rpush('warm', i);
  db.del('warm');
  const pushAll = (): unknown[] =>
    KEYS.map((key) => {
      try {
        return db.rpush(key, 'x');
      } catch (error) {
        return (error as { code: string }).code;
      }
    });
  return { server, db, pushAll };
}

const all = (value: unknown): unknown[] => KEYS.map(() => value);

test('synchronous calls and their errors are counted in INFO', async () => {
  const { db, pushAll } = await start();
  db.mset(KEYS.slice(0, 10).map((key) => [key, 'text'] as const));
  db.call('CONFIG', 'RESETSTAT');
  pushAll();
  const info = db.call('INFO', 'all');
  expect(info).toMatch(/cmdstat_rpush:calls=100,.*failed_calls=10/);
  expect(info).toContain('errorstat_WRONGTYPE:count=10');
  expect(info).toMatch(/total_commands_processed:10[12]\r/);
});

/** Calls GET until it takes the fast path, and then returns the results of `CALLS` further calls. */
async function getOften(db: Db, key: string): Promise<unknown[]> {
  const quiet = vi.spyOn(GetFastPath.prototype, 'get');
  await waitUntil('GET goes the short way', () => {
    for (let i = 0; i < CALLS; i++) db.get('warm');
    return quiet.mock.results.at(-1)?.value === null;
  });
  quiet.mockRestore();
  return KEYS.map(() => db.get(key));
}

test('the GET fast path returns the stored value, null for a missing key, and WRONGTYPE for a list', async () => {
  const { db } = await start();
  for (const value of ['', '12', 'text', 'größer 😀', 'x'.repeat(16_384), 'x'.repeat(100_000)]) {
    db.set('key', value);
    expect(await getOften(db, 'key')).toEqual(all(value));
  }
  db.set('key', Buffer.from([97, 255]));
  expect(await getOften(db, 'key')).toEqual(all('a\ufffd'));
  expect(db.buffers.get('key')).toEqual(Buffer.from([97, 255]));
  expect(await getOften(db.withDatabase(1), 'key')).toEqual(all(null));
  db.rpush('list', 'x');
  for (const _ of KEYS) expect(() => db.get('list')).toThrow('WRONGTYPE');
});

test('the GET fast path updates the stats and the idle time, and returns no expired value', async () => {
  const { server, db } = await start({ 'enable-debug-command': 'yes' });
  await server.clock.freeze();
  await db.async.call('DEBUG', 'SET-ACTIVE-EXPIRE', 0);
  for (const key of KEYS) db.set(key, 'text', { px: 60_000 });
  await server.clock.advance(59_999);
  await getOften(db, 'none');
  const count = (name: string) => Number(new RegExp(`${name}(\\d+)`).exec(String(db.call('INFO', 'all')))![1]);
  const counts = () => ['keyspace_hits:', 'keyspace_misses:', 'cmdstat_get:calls='].map(count);
  const before = counts();
  expect(KEYS.map((key) => [db.get(key), db.get('none')])).toEqual(all(['text', null]));
  expect(counts().map((after, i) => after - before[i])).toEqual([CALLS, CALLS, 2 * CALLS]);
  expect(KEYS.map((key) => db.call('OBJECT', 'IDLETIME', key))).toEqual(all(0));
  await server.clock.advance(2);
  expect([KEYS.map((key) => db.get(key)), db.dbsize()]).toEqual([all(null), 0]);
});

test('a slow call is in the slow log', async () => {
  const { db } = await start({ 'slowlog-log-slower-than': 0 });
  db.get('key');
  db.hgetall('key');
  const entries = db.call('SLOWLOG', 'GET', 2) as unknown[][];
  expect(entries.map((entry) => String(entry[3]))).toEqual(['HGETALL,key', 'GET,key']);
});

test('the deletion of a key that a read finds expired is propagated to a replica', async () => {
  const { server, db } = await start({ 'repl-diskless-sync-delay': 0, 'enable-debug-command': 'yes' });
  await using replica = await createServer({ replicaof: server.url, port: false });
  await db.async.call('DEBUG', 'SET-ACTIVE-EXPIRE', 0);
  db.set('key', 'text', { px: 600_000 });
  await waitUntil('the replica has the key', () => replica.db.dbsize() === 1);
  await server.clock.advance(600_001);
  const publish = vi.spyOn(server['running'].dispatcher, 'notifyThreads');
  expect([db.strlen('key'), publish.mock.calls.length > 0]).toEqual([0, true]);
  await waitUntil('the replica has lost the key', () => replica.db.dbsize() === 0);
});

test('HGETALL returns the right field names when they differ in one byte or are not ASCII', async () => {
  const { db } = await start();
  const fields = { '': '0', abc: '1', axc: '2', é: '3', a: '4', ['n'.repeat(40)]: '5' };
  db.hset('hash', fields);
  for (let byte = 128; byte < 256; byte++) db.call('HSET', 'bytes', Buffer.from([byte]), 'x');
  for (let i = 0; i < 2; i++) expect([db.hgetall('hash'), db.hgetall('bytes')]).toEqual([fields, { '\ufffd': 'x' }]);
});

test('after a slow quantum the server times every call, and stops doing so within ten seconds', async () => {
  const { server, db } = await start();
  const { timing } = server['running'];
  timing.openSegment(0, server['embeddedHost'].clock.uptimeMs() - 1000);
  timing.closeSegment(2, -1, new Args(), { addr: '', name: '' });
  expect(timing['timesAll']).toBe(true);
  await server.clock.advance(10_000);
  db.get('key');
  expect(timing['timesAll']).toBe(false);
});

test('MONITOR and keyspace event subscribers see every synchronous write', async () => {
  const { server, db, pushAll } = await start();
  const monitor = await RespClient.connect(server.port);
  await monitor.call('MONITOR');
  pushAll();
  for (const key of KEYS) expect(String(await monitor.nextReply())).toContain(`"${key}"`);
  monitor.close();
  await waitUntil('it has left', () => !server['running'].pushes.log.anyMonitor);
  await db.async.call('CONFIG', 'SET', 'notify-keyspace-events', 'El');
  const events = (await db.async.subscribe('__keyevent@0__:rpush'))[Symbol.asyncIterator]();
  pushAll();
  for (const key of KEYS) expect((await events.next()).value.message).toBe(key);
});

test('each synchronous write serves a blocked client and invalidates WATCH', async () => {
  const { db } = await start();
  for (const key of KEYS.slice(0, 20)) {
    const popped = db.async.blpop(key, 0);
    await waitUntil('it waits', () => String(db.call('INFO', 'clients')).includes('blocked_clients:1'));
    db.rpush(key, 'x');
    expect(await popped).toEqual({ key, element: 'x' });
    expect(db.watch(key, (multi) => db.rpush(key, 'x') && multi.del(key).exec())).toBe(null);
  }
});

test('every synchronous write is rejected during CLIENT PAUSE WRITE and above maxmemory', async () => {
  const { db, pushAll } = await start();
  await db.async.call('CLIENT', 'PAUSE', 600_000, 'WRITE');
  expect(pushAll()).toEqual(all('SKEIN_MUST_WAIT'));
  await db.async.call('CLIENT', 'UNPAUSE');
  db.set('long', 'x'.repeat(3_000_000));
  await db.async.call('CONFIG', 'SET', 'maxmemory', '2mb');
  expect(pushAll()).toEqual(all('OOM'));
  await db.async.call('CONFIG', 'SET', 'maxmemory-policy', 'allkeys-lru');
  expect([pushAll(), db.exists('long')]).toEqual([all(1), 0]);
});

test('CONFIG SET takes effect for the next synchronous call', async () => {
  const { server, db } = await start();
  // Freeze the clock, because calls also check for changed settings whenever the time has advanced.
  await server.clock.freeze();
  for (let round = 0; round < 20; round++) {
    db.set('long', 'x'.repeat(3_000_000));
    await db.async.call('CONFIG', 'SET', 'maxmemory', '2mb', 'maxmemory-policy', 'noeviction');
    expect(() => db.rpush('list', 'x')).toThrow('OOM');
    await db.async.call('CONFIG', 'SET', 'maxmemory-policy', 'allkeys-lru');
    db.rpush('list', 'x');
    await db.async.call('CONFIG', 'SET', 'maxmemory', 0);
  }
});

test('a replica that connects after startup receives the synchronous writes', async () => {
  const { server, db, pushAll } = await start({ 'repl-diskless-sync-delay': 0 });
  await using replica = await createServer({ replicaof: server.url, port: false });
  pushAll();
  await waitUntil('the replica has all', () => replica.db.dbsize() === db.dbsize());
});

test('after appendonly is enabled at runtime, each write is in the journal file when its call returns', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'skein-quiet-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const { db } = await start({ dir, appendonly: false });
  await db.async.call('CONFIG', 'SET', 'appendonly', 'yes');
  const isReady = /aof_enabled:1\r\naof_rewrite_in_progress:0\r\naof_rewrite_scheduled:0/;
  await waitUntil('the journal is on', () => isReady.test(String(db.call('INFO', 'persistence'))));
  // Read only the files in the AOF directory: the lock files next to it cannot be read on Windows.
  const entries = readdirSync(join(dir, 'appendonlydir'), { recursive: true, withFileTypes: true });
  const files = entries.filter((file) => file.isFile());
  for (const key of KEYS.slice(0, 20)) {
    db.rpush(key, 'x');
    expect(files.map((file) => readFileSync(join(file.parentPath, file.name), 'latin1')).join()).toContain(`${key}\r`);
  }
});

test('with a journal, GET returns a pending write only after it is written, or synced under always', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'skein-quiet-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  for (const appendfsync of ['everysec', 'always'] as const) {
    await using server = await startInThisThread({ port: false, dir, appendfsync });
    const { db } = server;
    const [journal] = server['worker']!.durability.journals;
    await getOften(db, 'none');
    for (const key of KEYS.slice(0, 20)) {
      // The write executes immediately, but reaches the AOF only at the end of the event loop turn.
      const set = db.async.set(key, appendfsync);
      const stored = () => (appendfsync === 'always' ? journal.durable() : journal.written()) === journal.head();
      expect([stored(), db.get(key), stored()]).toEqual([false, appendfsync, true]);
      await set;
    }
  }
});

test('a renamed command stays unknown, however often it runs under its new name', async () => {
  await using server = await createServer({ port: false, 'rename-command': ['GET FETCH'] });
  for (let i = 0; i < 20 * CALLS; i++) server.db.call('FETCH', 'key');
  for (const key of KEYS) expect(() => server.db.get(key)).toThrow('unknown command');
});
