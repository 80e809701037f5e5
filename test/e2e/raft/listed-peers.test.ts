/** Tests a group whose members all start with the same `raft-peers` list. */
import { rmSync } from 'node:fs';
import { afterEach, expect, test } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { ask, CALM, RaftGroup, raftInfo } from './raft-group.ts';

const group = new RaftGroup();
const servers = new ServerGroup();
afterEach(() => {
  group.nodes.length = 0;
  return servers.removeAll();
});

test('raft-peers form one group, replace a wiped first member, and announce the addresses of a new list', async () => {
  const newPorts = async () => [await freePort(), await freePort(), await freePort()];
  const [ports, raftPorts, httpPort] = [await newPorts(), await newPorts(), await freePort()];
  const { nodes } = group;
  const start = async (i: number, host = '127.0.0.2') => {
    const skeinOptions = {
      ...CALM,
      'raft-election-timeout': 600,
      'raft-regions': 2,
      'raft-wait': 30_000,
      bind: ['127.0.0.1', host],
      'raft-peers': ports.map((port) => `${host}:${port}`).join(),
      'raft-port': raftPorts[i],
      ...(host === '127.0.0.1' && { bind: host }),
      'http-port': i === 0 ? httpPort : 0,
    };
    const place = { port: ports[i], ...(nodes[i] && { directory: nodes[i].directory }) };
    nodes[i] = servers.add(await ServerProcess.spawn({ command: SKEIN, skeinOptions, ...place }));
  };
  const untilWhole = async () => {
    for (const node of nodes) expect(await node.ready(), group.logs()).toBe(true);
    await group.until('three voters in both regions', async () =>
      (await Promise.all(nodes.map(raftInfo))).every((info) =>
        [0, 1].every(
          (n) => info[`raft_region${n}`]?.includes('voters=3,learners=0') && info[`raft_member${info['raft_node_id']}`],
        ),
      ),
    );
  };
  await Promise.all([start(0), start(1)]);
  await group.until('the wait', () => nodes[0].log().includes('a new group requires all peers'));
  expect((await fetch(`http://127.0.0.1:${httpPort}/healthz`)).status).toBe(200);
  expect(await (await fetch(`http://127.0.0.1:${httpPort}/readyz`)).text()).toContain('raft-no-group');
  await start(2);
  await untilWhole();
  await group.until('readiness', async () => (await fetch(`http://127.0.0.1:${httpPort}/readyz`)).status === 200);
  await group.until('a write', async () => (await ask(nodes[0], 'SET', 'lock', 'a')) === 'OK');
  const before = await raftInfo(nodes[0]);

  await nodes[0].kill();
  rmSync(`${nodes[0].directory}/raft`, { recursive: true });
  await start(0);
  await untilWhole();
  const after = await raftInfo(nodes[0]);
  expect(after['raft_group_id']).toBe(before['raft_group_id']);
  expect(after['raft_node_id']).not.toBe(before['raft_node_id']);

  // Restart all members at new addresses. Nothing listens at the old addresses, so the members must rediscover each
  // other.
  await Promise.all(nodes.map((node) => node.kill()));
  await Promise.all(nodes.map((_, i) => start(i, '127.0.0.1')));
  await untilWhole();
  await group.until(
    'the new addresses',
    async () =>
      Object.values(await raftInfo(nodes[1])).filter((line) => line.startsWith('host=127.0.0.1')).length === 3,
  );
  for (const node of nodes) await group.until('the lock', async () => (await ask(node, 'GET', 'lock')) === 'a');
}, 180_000);

test('a member that restarts at an address not in raft-peers leads only if the others can reach it', async () => {
  const ports = [await freePort(), await freePort(), await freePort()];
  const raftPorts = [await freePort(), await freePort(), await freePort()];
  // The test connects to each member at 127.0.0.1, so the peer list uses other loopback addresses.
  const peers = ports.map((port) => `127.0.0.2:${port}`).join();
  const { nodes } = group;
  const start = async (i: number, host: string, options: Options = {}, port = ports[i]) => {
    await nodes[i]?.kill();
    const skeinOptions = {
      ...CALM,
      'raft-election-timeout': 600,
      'raft-wait': 30_000,
      bind: ['127.0.0.1', host],
      'raft-peers': peers,
      'raft-port': raftPorts[i],
      ...options,
    };
    const place = { port, ...(nodes[i] && { directory: nodes[i].directory }) };
    nodes[i] = servers.add(await ServerProcess.spawn({ command: SKEIN, skeinOptions, ...place }));
  };
  const untilReasons = async (node: ServerProcess, reasons: string) => {
    expect(await node.ready(), group.logs()).toBe(true);
    await group.until(`the reasons "${reasons}"`, async () =>
      String(await ask(node, 'INFO', 'health')).includes(`not_ready_reasons:${reasons}\r`),
    );
  };
  const leadsAt = async (address: string) => {
    await untilReasons(nodes[2], '');
    await group.until(address, async () => String(await ask(nodes[0], 'INFO', 'raft')).includes(address));
    await group.takeOver(nodes[2]);
    for (const node of nodes) await group.until('a write', async () => (await ask(node, 'SET', 'k', 1)) === 'OK');
  };
  await Promise.all(ports.map((_, i) => start(i, '127.0.0.2')));
  for (const node of nodes) await untilReasons(node, '');

  await start(2, '127.0.0.3', { 'cluster-announce-ip': '127.0.0.3' });
  await leadsAt(`host=127.0.0.3,port=${ports[2]},`);

  // Change only the port. The host address that the group has stored for the member is still valid.
  const otherPort = await freePort();
  await start(2, '127.0.0.3', {}, otherPort);
  await leadsAt(`host=127.0.0.3,port=${otherPort},`);

  await start(2, '127.0.0.4');
  await untilReasons(nodes[2], 'raft-no-address');
  expect(await ask(nodes[2], 'CLUSTER', 'FAILOVER')).not.toBe('OK');
  expect(nodes[2].log().split('Raft node').at(-1)).not.toContain('this node leads');
  await ask(nodes[2], 'CONFIG', 'SET', 'cluster-announce-ip', '127.0.0.4');
  await leadsAt(`host=127.0.0.4,port=${ports[2]},`);
}, 180_000);
