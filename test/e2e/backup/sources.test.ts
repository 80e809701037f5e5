/** Backups and archives of each kind of source, and what a source grants an archiver. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import { join } from 'node:path';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { createServer } from '../../../src/embedded/embedded-server.ts';
import { systemPlatform } from '../../../src/env/process-host.ts';
import { batchesOf, readTimelineStart, timelinesOf } from '../../../src/tools/backup/archive-files.ts';
import { referenceServer, SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { FILES, tlsOptions } from '../../support/tls-server.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { TestCluster } from '../cluster/test-cluster.ts';
import { ask, RaftGroup } from '../raft/raft-group.ts';
import { Guide, scratchDirectory, skein, untilComplete } from './guide.ts';

const guide = new Guide('backup.md');
const servers = new ServerGroup();
afterEach(() => servers.removeAll());

/** Restores into a new directory, and starts a server there. */
async function restored(source: string, options = {}): Promise<ServerProcess> {
  const directory = scratchDirectory();
  await skein('restore', source, '--dir', directory);
  return servers.start({
    command: SKEIN,
    directory,
    options: { workers: 1, 'enable-debug-command': 'yes', ...options },
  });
}

test('a user with only the listed permissions backs up over TLS, and a wrong password ends the archiver', async () => {
  const options = await tlsOptions();
  const server = await servers.start({ command: SKEIN, options });
  await ask(server, 'ACL', 'SETUSER', 'backup', 'on', '>secret', '+psync', '+replconf', '+info');
  const scratch = scratchDirectory();
  const { authority, client } = FILES;
  const tls = ['-p', options['tls-port'], '--cacert', authority.cert, '--cert', client.cert, '--key', client.key];
  const login = [...tls, '--user', 'backup', '--password-file', join(scratch, 'password')];
  writeFileSync(join(scratch, 'password'), 'secret\n');
  expect(await skein('backup', join(scratch, 'backup.rdb'), ...login)).toContain('Wrote 0 keys');
  writeFileSync(join(scratch, 'password'), 'wrong\n');
  await expect(skein('backup', '--follow', join(scratch, 'archive'), ...login)).rejects.toThrow('WRONGPASS');
});

test('a snapshot that is damaged on its way never replaces a backup', async () => {
  const server = await servers.start({ command: SKEIN });
  await ask(server, 'SET', 'key', 'original');
  const backup = join(scratchDirectory(), 'backup.rdb');
  await skein('backup', backup, '-p', server.port);
  const good = readFileSync(backup);
  const proxy = net.createServer((client) => {
    const upstream = net.connect(server.port);
    client.on('error', () => {}).pipe(upstream);
    upstream.on('data', (bytes) => client.write(bytes.toString('latin1').replace('original', 'modified'), 'latin1'));
    upstream.on('error', () => {});
  });
  onTestFinished(() => void proxy.close());
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  await expect(skein('backup', backup, '-p', (proxy.address() as net.AddressInfo).port)).rejects.toThrow('checksum');
  expect(readFileSync(backup)).toEqual(good);
});

test('a late announcement of the snapshot proves no later writes', async () => {
  const server = await servers.start({ command: SKEIN });
  let announcedMs = 0;
  const proxy = net.createServer((client) => {
    const upstream = net.connect(server.port);
    client.on('error', () => {}).pipe(upstream);
    upstream.on('error', () => {});
    let delivered = Promise.resolve();
    upstream.on('data', (bytes) => {
      if (bytes.includes('+FULLRESYNC')) {
        announcedMs = Date.now();
        delivered = delivered.then(() => waitUntil('a later time', () => Date.now() > announcedMs));
      }
      delivered = delivered.then(() => void client.write(bytes));
    });
  });
  onTestFinished(() => void proxy.close());
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  const ARCHIVE = join(scratchDirectory(), 'archive');
  const archiver = guide.startArchiver({ ARCHIVE, PORT: (proxy.address() as net.AddressInfo).port });
  await archiver.untilStreaming();
  await archiver.end();
  const [timeline] = timelinesOf(systemPlatform.files, ARCHIVE);
  const [{ completeMs }] = batchesOf(timeline, readTimelineStart(timeline).offset);
  expect(completeMs).toBeGreaterThan(0);
  expect(completeMs).toBeLessThanOrEqual(announcedMs);
});

test('an archiver leaves a replica for its master, and a replica proves nothing', async () => {
  const master = await servers.start({ command: SKEIN });
  const replica = await servers.start({ command: SKEIN, options: { replicaof: ['127.0.0.1', master.port] } });
  const ARCHIVE = join(scratchDirectory(), 'archive');
  const first = guide.startArchiver({ ARCHIVE, PORT: replica.port });
  await first.until(/The source is a replica/g);
  await first.end();
  expect(await skein('restore', ARCHIVE, '--dir', scratchDirectory())).toContain('a gap of unknown length');
  const second = guide.startArchiver({ ARCHIVE, PORT: master.port, REPLICA: `127.0.0.1:${replica.port}` });
  await second.untilStreaming();
  await ask(master, 'FAILOVER');
  await second.until(new RegExp(`Continuing timeline 1 from 127.0.0.1:${replica.port}`, 'g'));
});

test('an archiver whose password has been revoked leaves no connections behind', async () => {
  const server = await servers.start({ command: SKEIN });
  const client = await server.connect();
  await guide.startArchiver({ ARCHIVE: join(scratchDirectory(), 'archive'), PORT: server.port }).untilStreaming();
  await client.must('CONFIG', 'SET', 'requirepass', 'new');
  await client.must('CLIENT', 'KILL', 'TYPE', 'normal');
  const field = async (name: string) =>
    Number(new RegExp(`${name}:(\\d+)`).exec(String(await client.must('INFO')))![1]);
  const before = await field('total_connections_received');
  await waitUntil('five attempts', async () => (await field('total_connections_received')) >= before + 5);
  expect(await field('connected_clients')).toBeLessThan(4);
});

test('a restore asks for the names of files that it does not expect, and a backup replaces only a file', async () => {
  const server = await servers.start({ command: SKEIN, options: { appendonly: 'yes', appenddirname: 'aof' } });
  const backup = join(scratchDirectory(), 'backup.rdb');
  await skein('backup', backup, '-p', server.port);
  const restore = ['restore', backup, '--dir', server.directory];
  await expect(skein(...restore)).rejects.toThrow('--appenddirname');
  await expect(skein(...restore, '--appenddirname', 'aof')).rejects.toThrow('in use');
  await expect(skein('backup', scratchDirectory(), '-p', server.port)).rejects.toThrow('not a regular file');
});

test('a stalled archiver neither holds writes nor counts as a good replica', async () => {
  const options = { 'repl-lag-limit': '64kb', 'client-output-buffer-limit': 'replica 0 0 0' };
  const server = await servers.start({ command: SKEIN, options });
  const archiver = guide.startArchiver({ ARCHIVE: join(scratchDirectory(), 'archive'), PORT: server.port });
  await archiver.untilStreaming();
  await ask(server, 'CONFIG', 'SET', 'min-replicas-to-write', 1);
  expect(await ask(server, 'SET', 'key', 1)).toMatchObject({ message: expect.stringContaining('NOREPLICAS') });
  await ask(server, 'CONFIG', 'SET', 'min-replicas-to-write', 0);
  archiver.signal('SIGSTOP');
  const client = await server.connect();
  for (let i = 0; i < 40; i++) await client.must('SET', 'key', 'v'.repeat(1 << 20));
  expect(await client.must('INFO', 'replication')).toMatch(/connected_archivers:1.*repl_lag_holds_writes:0/s);
});

test.for([
  ['Skein', SKEIN],
  ['Redis 8.8', referenceServer('redis-8.8')],
  ['Valkey 9.1', referenceServer('valkey-9.1')],
] as const)('an archive of %s restores all types, and old files are deleted', async ([name, command], { skip }) => {
  if (command === null) return skip('the reference server is not installed');
  const server = await servers.start({ command, options: { databases: 32, 'enable-debug-command': 'yes' } });
  const scratch = scratchDirectory();
  const [ARCHIVE, metrics] = [join(scratch, 'archive'), join(scratch, 'archive.prom')];
  const options = `--keep 1s --snapshot-every 1s --segment-every 1s --metrics-file ${metrics}`;
  const archiver = guide.startArchiver({ ARCHIVE, PORT: server.port }, options);
  await archiver.untilStreaming();
  expect(archiver.log.includes('counts the archiver as a replica')).toBe(name !== 'Skein');
  await archiver.until(/Deleted the files/g, 2);
  await archiver.end();
  expect(readdirSync(join(ARCHIVE, 'timeline-000001')).filter((file) => file.endsWith('.rdb')).length).toBeLessThan(4);

  const next = guide.startArchiver({ ARCHIVE, PORT: server.port }, `--metrics-file ${metrics}`);
  await next.until(/Continuing timeline 1/g);
  const client = await server.connect();
  for (const command of [
    ['SELECT', 20],
    ['FUNCTION', 'LOAD', "#!lua name=kept\nredis.register_function('seven', function() return 7 end)"],
    ['SET', 'large', 'v'.repeat(9 << 20), 'EX', 100_000],
    ['HSETEX', 'hash', 'EX', 100_000, 'FIELDS', 1, 'field', 'value'],
    ['XADD', 'stream', '*', 'field', 'value'],
    ['XGROUP', 'CREATE', 'stream', 'group', 0],
    ['XREADGROUP', 'GROUP', 'group', 'consumer', 'STREAMS', 'stream', '>'],
    ['EVAL', "redis.call('SADD', 'set', 1, 2, 3); redis.call('SPOP', 'set'); redis.call('ZADD', 'z', 1.5, 'a')", 0],
    ['MSET', 'a', 1, 'b', 2, 'c', 3],
    ['PUBLISH', 'channel', 'message'],
    ['SWAPDB', 20, 3],
    ['RPUSH', 'list', 'a', 'b'],
  ])
    await client.must(...command);
  await untilComplete(metrics);
  const copy = await restored(ARCHIVE, { databases: 32 });
  // The digests of the servers differ in how they include the expiry of a field.
  const stateOf = async (one: ServerProcess) =>
    (await one.connect()).pipeline([
      ['SELECT', 3],
      ['HPEXPIRETIME', 'hash', 'FIELDS', 1, 'field'],
      ['HPERSIST', 'hash', 'FIELDS', 1, 'field'],
      ['DEBUG', 'DIGEST'],
    ]);
  expect(await stateOf(copy)).toEqual(await stateOf(server));
  expect(await ask(copy, 'FCALL', 'seven', 0)).toBe(7);
});

test('an archive of Skein restores JSON and search indexes', async () => {
  const server = await servers.start({ command: SKEIN });
  const scratch = scratchDirectory();
  const [ARCHIVE, metrics] = [join(scratch, 'archive'), join(scratch, 'archive.prom')];
  await ask(server, 'FT.CREATE', 'early', 'SCHEMA', 'name', 'TEXT');
  await guide.startArchiver({ ARCHIVE, PORT: server.port }, `--metrics-file ${metrics}`).untilStreaming();
  await ask(server, 'FT.CREATE', 'late', 'ON', 'JSON', 'SCHEMA', '$.name', 'AS', 'name', 'TEXT');
  await ask(server, 'JSON.SET', 'document', '$', '{"name":"ada"}');
  await ask(server, 'HSET', 'hash', 'name', 'ada');
  await untilComplete(metrics);
  const copy = await restored(ARCHIVE);
  for (const index of ['early', 'late'])
    await waitUntil(index, async () => ((await ask(copy, 'FT.SEARCH', index, 'ada')) as unknown[])[0] === 1);
});

test('a Raft group is backed up with its users and archived through a follower, and restores as a new group', async () => {
  const group = new RaftGroup();
  onTestFinished(() => group.removeAll());
  await group.start(3);
  const leader = await group.leader();
  const [follower] = group.others(leader);
  await ask(leader, 'ACL', 'SETUSER', 'ada', 'on', 'nopass', '+get');
  await ask(leader, 'SET', 'first', 1);
  const scratch = scratchDirectory();
  const [backup, ARCHIVE, metrics] = ['backup.rdb', 'archive', 'archive.prom'].map((name) => join(scratch, name));
  await skein('backup', backup, '-p', follower.port);
  expect(readFileSync(`${backup}.acl`, 'latin1')).toContain('user ada on nopass');
  const archiver = guide.startArchiver({ ARCHIVE, PORT: follower.port }, `--metrics-file ${metrics}`);
  await archiver.untilStreaming();
  await leader.kill();
  await ask(await group.leader(), 'SET', 'second', 2);
  await untilComplete(metrics);
  for (const node of group.running) await node.kill();
  expect(await skein('restore', ARCHIVE, '--dir', leader.directory)).toContain('a new Raft group');
  expect(await ask(await group.restart(leader), 'MGET', 'first', 'second')).toEqual(['1', '2']);
});

test('a group with several regions is refused', async () => {
  const group = new RaftGroup();
  onTestFinished(() => group.removeAll());
  const [node] = await group.start(1, { 'raft-regions': 2 });
  const backup = () => skein('backup', join(scratchDirectory(), 'backup.rdb'), '-p', node.port).catch(String);
  await waitUntil('the refusal', async () => (await backup()).includes('several regions'));
});

test('a cluster is backed up with its slots, unless they move', async () => {
  const { nodes } = await TestCluster.start(servers, { masters: [SKEIN, SKEIN] });
  await nodes[0].must('SET', 'b', 'first');
  await nodes[1].must('SET', 'a', 'second');
  const backup = join(scratchDirectory(), 'cluster');
  for (let i = 0; i < 2; i++) await skein('backup', backup, '-p', nodes[0].port);
  const files = readdirSync(backup);
  expect(files).toHaveLength(3);
  await nodes[1].must('CLUSTER', 'SETSLOT', 16_000, 'MIGRATING', String(await nodes[0].must('CLUSTER', 'MYID')));
  await expect(skein('backup', backup, '-p', nodes[0].port)).rejects.toThrow('Slots are moving');
  expect(readdirSync(backup)).toEqual(files);

  const [, file, slots] = /^(.*slot-8192.*): (.*)$/m.exec(await skein('restore', backup, '--list'))!;
  expect(slots).toBe('CLUSTER ADDSLOTSRANGE 8192 16383');
  const node = await restored(file, { 'cluster-enabled': 'yes', 'cluster-require-full-coverage': 'no' });
  await waitUntil('the key', async () => (await ask(node, 'GET', 'a')) === 'second');
});

test.each([{}, { ownThread: true }, { requirepass: 'sécret' }, { 'repl-diskless-sync': false }])(
  'server.backup() works with %o',
  async (options) => {
    const backup = join(scratchDirectory(), 'backup.rdb');
    await using server = await createServer({ port: false, ...options });
    await server.db.async.set('key', 'value');
    await server.backup(backup);
    await expect(server.backup(join(backup, 'below'))).rejects.toMatchObject({ code: 'SKEIN_SAVE_FAILED' });
    expect(await ask(await restored(backup), 'GET', 'key')).toBe('value');
  },
);
