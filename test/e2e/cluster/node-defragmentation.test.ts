/** Tests active defragmentation on a cluster master and its replica, which both maintain an index of keys by slot. */
import { afterAll, expect, test } from 'vitest';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { defragment, TAGS, writeSparseKeys } from '../../support/sparse-keys.ts';
import type { ClusterNode } from './cluster-node.ts';
import { TestCluster } from './test-cluster.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

async function expectIndexed(node: ClusterNode, keys: readonly string[]): Promise<void> {
  for (const tag of TAGS) {
    const slot = Number(await node.must('CLUSTER', 'KEYSLOT', tag));
    const expected = keys.filter((key) => key.includes(`{${tag}}`)).sort();
    expect(await node.must('CLUSTER', 'COUNTKEYSINSLOT', slot)).toBe(expected.length);
    expect(((await node.must('CLUSTER', 'GETKEYSINSLOT', slot, 1000)) as string[]).sort()).toEqual(expected);
  }
}

test('defragmentation keeps the data and the per-slot key index of a master and its replica intact', async () => {
  const cluster = await TestCluster.start(servers, { masters: [SKEIN], replicas: [SKEIN] });
  const [master, replica] = cluster.nodes;
  const keys = await writeSparseKeys(master.client, 'old');
  await cluster.inSync(replica, master);
  const digest = await master.must('DEBUG', 'DIGEST');
  for (const node of [replica, master]) {
    await defragment(node.client);
    expect(await node.must('DEBUG', 'DIGEST')).toBe(digest);
    await expectIndexed(node, keys);
  }
  // New keys reuse the freed blocks, so a stale handle would now point to a different key.
  keys.push(...(await writeSparseKeys(master.client, 'new')));
  for (const key of keys.splice(0, 40)) await master.must('DEL', key);
  await cluster.inSync(replica, master);
  expect(await replica.must('DEBUG', 'DIGEST')).toBe(await master.must('DEBUG', 'DIGEST'));
  for (const node of [replica, master]) await expectIndexed(node, keys);
});
