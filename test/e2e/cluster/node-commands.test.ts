/**
 * Commands that change the cluster configuration pass from the worker through two other threads. Checks that they still
 * appear synchronous to the clients of every worker.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ReplyError } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import type { ClusterNode } from './cluster-node.ts';
import { TestCluster } from './test-cluster.ts';

const SLOT_OF_B = 3300;
const servers = new ServerGroup();
let cluster: TestCluster;
let node: ClusterNode;
/** This client is connected to the other worker. */
let other: RespClient;

beforeAll(async () => {
  const options = { 'cluster-require-full-coverage': 'no', 'cluster-node-timeout': 500 };
  cluster = await TestCluster.start(servers, { masters: [SKEIN], options, skeinOptions: { workers: 2 } });
  [node] = cluster.nodes;
  other = await node.server.connect();
});
afterAll(() => servers.removeAll());

test('INFO and HELLO report cluster mode', async () => {
  expect(await node.info()).toMatchObject({ redis_mode: 'cluster', cluster_enabled: '1' });
  expect(String(await node.must('HELLO'))).toContain('mode,cluster');
});

test('all workers see a cluster change as soon as its reply is sent', async () => {
  for (let round = 0; round < 10; round++) {
    await node.must('CLUSTER', 'DELSLOTS', SLOT_OF_B);
    expect(await other.call('GET', 'b')).toEqual(new ReplyError('CLUSTERDOWN Hash slot not served'));
    await node.must('CLUSTER', 'ADDSLOTS', SLOT_OF_B);
    expect(await other.call('GET', 'b')).toBeNull();
    await node.must('CONFIG', 'SET', 'cluster-announce-hostname', `host-${round}`);
    expect(await other.must('CLUSTER', 'NODES')).toContain(`,host-${round} `);
  }
});

test('a transaction with CLUSTER commands returns its replies in order', async () => {
  const commands = 'MULTI,CLUSTER DELSLOTS 1,CLUSTER MEET nowhere 1,ECHO x,CLUSTER ADDSLOTS 1,CLUSTER ADDSLOTS 1,EXEC';
  const replies = await other.pipeline(commands.split(',').map((line) => line.split(' ')));
  expect(replies.at(-1)).toEqual([
    'OK',
    new ReplyError('ERR Invalid node address specified: nowhere:1'),
    'x',
    'OK',
    new ReplyError('ERR Slot 1 is already busy'),
  ]);
});

test('a script can read the cluster but not change it, also in a transaction', async () => {
  expect(await node.must('EVAL', "return redis.call('cluster', 'myid')", 0)).toBe(node.id);
  const change = ['EVAL', "return redis.pcall('cluster', 'delslots', 1)", 0];
  const refused = new ReplyError('ERR The cluster cannot be changed from a script');
  expect(await other.pipeline([change, ['MULTI'], change, ['EXEC']])).toEqual([refused, 'OK', 'QUEUED', [refused]]);
});

test('a line break in an argument does not split the error reply', async () => {
  const replies = await other.pipeline([
    ['CLUSTER', 'FORGET', 'a\r\n+b'],
    ['CLUSTER', 'MEET', '::1', '\r\n:1'],
    ['PING'],
  ]);
  expect(replies).toEqual([expect.any(ReplyError), expect.any(ReplyError), 'PONG']);
});

test('FLUSHSLOTS and a racing write do not both succeed', async () => {
  for (let round = 0; round < 5; round++) {
    const flush = node.call('CLUSTER', 'FLUSHSLOTS');
    for (let delay = 0; delay < round; delay++) await other.must('PING');
    const replies = [await other.call('SET', 'b', 1), await flush];
    expect(replies.filter((reply) => reply === 'OK')).toHaveLength(1);
    await node.must(...(replies[0] === 'OK' ? ['DEL', 'b'] : ['CLUSTER', 'ADDSLOTSRANGE', 0, 16_383]));
    await cluster.settled();
  }
});
