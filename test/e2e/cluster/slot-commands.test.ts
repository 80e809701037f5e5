/**
 * Tests CLUSTERSCAN, CLUSTER FLUSHSLOT, HOTKEYS with SLOTS, and SORT patterns in cluster mode against the Valkey or
 * Redis version that each comes from.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type Reply, ReplyError } from '../../support/reply-reader.ts';
import type { Command } from '../../support/resp-client.ts';
import { referenceServer, SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import type { ClusterNode } from './cluster-node.ts';
import { KEYS, startPorted } from './ported-server.ts';
import { scanCluster, slotOfKey, tagOfSlot } from './routing-client.ts';
import { TestCluster } from './test-cluster.ts';

const [valkey, redis] = [referenceServer('valkey-9.1'), referenceServer('redis-8.8')];
const servers = new ServerGroup();
afterAll(() => servers.removeAll());

type Call = (...command: Command) => Promise<Reply>;

/** Keys in slot 3300. There are more of them than a single CLUSTERSCAN call returns. */
const TAGGED = Array.from({ length: 100 }, (_, i) => `{b}${i}`).sort();

async function checkScans(call: Call): Promise<void> {
  for (const key of KEYS) await call('SET', key, 1);
  for (const key of TAGGED) await call('SADD', key, 1);
  expect(await scanCluster(call)).toEqual([...KEYS, ...TAGGED]);
  expect(await scanCluster(call, 'COUNT', 1, 'TYPE', 'set')).toEqual(TAGGED);
  expect(await scanCluster(call, 'MATCH', 'key:1?', 'COUNT', 1000)).toEqual(KEYS.filter((key) => /:1.$/.test(key)));
  expect(await scanCluster(call, 'MATCH', '{b}*')).toEqual(TAGGED);
  expect(await scanCluster(call, 'SLOT', 3300)).toEqual(TAGGED);
}

describe.skipIf(valkey === null || redis === null)('cluster mode', () => {
  let cluster: TestCluster;
  beforeAll(async () => {
    cluster = await TestCluster.start(servers, { masters: [SKEIN, valkey!, SKEIN] });
  });

  /** Sends a command to the first node, and follows MOVED. */
  const call: Call = async (...command) => {
    const reply = await cluster.nodes[0].call(...command);
    if (!(reply instanceof ReplyError && reply.message.startsWith('MOVED'))) return reply;
    return cluster.nodes.find(({ port }) => reply.message.endsWith(`:${port}`))!.call(...command);
  };

  test('CLUSTERSCAN returns the keys of Skein and Valkey nodes, and FLUSHSLOT deletes one slot', async () => {
    await checkScans(call);
    const [first, , last] = cluster.nodes;
    await cluster.openSlot(3300, first, last);
    expect(await scanCluster(call)).toEqual([...KEYS, ...TAGGED]);
    await first.must('CLUSTER', 'SETSLOT', 3300, 'STABLE');
    await last.must('CLUSTER', 'SETSLOT', 3300, 'STABLE');
    await first.must('CLUSTER', 'FLUSHSLOT', 3300, 'ASYNC');
    expect(await scanCluster(call)).toEqual(KEYS);
  });

  /** Returns the replies to commands about a slot of the node. `S` stands for the slot, and `{S}` for a tag in it. */
  async function replies(node: ClusterNode, slot: number, lines: string[]): Promise<string[]> {
    const commands = lines.map((line) =>
      line.replaceAll('{S}', tagOfSlot(slot)).replace(/\bS\b/g, `${slot}`).split(' '),
    );
    const all: string[] = [];
    for (const command of commands) all.push(String(await node.client.callRaw(command)));
    return all;
  }

  test('bad arguments get the errors of Valkey', async () => {
    const lines = [
      ...['0-{S}-0 SLOT 16384', '0-{S}-0 SLOT 1 SLOT 2', '0-{S}-0 COUNT 0', '0-{S}-0 x', '0-{S}-0 NOVALUES', '0'],
      ...['0-{S}', '0-{S}-x', '0-{S}-0 SLOT 3', 'foreign-{S}-77 SLOT S', '0-{S}-0 MATCH {S}*'],
    ].map((words) => `CLUSTERSCAN ${words}`);
    lines.push(
      'CLUSTER FLUSHSLOT 16384',
      'CLUSTER FLUSHSLOT S x',
      'CLUSTER FLUSHSLOT 16383',
      'COMMAND GETKEYS CLUSTERSCAN 0',
    );
    expect(await replies(cluster.nodes[0], 0, lines)).toEqual(await replies(cluster.nodes[1], 8000, lines));
  });

  test('SORT takes patterns that stay in the slot of its key', async () => {
    const patterns = [
      'BY {S}w*',
      'BY {S}w* GET # GET {S}w*',
      'GET {S}h*->f',
      'GET {S}',
      'BY w*',
      'GET w',
      'BY *{S}',
      'GET {a}*',
      'BY {*}',
    ];
    const lines = [
      'RPUSH {S}l 1 2',
      'MSET {S}w1 9 {S}w2 8',
      'HSET {S}h1 f x',
      ...patterns.map((words) => `SORT {S}l ${words}`),
    ];
    const ours = await replies(cluster.nodes[0], 1, lines);
    expect(ours).toEqual(await replies(cluster.nodes[1], 8001, lines));
    expect(ours[3]).toBe('*2\r\n$1\r\n2\r\n$1\r\n1\r\n');
  });

  test('HOTKEYS tracks only the chosen slots, and replies as Redis does', async () => {
    const [skein] = cluster.nodes;
    const [peer] = await new TestCluster(servers).startNodes([redis!]);
    const [, last] = (await skein.lineOf(skein))!.slots[0].split('-');
    await peer.must('CLUSTER', 'ADDSLOTSRANGE', 0, last);
    await peer.must('CONFIG', 'SET', 'cluster-require-full-coverage', 'no');
    await cluster.until('Redis serves', async () => (await peer.call('GET', 'b')) === null);
    const start = (words: string) => `HOTKEYS START METRICS 1 NET ${words}`;
    const tracked = (words: string) => [start(words), 'SET b 1', 'SET {S} 1', 'HOTKEYS STOP', 'HOTKEYS GET'];
    const lines = [
      ...['SLOTS 0', 'SLOTS 2 1', 'SLOTS 1 16384', 'SLOTS 2 1 1', 'SLOTS 1 1 SLOTS 1 2', 'SLOTS 1 16000'].map(start),
      ...tracked(`SLOTS 4 ${slotOfKey('b')} 3 1 2 COUNT 3`),
      ...tracked('SLOTS 1 7 SAMPLE 2'),
      ...tracked('COUNT 1 SLOTS 1 S'),
      ...[start('COUNT 1'), 'HOTKEYS STOP', 'HOTKEYS GET'],
    ];
    const withoutTimes = (all: string[]) => all.map((reply) => reply.replace(/(-us|-ms)\r\n:\d+/g, '$1'));
    expect(withoutTimes(await replies(skein, 0, lines))).toEqual(withoutTimes(await replies(peer, 0, lines)));
  });
});

test('cluster-ports: CLUSTERSCAN goes through all shards, and FLUSHSLOT deletes one slot', async () => {
  const client = await (await startPorted(servers)).connect();
  const call: Call = (...command) => client.call(...command);
  await checkScans(call);
  await client.must('CLUSTER', 'FLUSHSLOT', 3300);
  expect(await scanCluster(call)).toEqual(KEYS);
});
