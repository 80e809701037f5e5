/**
 * Tests the migration from a Redis cluster to Skein and back (docs/guide/cluster.md), with each newer version of Redis
 * and Valkey.
 */
import { afterAll, test } from 'vitest';
import { type ReferenceName, referenceServer, SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { CheckedLoad } from './checked-load.ts';
import type { ClusterNode } from './cluster-node.ts';
import { tagOfSlot } from './routing-client.ts';
import { TestCluster } from './test-cluster.ts';

const VERSIONS: ReferenceName[] = ['redis-7.2', 'redis-8.8', 'valkey-9.1'];
const servers = new ServerGroup();
afterAll(() => servers.removeAll());

/** Checks that pub/sub messages and the host name of one node reach another node of its shard. */
async function crossBus(cluster: TestCluster, from: ClusterNode, to: ClusterNode): Promise<void> {
  const channel = tagOfSlot(0);
  const listener = await to.server.connect(3);
  listener.send(`SUBSCRIBE all\r\nSSUBSCRIBE ${channel}\r\n`);
  await cluster.until('both subscriptions', () => listener.pushes.length === 2);
  await from.must('PUBLISH', 'all', 'a');
  await from.must('SPUBLISH', channel, 'b');
  await cluster.until('both messages', () => listener.pushes.length === 4);
  listener.close();
  await cluster.until('the host name', async () => (await to.lineOf(from))!.address.includes(',node.example'));
}

/** Gives a master an availability zone, and waits until each of `viewers` shows it. */
async function showZone(cluster: TestCluster, master: ClusterNode, viewers: ClusterNode[]): Promise<void> {
  const zone = `zone-${master.id}`;
  await master.must('CONFIG', 'SET', 'availability-zone', zone);
  for (const viewer of viewers)
    for (const view of ['SLOTS', 'SHARDS'])
      await cluster.until(`the zone in CLUSTER ${view}`, async () =>
        String(await viewer.must('CLUSTER', view)).includes(`availability-zone,${zone}`),
      );
}

for (const version of VERSIONS) {
  const stock = referenceServer(version)!;
  test.runIf(stock).concurrent(`Skein shares a cluster with ${version}`, async ({ expect, onTestFinished }) => {
    const options = { 'cluster-announce-hostname': 'node.example', 'cluster-allow-replica-migration': 'no' };
    const cluster = await TestCluster.start(servers, { masters: [stock, stock, SKEIN], replicas: [SKEIN], options });
    const [old, other, voter, skein] = cluster.nodes;
    const load = new CheckedLoad(cluster, [0, 1, 8000], 1, 50);
    onTestFinished(() => load.stop());
    await crossBus(cluster, old, skein);
    await showZone(cluster, voter, version === 'valkey-9.1' ? [voter, skein, old] : [voter, skein]);
    if (version === 'valkey-9.1') await showZone(cluster, old, [skein]);
    await load.progress(50);

    await cluster.promote(skein);
    await cluster.inSync(old, skein);
    // Redis 7.2 announces its demotion only with its next heartbeat, but must get sharded messages before that.
    await crossBus(cluster, skein, old);
    await cluster.settled();
    expect(await skein.must('CLUSTER', 'MYSHARDID')).toBe(await old.must('CLUSTER', 'MYSHARDID'));
    await cluster.moveSlot(1, skein, other);
    await cluster.settled();
    await cluster.moveSlot(8000, other, skein);
    await cluster.settled();
    await load.progress(50);
    await load.stop();

    // The old master needs the vote of a Skein node to win this election.
    await cluster.inSync(old, skein);
    await skein.kill();
    await cluster.configure('cluster-node-timeout', 1000);
    await cluster.until('the old master takes over', () => old.isMaster());
    await cluster.configure('cluster-node-timeout', 15_000);
    await cluster.settled();
    await load.verify();
    for (const node of [other, voter]) expect(await node.must('CLUSTER', 'SHARDS')).toHaveLength(3);
  });
}
