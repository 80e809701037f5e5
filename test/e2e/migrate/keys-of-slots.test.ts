/**
 * Tests what happens to a cluster node's keys in a migrating slot, after a failed MIGRATE, and in a slot that the node
 * has lost.
 */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { SKEIN, STOCK } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import type { ClusterNode } from '../cluster/cluster-node.ts';
import { tagOfSlot } from '../cluster/routing-client.ts';
import { TestCluster } from '../cluster/test-cluster.ts';
import { HeldLine } from './held-line.ts';

const LONG_MS = 200_000;
const servers = new ServerGroup();
let cluster: TestCluster;
let source: ClusterNode;
let skein: ClusterNode;
let stock: ClusterNode;
let replica: ClusterNode;
let lastSlot = 0;

beforeAll(async () => {
  const options = { 'repl-diskless-sync-delay': 0, 'cluster-allow-replica-migration': 'no' };
  const skeinOptions = { appendonly: 'yes', 'history-rule': ['*kept', '1h'] };
  cluster = await TestCluster.start(servers, {
    masters: [SKEIN, SKEIN, STOCK],
    replicas: [STOCK],
    options,
    skeinOptions,
  });
  [source, skein, stock, replica] = cluster.nodes;
});
afterAll(() => servers.removeAll());

const errorWith = (start: string) => ({ message: expect.stringMatching(`^${start}`) });

/** Starts MIGRATE for a key in a fresh slot, and resolves once the proxy is withholding that key's RESTORE. */
async function beginMove(target: ClusterNode, timeoutMs: number, ...setOptions: (string | number)[]) {
  const line = await HeldLine.to(target.port);
  const mover = await source.server.connect();
  onTestFinished(() => line.close());
  // On a busy machine, MIGRATE may time out or the key may expire before the key is sent.
  for (let attempt = 0; attempt < 50; attempt++) {
    const slot = ++lastSlot;
    const key = tagOfSlot(slot);
    await source.must('SET', key, 'old', ...setOptions);
    await cluster.openSlot(slot, source, target);
    const moved = mover.call('MIGRATE', target.host, line.port, key, 0, timeoutMs, 'REPLACE');
    if ((await Promise.race([line.reached, moved])) === undefined) return { line, slot, key, moved };
  }
  throw new Error('no key was sent');
}

// This test runs first, because MIGRATESLOTS needs nodes without open slots.
test('MIGRATE fails if MIGRATESLOTS has moved its key to another node in the meantime', async () => {
  const slot = ++lastSlot;
  const key = tagOfSlot(slot);
  const line = await HeldLine.to((await servers.start({ command: STOCK })).port);
  onTestFinished(() => line.close());
  await source.must('SET', key, 'old');
  const moved = (await source.server.connect()).call('MIGRATE', source.host, line.port, key, 0, LONG_MS);
  await line.reached;
  await source.must('CLUSTER', 'MIGRATESLOTS', 'SLOTSRANGE', slot, slot, 'NODE', skein.id);
  await cluster.until('the switch', async () => (await skein.call('GET', key)) === 'old');
  line.release();
  expect(await moved).toMatchObject(errorWith('ERR The slot has moved'));
});

test.each(['skein', 'stock'])('a key that is deleted after a broken link does not come back from %s', async (kind) => {
  const target = kind === 'skein' ? skein : stock;
  const { line, slot, key, moved } = await beginMove(target, LONG_MS);
  const deleted = source.call('DEL', key);
  line.loseReplies();
  expect(await moved).toMatchObject(errorWith('IOERR'));
  expect(await deleted).toBe(1);
  expect((await target.info('commandstats'))['cmdstat_restore-asking']).toBeDefined();
  expect(await target.must('CLUSTER', 'COUNTKEYSINSLOT', slot)).toBe(0);
});

test('a deleted key does not come back if the target restores it after the timeout', async () => {
  await skein.must('CONFIG', 'RESETSTAT');
  const { line, slot, key, moved } = await beginMove(skein, 200);
  expect(await moved).toMatchObject(errorWith('IOERR'));
  const deleted = source.call('DEL', key);
  line.release();
  expect(await deleted).toBe(1);
  expect((await skein.info('commandstats'))['cmdstat_restore-asking']).toMatch(/^calls=1,/);
  expect(await skein.must('CLUSTER', 'COUNTKEYSINSLOT', slot)).toBe(0);
});

test('a write to a key that expires during MIGRATE gets ASK only after the target has the copy', async () => {
  const { line, slot, key, moved } = await beginMove(skein, LONG_MS, 'PX', 300);
  await cluster.until('the expiry', async () => (await source.must('CLUSTER', 'COUNTKEYSINSLOT', slot)) === 0);
  const writer = await source.server.connect();
  const errors = await source.info('errorstats');
  const written = writer.call('GETSET', key, 'new');
  await cluster.until('the write', async () => String(await source.must('CLIENT', 'LIST')).includes('cmd=getset'));
  expect(await source.info('errorstats')).toEqual(errors);
  line.release();
  expect(await written).toMatchObject(errorWith('ASK'));
  expect(await moved).toBe('OK');
});

test.each([0, 1])('MIGRATE of either a key or its history moves both (%i)', async (named) => {
  const slot = ++lastSlot;
  const key = `${tagOfSlot(slot)}kept`;
  for (const value of [1, 2, 3]) await source.must('SET', key, value);
  const keys = ((await source.must('CLUSTER', 'GETKEYSINSLOT', slot, 10)) as string[]).sort();
  const history = keys.find((one) => one !== key)!;
  const entries = await source.must('XRANGE', history, '-', '+');
  await cluster.openSlot(slot, source, skein);
  await source.must('MIGRATE', skein.host, skein.port, keys[named], 0, LONG_MS);
  expect(await source.must('CLUSTER', 'COUNTKEYSINSLOT', slot)).toBe(0);
  await cluster.moveSlot(slot, source, skein);
  expect([await skein.must('GET', key), await skein.must('XRANGE', history, '-', '+')]).toEqual(['3', entries]);
});

test('a session of CLIENT ONCE moves with its slot', async () => {
  const key = tagOfSlot(++lastSlot);
  const request = [
    ['CLIENT', 'ONCE', key, 1],
    ['INCR', key],
  ];
  await source.client.pipeline(request);
  await cluster.moveSlot(lastSlot, source, skein);
  expect(await skein.client.pipeline(request)).toEqual(['OK', 1]);
});

test('the keys of a lost slot are deleted from the node, its replica and its journal', async () => {
  const [lost, kept] = [++lastSlot, ++lastSlot];
  for (const slot of [lost, kept])
    await source.must('MSET', ...Array.from({ length: 1000 }, (_, i) => [`${tagOfSlot(slot)}${i}`, i]).flat());
  await source.must('SET', `${tagOfSlot(lost)}kept`, 1);
  const counts = (node: ClusterNode) =>
    node.client.pipeline([lost, kept].map((slot) => ['CLUSTER', 'COUNTKEYSINSLOT', slot]));
  expect(await counts(source)).toEqual([1002, 1000]);
  expect(await source.must('CLUSTER', 'SLOT-STATS', 'SLOTSRANGE', kept, 16_383)).toHaveLength(5461 - kept);
  expect(await source.must('CLUSTER', 'SLOT-STATS', 'ORDERBY', 'key-count', 'LIMIT', 1)).toEqual([
    [lost, ['key-count', 1002]],
  ]);
  await skein.must('CLUSTER', 'SETSLOT', lost, 'IMPORTING', source.id);
  await skein.must('CLUSTER', 'SETSLOT', lost, 'NODE', skein.id);
  await cluster.until('the deletion', async () => (await counts(source))[0] === 0);
  await cluster.inSync(replica, source);
  expect(await counts(replica)).toEqual([0, 1000]);
  await source.kill();
  await source.restart();
  expect(await counts(source)).toEqual([0, 1000]);
  await source.must('DEBUG', 'CHECK');
});

// This test runs last, because the source becomes a replica.
test('CLUSTER FAILOVER waits for a MIGRATE, so only the target has the key', async () => {
  // Redis treats a slot that it is importing as unassigned after a failover of the slot's owner.
  for (let slot = 1; slot <= lastSlot; slot++) await stock.must('CLUSTER', 'SETSLOT', slot, 'STABLE');
  await cluster.settled();
  await cluster.inSync(replica, source);
  const { line, slot, moved } = await beginMove(skein, LONG_MS);
  const tookOver = cluster.failOver(replica);
  await cluster.until('the pause', async () => {
    const { role, master_failover_state: state } = await source.info('replication');
    return role !== 'master' || state !== 'no-failover';
  });
  line.release();
  expect(await moved).toBe('OK');
  await tookOver;
  for (const node of [source, replica]) expect(await node.must('CLUSTER', 'COUNTKEYSINSLOT', slot)).toBe(0);
  expect(await skein.must('CLUSTER', 'COUNTKEYSINSLOT', slot)).toBe(1);
});
