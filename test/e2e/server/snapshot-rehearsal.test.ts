/**
 * With a large data set, the background thread warms up in advance. This has no visible effect and does not delay a
 * snapshot.
 */
import { existsSync, readdirSync } from 'node:fs';
import { afterAll, expect, test } from 'vitest';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { describeSkein } from '../crash/data-files.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

const LARGE_BYTES = 70 * 2 ** 20;

const threads = ({ pid }: ServerProcess): number => readdirSync(`/proc/${pid}/task`).length;

describeSkein('snapshot warm-up', () => {
  test.skipIf(!existsSync('/proc/self/task'))('starts with a large data set, before the first snapshot', async () => {
    const start = { command: serverUnderTest(), options: { save: [3600, 1] }, skeinOptions: { workers: 1, shards: 2 } };
    const server = await servers.start(start);
    const client = await server.connect();
    await client.must('SET', 'small', 'value');
    const before = threads(server);
    await client.must('SETRANGE', 'large', LARGE_BYTES, 'end');
    await waitUntil('a thread more', () => threads(server) > before);
    await client.must('BGSAVE');
    await waitUntil('the snapshot', async () =>
      /rdb_bgsave_in_progress:0/.test(String(await client.must('INFO', 'persistence'))),
    );
    expect(String(await client.must('INFO', 'persistence'))).toContain('rdb_last_bgsave_status:ok');
    await server.kill();
    const again = await servers.start({ ...start, directory: server.directory });
    const reader = await again.connect();
    expect(await reader.call('GET', 'small')).toBe('value');
    expect(await reader.call('STRLEN', 'large')).toBe(LARGE_BYTES + 3);
  });
});
