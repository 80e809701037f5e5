/** Raft snapshots and BGSAVE share one thread, so they must run one after the other. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { ServerProcess } from '../../support/server-process.ts';
import { FakeReplica } from '../replication/fake-replica.ts';
import { errorLike } from './client-group.ts';
import { NotedWrites } from './noted-writes.ts';
import { ask, RaftGroup } from './raft-group.ts';

const ENDLESS_MICROS = 1_000_000_000;
const group = new RaftGroup();
let node: ServerProcess;

const delaySaves = (micros: number) => ask(node, 'CONFIG', 'SET', 'rdb-key-save-delay', micros);
const persistence = async () => String(await ask(node, 'INFO', 'persistence'));

async function expectSnapshot(rewrites: number): Promise<void> {
  await delaySaves(0);
  await group.until('a snapshot', () => node.log().includes('saved a snapshot'));
  await group.until('the count in INFO', async () => (await persistence()).includes(`aof_rewrites:${rewrites}`));
  expect(await persistence()).toMatch(/aof_rewrite_in_progress:0\s+aof_rewrite_scheduled:0/);
  expect(node.log()).not.toContain('could not save');
}

beforeEach(async () => {
  [node] = await group.start(1, { 'raft-snapshot-after': '1mb' });
  await new NotedWrites(group).write(node);
  await delaySaves(ENDLESS_MICROS);
});
afterEach(() => group.removeAll());

test('INFO shows a running BGREWRITEAOF, and a second one is rejected', async () => {
  expect(await ask(node, 'BGREWRITEAOF')).toMatch(/started$/);
  expect(await persistence()).toContain('aof_rewrite_in_progress:1');
  expect(await ask(node, 'BGREWRITEAOF')).toEqual(errorLike(/already in progress$/));
  await expectSnapshot(1);
});

test('BGREWRITEAOF waits for BGSAVE', async () => {
  expect(await ask(node, 'BGSAVE')).toMatch(/started$/);
  expect(await ask(node, 'BGREWRITEAOF')).toMatch(/scheduled$/);
  await expectSnapshot(1);
});

test('automatic log compaction waits for BGSAVE, and writes continue', async () => {
  expect(await ask(node, 'BGSAVE')).toMatch(/started$/);
  await new NotedWrites(group).write(node, 20, 100_000);
  await expectSnapshot(0);
});

test('a slow diskless sync is aborted when the log grows too long, and the next sync uses a file', async () => {
  const slow = new FakeReplica(node.port);
  await group.until('the transfer', () => slow.unread.includes('$EOF:'));
  await new NotedWrites(group).write(node, 25, 100_000);
  await slow.closed();
  const next = new FakeReplica(node.port);
  await expectSnapshot(0);
  expect((await next.takeSnapshot()).isDiskless).toBe(false);
  next.socket.destroy();
});

test('a slow backup continues from a file when the log is too long', async () => {
  await delaySaves(0);
  await ask(node, 'CONFIG', 'SET', 'rdbcompression', 'no', 'raft-snapshot-after', '1gb');
  await new NotedWrites(group).write(node, 300, 100_000);
  const backup = new FakeReplica(node.port, 'rdb-only', '1');
  backup.socket.pause();
  await group.until('the transfer', async () => /current_save_keys_processed:[1-9]/.test(await persistence()));
  await ask(node, 'CONFIG', 'SET', 'raft-snapshot-after', '1mb');
  await new NotedWrites(group).write(node);
  await expectSnapshot(0);
  backup.socket.resume();
  expect((await backup.takeSnapshot()).rdb.length).toBeGreaterThan(30_000_000);
});
