/** Contract tests for `db`. The same tests run in every role (see ROLES), because all roles must behave alike. */
import net from 'node:net';
import { Redis } from 'ioredis';
import { describe, expect, onTestFinished, test } from 'vitest';
import { CONTROL, type Share } from '../../../src/embedded/attach/link-memory.ts';
import type { Db, Transaction } from '../../../src/embedded/db/db-api.ts';
import type { ServerOptions, SkeinServer } from '../../../src/embedded/program-api.ts';
import { nextIteration, pause, sleep } from '../../../src/env/pauses.ts';
import { expectAbortsToLoseNothing, POPS } from '../../support/aborted-pops.ts';
import { builtLibrary } from '../../support/built-library.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { Opener } from './opener.ts';
import { newDirectory } from './surroundings.ts';

const { attach, createServer } = await builtLibrary();
const withCode = (code: string) => expect.objectContaining({ code });
const INVALID_STATE = withCode('SKEIN_INVALID_STATE');
const INVALID_ARGUMENT = withCode('SKEIN_INVALID_ARGUMENT');
const ABORTED = withCode('SKEIN_TRANSACTION_ABORTED');
/** A long timeout, so that a transaction is not aborted on a loaded test machine. */
const PATIENT = { timeout: 120_000 };

interface Opened {
  server: SkeinServer;
  db: Db;
}

async function open(options: ServerOptions): Promise<Opened> {
  const server = await createServer({ ownerTimeout: 120_000, ...options });
  onTestFinished(() => server.close());
  return { server, db: server.db };
}

const ROLES: Record<string, (options: ServerOptions) => Promise<Opened>> = {
  'the owner': open,
  ownThread: (options) => open({ ...options, ownThread: true }),
  async 'an attached thread'(options) {
    const { server } = await open({ ...options, ownThread: true });
    const shared = server.share() as Share;
    // The watcher thread, which admits attached threads, can start only while the main thread's event loop is running.
    await waitUntil('the watcher runs', () => Atomics.load(new Int32Array(shared.control), CONTROL.watcher) !== 0);
    await nextIteration();
    return { server, db: attach(shared) };
  },
  async 'a joined process'(options) {
    await Opener.open(options);
    return open(options);
  },
  async 'a process that took over'(options) {
    const owner = await Opener.open(options);
    const opened = await open(options);
    opened.db.transaction((tx) => tx.del('nothing'), PATIENT);
    await owner.kill();
    // Wait for the takeover with a read. Unlike CLIENT LIST, a read is retried if it was sent to the dead owner.
    opened.db.dbsize();
    const clients = (): string => String(opened.db.call('CLIENT', 'LIST'));
    await waitUntil('synchronous calls to use the own server', () => clients().includes('name=program'));
    return opened;
  },
};

describe.each(Object.keys(ROLES))('%s', (role) => {
  async function start(options: ServerOptions = {}) {
    const dir = newDirectory();
    const { server, db } = await ROLES[role]({ dir, shards: 2, ...options });
    const transact = <T>(body: (tx: Transaction) => T): T => db.transaction(body as () => never, PATIENT);
    const connect = (): Redis => {
      const client = new Redis(server.url).on('error', () => {});
      onTestFinished(() => client.disconnect());
      return client;
    };
    return { dir, server, db, transact, connect };
  }

  test('every call in a transaction returns its real result, and sees the earlier writes', async () => {
    const { db, transact } = await start();
    expect(transact((tx) => tx.getdel('token'))).toBe(null);
    const pay = (): unknown => transact((tx) => tx.sadd('paid', 7) && tx.incrby('credit', 5));
    expect([pay(), pay(), db.get('credit')]).toEqual([5, 0, '5']);
    const large = Buffer.alloc(1_000_000, 'x\r\n');
    const results = transact((tx) => {
      tx.hset(`order:${tx.incr('id')}`, { item: 'tea' });
      // Calls on `db` inside the callback are also part of the transaction.
      db.withDatabase(3).set('large', large);
      expect(() => tx.lpush('id', 'x')).toThrow(withCode('WRONGTYPE'));
      expect(() => tx.withDatabase(16).get('id')).toThrow('out of range');
      const script = tx.eval("return redis.call('INCR', KEYS[1])", ['id']);
      return [
        tx.hgetall('order:1'),
        tx.keys('order:*'),
        script,
        tx.withDatabase(3).buffers.get('large')!.equals(large),
      ];
    });
    expect(results).toEqual([{ item: 'tea' }, ['order:1'], 2, true]);
    expect([db.get('id'), db.withDatabase(3).strlen('large')]).toEqual(['2', large.length]);
  });

  test('a throw rolls back data, journal, events, messages, blocked clients and indexes', async () => {
    const { dir, server, db, transact, connect } = await start({ 'notify-keyspace-events': 'EA' });
    db.ftCreate('items', [['name', 'TEXT']], { prefix: 'item:' });
    db.mset({ a: 10, text: 'x' });
    const messages = (await db.async.psubscribe('*'))[Symbol.asyncIterator]();
    const popped = connect().blpop('jobs', 0);
    await waitUntil('BLPOP', () => String(db.call('INFO', 'clients')).includes('blocked_clients:1'));
    const failing = (tx: Transaction): void => {
      tx.decrby('a', 3);
      tx.hset('item:1', { name: 'tea' });
      tx.rpush('jobs', 'rolled back');
      expect([tx.publish('news', 'rolled back'), tx.ftSearch('items', 'tea').total]).toEqual([1, 1]);
      tx.incr('text');
    };
    expect(() => transact(failing)).toThrow('not an integer');
    const own = new Error('own');
    const flushing = (tx: Transaction): never => {
      tx.flushall();
      throw own;
    };
    expect(() => transact(flushing)).toThrow(expect.toSatisfy((error) => error === own));
    expect([db.get('a'), db.dbsize(), db.ftSearch('items', 'tea').total]).toEqual(['10', 2, 0]);
    transact((tx) => tx.publish('news', 'committed'));
    expect((await messages.next()).value).toMatchObject({ channel: 'news', message: 'committed' });
    transact((tx) => tx.rpush('jobs', 'committed'));
    expect(await popped).toEqual(['jobs', 'committed']);
    await db.async.call('SHUTDOWN').catch(() => {});
    await server.close();
    const restarted = await open({ dir });
    expect([restarted.db.get('a'), restarted.db.dbsize()]).toEqual(['10', 2]);
  });

  test('a transaction commits at its first run while another client keeps writing its key', async () => {
    const { db, transact, connect } = await start();
    const rival = connect();
    await rival.set('n', 0);
    let runs = 0;
    for (let round = 0; round < 20; round++) {
      const writes = Array.from({ length: 200 }, () => rival.incr('n'));
      await Promise.race(writes);
      transact((tx) => {
        runs++;
        tx.set('n', Number(tx.get('n')) + 1);
      });
      await Promise.all(writes);
    }
    expect([runs, db.get('n')]).toEqual([20, String(20 * 201)]);
  });

  test('a transaction that is too long or too large is rolled back, even if its function ignores that', async () => {
    const { db, transact } = await start({ 'client-query-buffer-limit': '1mb' });
    const endless = (tx: Transaction): void => {
      for (;;) tx.incr('n');
    };
    expect(() => db.transaction(endless, { timeout: 50 })).toThrow(/rolled back.*more than 50 ms/);
    const ignoring = (tx: Transaction): void => expect(() => endless(tx)).toThrow(ABORTED);
    expect(() => db.transaction(ignoring, { timeout: 50 })).toThrow(ABORTED);
    const large = (tx: Transaction): void => {
      for (let i = 0; i < 20; i++) tx.set(`key:${i}`, 'x'.repeat(100_000));
    };
    expect(() => transact(large)).toThrow(/rolled back.*client-query-buffer-limit/);
    expect([db.dbsize(), transact((tx) => tx.incr('n'))]).toEqual([0, 1]);
  });

  test('a transaction rejects async calls, MULTI, WATCH, admin commands and use of tx after its end', async () => {
    const { db, transact } = await start();
    for (const call of [() => db.multi().incr('a').exec(), () => db.watch('a', () => 0)])
      expect(() => transact<unknown>(call), String(call)).toThrow(INVALID_STATE);
    await expect(transact(() => [db.async.incr('a')])[0]).rejects.toEqual(INVALID_STATE);
    expect(() => db.watch('a', () => db.transaction(() => 0))).toThrow(INVALID_STATE);
    expect(() => transact((tx) => tx).incr('a')).toThrow(INVALID_STATE);
    // @ts-expect-error
    expect(() => db.transaction(async (tx) => tx.incr('a'))).toThrow(INVALID_ARGUMENT);
    // @ts-expect-error
    expect(() => db.transaction((tx) => Promise.resolve(tx.incr('a')))).toThrow(INVALID_ARGUMENT);
    // @ts-expect-error
    expect(() => db.transaction((tx) => tx.incr('a'), { timeOut: 5 })).toThrow(INVALID_ARGUMENT);
    // @ts-expect-error
    expect(() => transact((tx) => tx.scriptFlush())).toThrow('SCRIPT FLUSH is not allowed in a transaction');
    expect(() => transact((tx) => void tx.call('CONFIG', 'GET', 'hz'))).toThrow('CONFIG GET is not allowed in a');
    const swallowing = (): void =>
      expect(() => db.transaction((tx) => tx.incr('a') + tx.llen('a'))).toThrow('WRONGTYPE');
    expect(() => transact(swallowing)).toThrow(ABORTED);
    expect([db.exists('a'), transact((tx) => tx.incr('a') + db.transaction(() => db.incr('a')))]).toEqual([0, 3]);
  });

  test('a transaction with too little stack throws before it begins, and harms no later one', async () => {
    const { db, transact } = await start();
    transact((tx) => tx.set('n', 0));
    const atStackEnd = (): number => {
      try {
        return atStackEnd();
      } catch (error) {
        if (!(error instanceof RangeError)) throw error;
        return db.transaction((tx) => tx.incr('n'), PATIENT);
      }
    };
    expect([atStackEnd(), transact((tx) => tx.incr('n')), db.get('n')]).toEqual([1, 2, '2']);
  });

  test("calls keep the program's order", async () => {
    const { db, transact } = await start();
    const { signal } = new AbortController();
    const forms = [db.async, db.async.withDatabase(0).withSignal(signal), db.async.withDatabase(1)];
    const pending: Promise<unknown>[] = [];
    const value = 'x'.repeat(200);
    for (let i = 0; i < 3000; i++) pending.push(db.async.set(`filler:${i}`, value), db.async.get(`filler:${i}`));
    pending.push(db.async.set('k', 'first'));
    db.set('k', 'second');
    // Each entry of `forms` uses a separate connection. All scripts write to database 0, so one list records their
    // order.
    const append = "redis.call('SELECT', 0) return redis.call('RPUSH', 'log', ARGV[1])";
    for (let i = 0; i < 60; i++) {
      if (i % 10 === 9) transact((tx) => tx.rpush('log', i));
      else pending.push(forms[i % 3].eval(append, [], [i]));
    }
    pending.push(db.async.withDatabase(2).set('k', 'new'));
    expect(db.withDatabase(2).get('k')).toBe('new');
    await Promise.all(pending);
    expect([db.get('k'), db.lrange('log', 0, -1).map(Number)]).toEqual(['second', [...Array(60).keys()]]);
  });

  test("a subscription begins in the program's order", async () => {
    const { db } = await start();
    const other = db.async.withDatabase(1);
    const earlier = [db.async.incr('n'), other.publish('news', 'before')];
    const subscription = db.async.subscribe('news');
    expect(db.publish('news', 'after')).toBe(1);
    expect(await Promise.all(earlier)).toEqual([1, 0]);
    expect((await (await subscription)[Symbol.asyncIterator]().next()).value).toMatchObject({ message: 'after' });
  });

  test('synchronous writes work with appendfsync always', async () => {
    const { db, transact } = await start({ appendfsync: 'always' });
    const pending = db.async.incr('n');
    expect([db.incr('n'), db.multi().incr('n').exec(), transact((tx) => tx.incr('n'))]).toEqual([2, [3], 4]);
    expect(await pending).toBe(1);
  });

  test('internal keys are neither listed nor counted', async () => {
    const { db, transact } = await start({ databases: 1 });
    db.incr('n');
    await db.async.incr('n');
    transact((tx) => tx.incr('n'));
    expect([db.keys('*'), db.dbsize(), [...db.scanIterator()], db.randomkey()]).toEqual([['n'], 1, ['n'], 'n']);
    expect(db.call('INFO', 'keyspace')).toContain('keys=1,expires=0,');
  });

  test('queued calls with a signal reuse a connection, and a late abort harms no other call', async () => {
    const { db } = await start();
    const connections = (): number => Number(/total_connections_received:(\d+)/.exec(String(db.call('INFO')))![1]);
    const before = connections();
    const early = new AbortController();
    const pending = Array.from({ length: 50 }, () => db.async.withSignal(early.signal).incr('n'));
    const popped = db.async.blpop('jobs', 0);
    expect(db.get('n')).toBe('50');
    early.abort();
    db.rpush('jobs', 'job');
    expect(await Promise.all(pending)).toEqual(pending.map((_, i) => i + 1));
    expect(await popped).toEqual({ key: 'jobs', element: 'job' });
    expect(connections() - before).toBeLessThan(5);
  });

  test('an aborted pop loses no element', async () => {
    const db = (await start({ appendfsync: 'always' })).db.withDatabase(1);
    await expectAbortsToLoseNothing(db, db);
  });

  test('an abort cancels writes that wait for the end of a pause', async () => {
    const { db, connect } = await start();
    const admin = connect();
    db.rpush('jobs', 'job');
    for (const pop of POPS) {
      const controller = new AbortController();
      const view = db.async.withSignal(controller.signal);
      // Prepare the connection, so that the pause delays the pop itself.
      await view.del('nothing');
      await admin.call('CLIENT', 'PAUSE', 600_000, 'WRITE');
      const popped = pop(view);
      controller.abort('enough');
      await expect(popped).rejects.toBe('enough');
      await admin.call('CLIENT', 'UNPAUSE');
    }
    expect(await db.async.lpop('jobs')).toBe('job');
  });

  test('a pop that is pending at close() returns its element or leaves it in the list', async () => {
    const { dir, server, db } = await start({ appendfsync: 'always' });
    const job = 'x'.repeat(2_000_000);
    const pops = Promise.allSettled(Array.from({ length: 8 }, () => db.async.blpop('jobs', 0)));
    await waitUntil('the pops wait', () => String(db.call('INFO', 'clients')).includes('blocked_clients:8'));
    server.db.rpush('jobs', [job, job, job, job]);
    const closing = server.close();
    await nextIteration();
    // Keep this thread busy while the server stops, so that the replies, which exceed every buffer, stay unread.
    sleep(1000);
    await closing;
    const received = (await pops).filter(({ status }) => status === 'fulfilled');
    expect(received.length + (await open({ dir })).db.llen('jobs')).toBe(4);
  });

  // The remaining tests cover close(), which does not apply to an attached thread.
  if (role === 'an attached thread') return;

  // Between processes, the end of the reply then waits in the kernel, in the owner's socket, or in the server.
  // As in Redis, the owner's own port delivers only what the kernel accepts.
  test.each([
    [180_000, 'stream'],
    [500_000, 'stream'],
    [8e6, 'stream'],
    [role.includes('process') ? 8e6 : 50_000, 'TCP socket'],
  ])('close() delivers %i popped bytes to a %s that is read late', async (bytes, kind) => {
    const { server, db } = await start({ requirepass: false });
    const stream = kind === 'stream' ? server.connect() : net.connect(server.port, server.host);
    stream.write('BLPOP jobs 0\r\n');
    await waitUntil('the pop waits', () => String(db.call('INFO', 'clients')).includes('blocked_clients:1'));
    db.rpush('jobs', 'x'.repeat(bytes));
    const closing = server.close();
    // Read only once the server has stopped, or has had ample time to stop.
    await Promise.race([closing, pause(1000)]);
    // The client has not seen the end yet, so it can still send a command. TCP would answer that with a reset.
    if (kind === 'stream') stream.write('PING\r\n');
    expect(Buffer.concat(await stream.toArray()).length).toBeGreaterThan(bytes);
    await closing;
  });

  test('close() resolves only after a stream that is being read has received its last reply', async () => {
    const { server, db } = await start();
    const bytes = 30e6;
    let received = 0;
    const stream = server.connect().on('data', (chunk: Buffer) => (received += chunk.length));
    stream.write('BLPOP jobs 0\r\n');
    await waitUntil('the pop waits', () => String(db.call('INFO', 'clients')).includes('blocked_clients:1'));
    db.rpush('jobs', 'x'.repeat(bytes));
    await server.close();
    expect(received).toBeGreaterThan(bytes);
  });

  test('close() lets pending calls finish, and ends those that block', async () => {
    const { server, db } = await start({ appendfsync: 'always' });
    const blocked = db.async.blpop('never', 0).catch(({ code }) => code);
    const pending = Array.from({ length: 3000 }, (_, i) => db.async.withDatabase(i < 2000 ? 0 : 1).incr('n'));
    const closing = server.close();
    expect(() => db.get('n')).toThrow(withCode('SKEIN_SERVER_CLOSED'));
    await closing;
    expect([(await Promise.all(pending)).at(-1), await blocked]).toEqual([1000, 'SKEIN_SERVER_CLOSED']);
  });

  test('close() lets the function of db.async.watch() finish', async () => {
    const { server, db } = await start();
    const watching = db.async.watch('n', async (multi) => multi.set('n', Number(await db.async.get('n')) + 1).exec());
    const closing = server.close();
    await expect(db.async.watch('n', () => 0)).rejects.toEqual(withCode('SKEIN_SERVER_CLOSED'));
    expect(await watching).toEqual(['OK']);
    await closing;
  });
});

test('in a transaction, another db of the same server and thread throws at once', async () => {
  const { server, db: attached } = await ROLES['an attached thread']({});
  for (const [db, other] of [
    [server.db, attached],
    [attached, server.db],
  ]) {
    const [refused] = db.transaction(() => {
      for (const call of [() => other.incr('n'), () => other.get('n'), () => other.transaction(() => 0)])
        expect(call).toThrow(INVALID_STATE);
      return [other.async.incr('n')];
    });
    await expect(refused).rejects.toEqual(INVALID_STATE);
    expect(other.get('n')).toBe(null);
  }
});
