/** Replicas that cannot serve when the bus wants them to. */
import { afterAll, expect, test } from 'vitest';
import { SettingsStore } from '../../src/admin/settings-store.ts';
import type { NodeRecord } from '../../src/cluster/bus/bus-types.ts';
import { LocalWatch } from '../../src/net/cluster/local-watch.ts';
import { createProcessMemory } from '../../src/net/process-memory.ts';
import { StreamLog } from '../../src/replication/stream-log.ts';
import { SKEIN, STOCK } from '../server/server-command.ts';
import { ServerGroup } from '../server/server-process.ts';
import { TestCluster } from './test-cluster.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

test('a replica that takes over during a load holds the redirected clients, and keeps their writes', async () => {
  const options = { 'repl-diskless-load': 'swapdb', 'repl-diskless-sync-delay': 0, 'repl-backlog-size': '16kb' };
  const cluster = await TestCluster.start(servers, { masters: [STOCK], replicas: [SKEIN], options });
  const [master, replica] = cluster.nodes;
  await master.must('DEBUG', 'POPULATE', 1000);
  await replica.must('CONFIG', 'SET', 'key-load-delay', 500_000);
  await master.must('MULTI');
  await master.must('CLIENT', 'KILL', 'TYPE', 'replica');
  for (let i = 0; i < 20; i++) await master.must('SETRANGE', 'filler', 0, 'x'.repeat(20_000));
  await master.must('EXEC');
  await cluster.until('the replica loads', async () => (await replica.info('persistence'))['async_loading'] === '1');

  const [operator, writer] = await Promise.all([replica.server.connect(), replica.server.connect()]);
  const takeover = operator.call('CLUSTER', 'FAILOVER', 'TAKEOVER');
  await cluster.until('the old master redirects', async () => !(await master.isMaster()));
  const write = writer.call('SET', 'key:1', 'new');
  await replica.must('CONFIG', 'SET', 'key-load-delay', 0);
  expect([await write, await takeover]).toEqual(['OK', 'OK']);
  await cluster.inSync(master, replica);
  expect([await replica.must('GET', 'key:1'), await replica.must('DBSIZE')]).toEqual(['new', 1001]);
});

test('a replica without the data of its group reports an unlimited age', () => {
  const settingsMemory = SettingsStore.create(new Map());
  const settings = new SettingsStore(settingsMemory);
  const memory = createProcessMemory(settings, settingsMemory, 1, { shards: 1 }, 0, 1 << 26);
  const stream = new StreamLog(memory.replication, () => {});
  const watch = new LocalWatch(memory, settings, () => {});
  const inGroup = (groupId: string, ...ids: string[]) => ids.map((id) => ({ id, groupId }) as NodeRecord);
  const hasData = () => watch.facts().masterSilenceMs < Infinity;
  stream.followMaster();
  stream.link.noteDown(Date.now());
  for (const master of ['a', 'b']) watch.noteMaster(master, inGroup('first', 'me', 'a', 'b'));
  expect(hasData()).toBe(true);

  stream.link.isDataDropped = true;
  expect(hasData()).toBe(false);
  stream.link.isDataDropped = false;
  // b has lost its last slot to c, and has followed it already
  watch.noteMaster('c', inGroup('second', 'me', 'b', 'c'));
  expect(hasData()).toBe(false);
});
