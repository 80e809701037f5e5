/**
 * Tests the `db` of an attached thread: every call style, the behaviour in each server state, the thread limit, and
 * server shutdown.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { Worker } from 'node:worker_threads';
import { afterAll, afterEach, expect, onTestFinished, test } from 'vitest';
import { MAX_READERS } from '../../../native-free-shm/sync/reader-flags.ts';
import { attach } from '../../../src/embedded/attach/attach.ts';
import { CONTROL, type Share } from '../../../src/embedded/attach/link-memory.ts';
import { createServer, type EmbeddedServer, startInThisThread } from '../../../src/embedded/embedded-server.ts';
import type { ServerOptions } from '../../../src/embedded/program-api.ts';
import { RespClient } from '../../support/resp-client.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { endThreads, removeThreadFile, sharedWords, TestThread } from './test-thread.ts';

afterEach(endThreads);
afterAll(removeThreadFile);

async function start(options: ServerOptions = {}): Promise<{ server: EmbeddedServer; thread: TestThread }> {
  const server = await startInThisThread(options);
  onTestFinished(() => server.close());
  return { server, thread: new TestThread(server.share()) };
}

test('an attached thread can make sync, async, Pub/Sub and watch calls without the password', async () => {
  const { server, thread } = await start({ requirepass: 'secret' });
  const results = await thread.run(async (db) => {
    const long = 'é'.repeat(3_000_000);
    const popped = db.async.blpop('jobs', 0);
    const messages = await db.async.subscribe('news');
    db.withDatabase(3).set('long', long);
    db.rpush('jobs', 'job');
    db.publish('news', 'hello');
    const { value: message } = await messages[Symbol.asyncIterator]().next();
    messages.close();
    const refused = db.watch('n', (transaction) => (db.incr('n') > 0 ? transaction.incr('n').exec() : 0));
    const isSame = [db.withDatabase(3).get('long') === long, (await db.async.withDatabase(3).get('long')) === long];
    return [await popped, message, refused, db.call('EVAL', 'return redis.call("GET", "n")', 0), isSame];
  });
  expect(results).toEqual([
    { key: 'jobs', element: 'job' },
    { channel: 'news', message: 'hello' },
    null,
    '1',
    [true, true],
  ]);
  await expect(thread.run((db) => db.lrange('n', 0, -1))).rejects.toMatchObject({ code: 'WRONGTYPE' });
  await expect(thread.run((db) => db.call('BLPOP', 'jobs', 0))).rejects.toMatchObject({ code: 'SKEIN_MUST_WAIT' });
  await expect(thread.run((db) => db.withDatabase(99).get('n'))).rejects.toThrow('DB index is out of range');
  expect(server.db.call('CLIENT', 'LIST')).toContain(`name=thread-${thread.worker.threadId} `);
});

test("an attached thread can read while the server's thread is blocked, and uses the server's clock", async () => {
  const { server, thread } = await start();
  await server.clock.freeze(4e12);
  server.db.set('key', 'value', { ex: 60 });
  await server.clock.advance(20_000);
  expect(await thread.run((db) => db.ttl('key'))).toBe(40);
  const words = sharedWords(1);
  const read = thread.run((db, words) => {
    Atomics.store(words, 0, db.strlen('key'));
    Atomics.notify(words, 0);
  }, words);
  Atomics.wait(words, 0, 0, 60_000);
  expect(words[0]).toBe(5);
  await read;
  await server.clock.advance(40_000);
  expect(await thread.run((db) => db.get('key'))).toBe(null);
});

test('a synchronous call works with appendfsync always, and waits for the end of CLIENT PAUSE', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'skein-attached-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const { server, thread } = await start({ dir, appendonly: true, appendfsync: 'always' });
  expect(await thread.run((db) => [db.set('key', 'value'), db.get('key')])).toEqual(['OK', 'value']);
  await server.clock.freeze();
  await server.db.async.call('CLIENT', 'PAUSE', 600_000, 'ALL');
  const read = thread.run((db) => [db.get('key'), db.call('TIME')]);
  const pausedMs = server.clock.now();
  await server.clock.advance(600_001);
  const [value, time] = await read;
  expect(value).toBe('value');
  expect(Number((time as string[])[0]) * 1000).toBeGreaterThan(pausedMs + 590_000);
});

test.each(['disabled', 'swapdb'] as const)(
  'during full syncs with repl-diskless-load %s, a thread never reads a mix of two data sets',
  async (load) => {
    const dir = mkdtempSync(join(tmpdir(), 'skein-attached-'));
    onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
    const keys = Array.from({ length: 5000 }, (_, i) => `key ${i}`);
    const masters = await Promise.all(['a', 'b'].map(() => createServer({ 'repl-diskless-sync-delay': 0 })));
    for (const [i, master] of masters.entries()) {
      onTestFinished(() => master.close());
      master.db.call(['MSET', ...keys.flatMap((key) => [key, `${i}`])]);
    }
    const { server, thread } = await start({ dir, appendonly: false, shards: 2, 'repl-diskless-load': load });
    const words = sharedWords(2);
    const sample = keys.filter((_, i) => i % 250 === 0);
    const reading = thread.run(
      (db, words, sample) => {
        while (Atomics.wait(words, 0, 0, 0.05) === 'timed-out') {
          try {
            const values = new Set(db.mget(sample));
            if (values.size !== 1) throw new Error(`a mixed data set: ${[...values]}`);
            words[1] = Number([...values][0] ?? -1) + 1;
          } catch (error) {
            if ((error as { code?: string }).code !== 'LOADING') throw error;
          }
        }
      },
      words,
      sample,
    );
    for (const i of [0, 1, 0]) {
      await server.db.async.call('REPLICAOF', '127.0.0.1', masters[i].port);
      await Promise.race([reading, waitUntil('the thread reads the new data', () => words[1] === i + 1)]);
    }
    words[0] = 1;
    await reading;
    await expect(thread.run((db) => db.set('key', 1))).rejects.toMatchObject({ code: 'READONLY' });
  },
);

test('async calls that arrive together run in order as one batch', async () => {
  const { server, thread } = await start();
  const reads = (): number => Number(/total_reads_processed:(\d+)/.exec(String(server.db.call('INFO')))![1]);
  await thread.run((db) => db.async.del('n'));
  const [words, before] = [sharedWords(1), reads()];
  const counts = thread.run((db, words) => {
    const calls = Array.from({ length: 100 }, () => db.async.incr('n'));
    Atomics.store(words, 0, 1);
    Atomics.notify(words, 0);
    return Promise.all(calls);
  }, words);
  Atomics.wait(words, 0, 0, 60_000);
  expect(await counts).toEqual(Array.from({ length: 100 }, (_, i) => i + 1));
  expect(reads()).toBe(before + 1);
});

test('a killed connection is replaced, and a transaction whose WATCH was lost with it fails', async () => {
  const { server, thread } = await start();
  const words = sharedWords(1);
  const watched = thread.run(
    (db, words) =>
      db.watch('key', (transaction) => {
        words[0] = 1;
        Atomics.wait(words, 0, 1);
        return transaction.set('key', 'unguarded').exec();
      }),
    words,
  );
  await waitUntil('the thread watches', () => words[0] === 1);
  const [, id] = /id=(\d+) .* name=thread-/.exec(String(server.db.call('CLIENT', 'LIST')))!;
  await server.db.async.call('CLIENT', 'KILL', 'ID', id);
  await waitUntil('it is closed', () => !String(server.db.call('CLIENT', 'LIST')).includes('name=thread-'));
  Atomics.store(words, 0, 2);
  Atomics.notify(words, 0);
  await expect(watched).rejects.toMatchObject({ code: 'SKEIN_CONNECTION_CLOSED' });
  expect(await thread.run((db) => [db.get('key'), db.incr('n')])).toEqual([null, 1]);
});

test('the number of attached threads is limited, and the slot of a dead thread is reused', async () => {
  const { server, thread } = await start();
  await thread.run((db) => db.incr('n'));
  // The watcher thread counts every MessagePort that it receives as an attached thread, so the test can fill the reader
  // slots without starting 255 real threads.
  const watcher = new Int32Array((server.share() as Share).control)[CONTROL.watcher];
  const { postMessageToThread } = process.getBuiltinModule('node:worker_threads');
  const channels = Array.from({ length: MAX_READERS - 1 }, () => new MessageChannel());
  for (const { port2 } of channels) await postMessageToThread(watcher, port2, [port2 as never]);
  await waitUntil('all slots are in use', () => server.attachedThreads.count === MAX_READERS);
  const late = new TestThread(server.share());
  await expect(late.run((db) => db.incr('n'))).rejects.toMatchObject({ code: 'SKEIN_TOO_MANY_THREADS' });
  await thread.worker.terminate();
  await waitUntil('a slot is free', () => server.attachedThreads.count < MAX_READERS);
  expect(await late.run((db) => db.incr('n'))).toBe(2);
  for (const { port1 } of channels) port1.close();
});

test("attach() rejects an invalid argument, another version, and a call on the server's thread", async () => {
  const { server } = await start();
  expect(() => attach(undefined as never)).toThrow('needs the result of server.share()');
  expect(() => attach({ ...server.share(), skein: '0.0.1' })).toThrow('The server is Skein 0.0.1');
  expect(() => attach(server.share())).toThrow('use server.db');
});

test.each([false, true])(
  'closing the server fails pending and later calls with SKEIN_SERVER_CLOSED, with ownThread: %s',
  async (ownThread) => {
    const server = await createServer({ ownThread });
    const shared = server.share();
    const [blocked, awaiting] = [new TestThread(shared), new TestThread(shared)];
    const popped = awaiting.run((db) => db.async.blpop('never', 0));
    await waitUntil('a thread waits', () => String(server.db.call('CLIENT', 'LIST')).includes('cmd=blpop'));
    await server.db.async.call('CLIENT', 'PAUSE', 600_000, 'WRITE');
    const written = blocked.run((db) => db.set('key', 1));
    await waitUntil('both wait', () => String(server.db.call('CLIENT', 'LIST')).split('name=thread-').length === 3);
    await server.close();
    const closed = { code: 'SKEIN_SERVER_CLOSED' };
    for (const call of [popped, written, blocked.run((db) => db.get('key'))])
      await expect(call).rejects.toMatchObject(closed);
    for (const call of [() => server.db.get('key'), () => server.share(), () => attach(shared)])
      expect(call).toThrow(expect.objectContaining(closed));
  },
);

test('a synchronous call fails if the thread of the server is terminated', async () => {
  const server = await createServer({ ownThread: true });
  const client = await RespClient.connect(server.port);
  await client.must('CLIENT', 'PAUSE', 600_000, 'WRITE');
  client.close();
  void (server as unknown as { thread: Worker }).thread.terminate();
  expect(() => server.db.set('key', 1)).toThrow(expect.objectContaining({ code: 'SKEIN_SERVER_CLOSED' }));
  await expect(server.closed).rejects.toThrow();
});

test('the memory of a closed server is collected although its db and share() result are referenced', async () => {
  setFlagsFromString('--expose-gc');
  const gc = runInNewContext('gc');
  const server = await createServer({ ownThread: true });
  const [shared, { db }] = [server.share(), server];
  const { runner } = (server as unknown as { attached: { runner: never } }).attached;
  const pages = new WeakRef(runner['attachment']['admission']['shared']['shards'][0]['arena']['pool']['segments'][0]);
  db.set('key', 'value');
  await Promise.all([db.get('key'), db.async.get('key')]);
  await server.close();
  await waitUntil(
    'the memory is collected',
    () => {
      gc();
      return pages.deref() === undefined;
    },
    undefined,
    50,
  );
  expect([typeof shared.skein, typeof db.get]).toEqual(['string', 'function']);
});
