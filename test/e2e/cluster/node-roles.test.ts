/**
 * The cluster bus decides a node's role, and replication follows that decision. The tests run in order on one cluster.
 */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ReplyError } from '../../support/reply-reader.ts';
import { frame } from '../../support/resp-client.ts';
import { SKEIN, STOCK } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import type { ClusterNode } from './cluster-node.ts';
import { TestCluster } from './test-cluster.ts';

const servers = new ServerGroup();
let cluster: TestCluster;
/** This node owns the key b. */
let master: ClusterNode;
let replica: ClusterNode;

beforeAll(async () => {
  const skeinOptions = { workers: 2, appendonly: 'yes' };
  cluster = await TestCluster.start(servers, { masters: [SKEIN, STOCK, STOCK], replicas: [SKEIN], skeinOptions });
  [master, , , replica] = cluster.nodes;
});
afterAll(() => servers.removeAll());

/** Returns how many increments were acknowledged. */
async function countUntilMoved(): Promise<number> {
  const client = await master.server.connect();
  for (let count = 0; ; count++) {
    const reply = await client.call('INCR', 'b');
    if (!(reply instanceof ReplyError)) continue;
    expect(reply.message).toBe(`MOVED 3300 ${replica.address}`);
    client.close();
    return count;
  }
}

test('a manual failover loses no write of any worker, and needs no snapshot', async () => {
  await master.must('SET', 'b', 0);
  const [first, second] = await Promise.all([countUntilMoved(), countUntilMoved(), cluster.failOver(replica)]);
  [master, replica] = [replica, master];
  expect(await master.must('GET', 'b')).toBe(String(first + second));
  await cluster.inSync(replica, master);
  expect(await master.info('stats')).toMatchObject({ sync_full: '0' });
});

test('a replica resyncs partially after a restart, and CONFIG REWRITE does not store its master', async () => {
  replica.server.signal('SIGTERM');
  expect((await replica.server.exit()).code).toBe(0);
  await master.must('SET', 'b', 'later');
  await replica.restart({ config: '' });
  await cluster.inSync(replica, master);
  expect(await master.info('stats')).toMatchObject({ sync_full: '0' });
  await replica.must('CONFIG', 'REWRITE');
  expect(readFileSync(`${replica.server.directory}/server.conf`, 'utf8')).not.toContain('replicaof');
});

test('a master with one stuck worker is replaced', async () => {
  await cluster.settled();
  await cluster.configure('cluster-replica-validity-factor', 0);
  await cluster.configure('cluster-node-timeout', 2000);
  master.client.send(frame(['DEBUG', 'SLEEP', 600]));
  await cluster.until('the replica takes over', () => replica.isMaster());
  await cluster.until('the report', () => master.server.log().includes('sends nothing on the cluster bus'));
  await master.kill();
  await cluster.configure('cluster-node-timeout', 15_000);
  [master, replica] = [replica, master];
  await replica.restart();
  await cluster.inSync(replica, master);
});

test('CLUSTER SHARDS shows a replica as loading while it still has the data of its former master', async () => {
  const next = cluster.nodes[1];
  const health = async () =>
    /health,(\w+)/.exec(String(await replica.must('CLUSTER', 'SHARDS')).split(replica.id)[1])![1];
  await cluster.until('online', async () => (await health()) === 'online');
  await next.must('CONFIG', 'SET', 'requirepass', 'unknown');
  await replica.must('CLUSTER', 'REPLICATE', next.id);
  await cluster.until('loading', async () => (await health()) === 'loading');
  await cluster.replicate(replica, master);
  await cluster.until('online again', async () => (await health()) === 'online');
});

test('CLUSTER RESET makes a replica an empty master, also in its journal', async () => {
  expect(await replica.must('DBSIZE')).toBe(1);
  await replica.must('CLUSTER', 'RESET');
  expect([await replica.isMaster(), await replica.must('DBSIZE')]).toEqual([true, 0]);
  await replica.kill();
  await replica.restart();
  expect([await replica.isMaster(), await replica.must('DBSIZE')]).toEqual([true, 0]);
});
