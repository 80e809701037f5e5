/** The HTTP port of a cluster node. The tests run in order on one cluster. */
import http from 'node:http';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { SKEIN, STOCK } from '../../support/server-command.ts';
import { freePort, ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { HttpServer, TOKEN } from '../http/http-server.ts';
import type { ClusterNode } from './cluster-node.ts';
import { TestCluster } from './test-cluster.ts';

const servers = new ServerGroup();
const cluster = new TestCluster(servers);
/** Sends all requests over one keep-alive connection, as a reverse proxy would. */
const agent = new http.Agent({ keepAlive: true, maxSockets: 1 });
/** This node owns the key b (slot 3300). */
let node: ClusterNode;
/** This node owns the key a (slot 15495). */
let other: ClusterNode;
let replica: ClusterNode;
let web: HttpServer;

beforeAll(async () => {
  const port = await freePort();
  [node] = await cluster.startNodes([SKEIN], { skeinOptions: { 'http-port': port } });
  [other, replica] = await cluster.startNodes([STOCK, STOCK]);
  web = new HttpServer(node.server, port);
});
afterAll(() => {
  agent.destroy();
  return servers.removeAll();
});

async function ask(path: string, body?: unknown): Promise<[number, unknown]> {
  const { status, json } = await web.ask(path, { agent, body });
  return [status, json];
}

const result = (value: unknown) => [200, { result: value }];
const error = (text: string) => [400, { error: expect.stringContaining(text) }];

test('a node without slots is alive but not ready, and rejects commands with keys', async () => {
  expect((await web.ask('/healthz')).status).toBe(200);
  expect(await web.ask('/readyz')).toMatchObject({ status: 503, text: expect.stringMatching(/^cluster-down: /) });
  expect(await ask('/get/b')).toEqual(error('CLUSTERDOWN'));
  await cluster.form(2);
  await waitUntil('the node is ready', async () => (await web.ask('/readyz')).status === 200);
});

test('slot checks apply to commands, pipelines and transactions', async () => {
  const moved = `MOVED 15495 ${other.address}`;
  expect(await ask('/set/b/1')).toEqual(result('OK'));
  expect(await ask('/set/a/1')).toEqual(error(moved));
  expect(await ask('/mget/a/b')).toEqual(error('CROSSSLOT'));
  expect(await ask('/select/1')).toEqual(error('cluster mode'));
  expect(await web.run(['GET', 'a'], ['GET', 'b'])).toEqual([moved, '1']);
  const increments = (...keys: string[]) => keys.map((key) => ['INCR', key]);
  expect(await ask('/multi-exec', increments('b', 'a'))).toEqual(error(moved));
  expect(await ask('/multi-exec', increments('b', 'c'))).toEqual(error('CROSSSLOT'));
  expect(await ask('/multi-exec', increments('b', '{b}2'))).toEqual([200, [{ result: 2 }, { result: 1 }]]);
});

test('/metrics and /figures report the keys of the node', async () => {
  const { text } = await web.ask('/metrics');
  expect(text).toContain('\nredis_cluster_enabled 1\n');
  expect(text).toContain('\nredis_db_keys{db="db0"} 2\n');
  const { shards } = (await web.ask('/figures')).json as { shards: { keys: number }[] };
  expect(shards.map(({ keys }) => keys)).toEqual([2, 0]);
});

test('an event stream gets the messages of other nodes', async () => {
  let text = '';
  const request = http.get(`${web.url}/subscribe/news`, { headers: TOKEN }, (response) =>
    response.on('data', (chunk) => (text += chunk)).on('error', () => {}),
  );
  await cluster.until('the subscription', () => text.includes('subscribe,news,1'));
  await other.must('PUBLISH', 'news', 'hello');
  await cluster.until('the message', () => text.includes('message,news,hello'));
  request.destroy();
});

test('ASKING does not carry over to the next request', async () => {
  expect(await ask(`/cluster/setslot/15495/importing/${other.id}`)).toEqual(result('OK'));
  expect(await web.run(['ASKING'], ['GET', 'a'])).toEqual(['OK', null]);
  expect(await ask('/asking')).toEqual(result('OK'));
  expect(await ask('/set/a/1')).toEqual(error('MOVED'));
});

test('a failover redirects a blocked request', async () => {
  const blocked = ask('/blpop/{b}list/0');
  await cluster.until('it waits', async () => (await node.info('clients'))['blocked_clients'] === '1');
  await cluster.failOver(replica);
  expect(await blocked).toEqual([400, { error: expect.stringMatching(/^(MOVED|UNBLOCKED) /) }]);
});

test('READONLY does not carry over to the next request', async () => {
  await cluster.inSync(node, replica);
  const body = [['READONLY'], ['GET', 'b']];
  expect(await ask('/pipeline', body)).toEqual([200, [{ result: 'OK' }, { result: '2' }]]);
  expect(await ask('/get/b')).toEqual(error(`MOVED 3300 ${replica.address}`));
});
