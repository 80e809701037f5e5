/**
 * Tests members that cannot apply a log entry: either the leader repairs them, or the operator creates a new group. The
 * Raft simulation covers the race conditions.
 */
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { afterEach, expect, test } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import { planted } from '../../support/planted-server.ts';
import { type Options, ServerProcess } from '../../support/server-process.ts';
import { LPUSH_NOT_RECORDED, skeinCheck } from '../faults/bad-records.ts';
import { ask, RaftGroup, raftInfo } from './raft-group.ts';

const group = new RaftGroup();
afterEach(() => group.removeAll());

const REASON = 'LSET "list" in database 0: ERR no such key';
const WAY_OUT = 'skein check --replay --fix';

/** Starts three members. The first node is the leader and runs with the planted fault: it does not record LPUSH. */
async function startGroup(options: Options): Promise<{ nodes: ServerProcess[]; httpPort: number }> {
  const all = { 'raft-wait': 60_000, save: [3600, 1], ...options };
  const httpPort = await freePort();
  const first = await group.add(all, planted([LPUSH_NOT_RECORDED]));
  const others = await Promise.all([group.add({ ...all, 'http-port': httpPort }), group.add(all)]);
  await group.untilVoters(3);
  await group.takeOver(first);
  return { nodes: [first, ...others], httpPort };
}

/** Writes a log entry that followers cannot apply. The failing record, an LSET, is in the middle of a transaction. */
async function writeBadEntry(leader: ServerProcess): Promise<void> {
  const client = await leader.connect();
  await client.must('LPUSH', 'list', 'x');
  await client.must('MULTI');
  await client.must('SET', '{list}before', 1);
  await client.must('LSET', 'list', 0, 'y');
  await client.must('SET', '{list}after', 2);
  expect(await client.call('EXEC')).toEqual(['OK', 'OK', 'OK']);
  client.close();
}

/** Sends SIGTERM and returns the exit status. The files are kept. */
async function terminate(node: ServerProcess): Promise<number | null> {
  node.signal('SIGTERM');
  return (await node.exit()).code;
}

function untilState(nodes: ServerProcess[], field: string, value: string): Promise<void> {
  return group.until(`${field}:${value}`, async () =>
    (await Promise.all(nodes.map(raftInfo))).every((info) => info[field] === value),
  );
}

function untilSameData(): Promise<void> {
  return group.until('equal digests', async () => {
    const digests = await Promise.all(group.running.map((node) => ask(node, 'DEBUG', 'DIGEST')));
    return new Set(digests).size === 1 && /[^0]/.test(String(digests[0]));
  });
}

/**
 * Prevents a member from saving snapshots by creating directories at the paths of its next snapshot files. Returns a
 * function that removes the directories.
 */
function blockSnapshots(node: ServerProcess): () => void {
  const paths = Array.from({ length: 300 }, (_, i) => `${node.directory}/raft/region-0/temp-${i + 1}.rdb`);
  for (const path of paths) mkdirSync(path);
  return () => {
    for (const path of paths) rmSync(path, { recursive: true });
  };
}

test('followers that cannot apply an entry discard their data, keep acknowledging, and get a snapshot', async () => {
  const { nodes, httpPort } = await startGroup({});
  const [leader, follower, other] = nodes;
  const readiness = async () => (await fetch(`http://127.0.0.1:${httpPort}/readyz`)).status;
  await ask(leader, 'SET', 'old', 1);
  const unblock = blockSnapshots(leader);
  await writeBadEntry(leader);
  await untilState([follower, other], 'raft_repairs', '1');
  expect(await raftInfo(follower)).toMatchObject({ raft_state: 'repairing', raft_repair_reason: REASON });
  expect(await readiness()).toBe(503);
  expect(await ask(follower, 'DEBUG', 'DIGEST')).toMatch(/^0+$/);
  expect(await ask(leader, 'SET', 'new', 2)).toBe('OK');
  const reader = await follower.connect();
  await reader.must('CLIENT', 'CONSISTENCY', 'STALE', 3_600_000);
  expect(await reader.call('MGET', 'old', '{list}after', 'new')).toEqual(['1', '2', '2']);
  reader.close();
  expect(JSON.stringify(await ask(follower, 'CLUSTER', 'FAILOVER'))).toContain('repairs its data');
  expect(await terminate(other)).toBe(0);
  const restarted = await group.restart(other);
  await untilState([restarted], 'raft_repairs', '1');

  unblock();
  await untilState([follower, restarted], 'raft_state', 'following');
  await untilSameData();
  await group.until('the follower is ready', async () => (await readiness()) === 200);
  await leader.kill();
  expect(await ask(follower, 'LINDEX', 'list', 0)).toBe('y');
  const former = await group.restart(leader);
  await untilSameData();
  expect(await raftInfo(former)).toMatchObject({ raft_repairs: '0', raft_repair_reason: '' });
});

test('a bad entry discards only its own region, and the leader repairs it before shutting down', async () => {
  const [leader, ...followers] = (await startGroup({ 'raft-regions': 2 })).nodes;
  await group.until('the split', async () =>
    /role=leader,state=leading/.test((await raftInfo(leader))['raft_region1']),
  );
  for (const key of ['a', 'b']) await ask(leader, 'SET', key, key);
  await writeBadEntry(leader);
  await untilState(followers, 'raft_repairs', '1');
  expect(await terminate(leader)).toBe(0);
  await group.until('the list', async () => (await ask(followers[0], 'LINDEX', 'list', 0)) === 'y');
  await untilSameData();
  await group.until('all keys', async () => (await ask(followers[1], 'DBSIZE')) === 5);
  await untilState(followers, 'raft_repairs', '1');
});

test('if no member can apply a log entry, the suggested skein check --replay --fix recovers the data', async () => {
  const [leader, ...followers] = (await startGroup({ 'raft-election-timeout': 1000 })).nodes;
  await ask(leader, 'FUNCTION', 'LOAD', "#!lua name=lib\nredis.register_function('f', function() return 7 end)");
  blockSnapshots(leader);
  await writeBadEntry(leader);
  await ask(leader, 'SET', 'later', 3);
  await untilState(followers, 'raft_repairs', '1');
  await group.until('all logs to be equal', async () => {
    const infos = await Promise.all(group.running.map(raftInfo));
    return new Set(infos.map((info) => info['raft_stored_index'])).size === 1;
  });
  await leader.kill();
  const [survivor] = followers;
  await group.until('the way out', () =>
    /no leader that could repair.*skein check --replay --fix/.test(survivor.log()),
  );
  const [, path, offset] = /cannot be applied \((\S+), byte (\d+)\): LSET "list"/.exec(survivor.log())!;
  expect(readFileSync(path).toString('latin1', Number(offset), Number(offset) + 14)).toBe('*4\r\n$4\r\nLSET\r\n');
  expect((await skeinCheck(['--fix', '--yes', survivor.directory])).text).toContain('in use by a server');
  const oldGroup = (await raftInfo(survivor))['raft_group_id'];
  await Promise.all(followers.map(terminate));

  const copy = `${leader.directory}/rescued`;
  cpSync(`${survivor.directory}/raft`, `${copy}/raft`, { recursive: true });
  const skeinOptions = { workers: 1, raft: 'yes', 'raft-port': await freePort(), 'raft-rescue': oldGroup };
  const rescued = await ServerProcess.spawn({ ...planted([]), skeinOptions, directory: copy });
  expect((await rescued.exit()).code).toBe(1);
  expect(rescued.log()).toContain(`cannot be applied at byte ${offset}: ${REASON}`);
  expect(rescued.log()).toContain(WAY_OUT);
  expect(rescued.log()).not.toMatch(/SKEIN BUG|\n\s+at /);

  const found = await skeinCheck(['--replay', survivor.directory]);
  expect(found).toMatchObject({ status: 1, text: expect.stringContaining(`${path}, byte ${offset}: ${REASON}`) });
  const oldLog = readFileSync(path);
  expect(await skeinCheck(['--replay', '--fix', survivor.directory], 'y\n')).toMatchObject({ status: 0 });
  const kept = readdirSync(survivor.directory).find((name) => name.startsWith('raft-old-'));
  expect(readFileSync(path.replace('/raft/', `/${kept}/`)).equals(oldLog)).toBe(true);

  const founder = await group.restart(survivor);
  expect(await ask(founder, 'MGET', '{list}before', '{list}after', 'later')).toEqual(['1', '2', '3']);
  expect(await ask(founder, 'FCALL', 'f', 0)).toBe(7);
  expect((await raftInfo(founder))['raft_group_id']).not.toBe(oldGroup);
  const joined = await group.add({ 'raft-election-timeout': 1000 });
  await group.untilVoters(2);
  await untilSameData();
  expect((await raftInfo(joined))['raft_repairs']).toBe('0');
});

test('a follower whose heap is too small for a write is repaired by a snapshot', async () => {
  const leader = await group.add({ 'raft-wait': 60_000 });
  const follower = await group.add({}, { nodeOptions: ['--max-old-space-size=64'] });
  await ask(leader, 'JSON.SET', 'j', '$', `[${new Array(60_000).fill(1)}]`);
  await untilSameData();
  await ask(leader, 'JSON.NUMINCRBY', 'j', '$[*]', 1);
  await untilState([follower], 'raft_repairs', '1');
  await untilSameData();
  expect(follower.log()).toContain('raise --max-old-space-size');
});
