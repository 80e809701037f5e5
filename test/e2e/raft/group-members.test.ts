/** Real processes join a group, transfer leadership, leave the group, and come back. */
import { once } from 'node:events';
import { linkSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { systemFiles } from '../../../src/env/files.ts';
import { encodeSplit } from '../../../src/features/raft/region-layout.ts';
import { FileStore } from '../../../src/features/raft/store/file-store.ts';
import { readIdentity } from '../../../src/features/raft/store/node-identity.ts';
import { blockingDisk } from '../../../src/features/raft/store/store-disk.ts';
import { freePort } from '../../support/free-port.ts';
import { frame } from '../../support/resp-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { connectTls, tlsOptions } from '../../support/tls-server.ts';
import { append } from '../../unit/features/raft/store-samples.ts';
import { NotedWrites } from './noted-writes.ts';
import { ask, CALM, RaftGroup, raftInfo } from './raft-group.ts';

const group = new RaftGroup();
let writes: NotedWrites;
beforeEach(() => {
  writes = new NotedWrites(group);
});
afterEach(() => group.removeAll());

const field = async (node: ServerProcess, name: string) => (await raftInfo(node))[`raft_${name}`];
/**
 * Waits until INFO health reports exactly these `not_ready_reasons`, or readiness if `reasons` is empty. `/readyz` uses
 * the same health checks.
 */
const untilReasons = (node: ServerProcess, reasons: string) =>
  group.until(`the reasons "${reasons}"`, async () => {
    const health = String(await ask(node, 'INFO', 'health'));
    return health.includes(reasons === '' ? 'ready:1\r\n' : `not_ready_reasons:${reasons}\r\n`);
  });

test('three nodes keep all writes across a leader transfer, a shutdown, a leader kill and a full restart', async () => {
  const [first, second] = await group.start(3);
  await writes.write(first);
  await group.takeOver(second);
  await writes.write(first);
  const stopped = await group.leader();
  stopped.signal('SIGTERM');
  expect(await stopped.exit()).toEqual({ code: 0, signal: null });
  expect(stopped.log().split('User requested shutdown')[1]).toMatch(/no leader is known|node \d+ leads/);
  await writes.write(group.running[0]);
  await group.restart(stopped);
  await (await group.leader()).kill();
  await writes.write(group.running[0]);
  await Promise.all(group.running.map((node) => node.kill()));
  await Promise.all(group.nodes.map((node) => group.restart(node)));
  await writes.untilAt();
});

test('a node joins via a follower and changes ports; CLUSTER FORGET removes a dead node and the leader', async () => {
  const [first, second] = await group.start(2);
  await group.takeOver(second);
  const joined = await group.add();
  await group.untilVoters(3);
  await joined.kill();
  const skeinOptions = { ...CALM, raft: 'yes', 'raft-port': await freePort() };
  const moved = await group.restart(joined, { port: await freePort(), skeinOptions });
  await group.until('the new address', async () =>
    String(await ask(first, 'CLUSTER', 'NODES')).includes(`:${moved.port}@`),
  );
  const [firstId, secondId, movedId] = await Promise.all(group.nodes.map((node) => field(node, 'node_id')));
  await first.kill();
  await group.forget(moved, firstId);
  await writes.write(moved);
  await untilReasons(moved, '');
  await untilReasons(second, '');
  await group.forget(second, secondId);
  await group.untilVoters(1, [moved]);
  await untilReasons(second, 'raft-removed');
  await second.kill();
  // The node was removed while it was down, so its own configuration still lists it as a member.
  await untilReasons(await group.restart(first), 'raft-no-majority');
  await writes.write(moved);
  await writes.untilAt([moved]);
  expect(JSON.stringify(await ask(moved, 'CLUSTER', 'FORGET', movedId))).toContain('the last voter');
});

test('the log is compacted, and nodes that lack the entries get the snapshot', async () => {
  const [first, , late] = await group.start(3, { 'raft-snapshot-after': '16kb', 'raft-log-keep': 0 });
  await late.kill();
  await writes.write(first, 60, 2000);
  const isCompacted = ({ directory }: ServerProcess) =>
    !readdirSync(`${directory}/raft/region-0`).includes('log-000000000000001');
  await group.until('the first segments are gone', () => group.running.every(isCompacted));
  const nodes = await Promise.all([group.restart(late), group.add()]);
  await group.untilVoters(4);
  await writes.untilAt();
  for (const node of nodes) expect(node.log()).toMatch(/installed .*snapshot/);
  await nodes[0].kill();
  await group.takeOver(await group.restart(nodes[0]));
  await writes.untilAt();
});

test('a wiped node rejoins in place of its old id, and raft-rescue restores a group from one member', async () => {
  const [first, second, third] = await group.start(3);
  await writes.write(first);
  const oldId = await field(third, 'node_id');
  await third.kill();
  rmSync(`${third.directory}/raft`, { recursive: true });
  const groupId = await field(await group.restart(third), 'group_id');
  await group.until('the removal', async () => !(`raft_member${oldId}` in (await raftInfo(first))));
  await group.untilVoters(3);
  await writes.untilAt();
  await Promise.all(group.running.map((node) => node.kill()));
  const skeinOptions = { ...CALM, raft: 'yes', 'raft-port': await freePort(), 'raft-rescue': groupId };
  const survivor = await group.restart(second, { skeinOptions });
  await writes.write(survivor);
  await group.add();
  await group.untilVoters(2);
  await survivor.kill();
  await group.restart(survivor);
  await writes.untilAt();
  await group.untilVoters(2);
});

test('a leader replaces its damaged snapshot, and sends the new one', async () => {
  const [first] = await group.start(1, { 'raft-log-keep': 0 });
  await writes.write(first);
  await ask(first, 'BGREWRITEAOF');
  await group.until('a snapshot', () => first.log().includes('saved a snapshot'));
  const directory = `${first.directory}/raft/region-0`;
  const path = `${directory}/${readdirSync(directory).find((name) => name.startsWith('snapshot-'))}`;
  const bytes = readFileSync(path);
  bytes[bytes.length - 10] ^= 1;
  writeFileSync(path, bytes);
  await group.add();
  await group.untilVoters(2);
  await writes.untilAt();
  expect(first.log()).toContain('is damaged');
});

test('raft-rescue rejects a member with an empty new region, and completes a split that is only logged', async () => {
  const [first] = await group.start(2);
  await writes.write(first);
  await Promise.all(group.running.map((node) => node.kill()));
  const directory = `${first.directory}/raft`;
  const identity = readIdentity(systemFiles, directory)!;
  const parts = {
    disk: blockingDisk(systemFiles, linkSync),
    directory,
    salt: identity.salt,
    segmentBytes: () => 2 ** 20,
  };
  const skeinOptions = { ...CALM, raft: 'yes', 'raft-port': await freePort(), 'raft-rescue': identity.group.id };

  new FileStore(parts, 1).close();
  await expect(group.restart(first, { skeinOptions })).rejects.toThrow('lacks the keys of region 1');
  expect(readIdentity(systemFiles, directory)).toEqual(identity);
  rmSync(`${directory}/region-1`, { recursive: true });

  const store = new FileStore(parts, 0);
  append(store, { index: store.lastIndex + 1, term: store.vote.term, kind: 'split', bytes: encodeSplit(1) });
  store.close();
  const survivor = await group.restart(first, { skeinOptions });
  await group.until('a leader of the new region', () => survivor.log().includes('region 1: this node leads'));
  await writes.write(survivor);
  await group.add();
  await group.untilVoters(2);
  await writes.untilAt();
});

test('a leader with a stuck worker steps down', async () => {
  await group.start(3);
  const stuck = await group.leader();
  (await stuck.connect()).send(frame(['DEBUG', 'SLEEP', 600]));
  await writes.write(await group.leader(group.others(stuck)));
  await group.until('its report', () => stuck.log().includes('lets other members lead'));
});

test('members communicate over TLS and require a certificate', async () => {
  const options = { ...(await tlsOptions()), 'tls-cluster': 'yes' };
  const raftPort = await freePort();
  await group.add({ ...options, 'raft-port': raftPort });
  await group.leader();
  // The handshake itself must fail, because Node.js reports no error for a resumed session that had no certificate.
  const stranger = await connectTls(raftPort, { cert: undefined, key: undefined });
  await expect(once(stranger.resume(), 'close')).rejects.toThrow(/certificate required|ECONNRESET/);
  const second = await group.add({
    ...options,
    'tls-port': await freePort(),
    'raft-join': `127.0.0.1:${options['tls-port']}`,
  });
  await group.untilVoters(2);
  await writes.write(second, 3, 1_000_000);
  await writes.untilAt();
});
