/**
 * Checks that data derived from a key, such as its history or its invalidation messages, is visible only to users who
 * may access that key.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { sessionKey } from '../../../src/storage/keyspace/own-keys.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

const NO_KEY_RIGHTS = '-NOPERM No permissions to access a key\r\n';
const CARD_HISTORY = '{acme}:history:billing:{acme}:card';
const servers = new ServerGroup();
let server: ServerProcess;
let admin: RespClient;
let users = 0;

beforeAll(async () => {
  const skeinOptions = { workers: 2, shards: 2, 'history-rule': ['billing:*', '1h'] };
  server = await servers.start({ command: SKEIN, skeinOptions });
  admin = await server.connect();
  for (const key of ['billing:{acme}:card', 'billing:plan'])
    for (const value of [1, 2]) await admin.must('SET', key, value);
});
afterAll(() => servers.removeAll());

/** Connects as a new user who may run all commands, with these further rules. */
async function connectWith(...rules: string[]): Promise<RespClient> {
  const name = `user${++users}`;
  await admin.must('ACL', 'SETUSER', name, 'on', 'nopass', '+@all', ...rules);
  const client = await server.connect(3);
  await client.must('AUTH', name, 'any');
  return client;
}

const raw = async (client: RespClient, ...words: (string | number | Buffer)[]) => String(await client.callRaw(words));

test('a pattern that matches only the name of a history gives no access to it', async () => {
  const tenant = await connectWith('~{acme}:*', '~*:history');
  for (const name of [CARD_HISTORY, '{billing:plan}:history']) {
    expect(await raw(tenant, 'XRANGE', name, '-', '+')).toBe(NO_KEY_RIGHTS);
    expect(await raw(tenant, 'DEL', name)).toBe(NO_KEY_RIGHTS);
    expect(await raw(tenant, 'COPY', name, '{acme}:mine')).toBe(NO_KEY_RIGHTS);
    expect(await raw(tenant, 'EVAL', "return redis.call('DUMP', ARGV[1])", 0, name)).toContain('No permissions');
    const pipeline = await tenant.pipelineRaw([1, 2, 3].map(() => ['XLEN', name]));
    expect(pipeline.map(String)).toEqual([NO_KEY_RIGHTS, NO_KEY_RIGHTS, NO_KEY_RIGHTS]);
  }
});

test('a history has the read and write permissions of its key', async () => {
  const reader = await connectWith('%R~billing:*');
  for (const name of [CARD_HISTORY, '{billing:plan}:history']) {
    expect(await reader.call('XLEN', name)).toBe(2);
    expect(await raw(reader, 'DEL', name)).toBe(NO_KEY_RIGHTS);
  }
});

test('a key named like a history is ordinary until a rule covers it, and stays protected after the rule is removed', async () => {
  const client = await connectWith('~{chat:*');
  expect(await client.call('EXISTS', '{chat:1}:history')).toBe(0);
  await admin.must('CONFIG', 'SET', 'history-rule', 'billing:* 1h chat:* 1h');
  await admin.must('SET', 'chat:1', 'private');
  await admin.must('CONFIG', 'SET', 'history-rule', 'billing:* 1h');
  expect(await raw(client, 'XLEN', '{chat:1}:history')).toBe(NO_KEY_RIGHTS);
});

test('the stored replies of CLIENT ONCE need a pattern for all keys', async () => {
  await admin.must('CLIENT', 'ONCE', '{acme}1', 1);
  await admin.must('SET', 'secret', 'new', 'GET');
  const name = sessionKey('{acme}1', 'default');
  const [tenant, reader] = [await connectWith('~*{acme}*'), await connectWith('%R~*')];
  for (const client of [tenant, reader]) await client.must('SELECT', 15);
  expect(await raw(tenant, 'GET', name)).toBe(NO_KEY_RIGHTS);
  expect(await raw(tenant, 'DEL', name)).toBe(NO_KEY_RIGHTS);
  expect(await reader.call('EXISTS', name)).toBe(1);
});

test('versions, snapshots and the feed need permissions for their keys', async () => {
  const tenant = await connectWith('~{acme}:*');
  expect(await raw(tenant, 'OBJECT', 'VERSION', 'billing:plan')).toBe(NO_KEY_RIGHTS);
  expect(await raw(tenant, 'FEED', 'READ', '-', 'MATCH', '{acme}:*')).toMatch(/^-NOPERM FEED READ needs/);
  await tenant.must('CLIENT', 'SNAPSHOT', 'ON');
  expect(await raw(tenant, 'GET', 'billing:plan')).toBe(NO_KEY_RIGHTS);
});

test('BCAST tracking names only the keys that the user may read now', async () => {
  const client = await connectWith('~own:*', '%W~drop:*');
  await client.must('CLIENT', 'TRACKING', 'ON', 'BCAST');
  const pushed = (): string[] => JSON.stringify(client.pushes).match(/\w+:\d/g) ?? [];
  await admin.must('MSET', 'other:1', 1, 'drop:1', 1, 'own:1', 1);
  await waitUntil('the first invalidation', () => pushed().includes('own:1'));
  await admin.must('ACL', 'SETUSER', `user${users}`, 'resetkeys', '~new:*');
  for (const key of ['own:2', 'new:2']) await admin.must('SET', key, 1);
  await waitUntil('the second invalidation', () => pushed().includes('new:2'));
  expect(pushed()).toEqual(['own:1', 'new:2']);
});

test('BCAST tracking names no keys of other databases, but one that is moved from there', async () => {
  const client = await connectWith('~*', 'db=3');
  await client.must('CLIENT', 'TRACKING', 'ON', 'BCAST');
  const moved = `${'long'.repeat(100)}:1`;
  await admin.pipeline([
    ['MSET', 'hidden:1', 1, moved, 1],
    ['MOVE', moved, 3],
  ]);
  await waitUntil('the invalidation', () => client.pushes.length > 0);
  expect(JSON.stringify(client.pushes).match(/\w+:\d/g)).toEqual([moved]);
});

test('a history rule that cannot be protected is rejected, also inside MULTI', async () => {
  const client = await (await servers.start({ command: SKEIN, skeinOptions: { workers: 1 } })).connect();
  const rules = (round: number) => Array.from({ length: 128 }, (_, i) => `${round}:${i} 1h`).join(' ');
  const setRules = (round: number) => ['CONFIG', 'SET', 'history-rule', rules(round)];
  for (let round = 0; round < 32; round++) await client.must(...setRules(round));
  const [alone, , , executed] = await client.pipeline([setRules(32), ['MULTI'], setRules(32), ['EXEC']]);
  expect(alone).toHaveProperty('message', expect.stringMatching(/4096 different patterns/));
  expect(executed).toEqual([alone]);
  expect(await client.must('CONFIG', 'GET', 'history-rule')).toEqual(['history-rule', rules(31)]);
  await client.must(...setRules(0));
});
