/** A node whose main thread is stuck accepts no connections, so it must not look healthy on the bus. */
import { afterAll, expect, test } from 'vitest';
import '../../../src/features/list.ts';
import { SettingsStore } from '../../../src/config/settings-store.ts';
import { processHost } from '../../../src/env/process-host.ts';
import { LocalWatch } from '../../../src/features/cluster/node/local-watch.ts';
import { createProcessMemory } from '../../../src/server/main/process-memory.ts';
import { ACCEPTOR, FIRST_WORKER } from '../../../src/storage/shard/shared-memory.ts';
import { SKEIN, STOCK } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { ClusterNode } from './cluster-node.ts';
import { TestCluster } from './test-cluster.ts';

/** Preload module that blocks the main thread forever on SIGUSR2. Only the main thread receives signals. */
const STOP_AT_SIGNAL = `data:text/javascript,process.on('SIGUSR2', () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0))`;

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

test('a master with a stuck acceptor is replaced', async () => {
  const cluster = new TestCluster(servers);
  const master = await ClusterNode.start(servers, {
    command: SKEIN,
    options: { 'cluster-enabled': 'yes', workers: 1 },
    nodeOptions: ['--import', STOP_AT_SIGNAL],
  });
  cluster.nodes.push(master);
  const [healthy] = await cluster.startNodes([SKEIN]);
  const [, replica] = await cluster.startNodes([STOCK, STOCK]);
  await cluster.form(3);
  await cluster.configure('cluster-replica-validity-factor', 0);
  await cluster.configure('cluster-node-timeout', 2000);
  master.server.signal('SIGUSR2');
  await cluster.until('the replica takes over', () => replica.isMaster());
  await master.kill();
  // The healthy node has also run for longer than the limit, and must not have been reported.
  expect(healthy.server.log()).not.toContain('The main thread');
});

test('repeated acceptor pauses shorter than the node timeout do not count as stuck', () => {
  const settingsMemory = SettingsStore.create(new Map());
  const settings = new SettingsStore(settingsMemory);
  const memory = createProcessMemory(processHost, settings, settingsMemory, 1, { shards: 1 }, 0, []);
  const watch = new LocalWatch(memory, settings, processHost, () => {});
  const { heartbeats } = watch.access;
  let nowMs = 0;
  const isStuckAfter = (pauseMs: number, tickMs = 100) => {
    heartbeats.beat(ACCEPTOR, nowMs);
    for (const endMs = nowMs + pauseMs; nowMs < endMs; nowMs += tickMs) {
      heartbeats.beat(FIRST_WORKER, nowMs);
      watch.facts(nowMs);
    }
    return watch.facts(nowMs).isStuck;
  };
  expect([14_000, 14_000, 16_000, 100].map((ms) => isStuckAfter(ms))).toEqual([false, false, true, false]);
  // A pause of the whole process does not count as stuck.
  expect(isStuckAfter(60_000, 60_000)).toBe(false);
});
