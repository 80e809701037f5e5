/** Tests a failed fsync on a real file system, whose pages then stay readable until a remount but are never written. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmdirSync, rmSync, statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { ConnectionLost } from '../../support/resp-client.ts';
import { SKEIN, serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { canMakeDisks, LoopDisk } from './loop-disk.ts';

describe.skipIf(serverUnderTest().kind === 'stock' || !(await canMakeDisks()))('a failed fsync on ext4', () => {
  test('what the next process acknowledges survives a remount', async () => {
    const pool = mkdtempSync(join(tmpdir(), 'skein-pool-'));
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=40m', 'tmpfs', pool]);
    const [disk, servers] = [new LoopDisk(32, pool), new ServerGroup()];
    onTestFinished(async () => {
      await servers.removeAll();
      await disk.remove();
      execFileSync('umount', ['-l', pool]);
      rmdirSync(pool);
    });
    const first = await servers.start({
      command: SKEIN,
      directory: disk.directory,
      options: { appendonly: 'yes', appendfsync: 'always' },
      skeinOptions: { workers: 1, shards: 1 },
    });
    const client = await first.connect();
    await client.must('SET', 'before', '1');
    disk.provisionThinly();
    const { bavail, bsize } = statfsSync(pool);
    execFileSync('fallocate', ['-l', String(bavail * bsize), join(pool, 'filler')]);
    await expect(client.call('SET', 'failed', 'v'.repeat(100_000))).rejects.toBeInstanceOf(ConnectionLost);
    rmSync(join(pool, 'filler'));
    await first.kill();

    const second = servers.add(await first.restart());
    const writer = await second.connect();
    await writer.must('SET', 'after', '2');
    const seen = await writer.call('MGET', 'before', 'failed', 'after');
    await second.kill();
    await disk.restore();
    const third = servers.add(await first.restart());
    expect(await (await third.connect()).call('MGET', 'before', 'failed', 'after')).toEqual(seen);
  });
});
