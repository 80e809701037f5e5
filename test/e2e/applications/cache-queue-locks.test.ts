/** Runs the guide's example of durability rules and memory rules with real clients: a cache, BullMQ and a lock. */
import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import { afterAll, expect, test } from 'vitest';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

const CONFIG = `
  maxmemory 64mb
  maxmemory-policy allkeys-lru
  durability-rule lock:* always
  durability-rule cache:* none
  memory-rule cache:* 1mb allkeys-lru
  memory-rule queue:* 1mb noeviction`;
const DATA = 'x'.repeat(2000);
const servers = new ServerGroup();
afterAll(() => servers.removeAll());

/** Adds jobs until the queue's rule refuses one, and returns the ids of the accepted jobs. */
async function fill(queue: Queue): Promise<string[]> {
  for (const ids: string[] = []; ;) {
    try {
      ids.push((await queue.add('job', DATA)).id!);
    } catch (error) {
      expect(String(error)).toContain("OOM command not allowed when used memory > 'memory-rule queue:*");
      return ids;
    }
  }
}

test('a full cache evicts no job, a full queue refuses jobs, and a kill loses only the cache', async () => {
  const server = await servers.start({ command: SKEIN, config: CONFIG, options: { appendonly: 'yes', shards: 16 } });
  const options = { connection: { host: '127.0.0.1', port: server.port }, prefix: 'queue' };
  const [redis, queue] = [new Redis(options.connection), new Queue('mail', options)];
  const cached = Array.from({ length: 3000 }, (_, i) => redis.set(`cache:${i}`, DATA));
  const [ids] = await Promise.all([fill(queue), redis.set('lock:a', 'holder', 'PX', 3_600_000, 'NX'), ...cached]);
  expect(ids.length).toBeGreaterThan(300);
  expect((await redis.keys('cache:*')).length).toSatisfy((count) => count > 100 && count < 600);
  await Promise.all([queue.close(), redis.quit()]);

  await server.kill();
  const client = await servers.add(await server.restart()).connect();
  expect(
    await client.pipeline([
      ['KEYS', 'cache:*'],
      ['GET', 'lock:a'],
    ]),
  ).toEqual([[], 'holder']);
  // BullMQ's scripts add data when they start a job, so the workers of a full queue need a higher limit.
  await client.must('CONFIG', 'SET', 'memory-rule', 'queue:* 8mb noeviction');
  const done: string[] = [];
  const worker = new Worker('mail', async ({ id }) => done.push(id!), { ...options, removeOnComplete: { count: 0 } });
  await waitUntil('all jobs have run', () => done.length === ids.length);
  await worker.close();
  expect(done).toEqual(ids);
});
