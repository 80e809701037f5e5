import { once } from 'node:events';
import { existsSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { Queue, Worker } from 'bullmq';
import { Redis as Redis5 } from 'ioredis';
import { Redis as Redis6 } from 'ioredis-6';
import { createClient as createClient5 } from 'redis';
import { createClient as createClient6 } from 'redis-6';
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import { ioredisOptions } from '../../../../src/embedded/adapters/ioredis-connector.ts';
import { nodeRedisOptions } from '../../../../src/embedded/adapters/node-redis-path.ts';
import { createServer } from '../../../../src/embedded/embedded-server.ts';
import type { SkeinServer } from '../../../../src/embedded/program-api.ts';

let server: SkeinServer;

beforeAll(async () => {
  server = await createServer({ port: false, clock: 'fake-timers' });
});
afterEach(() => void vi.useRealTimers());
afterAll(() => server.close());

test.each([
  ['5', Redis5],
  ['6', Redis6 as unknown as typeof Redis5],
])('ioredis %s duplicates, subscribes and reconnects without a socket', async (_, Redis) => {
  const client = new Redis({ ...ioredisOptions(server), db: 3, retryStrategy: () => 1 });
  const subscriber = client.duplicate();
  await subscriber.subscribe('news');
  const [message] = await Promise.all([once(subscriber, 'message'), client.publish('news', 'hello')]);
  expect(message).toEqual(['news', 'hello']);
  await client.set('k', 'v');
  await Promise.all([once(client, 'ready'), client.client('KILL', 'ID', await client.client('ID'), 'SKIPME', 'no')]);
  expect(await client.get('k')).toBe('v');
  expect(await client.client('INFO')).toMatch(/addr=in-process:.* db=3 /);
  subscriber.disconnect();
  await Promise.all([once(subscriber, 'end'), once(client, 'end'), client.quit()]);
});

test('ioredis ends if it is disconnected at once, or if the server has ended', async () => {
  const early = new Redis5(ioredisOptions(server));
  early.disconnect();
  await new Promise((resolve) => early.on('end', resolve));
  const other = await createServer({ port: false });
  const client = new Redis5({ ...ioredisOptions(other), retryStrategy: () => 1 });
  await client.ping();
  const [[error]] = await Promise.all([once(client, 'error'), other.close()]);
  expect(error.message).toBe('The server is closed');
});

test.each([
  ['5', createClient5],
  ['6', createClient6 as unknown as typeof createClient5],
])('node-redis %s duplicates, subscribes and reconnects without a port', async (_, createClient) => {
  const client = createClient(await nodeRedisOptions(server)).on('error', () => {});
  const subscriber = client.duplicate().on('error', () => {});
  await Promise.all([client.connect(), subscriber.connect()]);
  const message = Promise.withResolvers<string>();
  await subscriber.subscribe('news', message.resolve);
  const isBack = new Promise((resolve) => subscriber.once('ready', resolve));
  await client.sendCommand(['CLIENT', 'KILL', 'TYPE', 'pubsub']);
  await isBack;
  await client.publish('news', 'hello');
  expect(await message.promise).toBe('hello');
  subscriber.destroy();
  client.destroy();
});

// On Windows the socket is a named pipe, which has no directory and no file mode.
test.skipIf(process.platform === 'win32')(
  'the socket directory for node-redis has mode 0700, and is removed when the server closes',
  async () => {
    const other = await createServer({ port: false });
    const directory = dirname((await nodeRedisOptions(other)).socket.path);
    expect(statSync(directory).mode & 0o777).toBe(0o700);
    await other.close();
    expect(existsSync(directory)).toBe(false);
  },
);

// `advanceTimersByTime` also fires the timer that makes a BullMQ worker abandon its blocking command and reconnect.
test.each<[string, (ms: number) => unknown]>([
  ['setSystemTime', (ms) => vi.setSystemTime(Date.now() + ms)],
  ['advanceTimersByTime', (ms) => vi.advanceTimersByTime(ms)],
])('a delayed BullMQ job runs when %s advances the fake clock to its due time', async (_, advance) => {
  vi.useFakeTimers();
  const connection = ioredisOptions(server);
  const errors: Error[] = [];
  const queue = new Queue('mails', { connection }).on('error', (error) => errors.push(error));
  const worker = new Worker('mails', async () => Date.now(), { connection }).on('error', (error) => errors.push(error));
  const completed = new Promise((resolve) => worker.on('completed', (_, doneMs) => resolve(doneMs)));
  const dueMs = Date.now() + 3_600_000;
  await queue.add('reminder', {}, { delay: 3_600_000 });
  const client = new Redis5(connection);
  while (!(await client.info('clients')).includes('blocked_clients:1'));
  expect(await queue.getDelayedCount()).toBe(1);
  advance(3_600_000);
  expect(await completed).toBe(dueMs);
  await Promise.all([worker.close(), queue.close(), client.quit()]);
  expect(errors).toEqual([]);
});
