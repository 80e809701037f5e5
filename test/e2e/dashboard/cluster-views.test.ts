/** The dashboard of a cluster node. The tests run in order on one cluster of two masters and a replica. */
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { SKEIN } from '../../support/server-command.ts';
import { freePort } from '../../support/server-process.ts';
import type { ClusterNode } from '../cluster/cluster-node.ts';
import { TestCluster } from '../cluster/test-cluster.ts';
import { CHROMIUM } from './chromium.ts';
import { DashboardTests, enterLine, signIn } from './dashboard-browser.ts';

describeWith([CHROMIUM], 'the dashboard of a cluster node', () => {
  const tests = new DashboardTests();
  const cluster = new TestCluster(tests.servers);
  const addresses = new Map<ClusterNode, string>();
  /** `master` owns the key b, and `other` owns the key a. */
  let [master, other, replica]: ClusterNode[] = [];

  beforeAll(async () => {
    for (let i = 0; i < 3; i++) {
      const port = await freePort();
      const [node] = await cluster.startNodes([SKEIN], { skeinOptions: { 'http-port': port } });
      addresses.set(node, `http://127.0.0.1:${port}/dashboard/`);
    }
    [master, other, replica] = cluster.nodes;
  });
  afterEach(() => tests.closePages());
  afterAll(() => tests.end());

  const open = (node: ClusterNode, view: string) => tests.open(`${addresses.get(node)}#/${view}`);

  test('shows a cluster that is down, and then its shards, slots and replicas', async () => {
    const page = await open(master, 'topology');
    await page.getByRole('status').getByText('cluster-down').waitFor();
    await page.getByText(/16.384 slots have no master/).waitFor();
    await cluster.form(2);
    const shard = page.getByRole('region', { name: 'Shard 1' });
    await shard.getByText('up to date').waitFor();
    await page.getByRole('status').getByText('cluster-down').waitFor({ state: 'detached' });
    expect(await shard.textContent()).toMatch(
      new RegExp(`0–8191${master.address}masterthis server.*${replica.address}replica`),
    );
    expect(await page.getByRole('region', { name: 'Shard 2' }).textContent()).toContain(`8192–16383${other.address}`);
  });

  test("shows the node's own keys, and names the node that has another key", async () => {
    await master.must('SET', 'b', 'here');
    await other.must('SET', 'a', 'elsewhere');
    const page = await open(master, 'keys');
    await page.getByRole('link', { name: 'b', exact: true }).click();
    await page.getByText('here', { exact: true }).waitFor();
    expect(await page.getByRole('link', { name: 'a', exact: true }).count()).toBe(0);
    await page.getByRole('link', { name: 'Console' }).click();
    await (await enterLine(page, 'GET a')).getByText(`MOVED 15495 ${other.address}`).waitFor();
  });

  test('offers no new key in a database other than 0, which a cluster lacks', async () => {
    const page = await open(master, 'keys?db=3');
    expect(await page.getByRole('alert').textContent()).toBe('ERR DB index is out of range');
    expect(await page.getByRole('button', { name: 'New key' }).count()).toBe(0);
  });

  test('shows the keys of a replica', async () => {
    await cluster.inSync(replica, master);
    const page = await open(replica, 'keys');
    await page.getByRole('link', { name: 'b', exact: true }).click();
    await page.getByText('here', { exact: true }).waitFor();
  });

  test('shows only replication to a user who may not run CLUSTER NODES', async () => {
    await master.must('ACL', 'SETUSER', 'watcher', 'on', '>watching', '+info');
    const page = await open(master, 'topology');
    await page.getByRole('button', { name: 'Sign out' }).click();
    await signIn(page, 'watcher', 'watching');
    await page.getByRole('region', { name: 'All keys' }).getByText(replica.address).waitFor();
    expect(await master.must('ACL', 'LOG')).toEqual([]);
  });

  test('follows a failover, and marks a node that has stopped', async () => {
    const page = await open(other, 'topology');
    await cluster.failOver(replica);
    await master.server.kill();
    const stopped = page.getByRole('region', { name: 'Shard 1' }).locator('li li.broken');
    await stopped.getByText(master.address).waitFor();
    await stopped.getByText('replica', { exact: true }).waitFor();
  });
});
