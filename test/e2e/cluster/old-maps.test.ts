/** Tests `cluster-ports` while shards move and workers are added and removed (rule "every map stays correct"). */
import { Cluster } from 'ioredis';
import { createCluster } from 'redis';
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { slotOf } from '../../../src/storage/keyspace/slot.ts';
import { decodeReply } from '../../support/reply-reader.ts';
import { RespClient } from '../../support/resp-client.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { TIMEOUT_MS, waitUntil } from '../../support/wait-until.ts';
import { untilRetired } from '../../support/worker-churn.ts';
import {
  askAll,
  connectMasters,
  HOST,
  KEYS,
  masterPorts,
  misrouted,
  occupy,
  scanAll,
  slotMap,
  startPorted,
  sum,
} from './ported-server.ts';

const servers = new ServerGroup();
let server: ServerProcess;
let main: RespClient;

beforeEach(async () => {
  server = await startPorted(servers, { workers: 2 });
  main = await server.connect();
  await main.must('MSET', ...KEYS.flatMap((key) => [key, 0]));
});
afterEach(() => servers.removeAll());

async function setWorkers(workers: number): Promise<void> {
  await main.must('CONFIG', 'SET', 'workers', workers);
  await untilRetired(main);
}

/** Reads keys using the current slot map. Returns how many reads reached a worker that does not own the key. */
async function strays(nodes: readonly RespClient[]): Promise<number> {
  const map = await slotMap(main);
  const before = await misrouted(main);
  for (const key of KEYS.slice(0, 60)) {
    const [, , [, port]] = map.find(([, last]) => slotOf(Buffer.from(key), 0, key.length) <= last)!;
    await nodes[port - server.port - 1].must('GET', key);
  }
  return (await misrouted(main)) - before;
}

test('the slot map tracks the worker count, old maps give correct totals, and connections move back', async () => {
  const maps = [await connectMasters(main)];
  for (const workers of [3, 1, 3]) {
    await setWorkers(workers);
    const nodes = await connectMasters(main);
    expect(nodes).toHaveLength(Math.max(workers, 2));
    expect(await strays(nodes)).toBe(0);
    maps.push(nodes);
    for (const old of maps) {
      expect(sum(await askAll(old, 'DBSIZE'))).toBe(KEYS.length);
      expect(await scanAll(old, ['COUNT', 50])).toEqual(KEYS);
    }
  }
  await waitUntil('old connections are at their workers', async () => (await strays(maps[1])) === 0);
});

test('while shards move, SCAN returns each key once, and both old and new owners report a slot', async () => {
  const nodes = await connectMasters(main);
  const maps = new Set<string>();
  let moves = 0;
  const found = await scanAll(nodes, [], async () => {
    await main.must('DEBUG', 'MOVE-SHARD', moves % 6, Math.floor(moves++ / 6) % 2);
    maps.add(String(await slotMap(main)));
  });
  expect(found).toEqual(KEYS);
  expect(maps.size).toBeGreaterThan(5);

  // Both nodes have owned the last shard, which contains this key.
  const key = '{a}1';
  await main.must('SET', key, 1);
  await main.must('CONFIG', 'SET', 'notify-keyspace-events', 'Kg');
  expect(await askAll(nodes, 'KEYS', '{a}*')).toEqual([[key], [key]]);
  expect(await scanAll(nodes, ['MATCH', '{a}*'])).toEqual([key, key]);
  await askAll(nodes, 'SUBSCRIBE', `__keyspace@0__:${key}`);
  const events = nodes.map((node) => node.nextReply());
  await main.must('DEL', key);
  for (const event of events) expect(decodeReply(await event)).toContain('del');
});

test('ioredis and node-redis see no error while the number of workers changes', async () => {
  const errors: unknown[] = [];
  const note = (error: unknown) => errors.push(error);
  await setWorkers(3);
  const io = new Cluster([{ host: HOST, port: server.port }], { slotsRefreshTimeout: TIMEOUT_MS });
  io.on('error', note).on('node error', note);
  const redis = createCluster({ rootNodes: [{ url: `redis://${HOST}:${server.port}` }] });
  await redis.on('error', note).connect();
  onTestFinished(() => {
    io.disconnect();
    redis.destroy();
  });
  const keys = KEYS.slice(0, 20);
  let rounds = 0;
  const round = async (): Promise<void> => {
    await Promise.all(keys.flatMap((key) => [io.incr(key), redis.incr(key)]));
    rounds++;
  };
  for (const workers of [1, 4, 2]) {
    let isDone = false;
    await round();
    const change = setWorkers(workers).finally(() => (isDone = true));
    await waitUntil(`${workers} workers`, () => round().then(() => isDone));
    await change;
  }
  expect(errors).toEqual([]);
  expect(await main.must('MGET', ...keys)).toEqual(keys.map(() => String(2 * rounds)));
});

test('a new worker whose port is in use becomes a node only after the port is free', async () => {
  const other = await occupy(server.port + 3);
  await setWorkers(3);
  expect(await masterPorts(main)).toEqual([server.port + 1, server.port + 2]);
  expect(await main.must('CLUSTER', 'INFO')).toContain('cluster_slots_ok:16384');
  await waitUntil('the warning', () => server.log().includes('Cannot open the port of worker 2'));
  await new Promise((resolve) => other.close(resolve));
  await setWorkers(4);
  expect(await masterPorts(main)).toHaveLength(4);
  expect(await (await RespClient.connect(server.port + 3)).must('GET', KEYS[0])).toBe('0');
});
