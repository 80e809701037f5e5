/** Tests replicas that are not ready to serve when the cluster promotes them. */
import { afterAll, expect, test } from 'vitest';
import '../../../src/features/list.ts';
import { SettingsStore } from '../../../src/config/settings-store.ts';
import { processHost } from '../../../src/env/process-host.ts';
import type { NodeRecord } from '../../../src/features/cluster/bus/bus-types.ts';
import { LocalWatch } from '../../../src/features/cluster/node/local-watch.ts';
import { createProcessMemory } from '../../../src/server/main/process-memory.ts';
import { StreamLog } from '../../../src/storage/backlog/stream-log.ts';
import { SKEIN, STOCK } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { TestCluster } from './test-cluster.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

test('a replica promoted while loading makes redirected clients wait, and keeps their writes', async () => {
  const options = { 'repl-diskless-load': 'swapdb', 'repl-diskless-sync-delay': 0, 'repl-backlog-size': '16kb' };
  const cluster = await TestCluster.start(servers, { masters: [STOCK, STOCK, STOCK], replicas: [SKEIN], options });
  const [master, , , replica] = cluster.nodes;
  const voters = cluster.nodes.slice(1, 3);
  await cluster.configure('cluster-replica-validity-factor', 0);
  await cluster.configure('cluster-require-full-coverage', 'no');
  await master.must('DEBUG', 'POPULATE', 1000);
  await replica.must('CONFIG', 'SET', 'key-load-delay', 500_000);
  await master.must('MULTI');
  await master.must('CLIENT', 'KILL', 'TYPE', 'replica');
  for (let i = 0; i < 20; i++) await master.must('SETRANGE', 'b', 0, 'x'.repeat(20_000));
  await master.must('EXEC');
  await cluster.until('the replica loads', async () => (await replica.info('persistence'))['async_loading'] === '1');

  // CLUSTER FAILOVER is rejected while loading, but the replica can still win an election.
  for (const voter of voters) await voter.must('CONFIG', 'SET', 'cluster-node-timeout', 2000);
  master.server.signal('SIGSTOP');
  await cluster.until('the others redirect', async () => (await voters[0].lineOf(replica))!.slots.length > 0);
  const writer = await replica.server.connect();
  const write = writer.call('SET', 'b', 'new');
  await replica.must('CONFIG', 'SET', 'key-load-delay', 0);
  expect(await write).toBe('OK');
  await cluster.until('the load ends', async () => (await replica.info('persistence'))['async_loading'] === '0');
  expect(await replica.must('GET', 'b')).toBe('new');
  await master.kill();
});

test('a replica without the data of its group reports an infinite data age', () => {
  const settingsMemory = SettingsStore.create(new Map());
  const settings = new SettingsStore(settingsMemory);
  const memory = createProcessMemory(processHost, settings, settingsMemory, 1, { shards: 1 }, 0, []);
  const stream = new StreamLog(memory.replication, () => {});
  const watch = new LocalWatch(memory, settings, processHost, () => {});
  const inGroup = (groupId: string, ...ids: string[]) => ids.map((id) => ({ id, groupId }) as NodeRecord);
  const hasData = () => watch.facts(0).masterSilenceMs < Infinity;
  stream.followMaster();
  stream.link.recordDown(Date.now());
  for (const master of ['a', 'b']) watch.recordMaster(master, inGroup('first', 'me', 'a', 'b'));
  expect(hasData()).toBe(true);

  stream.link.isDataDropped = true;
  expect(hasData()).toBe(false);
  stream.link.isDataDropped = false;
  // Node b has lost its last slot to c, and already replicates c.
  watch.recordMaster('c', inGroup('second', 'me', 'b', 'c'));
  expect(hasData()).toBe(false);
});
