/**
 * Tests what clients and operators observe while the disk hangs. broken-states.test.ts covers the dashboard and the
 * alert.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { planted } from '../../support/planted-server.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { freePort, type Options, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { TIMEOUT_MS, waitUntil } from '../../support/wait-until.ts';
import { HangingDisk } from './hanging-disk.ts';

const POLL = { timeout: TIMEOUT_MS, interval: 50 };
const servers = new ServerGroup();
afterEach(() => servers.removeAll());

async function start(settings: Options, options: Options = { appendonly: 'yes' }) {
  const disk = new HangingDisk();
  const skeinOptions = { workers: 1, shards: 1, ...settings };
  const server = await servers.start({ ...disk.start, config: '# Empty\n', options, skeinOptions });
  return { server, disk, client: await server.connect() };
}

async function untilInfo(client: RespClient, pattern: RegExp): Promise<void> {
  await expect.poll(() => client.must('INFO', 'persistence'), POLL).toMatch(pattern);
}

/** Sends a command that must wait for the hanging disk, and checks how the wait is reported. */
async function expectReportedWait(
  server: ServerProcess,
  disk: HangingDisk,
  cause: string,
  event: string,
  command = ['SET', 'k', 'waits'],
) {
  const client = await server.connect();
  await client.must('CONFIG', 'SET', 'latency-monitor-threshold', 500);
  let isAnswered = false;
  const reply = client.call(...command).finally(() => (isAnswered = true));
  await expect.poll(() => server.log(), POLL).toContain(`Slow disk (${cause})`);
  expect(isAnswered).toBe(false);
  disk.resume();
  expect(await reply).toBe('OK');
  await untilInfo(client, new RegExp(`disk_wait_${cause}:total_ms=\\d{4,},slow=[1-9]`));
  await expect.poll(() => client.must('LATENCY', 'HISTORY', event), POLL).not.toEqual([]);
}

test('everysec keeps serving and warns; with aof-strict-everysec writes wait', async () => {
  const { server, client, disk } = await start({});
  disk.hang('sync');
  await client.must('SET', 'k', '1');
  await untilInfo(client, /disk_slow_causes:\S*fsync.*aof_fsync_lag_ms:\d{4}/s);
  await expect.poll(() => server.log(), POLL).toContain('Asynchronous AOF fsync is taking too long');
  expect(await client.call('INCR', 'k')).toBe(2);
  expect(await client.call('LATENCY', 'DOCTOR')).toContain('The disk is slow now');
  expect(await client.call('INFO', 'health')).toContain('ready:1');

  await client.must('CONFIG', 'SET', 'aof-strict-everysec', 'yes');
  await expectReportedWait(server, disk, 'strict', 'aof-write-pending-fsync');
  await untilInfo(client, /disk_wait_always:total_ms=0,.*aof_delayed_fsync:[1-9].*aof_fsync_lag_ms:0/s);
  await client.must('CONFIG', 'RESETSTAT');
  expect(await client.call('INFO', 'persistence')).toContain('aof_delayed_fsync:0');
});

test.each([
  ['always', 'aof-fsync-always', 'sync', { 'shard-appendfsync': '0 always' }],
  ['write', 'aof-write', 'write', {}],
] as const)('a stalled disk operation is reported with the cause %s', async (cause, event, call, settings) => {
  const { server, disk } = await start(settings);
  disk.hang(call);
  await expectReportedWait(server, disk, cause, event);
});

test.each<[string[], Options]>([
  [['SAVE'], {}],
  [['CONFIG', 'REWRITE'], {}],
  [['CONFIG', 'SET', 'appendonly', 'yes'], {}],
  [['CONFIG', 'SET', 'appendonly', 'no'], { appendonly: 'yes', appendfsync: 'no' }],
  [['CONFIG', 'SET', 'durability-rule', 'k* none'], { appendonly: 'yes', appendfsync: 'no' }],
])('a stalled fsync during %j is reported', async (command, options) => {
  const { server, client, disk } = await start({}, options);
  await client.must('SET', 'k', '1');
  disk.hang('sync');
  await expectReportedWait(server, disk, 'admin', 'admin-fsync', command);
});

test('the many fsyncs of a new data set are separate waits', async () => {
  const text = 'fs.fdatasyncSync(fd);';
  const replacement = `Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10); ${text}`;
  const start = planted([{ file: 'src/env/files.ts', text, replacement }]);
  const client = await (await servers.start({ ...start, skeinOptions: { workers: 1, shards: 64 } })).connect();
  await client.must('CONFIG', 'SET', 'appendonly', 'yes');
  const info = String(await client.must('INFO', 'persistence'));
  const [, totalMs, maxMs] = /disk_wait_admin:total_ms=(\d+),.*max_ms=(\d+)/.exec(info)!.map(Number);
  expect(maxMs).toBeLessThan(totalMs / 2);
});

test('a stalled fsync during ACL SAVE is reported', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-acl-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const aclfile = join(directory, 'users.acl');
  writeFileSync(aclfile, '');
  const { server, disk } = await start({}, { aclfile });
  disk.hang('sync');
  await expectReportedWait(server, disk, 'admin', 'admin-fsync', ['ACL', 'SAVE']);
});

test('a stalled fsync of nodes.conf is reported', async () => {
  const { server, disk } = await start({}, { 'cluster-enabled': 'yes', 'cluster-port': await freePort() });
  disk.hang('sync');
  await expectReportedWait(server, disk, 'admin', 'admin-fsync', ['CLUSTER', 'SAVECONFIG']);
});

test('a stalled fsync of the Raft log is reported', async () => {
  const { server, client, disk } = await start({ raft: 'yes', 'raft-port': await freePort() });
  await waitUntil('a leader', async () => (await client.call('SET', 'k', '1')) === 'OK');
  disk.hang('sync');
  await expectReportedWait(server, disk, 'consensus_log', 'log-fsync');
});

test('a rewrite blocks neither new connections nor commands while fsync hangs', async () => {
  const { server, client, disk } = await start({});
  // In the first round only the journal thread's sync hangs, so the rewrite proceeds to the point where it switches
  // files.
  for (const call of ['journal-sync', 'sync'] as const) {
    disk.hang(call);
    await client.must('SET', 'k', '1');
    await untilInfo(client, /disk_wait_fsync:.*current_ms=[1-9]/);
    const rewritten = (await server.connect()).must('BGREWRITEAOF');
    await untilInfo(client, /aof_rewrite_in_progress:1.*disk_wait_fsync:\S*current_ms=\d{4}/s);
    expect(await (await server.connect()).call('INCR', 'k')).toBe(2);
    disk.resume();
    await rewritten;
    await untilInfo(client, /aof_rewrite_in_progress:0.*aof_last_bgrewrite_status:ok/s);
  }
});

test.each(['SIGTERM', 'SIGKILL'] as const)('%s while a rewrite syncs its manifests loses nothing', async (signal) => {
  const { server, client, disk } = await start({ shards: 2 });
  disk.hang('sync');
  const rewritten = Promise.allSettled([(await server.connect()).call('BGREWRITEAOF')]);
  await untilInfo(client, /aof_rewrite_in_progress:1/);
  await client.must('MSET', 'a', '1', 'b', '2');
  expect(await client.call('BGSAVE')).toMatchObject({ message: expect.stringContaining('already in progress') });
  server.signal(signal);
  if (signal === 'SIGTERM') await expect.poll(() => server.log(), POLL).toContain('User requested shutdown');
  disk.resume();
  expect((await server.exit()).code).toBe(signal === 'SIGTERM' ? 0 : null);
  await rewritten;
  const again = await servers.add(await server.restart()).connect();
  expect(await again.call('MGET', 'a', 'b')).toEqual(['1', '2']);
  await again.must('BGREWRITEAOF');
  await untilInfo(again, /aof_rewrites:1\r/);
});
