/**
 * Manages a mixed cluster of Skein and Redis nodes with `redis-cli --cluster` alone. Each test continues from the
 * previous one.
 */
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { run } from '../../support/run-program.ts';
import { STOCK, serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { TIMEOUT_MS } from '../../support/wait-until.ts';
import { type ClusterNode, HOST } from './cluster-node.ts';
import { RoutingClient, slotOfKey, tagOfSlot } from './routing-client.ts';
import { TestCluster } from './test-cluster.ts';

const TESTED = serverUnderTest();
const LIBRARY = "#!lua name=copied\nredis.register_function('one', function() return 1 end)";
const servers = new ServerGroup();
const cluster = new TestCluster(servers);
const { nodes } = cluster;
const client = new RoutingClient(nodes);
/** The value of each key is its own name. */
const keys: string[] = [];

async function manage(line: string): Promise<string> {
  const { code, stdout, stderr } = await run('redis-cli', ['--cluster', ...line.split(' '), '--cluster-yes'], 'yes\n');
  expect(code, stdout.slice(-3000) + stderr).toBe(0);
  return stdout;
}

async function write(...names: string[]): Promise<void> {
  for (const key of names) expect(await client.call('SET', key, key)).toBe('OK');
  keys.push(...names);
}

function reshard(source: ClusterNode, target: ClusterNode, slots: number): Promise<string> {
  return manage(
    `reshard ${source.address} --cluster-from ${source.id} --cluster-to ${target.id} --cluster-slots ${slots}`,
  );
}

describeWith(['redis-server', 'redis-cli'], 'redis-cli --cluster', () => {
  beforeAll(async () => void (await cluster.startNodes([TESTED, STOCK, TESTED])));
  afterAll(() => servers.removeAll());

  afterEach(async () => {
    await cluster.settled();
    const report = await manage(`check ${nodes[0].address}`);
    expect(report).toContain(`[OK] ${keys.length} keys in`);
    expect(report).toContain('[OK] All 16384 slots covered');
    for (const key of keys) expect(await client.call('GET', key)).toBe(key);
  });

  test('create forms a cluster that accepts writes', async () => {
    await manage(`create ${nodes.map((node) => node.address).join(' ')}`);
    await cluster.settled();
    // redis-cli moves the lowest slots of a node first.
    for (const first of [0, 5461, 10_923])
      await write(...Array.from({ length: 36 }, (_, i) => tagOfSlot(first + (i % 3) * 4) + i));
  });

  test('add-node copies the functions', async () => {
    for (const node of nodes) await node.must('FUNCTION', 'LOAD', LIBRARY);
    const [added] = await cluster.startNodes([TESTED]);
    await manage(`add-node ${added.address} ${nodes[1].address}`);
    await cluster.settled();
    expect(await added.must('FCALL', 'one', 0)).toBe(1);
  });

  test('reshard moves slots with their keys to a Redis node and back', async () => {
    await reshard(nodes[0], nodes[1], 6);
    expect(await nodes[1].must('DBSIZE')).toBe(60);
    await cluster.settled();
    await reshard(nodes[1], nodes[2], 7);
    expect(await nodes[2].must('DBSIZE')).toBe(72);
  });

  test('rebalance fills the new master', async () => {
    await manage(`rebalance ${nodes[0].address} --cluster-weight ${nodes[3].id}=0.01 --cluster-use-empty-masters`);
    expect(await nodes[3].must('DBSIZE')).toBeGreaterThan(50);
  });

  test.each([
    ['Skein', 3000, 1],
    ['Redis', 8000, 0],
  ])('fix completes a half-migrated slot whose source is %s', async (_, slot, to) => {
    const [source, target] = [await cluster.ownerOf(slot), nodes[to]];
    await write(`${tagOfSlot(slot)}moved`, `${tagOfSlot(slot)}left`);
    await cluster.openSlot(slot, source, target);
    await source.must('MIGRATE', HOST, target.port, `${tagOfSlot(slot)}moved`, 0, TIMEOUT_MS);
    const check = await run('redis-cli', ['--cluster', 'check', source.address]);
    expect(check.stdout).toContain(`The following slots are open: ${slot}`);
    await manage(`fix ${source.address}`);
    await cluster.settled();
    expect(await (await cluster.ownerOf(slot)).must('CLUSTER', 'COUNTKEYSINSLOT', slot)).toBe(2);
  });

  test('fix gives a slot without an owner to the node that has its keys', async () => {
    await write(tagOfSlot(3001));
    // A bus packet that is still in flight can restore the owner.
    await cluster.until('no node knows an owner', async () => {
      const replies = await Promise.all(nodes.map((node) => node.call('CLUSTER', 'DELSLOTS', 3001)));
      return !replies.includes('OK');
    });
    expect(await manage(`fix ${nodes[0].address}`)).toContain(`Covering slot 3001 with ${nodes[0].address}`);
  });

  test.each([TESTED, STOCK])('import moves all keys from a standalone server ($kind)', async (command) => {
    const single = await servers.start({ command, skeinOptions: { workers: 1 } });
    const source = await single.connect();
    const names = Array.from({ length: 30 }, (_, i) => `imported:${keys.length + i}`);
    await source.must('MSET', ...names.flatMap((key) => [key, key]));
    keys.push(...names);
    await manage(`import ${nodes[0].address} --cluster-from ${HOST}:${single.port}`);
    expect(await source.must('DBSIZE')).toBe(0);
  });

  test('rebalance empties a master, del-node removes it', async () => {
    await manage(`rebalance ${nodes[0].address} --cluster-weight ${nodes[3].id}=0`);
    await cluster.settled();
    const removed = nodes.pop()!;
    await manage(`del-node ${nodes[0].address} ${removed.id}`);
    expect(await removed.view()).toHaveLength(1);
    expect(await nodes[0].view()).toHaveLength(3);
    for (const key of keys) client.forget(slotOfKey(key));
  });

  test('add-node adds a replica that gets the data of its Redis master', async () => {
    const [added] = await cluster.startNodes([TESTED]);
    await manage(`add-node ${added.address} ${nodes[0].address} --cluster-slave --cluster-master-id ${nodes[1].id}`);
    await cluster.inSync(added, nodes[1]);
    expect(await added.must('DEBUG', 'DIGEST')).toBe(await nodes[1].must('DEBUG', 'DIGEST'));
  });
});
