/**
 * Checks that each failure state shows in /readyz, on the dashboard and in an alert rule, and clears after recovery.
 * This command, run as root, also tests the states of a Raft group:
 *
 *   npm run test:long -- broken-states
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, rmSync } from 'node:fs';
import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { SKEIN } from '../../support/server-command.ts';
import { freePort, type Options, ServerProcess } from '../../support/server-process.ts';
import { LoopDisk } from '../crash/loop-disk.ts';
import { CHROMIUM } from '../dashboard/chromium.ts';
import { DashboardTests } from '../dashboard/dashboard-browser.ts';
import { ask, CALM, RaftGroup, raftInfo } from '../raft/raft-group.ts';
import { ScriptedMaster, snapshotOf } from '../replication/scripted-master.ts';
import { HangingDisk } from './hanging-disk.ts';
import { expectAlert, PROMTOOL, reasonsIn, type Scrape, scrapeWhen, untilHealth } from './watched-server.ts';

const tests = new DashboardTests();
const SMALL = { workers: 1, shards: 1 };
const DISK_MEGABYTES = 512;

describeWith([CHROMIUM, PROMTOOL], 'health reporting', () => {
  afterEach(() => tests.closePages());
  afterAll(() => tests.end());

  test('a cluster is reported as unhealthy and raises an alert while a slot has no master', async () => {
    const options = { 'cluster-enabled': 'yes', 'cluster-port': await freePort() };
    const node = await tests.startServer({ options, skeinOptions: SMALL });
    const admin = await node.server.connect();
    await admin.must('CLUSTER', 'ADDSLOTSRANGE', 0, 16_383);
    const page = await tests.open(`${node.address}#/topology`);
    const before = await untilHealth(page, null);
    await admin.must('CLUSTER', 'DELSLOTSRANGE', 16_001, 16_383);
    const broken = await untilHealth(page, 'cluster-down');
    expect(reasonsIn(broken)).toEqual(['cluster-down']);
    await page.getByText('383 slots have no master').waitFor();
    await admin.must('CLUSTER', 'ADDSLOTSRANGE', 16_001, 16_383);
    await expectAlert('SkeinClusterDown', before, broken, await untilHealth(page, null));
    await page.getByText('slots: 0–16383').waitFor();
  });

  test('a replica is reported as unhealthy until it has synced, and reports why it has stopped', async () => {
    const master = await new ScriptedMaster().listen();
    const replica = await tests.startServer();
    const page = await tests.open(`${replica.address}#/topology`);
    const before = await untilHealth(page, null);
    await (await replica.server.connect()).must('REPLICAOF', ...master.address);
    const broken = await untilHealth(page, 'replica-not-synced');
    expect(reasonsIn(broken)).toEqual(['replica-not-synced']);
    const link = await (await master.next()).fullSync(snapshotOf({}));
    await expectAlert('SkeinReplicaNotSynced', before, broken, await untilHealth(page, null));
    await page.getByText('last contact').waitFor();
    link.send([['GRAPH.QUERY', 'graph', 'CREATE ()']]);
    master.close();
    await page.getByText(/Not ready replica-stopped .*GRAPH.QUERY/).waitFor();
  });

  test('a slow disk leaves the server ready, but shows a banner and raises an alert', async () => {
    const disk = new HangingDisk();
    const { server, address } = await tests.startServer({
      ...disk.start,
      options: { appendonly: 'yes' },
      skeinOptions: SMALL,
    });
    const withSlow = (value: string) =>
      scrapeWhen(address, `slow ${value}`, (scrape) => scrape.get('skein_disk_slow{cause="fsync"}') === value);
    const page = await tests.open(address);
    const before = await withSlow('0');
    disk.hang('sync');
    await ask(server, 'SET', 'a', 'b');
    const slow = await withSlow('1');
    expect(slow.get('skein_ready')).toBe('1');
    await page.getByText(/Slow disk fsync .*taking too long/).waitFor();
    await page.locator('.state.degraded i').waitFor();
    disk.resume();
    await ask(server, 'WAITAOF', 1, 0, 0);
    await ask(server, 'CONFIG', 'RESETSTAT');
    await expectAlert('SkeinDiskSlow', before, slow, await withSlow('0'));
    await page.locator('.state:not(.degraded) i').waitFor();
  });

  if (process.env['BROKEN_STATES'] !== 'all') return;

  test('a replica that lags, or has lost its master, stays ready and raises an alert', async () => {
    const master = await tests.startServer({ skeinOptions: SMALL });
    const options = { replicaof: ['127.0.0.1', master.server.port] };
    const replica = await tests.startServer({ options, skeinOptions: SMALL });
    const valueIn = (scrape: Scrape, start: string) => [...scrape].find(([name]) => name.startsWith(start))?.[1];
    const lag = (scrape: Scrape) =>
      Number(scrape.get('redis_master_repl_offset')) - Number(valueIn(scrape, 'redis_connected_slave_offset_bytes'));
    const caughtUp = () => scrapeWhen(master.address, 'no lag', (scrape) => lag(scrape) === 0);
    const withLink = (up: string) =>
      scrapeWhen(replica.address, `link ${up}`, (scrape) => valueIn(scrape, 'redis_master_link_up') === up);
    const linked = await withLink('1');
    const before = await caughtUp();
    replica.server.signal('SIGSTOP');
    await ask(master.server, 'SET', 'a', 'b');
    const lagging = await scrapeWhen(master.address, 'a lag', (scrape) => lag(scrape) > 0);
    replica.server.signal('SIGCONT');
    await expectAlert('SkeinReplicaLag', before, lagging, await caughtUp());

    await ask(master.server, 'ACL', 'SETUSER', 'default', '-psync', '-sync');
    await ask(master.server, 'CLIENT', 'KILL', 'TYPE', 'replica');
    const lost = await withLink('0');
    await ask(master.server, 'ACL', 'SETUSER', 'default', '+@all');
    await expectAlert('SkeinReplicaDisconnected', linked, lost, await withLink('1'));
  });

  describe('of a Raft group', statesOfGroup);
});

/**
 * Defines the tests of a Raft group whose members share one disk. Each test observes the last member, and restores the
 * group afterwards.
 */
function statesOfGroup(): void {
  const group = new RaftGroup();
  const { nodes } = group;
  const members: { port: number; directory: string; ports: Options }[] = [];
  let disk: LoopDisk;

  async function start(i: number, options: Options = {}): Promise<void> {
    const { port, directory, ports } = members[i];
    const peers = members.map((member) => `127.0.0.1:${member.port}`).join();
    const skeinOptions = {
      ...CALM,
      'raft-peers': peers,
      'raft-snapshot-after': '1mb',
      'raft-log-keep': 0,
      ...ports,
      ...options,
    };
    mkdirSync(directory, { recursive: true });
    nodes[i] = await ServerProcess.spawn({ command: SKEIN, skeinOptions, port, directory });
  }

  beforeAll(async () => {
    disk = new LoopDisk(DISK_MEGABYTES);
    for (const name of ['a', 'b', 'c']) {
      const ports = { 'raft-port': await freePort(), 'http-port': await freePort() };
      members.push({ port: await freePort(), directory: `${disk.directory}/${name}`, ports });
    }
    for (const i of members.keys()) await start(i);
    for (const node of nodes) await node.ready();
  });
  afterAll(async () => {
    for (const node of nodes) await node.remove();
    await disk.remove();
  });

  async function redAndBack(reason: string, alert: string, damage: () => unknown, repair: () => unknown) {
    await group.untilVoters(3);
    await group.takeOver(nodes[0]);
    const page: Page = await tests.open(`http://127.0.0.1:${members[2].ports['http-port']}/dashboard/#/topology`);
    const before = await untilHealth(page, null);
    await damage();
    const broken = await untilHealth(page, reason).finally(repair);
    await expectAlert(alert, before, broken, await untilHealth(page, null));
  }

  const write = (value: string | Buffer) => ask(nodes[0], 'SET', 'key', value);
  const signalOthers = (signal: NodeJS.Signals) => () => {
    for (const node of group.others(nodes[2])) node.signal(signal);
  };

  test('a member without a majority is reported as unhealthy and raises an alert until the majority returns', () =>
    redAndBack('raft-no-majority', 'SkeinRaftNoMajority', signalOthers('SIGSTOP'), signalOthers('SIGCONT')));

  test('a removed member is reported as unhealthy until it restarts with an empty directory', () => {
    const remove = async () => group.forget(nodes[0], String(await ask(nodes[2], 'CLUSTER', 'MYID')));
    return redAndBack('raft-removed', 'SkeinRaftRemoved', remove, async () => {
      await nodes[2].kill();
      rmSync(members[2].directory, { recursive: true });
      await start(2);
    });
  });

  test('a member that cannot receive a snapshot at its announced port is reported as behind', async () => {
    const wrongPort = await freePort();
    const announce = (port: number) => ask(nodes[2], 'CONFIG', 'SET', 'cluster-announce-bus-port', port);
    const leaveBehind = async () => {
      await announce(wrongPort);
      await group.until('the port', async () => String(await ask(nodes[0], 'INFO', 'raft')).includes(`=${wrongPort},`));
      await nodes[2].kill();
      // Write several megabytes, because the leader compacts its log only by deleting whole files.
      for (let i = 0; i < 3; i++) await write(Buffer.alloc(1 << 20));
      const written = Number((await raftInfo(nodes[0]))['raft_commit_index']);
      await ask(nodes[0], 'BGREWRITEAOF');
      await group.until('a snapshot', async () => Number((await raftInfo(nodes[0]))['raft_snapshot_index']) >= written);
      await start(2, { 'cluster-announce-bus-port': wrongPort });
    };
    await redAndBack('raft-behind', 'SkeinRaftBehind', leaveBehind, () => announce(0));
  });

  test('a member with a full disk is reported as unhealthy and raises an alert until space is freed', () => {
    const filler = `${disk.directory}/filler`;
    const fill = async () => {
      // fallocate fails, but keeps all blocks that it has allocated.
      spawnSync('fallocate', ['--length', `${DISK_MEGABYTES}M`, filler]);
      await group.until('a refused write', async () => (await write(Buffer.alloc(1 << 20))) !== 'OK');
    };
    return redAndBack('disk-full', 'SkeinDiskFull', fill, () => rmSync(filler));
  });
}
