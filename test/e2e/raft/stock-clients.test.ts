/**
 * Client libraries write while leadership is transferred and the leader is killed. They must continue, and lose no
 * acknowledged write.
 */
import { Queue, Worker } from 'bullmq';
import { Cluster, Redis } from 'ioredis';
import { createClient, createCluster, createSentinel } from 'redis';
import { createCluster as createCluster6 } from 'redis-6';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import type { ServerProcess } from '../../support/server-process.ts';
import { LibraryWriters } from '../server/library-writers.ts';
import { ClientGroup, errorLike, PATIENT } from './client-group.ts';
import { ask, raftInfo } from './raft-group.ts';

const group = new ClientGroup();
const writers = new LibraryWriters();
const { acknowledged, endings } = writers;
const ignore = (): void => {};
const addressOf = ({ port }: ServerProcess) => ({ host: '127.0.0.1', port });

beforeAll(() => group.start(3, { ...PATIENT, shards: 4 }).then(ignore));
afterEach(async () => {
  await writers.end();
  acknowledged.clear();
  await group.heal();
});
afterAll(() => group.removeAll());

const allGoOn = (except = '') => writers.goOn(group, except);

async function expectNothingLost(): Promise<void> {
  const reader = new Cluster(group.running.map(addressOf), { slotsRefreshTimeout: 30_000 }).on('error', ignore);
  endings.push(() => reader.disconnect());
  for (const [key, members] of acknowledged) {
    const before = [...members];
    expect(await reader.smembers(key), key).toEqual(expect.arrayContaining(before));
  }
}

test('plain clients, Sentinel clients and BullMQ lose no acknowledged write', async () => {
  const [, home, next] = await group.roles();
  const sentinels = group.nodes.map(addressOf);
  const connection = addressOf(home);
  writers.addIoredis('ioredis', new Redis(connection));
  const listening = new Redis({ sentinels, name: 'mymaster', failoverDetector: true });
  writers.addIoredis('ioredis sentinel', listening);
  const plain = await createClient({ socket: connection }).on('error', ignore).connect();
  writers.add(
    'node-redis',
    (key, member) => plain.sAdd(key, member),
    () => plain.destroy(),
  );
  const guided = await createSentinel({ name: 'mymaster', sentinelRootNodes: sentinels }).on('error', ignore).connect();
  writers.add(
    'node-redis sentinel',
    (key, member) => guided.sAdd(key, member),
    () => guided.destroy(),
  );
  writers.addPython('redis-py', 'plain', [home]);
  writers.addPython('redis-py sentinel', 'sentinel', group.nodes);
  const queue = new Queue('jobs', { connection }).on('error', ignore);
  // If the command that fetches a job fails with UNKNOWN, BullMQ later retries the job as stalled. These limits speed
  // that up.
  const limits = { lockDuration: 2000, stalledInterval: 500, maxStalledCount: 100, runRetryDelay: 100, concurrency: 4 };
  const worker = new Worker('jobs', (job) => plain.sAdd('bullmq', job.name), { connection, ...limits }).on(
    'error',
    ignore,
  );
  writers.add(
    'bullmq',
    (_key, member) => queue.add(member, {}, { attempts: 100 }),
    () => Promise.all([worker.close(true), queue.close()]),
  );
  await allGoOn();
  await group.moveLeaderTo(next);
  await group.until('ioredis follows +switch-master', () => listening.stream.remotePort === next.port);
  await allGoOn();
  await next.kill();
  await allGoOn();
  const jobs = [...acknowledged.get('bullmq')!];
  acknowledged.delete('bullmq');
  await group.until('all jobs have run', async () => (await plain.smIsMember('bullmq', jobs)).every(Boolean));
  await expectNothingLost();
});

async function writeByClusterClients(tag: string): Promise<void> {
  const addresses = group.nodes.map(addressOf);
  writers.addIoredis(`${tag} ioredis cluster`, new Cluster(addresses));
  const rootNodes = addresses.map((socket) => ({ socket }));
  const versions = {
    5: createCluster({ rootNodes }).on('error', ignore),
    6: createCluster6({ rootNodes, topologyRefreshOnReconnectionAttemptStrategy: 100 }).on('error', ignore),
  };
  for (const [version, client] of Object.entries(versions)) {
    await client.connect();
    writers.add(
      `${tag} node-redis ${version} cluster`,
      (key, member) => client.sAdd(key, member),
      () => client.destroy(),
    );
  }
  writers.addPython(`${tag} redis-py cluster`, 'cluster', group.nodes);
}

test('cluster clients lose no acknowledged write with raft-redirect moved', async () => {
  const [, next] = await group.roles();
  await group.configure('raft-redirect', 'moved');
  await writeByClusterClients('one');
  await allGoOn();
  await group.moveLeaderTo(next);
  await allGoOn();
  await next.kill();
  // Do not wait for node-redis 5, which reloads the slot map only after MOVED. It behaves the same with Redis Cluster.
  await allGoOn('one node-redis 5 cluster');
  await group.restart(next);
  await allGoOn();
  await expectNothingLost();
});

test('with several regions, leaders spread for cluster clients and move to one node for plain clients', async () => {
  const [, node] = await group.roles();
  const untilLeaders = (count: number) =>
    group.until(`${count} leaders`, async () => {
      const info = await raftInfo(node);
      const ids = [0, 1].map((region) => /leader_id=([1-9]\d*)/.exec(info[`raft_region${region}`] ?? '')?.[1]);
      return !ids.includes(undefined) && new Set(ids).size === count;
    });
  await group.configure('raft-redirect', 'moved');
  // These hash tags map to the lower and the upper half of the slot range.
  for (const tag of ['{b}', '{a}']) await writeByClusterClients(tag);
  await allGoOn();
  await group.configure('raft-regions', 2);
  await untilLeaders(2);
  await allGoOn();
  expect(await ask(node, 'CLUSTER', 'SLOTS')).toHaveLength(2);
  await expectNothingLost();
  await writers.end();
  await group.configure('raft-redirect', 'proxy');
  for (const [i, one] of group.nodes.entries()) {
    const client = await group.connect(one);
    const replies = await client.pipeline([
      ['INCR', 'a'],
      ['INCR', 'b'],
      ['MGET', 'a', 'b'],
      ['KEYS', '[a]'],
      ['CLIENT', 'TOKEN'],
    ]);
    expect(replies).toEqual([i + 1, i + 1, errorLike(/^CROSSSLOT/), ['a'], expect.stringMatching(/^0:\d+,1:\d+$/)]);
    const reads = await client.pipeline([
      ['CLIENT', 'CONSISTENCY', 'AFTER', String(replies[4])],
      ['GET', 'a'],
      ['GET', 'b'],
    ]);
    expect(reads).toEqual(['OK', `${i + 1}`, `${i + 1}`]);
  }
  await untilLeaders(1);
});
