/** Tests redlock over one server and over three: a lock has one holder at a time. */
import { createRequire } from 'node:module';
import { Redis } from 'ioredis';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { SHAPES, startShape } from '../clients/client-shapes.ts';

interface Lock {
  readonly value: string;
  unlock(): Promise<void>;
  extend(ms: number): Promise<Lock>;
}
interface LockOptions {
  readonly retryCount: number;
  readonly retryDelay: number;
  readonly retryJitter: number;
}
interface LockMaker {
  lock(resource: string | readonly string[], ms: number): Promise<Lock>;
  on(event: 'clientError', listener: (error: Error) => void): void;
}
// The redlock package ships no type declarations.
const Redlock: new (clients: readonly Redis[], options: LockOptions) => LockMaker = createRequire(import.meta.url)(
  'redlock',
);

const servers = new ServerGroup();
const group: ServerProcess[] = [];
const clients: Redis[] = [];
beforeAll(async () => {
  for (const _ of [0, 1, 2]) group.push(await startShape(servers, SHAPES[0]));
});
afterEach(() => {
  for (const client of clients.splice(0)) client.disconnect();
});
afterAll(() => servers.removeAll());

const IMPATIENT: LockOptions = { retryCount: 0, retryDelay: 1, retryJitter: 1 };
const PATIENT: LockOptions = { retryCount: 3000, retryDelay: 5, retryJitter: 5 };

function redis(of: ServerProcess): Redis {
  const client = new Redis({ port: of.port, host: '127.0.0.1', retryStrategy: () => null, maxRetriesPerRequest: 0 });
  client.on('error', () => {}); // Errors are reported through the promises of the lock operations.
  clients.push(client);
  return client;
}

function locks(of: readonly ServerProcess[], options: LockOptions): LockMaker {
  const made = new Redlock(of.map(redis), options);
  made.on('clientError', () => {});
  return made;
}

describe.each([1, 3])('over %i servers', (count) => {
  test('a lock has one holder, can be acquired again after release, and can cover several keys', async () => {
    const [one, other] = [locks(group.slice(0, count), IMPATIENT), locks(group.slice(0, count), IMPATIENT)];
    const lock = await one.lock('r', 30_000);
    await expect(other.lock('r', 30_000)).rejects.toThrow(/attempts to lock/);
    const free = await other.lock('free', 30_000);
    await expect(one.lock(['x', 'y', 'free'], 30_000)).rejects.toThrow(/attempts to lock/);
    await free.unlock();
    const several = await one.lock(['x', 'y', 'free'], 30_000);
    await expect(other.lock('y', 30_000)).rejects.toThrow(/attempts to lock/);
    await several.unlock();
    await lock.unlock();
    await (await other.lock('r', 30_000)).unlock();
    // A majority has replied, but the last server may still be working.
    for (const server of group.slice(0, count)) {
      const asker = redis(server);
      await waitUntil('all given back', async () => (await asker.dbsize()) === 0);
    }
  });

  test('an extended lock lasts until it expires, and its former holder then gets errors', async () => {
    const [one, other] = [locks(group.slice(0, count), IMPATIENT), locks(group.slice(0, count), PATIENT)];
    const askers = group.slice(0, count).map(redis);
    const lock = await (await one.lock('time', 60_000)).extend(600_000);
    for (const asker of askers) await waitUntil('the extension', async () => (await asker.pttl('time')) > 60_000);
    // Shortens the TTL only now, because a lock acquired with a short TTL could expire before `extend` arrives.
    const began = performance.now();
    for (const asker of askers) await asker.pexpire('time', 600);
    const next = await other.lock('time', 30_000);
    expect(performance.now() - began).toBeGreaterThanOrEqual(590);
    await expect(lock.extend(100)).rejects.toThrow(/attempts to lock/);
    await expect(lock.unlock()).rejects.toThrow(/fully release/);
    await next.unlock();
  });

  test('eight competing clients never hold the lock together and lose no update', async () => {
    const makers = Array.from({ length: 8 }, () => locks(group.slice(0, count), PATIENT));
    let inside = 0;
    let total = 0;
    const values = new Set<string>();
    await Promise.all(
      makers.map(async (maker) => {
        for (let round = 0; round < 5; round++) {
          const lock = await maker.lock('wanted', 30_000);
          expect(++inside).toBe(1);
          values.add(lock.value);
          const before = total;
          await redisTurn();
          total = before + 1;
          inside--;
          await lock.unlock();
        }
      }),
    );
    expect(total).toBe(40);
    expect(values.size).toBe(40);
  });
});

/** Makes a round trip, so that the other contenders can run. */
async function redisTurn(): Promise<void> {
  await clients[0].ping();
}

test('locking works with one of three servers down, but not with two', async () => {
  const maker = locks(group, IMPATIENT);
  await Promise.all(clients.map((client) => client.ping()));
  await group[2].kill();
  await waitUntil('the end of its connection', () => clients[2].status === 'end');
  const lock = await maker.lock('majority', 30_000);
  await expect(locks(group.slice(0, 2), IMPATIENT).lock('majority', 30_000)).rejects.toThrow(/attempts to lock/);
  await lock.unlock();
  await group[1].kill();
  await waitUntil('the end of its connection', () => clients[1].status === 'end');
  await expect(maker.lock('majority', 30_000)).rejects.toThrow(/attempts to lock/);
});
