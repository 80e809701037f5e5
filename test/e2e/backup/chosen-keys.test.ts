/** `skein restore --into` with each kind of target, and the obstacles that it must report before its first write. */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import type { Command } from '../../support/resp-client.ts';
import { referenceServer, SKEIN, STOCK } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitForClock } from '../../support/wait-until.ts';
import { TestCluster } from '../cluster/test-cluster.ts';
import { ask, RaftGroup } from '../raft/raft-group.ts';
import { adviceIn, Guide, refusalOf, scratchDirectory, shell, skein, untilComplete } from './guide.ts';

const guide = new Guide('backup.md');
const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const CARTS = Array.from({ length: 1200 }, (_, i): Command => ['SET', `cart:${i}`, i]);
const urlOf = ({ port }: { port: number }): string => `redis://127.0.0.1:${port}`;

/** Returns a backup of the data that the commands create. */
async function backupOf(commands: readonly Command[]): Promise<string> {
  const source = await servers.start({ command: SKEIN, options: { workers: 1, databases: 32 } });
  const client = await source.connect();
  for (const command of commands) await client.must(...command);
  const file = join(scratchDirectory(), 'backup.rdb');
  await skein('backup', file, '-p', source.port);
  await source.kill();
  return file;
}

test("the guide's commands find a deletion and undo it", async () => {
  const server = await servers.start({ command: SKEIN });
  const scratch = scratchDirectory();
  const [ARCHIVE, metrics] = [join(scratch, 'archive'), join(scratch, 'archive.prom')];
  await guide.startArchiver({ ARCHIVE, PORT: server.port }, `--metrics-file ${metrics}`).untilStreaming();
  await ask(server, 'MSET', "cart:it's [*]", 'first', 'cart:2', 'second', 'other', 'old');
  await untilComplete(metrics);
  await ask(server, 'DEL', "cart:it's [*]", 'cart:2', 'other');
  await untilComplete(metrics);
  const into = ['--match', 'cart:*', '--into', urlOf(server)];
  expect(await refusalOf('restore', ARCHIVE, ...into)).toMatch(/No key matches.*--history/);
  const history = await guide.follow('Find when a key changed', { ARCHIVE, KEY: "cart:it's [*]" });
  expect(history).toMatch(/^\S+ {2}db 0 {2}created by M?SET\n\S+ {2}db 0 {2}deleted by DEL\n/);
  expect(await shell(adviceIn(history)[0].replace('redis://HOST:PORT', urlOf(server)))).toContain('Restored 1 key ');
  const TIME = /--until (\S+)/.exec(history)![1];
  const output = await guide.follow('Bring back chosen keys', { ARCHIVE, TIME, PORT: server.port });
  expect(output).toMatch(/^create "cart:2" in database 0\nkeep .*\nWould restore 1 key .*Restored 1 key /ms);
  expect(await ask(server, 'MGET', "cart:it's [*]", 'cart:2', 'other')).toEqual(['first', 'second', null]);
});

test.for([
  ['Skein', SKEIN],
  ['Redis 7.0', STOCK],
  ['Redis 8.8', referenceServer('redis-8.8')],
  ['Valkey 9.1', referenceServer('valkey-9.1')],
] as const)(
  'keys of a backup go into %s with their types, expiry times and databases',
  async ([, command], { skip }) => {
    if (command === null) return skip('the reference server is not installed');
    const [binary, large] = [Buffer.from('cart:\xff\0', 'latin1'), 'v'.repeat(9 << 20)];
    let [backup, briefMs] = ['', 0];
    // The key must outlive the backup, which takes longer on a busy machine.
    for (let lifeMs = 3000; Date.now() >= briefMs; lifeMs *= 3) {
      briefMs = Date.now() + lifeMs;
      backup = await backupOf([
        ['SET', 'cart:brief', 'old', 'PXAT', briefMs],
        ['MSET', 'cart:kept', 'old', 'other', 'old', binary, large],
        ['RPUSH', 'cart:list', 'a', 'b'],
        ['PEXPIREAT', 'cart:list', 4e12],
        ['XADD', 'cart:stream', '1-1', 'field', 'value'],
        ['SELECT', 3],
        ['HSET', 'user:1', 'name', 'ada'],
      ]);
    }
    const target = await servers.start({ command });
    const client = await target.connect();
    await client.must(
      'ACL',
      'SETUSER',
      'ada',
      'on',
      Buffer.from('>sécret'),
      '~*',
      '+restore',
      '+exists',
      '+info',
      '+select',
    );
    await client.must('MSET', 'cart:kept', 'new', 'cart:brief', 'new');
    await waitForClock(briefMs);
    const restore = `skein restore ${backup} --match 'cart:*' --match 'user:*' --into redis://ada@127.0.0.1:${target.port}`;
    const run = (options: string) => shell(`${restore} ${options}`, { REDISCLI_AUTH: 'sécret' });
    expect(await run('--dry-run --replace')).toContain('4 created, 1 replaced, 0 kept, 1 expired');
    expect(await client.must('DBSIZE')).toBe(2);
    expect(await run('--db 3')).toContain('Of 1 that match: 1 created');
    expect(await run('')).toContain('3 created, 0 replaced, 2 kept, 1 expired');
    expect(await client.must('GET', 'cart:kept')).toBe('new');
    expect(await run('--replace')).toContain('0 created, 5 replaced, 0 kept, 1 expired');
    const replies = await client.pipeline([
      ['MGET', 'cart:kept', 'cart:brief', 'other'],
      ['STRLEN', binary],
      ['LRANGE', 'cart:list', 0, -1],
      ['PEXPIRETIME', 'cart:list'],
      ['XLEN', 'cart:stream'],
      ['SELECT', 3],
      ['HGET', 'user:1', 'name'],
    ]);
    expect(replies).toEqual([['old', 'new', null], large.length, ['a', 'b'], 4e12, 1, 'OK', 'ada']);
  },
);

test('obstacles are reported before the first write', async () => {
  const backup = await backupOf([
    ['SET', 'plain', 1],
    ['HSETEX', 'timed', 'PXAT', 4e12, 'FIELDS', 1, 'field', 'value'],
    ['JSON.SET', 'json', '$', '{}'],
    ['SET', 'large', randomBytes(3 << 20)],
    ['SELECT', 20],
    ['SET', 'far', 1],
  ]);
  const target = await servers.start({ command: STOCK, options: { 'proto-max-bulk-len': '1mb' } });
  const restore = (key: string) => ['restore', backup, '--match', 'plain', '--match', key, '--into', urlOf(target)];
  expect(await refusalOf(...restore('timed'))).toContain('--accept-losses');
  expect(await refusalOf(...restore('json'))).toContain('cannot read the type of 1 key: "json"');
  expect(await refusalOf(...restore('large'))).toContain('proto-max-bulk-len');
  expect(await refusalOf(...restore('far'))).toContain('DB index is out of range');
  await ask(
    target,
    'CONFIG',
    'SET',
    'proto-max-bulk-len',
    '9mb',
    'maxmemory',
    '2mb',
    'maxmemory-policy',
    'allkeys-lru',
  );
  expect(await refusalOf(...restore('large'))).toContain('evict other keys');
  await ask(target, 'REPLICAOF', '127.0.0.1', (await servers.start({ command: STOCK })).port);
  expect(await refusalOf(...restore('plain'))).toContain('The target is a replica');
  await ask(target, 'REPLICAOF', 'NO', 'ONE');
  await ask(target, 'CONFIG', 'SET', 'maxmemory', 0);
  expect(await ask(target, 'INFO', 'commandstats')).not.toContain('cmdstat_restore');
  expect(await skein(...restore('timed'), '--accept-losses')).toMatch(/"timed" in database 0.*Restored 2 keys/s);
  await ask(target, 'ACL', 'SETUSER', 'default', '-restore');
  expect(await refusalOf(...restore('large'))).toMatch(/has stopped.*Restored 0 keys.*NOPERM/s);
});

test.each([{ 'raft-regions': 1 }, { 'raft-regions': 2 }])(
  'keys go into a Raft group with %o through a follower',
  async (options) => {
    const backup = await backupOf(CARTS);
    const group = new RaftGroup();
    onTestFinished(() => group.removeAll());
    await group.start(3, options);
    const [follower] = group.others(await group.leader());
    const restore = ['restore', backup, '--match', 'cart:*', '--into', urlOf(follower)];
    expect(await skein(...restore)).toContain('1,200 created');
    expect(await skein(...restore)).toContain('1,200 kept');
  },
);

test.for([
  ['Skein', SKEIN],
  ['Redis', STOCK],
] as const)("keys go into a cluster of %s while a slot moves, also from a cluster's backup", async ([, command]) => {
  const backup = await backupOf([...CARTS, ['SET', 'a', 'moving']]);
  const { nodes } = await TestCluster.start(servers, { masters: [command, command], replicas: [command] });
  const [first, second, replica] = nodes;
  const slot = Number(await first.must('CLUSTER', 'KEYSLOT', 'a'));
  const [firstId, secondId] = [
    String(await first.must('CLUSTER', 'MYID')),
    String(await second.must('CLUSTER', 'MYID')),
  ];
  await first.must('CLUSTER', 'SETSLOT', slot, 'IMPORTING', secondId);
  await second.must('CLUSTER', 'SETSLOT', slot, 'MIGRATING', firstId);
  expect(await skein('restore', backup, '--match', '*', '--into', urlOf(replica))).toContain('1,201 created');
  for (const node of [first, second]) await node.must('CLUSTER', 'SETSLOT', slot, 'NODE', firstId);
  expect(await first.must('GET', 'a')).toBe('moving');
  const whole = join(scratchDirectory(), 'cluster');
  await skein('backup', whole, '-p', first.port);
  const single = await servers.start({ command: SKEIN });
  await skein('restore', whole, '--match', 'cart:*', '--into', urlOf(single));
  expect([await ask(single, 'DBSIZE'), await ask(single, 'GET', 'cart:7')]).toEqual([1200, '7']);
});
