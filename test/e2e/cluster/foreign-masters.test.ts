/**
 * Tests a Skein replica whose master is a Redis 8.8 or Valkey 9.1 node that uses cluster features specific to that
 * server.
 */
import { afterEach, expect, test } from 'vitest';
import { referenceServer, SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import type { ClusterNode } from './cluster-node.ts';
import { tagOfSlot } from './routing-client.ts';
import { TestCluster } from './test-cluster.ts';

const REDIS = referenceServer('redis-8.8')!;
const VALKEY = referenceServer('valkey-9.1')!;
const OPTIONS = { 'repl-diskless-sync-delay': 0, 'cluster-allow-replica-migration': 'no' };
const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const applyError = async (node: ClusterNode) => (await node.info('replication'))['master_apply_error'];

/**
 * Adds a replica with epoch 0, because Valkey can miss that a node with a higher epoch than its master has become a
 * replica.
 */
async function addReplica(cluster: TestCluster, master: ClusterNode): Promise<ClusterNode> {
  const [replica] = await cluster.startNodes([SKEIN]);
  await cluster.meet();
  await cluster.replicate(replica, master);
  await cluster.settled();
  return replica;
}

type Move = (source: ClusterNode, target: ClusterNode) => Promise<unknown>;
const MOVES: [string, typeof REDIS, Move][] = [
  ['Redis', REDIS, (_, target) => target.must('CLUSTER', 'MIGRATION', 'IMPORT', 0, 10)],
  ['Valkey', VALKEY, (source, { id }) => source.must('CLUSTER', 'MIGRATESLOTS', 'SLOTSRANGE', 0, 10, 'NODE', id)],
];

for (const [name, command, move] of MOVES) {
  test.runIf(command)(`deleted keys do not return after an atomic slot migration of ${name} and back`, async () => {
    const cluster = await TestCluster.start(servers, { masters: [command, command], options: OPTIONS });
    const [home, away] = cluster.nodes;
    const replica = await addReplica(cluster, home);
    const keys = Array.from({ length: 50 }, (_, i) => `${tagOfSlot(5)}${i}`);
    const moveSlots = async (source: ClusterNode, target: ClusterNode): Promise<void> => {
      await move(source, target);
      await cluster.until('the slots have moved', async () => (await cluster.ownerOf(5)) === target);
      await cluster.settled();
      await cluster.until('the source has no keys', async () => (await source.must('DBSIZE')) === 0);
    };
    await home.must('MSET', ...keys.flatMap((key) => [key, 1]));
    await moveSlots(home, away);
    await away.must('DEL', ...keys.slice(1));
    await moveSlots(away, home);
    await cluster.inSync(replica, home);
    expect(await replica.must('CLUSTER', 'GETKEYSINSLOT', 5, 100)).toEqual([keys[0]]);
    expect(await replica.info('stats')).toMatchObject({ unexpected_error_replies: '0' });
  });
}

test.runIf(VALKEY)('a replica stops when its Valkey master uses database 1, and cannot be elected', async () => {
  const cluster = new TestCluster(servers, { options: { ...OPTIONS, 'cluster-replica-validity-factor': 0 } });
  await cluster.startNodes([VALKEY, VALKEY, VALKEY], { options: { 'cluster-databases': 2 } });
  await cluster.form(3);
  const [master, voter] = cluster.nodes;
  const replica = await addReplica(cluster, master);
  const writer = await master.server.connect();
  await writer.must('SELECT', 1);
  await writer.must('SET', tagOfSlot(5), 1);
  await cluster.until('the replica stops', async () => /'select' .* no database 1/.test(await applyError(replica)));
  expect(await replica.must('DBSIZE')).toBe(0);

  await master.must('DEBUG', 'CHANGE-REPL-ID');
  await master.must('CLIENT', 'KILL', 'TYPE', 'replica');
  await cluster.until('the snapshot is refused', async () => /snapshot.*database 1/.test(await applyError(replica)));
  for (const mode of [[], ['FORCE'], ['TAKEOVER']])
    await expect(replica.must('CLUSTER', 'FAILOVER', ...mode)).rejects.toThrow('master_apply_error');

  await master.kill();
  await replica.kill();
  await replica.restart();
  await cluster.configure('cluster-node-timeout', 1000);
  await cluster.until('the master has failed', async () => (await replica.lineOf(master))!.flags.includes('fail'));
  // Waits for a few more cluster bus ticks, because the tick that detected the failure would have scheduled any
  // election.
  const sent = async () => Number((await replica.clusterInfo())['cluster_stats_messages_sent']);
  const before = await sent();
  await cluster.until('further ticks', async () => (await sent()) > before + 4);
  expect(replica.server.log()).not.toMatch(/election/);

  await replica.must('CONFIG', 'SET', 'replica-ignore-apply-errors', 'yes');
  await cluster.until('it is elected', async () => (await voter.lineOf(replica))!.slots.length > 0);
});
