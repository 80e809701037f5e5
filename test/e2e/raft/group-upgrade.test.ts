/** Tests a group with a member of a later release, which is simulated by the current code with other versions. */
import { afterEach, expect, test } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import { planted } from '../../support/planted-server.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { PATIENT } from './client-group.ts';
import { ask, CALM, RaftGroup, raftInfo } from './raft-group.ts';

const group = new RaftGroup();
afterEach(() => group.removeAll());

test('a later release that still speaks this version joins the group, and leads it', async () => {
  const file = 'src/features/raft/peers/peer-handshake.ts';
  const first = await group.add(PATIENT);
  const later = await group.add(
    PATIENT,
    planted([{ file, text: 'maxVersion: PROTOCOL_VERSION', replacement: 'maxVersion: 8' }]),
  );
  await group.untilVoters(2);
  expect(await ask(later, 'INCR', 'n')).toBe(1);
  await group.takeOver(later);
  expect(await ask(first, 'INCR', 'n')).toBe(2);
});

test('a release that speaks only a later version cannot join, and does not change the format of the files', async () => {
  const later = planted([{ file: 'src/features/raft/protocol-version.ts', text: '= 7', replacement: '= 8' }]);
  const first = await group.add(PATIENT);
  expect(await ask(first, 'SET', 'a', 1)).toBe('OK');
  const { raft_node_id: id, raft_node_version: version } = await raftInfo(first);
  expect(version).toBe('7');

  const skeinOptions = { ...CALM, 'raft-join': `127.0.0.1:${first.port}`, 'raft-port': await freePort() };
  const joiner = await ServerProcess.spawn({ ...later, skeinOptions });
  try {
    await group.until('the refusal', () => joiner.log().includes(`of the Raft protocol. Upgrade node ${id}`));
  } finally {
    await joiner.remove();
  }
  expect(await raftInfo(first)).toMatchObject({ raft_voters: '1', raft_learners: '0' });

  await first.kill();
  const upgraded = await group.restart(first, later);
  expect(await ask(upgraded, 'GET', 'a')).toBe('1');
  await upgraded.kill();
  expect(await ask(await group.restart(upgraded, planted([])), 'GET', 'a')).toBe('1');
});

test('a release with a later format of the files joins the group, and its directory is then rejected', async () => {
  const file = 'src/features/raft/store/node-identity.ts';
  await group.add(PATIENT);
  const later = await group.add(PATIENT, planted([{ file, text: 'FORMAT = 7', replacement: 'FORMAT = 8' }]));
  await group.untilVoters(2);
  await later.kill();
  await expect(group.restart(later, planted([]))).rejects.toThrow('it has format 8');
});
