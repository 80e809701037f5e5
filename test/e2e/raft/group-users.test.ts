/**
 * ACL users must be identical on all members. The tests share one group, and each test depends on the previous tests.
 */
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import type { Command } from '../../support/resp-client.ts';
import type { Options, ServerProcess } from '../../support/server-process.ts';
import { ClientGroup, errorLike, PATIENT } from './client-group.ts';
import { ask, CALM, raftInfo } from './raft-group.ts';

const SHORT_LOG = { 'raft-log-keep': 0, 'raft-snapshot-after': 400_000 };
const OPTIONS = { ...CALM, ...PATIENT, ...SHORT_LOG, 'raft-regions': 2, 'raft-election-timeout': 4000 };
const group = new ClientGroup();
beforeAll(() => group.start(3, OPTIONS));
afterAll(async () => {
  await group.heal().finally(() => group.removeAll());
});

const logIn = (node: ServerProcess, ...login: string[]) => ask(node, 'AUTH', ...login);
const WRONG = errorLike(/^WRONGPASS/);

async function askAs(node: ServerProcess, login: string[], ...command: Command) {
  return (await (await group.connect(node)).pipeline([['AUTH', ...login], command]))[1];
}

async function restartWith(node: ServerProcess, options: Options): Promise<ServerProcess> {
  await node.kill();
  return group.restart(node, {
    skeinOptions: { ...OPTIONS, raft: 'yes', 'raft-port': await freePort(), ...options },
  });
}

test('an ACL change at any member applies to all before its reply, and disconnects revoked clients', async () => {
  const [leader, one, other] = await group.roles();
  expect(await ask(one, 'ACL', 'SETUSER', 'ann', 'on', '>plain-word', '~*', '&news', '+@all')).toBe('OK');
  const clients = await Promise.all([one, leader, other, other].map((node) => group.connect(node)));
  for (const client of clients) await client.must('AUTH', 'ann', 'plain-word');
  await clients[3].must('SUBSCRIBE', 'news');
  await clients[2].must('SET', 'a', 1);
  expect(await ask(leader, 'ACL', 'SETUSER', 'ann', 'resetchannels', '-set')).toBe('OK');
  expect(await clients[2].call('SET', 'a', 2)).toEqual(errorLike(/^NOPERM/));
  await expect(clients.pop()!.call('PING')).rejects.toThrow();
  expect(await clients[0].call('ACL', 'DELUSER', 'ann', 'nobody')).toBe(1);
  for (const client of clients) await expect(client.call('PING')).rejects.toThrow();
  for (const node of group.running) expect(await logIn(node, 'ann', 'plain-word')).toEqual(WRONG);
  const directory = `${leader.directory}/raft`;
  const logs = readdirSync(`${directory}/region-0`).map((name) => readFileSync(`${directory}/region-0/${name}`));
  expect([Buffer.concat(logs).includes('"ann"'), Buffer.concat(logs).includes('plain-word')]).toEqual([true, false]);
});

test('concurrent ACL changes at different members all apply, and invalid ones change nothing', async () => {
  const replies = await Promise.all(group.running.map((node, i) => ask(node, 'ACL', 'SETUSER', 'bob', `~${i}é`)));
  expect(replies).toEqual(['OK', 'OK', 'OK']);
  const client = await group.connect(group.running[1]);
  const refused = await client.pipeline([
    ['ACL', 'SETUSER', 'bob', 'on', '+nosuch'],
    ['ACL', 'SETUSER', 'bob', `~${'k'.repeat(200_000)}`],
    ['ACL', 'LOAD'],
    ['CONFIG', 'SET', 'requirepass', 'x', 'workers', 1],
  ]);
  expect(refused).toEqual([/modifier '\+nosuch'/, /192 KiB/, /not configured/, /separate CONFIG SET/].map(errorLike));
  const queued = [['MULTI'], ['ACL', 'DELUSER', 'bob'], ['CONFIG', 'SET', 'requirepass', 'x'], ['EXEC']];
  expect((await client.pipeline(queued))[3]).toEqual([/in a transaction/, /in a transaction/].map(errorLike));
  const lists = await Promise.all(group.running.map(async (node) => String(await ask(node, 'ACL', 'LIST'))));
  expect(lists).toEqual([expect.stringMatching(/bob off \S+( ~\dé){3} /), lists[0], lists[0]]);
});

test('a member that was away gets the users with a snapshot, closes revoked clients, and drops their commands', async () => {
  const [leader, away] = await group.roles();
  await ask(leader, 'ACL', 'SETUSER', 'eve', 'on', '>word', '+ping', '+acl');
  await ask(leader, 'ACL', 'SETUSER', 'bob', 'on', '>old', '+ping');
  await away.kill();
  expect(await ask(leader, 'ACL', 'SETUSER', 'bob', '<old', '>new')).toBe('OK');
  // The definition of this user is larger than the region description that is stored in shared memory.
  expect(await ask(leader, 'ACL', 'SETUSER', 'long', `~${'k'.repeat(150_000)}`)).toBe('OK');
  expect(await ask(leader, 'ACL', 'DELUSER', 'eve')).toBe(1);
  await ask(leader, 'BGREWRITEAOF');
  await group.until('a snapshot', async () => (await raftInfo(leader))['raft_snapshot_index'] !== '0');
  const others = group.running;
  for (const node of others) node.signal('SIGSTOP');
  const back = await group.restart(away, { config: '' });
  const client = await group.connect(back);
  await client.must('AUTH', 'eve', 'word');
  const outdated = await group.connect(back);
  await outdated.must('AUTH', 'bob', 'old');
  const attacker = await group.connect(back);
  await attacker.must('AUTH', 'eve', 'word');
  const attack = attacker.call('ACL', 'SETUSER', 'eve', 'on', 'nopass', '+@all').catch(String);
  await group.until('the command', async () => /cmd=acl\|setuser/.test(String(await ask(back, 'CLIENT', 'LIST'))));
  for (const node of others) node.signal('SIGCONT');
  expect(await attack).toEqual(errorLike(/^(TRYAGAIN The user of this connection|UNKNOWN)/));
  for (const revoked of [client, outdated])
    await group.until('the end of the connection', () => revoked.call('PING').then(() => false, Boolean));
  expect(await ask(back, 'ACL', 'USERS')).toEqual(['bob', 'default', 'long']);
  expect(back.log()).toContain("region 0: installed the leader's snapshot");
  await group.untilVoters(3);
});

test('CONFIG SET changes the election timeout of a member', async () => {
  const [, follower] = await group.roles();
  expect(await ask(follower, 'CONFIG', 'SET', 'raft-election-timeout', 5000)).toBe('OK');
  await group.until('the timeout', async () => (await raftInfo(follower))['raft_election_timeout_ms'] === '5000');
  expect(readFileSync(`${follower.directory}/raft/identity`, 'utf8')).toContain('"promiseMs":5000');
  expect(await ask(follower, 'SET', 'a', 3)).toBe('OK');
});

test('a password set by CONFIG SET, a restart or ACL LOAD applies to all members, including new ones', async () => {
  const [leader, follower, other] = await group.roles();
  expect(await ask(follower, 'CONFIG', 'SET', 'requirepass', 'one', 'hz', 11)).toBe('OK');
  for (const node of group.running) expect(await ask(node, 'PING')).toEqual(errorLike(/^NOAUTH/));
  expect(await askAs(other, ['one'], 'INCR', 'a')).toBe(4);

  const aclfile = `${follower.directory}/users.acl`;
  writeFileSync(aclfile, 'user default on >two ~* &* +@all\n');
  const rotated = await restartWith(follower, { aclfile });
  expect(await logIn(rotated, 'one')).toEqual(WRONG);
  for (const node of [leader, other])
    await group.until('the password', async () => (await logIn(node, 'two')) === 'OK');
  expect(await askAs(other, ['two'], 'ACL', 'USERS')).toEqual(['bob', 'default', 'long']);

  writeFileSync(aclfile, 'user default on >three ~* &* +@all\nuser dan on >word\n');
  expect(await askAs(rotated, ['two'], 'ACL', 'LOAD')).toBe('OK');
  const joiner = await group.add({ masterauth: 'three' });
  expect(await ask(joiner, 'PING')).toEqual(errorLike(/^NOAUTH/));
  for (const node of group.running) expect(await askAs(node, ['three'], 'ACL', 'USERS')).toEqual(['dan', 'default']);
});

test('CONFIG REWRITE writes raft-election-timeout at its default if the group began with another value', async () => {
  const node = group.running.find(({ directory }) => existsSync(`${directory}/server.conf`))!;
  expect(await askAs(node, ['three'], 'CONFIG', 'SET', 'raft-election-timeout', 600)).toBe('OK');
  expect(await askAs(node, ['three'], 'CONFIG', 'REWRITE')).toBe('OK');
  expect(readFileSync(`${node.directory}/server.conf`, 'utf8')).toContain('\nraft-election-timeout 600\n');
});
