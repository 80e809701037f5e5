/**
 * Tests a rolling upgrade. The earlier release is simulated by the current code with a lower `OWN_VERSION`, unless
 * EARLIER_SKEIN names the `src/main.ts` of another checkout.
 */
import { afterEach, expect, test } from 'vitest';
import { moduleId } from '../../../src/storage/keyspace/rdb/rdb-unknown.ts';
import { freePort } from '../../support/free-port.ts';
import { planted } from '../../support/planted-server.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { errorLike, PATIENT } from './client-group.ts';
import { ask, CALM, RaftGroup, raftInfo } from './raft-group.ts';

const group = new RaftGroup();
afterEach(() => group.removeAll());

const PRESENT = planted([]);
const earlierMain = process.env['EARLIER_SKEIN'];
const EARLIER = earlierMain
  ? { ...PRESENT, command: { ...SKEIN, args: [earlierMain] } }
  : planted([{ file: 'src/features/raft/group-version.ts', text: 'OWN_VERSION = 7', replacement: 'OWN_VERSION = 1' }]);
const OPTIONS = { ...PATIENT, 'raft-election-timeout': 1500 };

/** Returns a DUMP payload that starts like a value of the module type `id`, but has no valid checksum. */
function payloadOf(id: bigint): string {
  return `\x07\x81${Buffer.from(id.toString(16).padStart(16, '0'), 'hex').toString('latin1')}\x0b\0\0\0\0\0\0\0\0\x01`;
}

const MODULE_PAYLOAD = payloadOf(moduleId('ReJSON-RL', 3));
const NEWER_WRITES = [
  ['JSON.SET', 'doc', '$', '1'],
  ['BF.ADD', 'filter', 'a'],
  ['VADD', 'vectors', 'VALUES', '1', '1', 'a'],
  ['FT.CREATE', 'index', 'SCHEMA', 'f', 'TAG'],
  ['RESTORE', 'copy', '0', MODULE_PAYLOAD],
];

/**
 * Checks that each write which an earlier release cannot apply fails with TRYAGAIN, in a pipeline, a transaction and a
 * script.
 */
async function expectOnlyOlderWrites(leader: ServerProcess): Promise<void> {
  const notYet = errorLike(/TRYAGAIN .*until the group has version 3/);
  const client = await leader.connect();
  for (const words of NEWER_WRITES) {
    const pipeline = [['SET', words[1], 1], ['DEL', words[1]], words, words];
    expect(await Promise.all(pipeline.map((one) => client.call(...one)))).toEqual(['OK', 1, notYet, notYet]);
    const transaction = [['MULTI'], ['SET', 'a', 2], words, ['EXEC']];
    expect((await Promise.all(transaction.map((one) => client.call(...one)))).at(-1)).toEqual(notYet);
    expect(await client.call('EVAL', 'return redis.call(unpack(ARGV))', 1, words[1], ...words)).toEqual(notYet);
  }
  expect(await client.call('JSON.GET', 'doc')).toBeNull();
  expect(await client.call('DBSIZE')).toBe(1);
  client.close();
}

test('the group version rises when the last member is upgraded, and older releases are then rejected', async () => {
  const first = await group.add(OPTIONS, EARLIER);
  const second = await group.add({ ...OPTIONS, 'raft-election-timeout': 2000 });
  await group.untilVoters(2);
  await group.takeOver(second);
  const firstId = (await raftInfo(first))['raft_node_id'];
  await group.until('the older member', async () => (await raftInfo(second))['raft_older_members'] === firstId);
  expect(await ask(first, 'SET', 'a', 1)).toBe('OK');
  expect(await raftInfo(second)).toMatchObject({ raft_group_version: '1', raft_node_version: '7' });
  expect(await ask(second, 'ACL', 'SETUSER', 'ann')).toEqual(errorLike(/^TRYAGAIN .*until the group has version 2/));
  expect(await raftInfo(second)).toMatchObject({ raft_election_timeout_ms: '1500' });
  await expectOnlyOlderWrites(second);

  await first.kill();
  const upgraded = await group.restart(first, PRESENT);
  await group.until('version 7', async () =>
    (await Promise.all(group.running.map(raftInfo))).every((info) => info['raft_group_version'] === '7'),
  );
  expect(await ask(upgraded, 'GET', 'a')).toBe('1');
  expect(await ask(second, 'ACL', 'SETUSER', 'ann')).toBe('OK');
  expect(await ask(second, 'JSON.SET', 'doc', '$', '1')).toBe('OK');
  expect(await ask(second, 'RESTORE', 'copy', 0, MODULE_PAYLOAD)).toEqual(errorLike(/^ERR DUMP payload/));
  await group.until('the new timeout', async () => (await raftInfo(second))['raft_election_timeout_ms'] === '2000');

  const skeinOptions = { ...CALM, 'raft-join': `127.0.0.1:${second.port}`, 'raft-port': await freePort() };
  const joiner = await ServerProcess.spawn({ ...EARLIER, skeinOptions });
  try {
    await group.until('the refusal', () => /the group has version 7, but node \d+ knows only/.test(joiner.log()));
  } finally {
    await joiner.remove();
  }
  expect(await raftInfo(second)).toMatchObject({ raft_voters: '2', raft_learners: '0' });
  await upgraded.kill();
  await expect(group.restart(upgraded, EARLIER)).rejects.toThrow('it has format 7');
});

test('with a member of version 3, only commands that need a later group version get TRYAGAIN', async () => {
  const plant = { file: 'src/features/raft/group-version.ts', text: 'OWN_VERSION = 7', replacement: 'OWN_VERSION = 3' };
  const first = await group.add(OPTIONS, planted([plant]));
  const second = await group.add(OPTIONS);
  await group.untilVoters(2);
  await group.takeOver(second);
  const notYet = errorLike(/^TRYAGAIN .*until the group has version 4/);
  expect(await ask(second, 'JSON.SET', 'doc', '$', '1')).toBe('OK');
  expect(await ask(second, 'RESTORE', 'copy', 0, MODULE_PAYLOAD)).toEqual(errorLike(/^ERR DUMP payload/));
  expect(await ask(second, 'RESTORE', 'copy', 0, payloadOf(moduleId('trietype0', 1)))).toEqual(notYet);
  expect(await ask(second, 'FT.SUGADD', 'words', 'a', 1)).toEqual(notYet);
  expect(await ask(second, 'BF.LOADCHUNK', 'filter', 1, 'x')).toEqual(errorLike(/^TRYAGAIN .*version 5/));
  const create = (line: string) => ask(second, 'FT.CREATE', 'index', ...line.split(' '));
  for (const option of ['LANGUAGE german', 'INDEXALL ENABLE'])
    expect(await create(`${option} SCHEMA t TEXT`)).toEqual(notYet);
  expect(await create('LANGUAGE english SCHEMA language TAG')).toBe('OK');
  await first.kill();
  await group.restart(first, PRESENT);
  await group.until('version 7', async () => (await raftInfo(second))['raft_group_version'] === '7');
  expect(await ask(second, 'FT.SUGADD', 'words', 'a', 1)).toBe(1);
});

test('requests are forwarded to and from members without receipts, and get receipts after the upgrade', async () => {
  const plant = { file: 'src/features/raft/group-version.ts', text: 'OWN_VERSION = 7', replacement: 'OWN_VERSION = 6' };
  const old = await group.add(OPTIONS, earlierMain ? EARLIER : planted([plant]));
  const [second, third] = [await group.add(OPTIONS), await group.add(OPTIONS)];
  await group.untilVoters(3);
  const popped = [old, third].map(async (node) => (await node.connect()).call('BRPOP', 'jobs', 0));
  await group.until('blocked', async () => String(await ask(old, 'INFO', 'clients')).includes('blocked_clients:2'));
  await group.takeOver(second);
  const client = await third.connect();
  expect([await client.call('INCR', 'n'), await ask(old, 'INCR', 'n')]).toEqual([1, 2]);
  await ask(old, 'LPUSH', 'jobs', 'x', 'x');
  for (const reply of popped) expect(await reply).toEqual(['jobs', 'x']);
  await group.untilApplied();
  expect(await raftInfo(old)).toMatchObject({ raft_repairs: '0' });

  await old.kill();
  await group.restart(old, PRESENT);
  await group.until('version 7', async () => (await raftInfo(third))['raft_group_version'] === '7');
  expect(await client.call('INCR', 'n')).toBe(3);
  second.signal('SIGSTOP');
  expect(await client.call('INCR', 'n')).toBe(4);
  await second.kill();
});
