/** Commands that cluster clients send to every master. */
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { decodeReply, ReplyError } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { askAll, connectMasters, KEYS, scanAll, slotMap, startPorted, sum } from './ported-server.ts';

const servers = new ServerGroup();
let main: RespClient;
let nodes: RespClient[];

beforeAll(async () => {
  main = await (await startPorted(servers)).connect();
  nodes = await connectMasters(main);
});
beforeEach(() => main.pipeline([['FLUSHALL'], ...KEYS.map((key) => ['SET', key, 1])]));
afterAll(() => servers.removeAll());

test('the nodes together report each key once, and the main port reports all', async () => {
  for (const group of [nodes, [main]]) {
    expect(sum(await askAll(group, 'DBSIZE'))).toBe(KEYS.length);
    expect((await askAll<string[]>(group, 'KEYS', '*')).flat().sort()).toEqual(KEYS);
    for (const count of [1, 10, 1000]) expect(await scanAll(group, ['COUNT', count])).toEqual(KEYS);
    const infos = await askAll<string>(group, 'INFO', 'keyspace');
    expect(sum(infos.map((text) => Number(/keys=(\d+)/.exec(text)![1])))).toBe(KEYS.length);
  }
});

test('a node reports the keys of its slots, also in transactions and scripts', async () => {
  const map = await slotMap(main);
  for (const node of nodes) {
    const keys = (await node.must('KEYS', '*')) as string[];
    const slots = (await node.pipeline(keys.map((key) => ['CLUSTER', 'KEYSLOT', key]))) as number[];
    const ids = slots.map((slot) => map.find(([, last]) => slot <= last)![2][2]);
    expect([...new Set(ids)]).toEqual([await node.must('CLUSTER', 'MYID')]);
    for (let i = 0; i < 30; i++) expect(keys).toContain(await node.must('RANDOMKEY'));
    expect((await node.pipeline([['MULTI'], ['DBSIZE'], ['EXEC']]))[2]).toEqual([keys.length]);
    expect(await node.must('EVAL', 'return #redis.call("keys", "*")', 0)).toBe(keys.length);
    expect(await node.must('CLUSTER', 'GETKEYSINSLOT', slots[0], 10)).toEqual([keys[0]]);
    expect(sum(await askAll(nodes, 'CLUSTER', 'COUNTKEYSINSLOT', slots[0]))).toBe(1);
  }
});

test('FLUSHALL, SCRIPT LOAD and FUNCTION changes succeed when sent to every node', async () => {
  const library = (result: number) => `#!lua name=lib\nredis.register_function('f', function() return ${result} end)`;
  await askAll(nodes, 'FLUSHALL');
  expect(await main.must('DBSIZE')).toBe(0);
  expect(new Set(await askAll(nodes, 'SCRIPT', 'LOAD', 'return 1')).size).toBe(1);
  expect(await askAll(nodes, 'FUNCTION', 'LOAD', library(1))).toEqual(['lib', 'lib', 'lib']);
  const exists = new ReplyError("ERR Library 'lib' already exists");
  expect(await nodes[0].call('FUNCTION', 'LOAD', library(2))).toEqual(exists);
  expect(await main.call('FUNCTION', 'LOAD', library(1))).toEqual(exists);
  const dump = (await main.must('FUNCTION', 'DUMP')) as string;
  await askAll(nodes, 'FUNCTION', 'DELETE', 'lib');
  expect(await main.call('FUNCTION', 'DELETE', 'lib')).toEqual(new ReplyError('ERR Library not found'));
  await askAll(nodes, 'FUNCTION', 'RESTORE', dump);
  expect(await askAll(nodes, 'FCALL', 'f', 0)).toEqual([1, 1, 1]);
});

test('PUBSUB reports each subscription once', async () => {
  const subscribers = await connectMasters(main);
  const names = ['a', 'b', 'c', 'd'];
  for (const name of names)
    for (const how of ['SUBSCRIBE', 'PSUBSCRIBE', 'SSUBSCRIBE']) await askAll(subscribers, how, name);
  expect(sum(await askAll(nodes, 'PUBSUB', 'NUMPAT'))).toBe(names.length);
  for (const kind of ['', 'SHARD']) {
    expect((await askAll<string[]>(nodes, 'PUBSUB', `${kind}CHANNELS`)).flat().sort()).toEqual(names);
    const counts = await askAll<[string, number]>(nodes, 'PUBSUB', `${kind}NUMSUB`, 'a');
    expect(sum(counts.map(([, count]) => count))).toBe(subscribers.length);
  }
  for (const subscriber of subscribers) subscriber.close();
});

test.each(['SUBSCRIBE', 'PSUBSCRIBE'])('after %s on all nodes, each keyspace event arrives once', async (how) => {
  const channel = '__keyevent@0__:del';
  await main.must('CONFIG', 'SET', 'notify-keyspace-events', 'Eg');
  const subscribers = await connectMasters(main);
  await askAll(subscribers, how, channel);
  const reading = subscribers.map(async (subscriber) => {
    const keys: string[] = [];
    while (keys.at(-1) !== 'end') keys.push((decodeReply(await subscriber.nextReply()) as string[]).at(-1)!);
    subscriber.close();
    return keys.slice(0, -1);
  });
  await main.must('DEL', ...KEYS);
  await main.must('PUBLISH', channel, 'end');
  expect((await Promise.all(reading)).flat().sort()).toEqual(KEYS);
});
