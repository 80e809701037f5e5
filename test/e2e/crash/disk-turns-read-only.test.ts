/**
 * The kernel makes the file system read-only under a running server, as it does after a disk error. Writes must be
 * rejected, reads served, and no file operation may hang. After a remount, everything acknowledged must be present.
 */
import { afterEach, describe, expect, test } from 'vitest';
import { seedOf } from '../../support/property-seed.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import { SKEIN, serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { recordFaults } from './fault-tally.ts';
import { canMakeReadOnly, LoopDisk } from './loop-disk.ts';
import { WriteLoad } from './write-load.ts';

const SEED = seedOf('CRASH_SEED');
const DISK_MEGABYTES = 64;
const WRITERS = 3;
const ENOUGH_WRITES = 300;

const can = serverUnderTest().kind !== 'stock' && (await canMakeReadOnly());
if (!can) process.stderr.write('no disk turns read-only: this machine lets us make none that could\n');

const servers = new ServerGroup();
let disk: LoopDisk | null = null;
afterEach(async () => {
  await servers.removeAll();
  await disk?.remove();
  disk = null;
});

describe.skipIf(!can)(`a disk that turns read-only (seed ${SEED})`, () => {
  test.each(['always', 'everysec'])('causes write errors: appendfsync %s', async (appendfsync) => {
    disk = new LoopDisk(DISK_MEGABYTES);
    const options = { appendonly: 'yes', appendfsync, save: [900, 100_000] };
    const server = await servers.start({
      command: SKEIN,
      directory: disk.directory,
      options,
      skeinOptions: { workers: 2, shards: 2 },
    });
    const load = new WriteLoad(WRITERS, SEED);
    await load.begin(server);
    await waitUntil('writes', () => load.acknowledged >= ENOUGH_WRITES);
    // Stops the load first, so that no sync is in flight when the disk turns read-only. ext4 (Linux 6.18) sometimes
    // reports success for such a sync and loses the data. A ten-line program that writes and syncs reproduced this: 1
    // of 75 files was shorter than its synced size.
    await load.end();
    disk.becomeReadOnly();
    await load.begin(server);
    recordFaults('disks that turn read-only');
    await waitUntil('the failure in the log', () => server.log().includes('cannot be written'));
    const client = await server.connect();
    expect(String(((await client.call('SET', 'other', '1')) as ReplyError).message)).toMatch(/^MISCONF /);
    expect(await client.call('GET', 'none')).toBe(null);
    expect(await client.call('DBSIZE')).toBeGreaterThan(0);
    for (const command of [['SAVE'], ['BGREWRITEAOF'], ['SHUTDOWN']])
      expect(await client.call(...command), command.join(' ')).toBeInstanceOf(ReplyError);
    expect(await client.call('BGSAVE')).toBe('Background saving started');
    await waitUntil('nothing is under way', async () =>
      /bgsave_in_progress:0[\s\S]*bgsave_status:err[\s\S]*rewrite_in_progress:0/.test(
        String(await client.call('INFO', 'persistence')),
      ),
    );
    expect(String(await client.call('INFO', 'persistence'))).toMatch(/aof_last_write_status:err/);
    // Under `always`, clients still wait for durability. Otherwise the server may continue without a journal.
    await client.must('CONFIG', 'SET', 'stop-writes-on-bgsave-error', 'no');
    const off = await client.call('CONFIG', 'SET', 'appendonly', 'no');
    const then = await client.call('SET', 'other', '1');
    if (appendfsync === 'always') {
      expect((off as ReplyError).message).toContain('the AOF cannot be written');
      expect(then).toBeInstanceOf(ReplyError);
    } else expect([off, then]).toEqual(['OK', 'OK']);
    expect(server.log()).toMatch(/cannot be written: (read-only file system|i\/o error|structure needs cleaning)/i);
    await server.kill();
    await load.end();
    await disk.restore();
    const again = servers.add(await server.restart());
    // Only checked under `always`, because with `everysec` the unsynced writes are lost with the page cache.
    if (appendfsync === 'always') await load.check(again);
    expect(await (await again.connect()).call('SET', 'other', '1')).toBe('OK');
  });
});
