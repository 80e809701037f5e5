/** Clients and tools in cluster mode over `cluster-ports`. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { Queue, Worker } from 'bullmq';
import { Cluster } from 'ioredis';
import { createCluster } from 'redis';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { run } from '../../support/run-program.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { TIMEOUT_MS, waitUntil } from '../../support/wait-until.ts';
import { connectMasters, HOST, KEYS, misrouted, startPorted, sum } from './ported-server.ts';

const servers = new ServerGroup();
let port = 0;
let main: RespClient;

beforeAll(async () => {
  const server = await startPorted(servers);
  port = server.port;
  main = await server.connect();
});
beforeEach(() => main.pipeline([['FLUSHALL'], ['CONFIG', 'RESETSTAT']]));
afterAll(() => servers.removeAll());

function ioredisCluster(): Cluster {
  const cluster = new Cluster([{ host: HOST, port }], {
    slotsRefreshTimeout: TIMEOUT_MS,
    redisOptions: { maxRetriesPerRequest: null },
  });
  onTestFinished(() => cluster.disconnect());
  return cluster;
}

test('every node serves every key, also if another node owns it', async () => {
  for (const node of await connectMasters(main)) for (const key of KEYS) await node.must('INCR', key);
  expect(await misrouted(main)).toBe(2 * KEYS.length);
  const [node] = await connectMasters(main);
  expect(await node.must('MGET', ...KEYS)).toEqual(KEYS.map(() => '3'));
});

test('ioredis sends each key to its own worker', async () => {
  const cluster = ioredisCluster();
  await Promise.all(KEYS.map((key) => cluster.set(key, key)));
  expect(await Promise.all(KEYS.map((key) => cluster.get(key)))).toEqual(KEYS);
  expect(await misrouted(main)).toBe(0);
  expect(cluster.nodes('master')).toHaveLength(3);
  expect(sum(await Promise.all(cluster.nodes('master').map((node) => node.dbsize())))).toBe(KEYS.length);
  expect((await cluster.multi().incr('{a}1').incr('{a}2').exec())?.flat()).toEqual([null, 1, null, 1]);
});

test.each([2, 3] as const)('node-redis sends each key to its own worker, RESP%i', async (RESP) => {
  const cluster = createCluster({ RESP, rootNodes: [{ url: `redis://${HOST}:${port}` }], useReplicas: true });
  await cluster.connect();
  onTestFinished(() => cluster.destroy());
  await Promise.all(KEYS.map((key) => cluster.set(key, key)));
  expect(await Promise.all(KEYS.map((key) => cluster.get(key)))).toEqual(KEYS);
  expect(await misrouted(main)).toBe(0);
  const messages: string[] = [];
  await cluster.subscribe('all', (message) => messages.push(message));
  await cluster.sSubscribe('one', (message) => messages.push(message));
  expect([await cluster.publish('all', 'a'), await cluster.sPublish('one', 'b')]).toEqual([1, 1]);
  await waitUntil('both messages', () => messages.length === 2);
  expect(messages.sort()).toEqual(['a', 'b']);
});

const PYTHON = '/usr/bin/python3';
const hasRedisPy = process.env['CI'] === 'true' || spawnSync(PYTHON, ['-c', 'import redis']).status === 0;

test.runIf(hasRedisPy)('redis-py sends each key to its own worker', async () => {
  const script = join(import.meta.dirname, 'redis-py-cluster.py');
  const { code, stdout, stderr } = await run(PYTHON, [script, String(port), ...KEYS]);
  expect(code, stderr).toBe(0);
  expect(JSON.parse(stdout)).toEqual({
    values: KEYS,
    scanned: KEYS,
    size: KEYS.length,
    script: KEYS[0],
    loaded: ['py', 'py', 'py'],
  });
  // SCAN 0 is routed to the first shard, which two of the three nodes do not own.
  expect(await misrouted(main)).toBe(2);
});

test.each(['{a}', '{b}', 'untagged'])('BullMQ runs each job once, with the prefix %s', async (prefix) => {
  const options = { connection: ioredisCluster(), prefix };
  const queue = new Queue('jobs', options);
  const done: string[] = [];
  const worker = new Worker('jobs', async (job) => done.push(job.name), { ...options, concurrency: 4 });
  const names = KEYS.slice(0, 40);
  for (const [i, name] of names.entries()) await queue.add(name, {}, { delay: i % 2 });
  await waitUntil('all jobs', async () => (await queue.getCompletedCount()) === names.length);
  await worker.close();
  await queue.close();
  expect(done.sort()).toEqual(names);
});

describeWith(['redis-cli', 'redis-benchmark'], "Redis's tools", () => {
  test('redis-cli -c writes all keys, and --cluster check passes', async () => {
    const sets = await run('redis-cli', ['-c', '-p', String(port + 2)], KEYS.map((key) => `SET ${key} 1\n`).join(''));
    expect(sets.stdout).toBe('OK\n'.repeat(KEYS.length));
    const { code, stdout } = await run('redis-cli', ['--cluster', 'check', `${HOST}:${port + 1}`]);
    expect(stdout).toContain(`[OK] ${KEYS.length} keys in 3 masters`);
    expect(stdout).toContain('[OK] All nodes agree about slots configuration');
    expect(stdout).toContain('[OK] All 16384 slots covered');
    expect(code).toBe(0);
  });

  test('redis-benchmark --cluster sends each key to its own worker', async () => {
    const args = `--cluster -p ${port + 1} -n 3000 -c 6 -r 1000 -t set,get -q`.split(' ');
    const { code, stdout, stderr } = await run('redis-benchmark', args);
    expect(code, stderr).toBe(0);
    expect(stdout).toContain('Cluster has 3 master nodes');
    expect(await main.must('DBSIZE')).toBeGreaterThan(500);
    expect(await misrouted(main)).toBe(0);
  });
});
