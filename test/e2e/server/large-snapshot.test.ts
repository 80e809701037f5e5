/**
 * Tests the first snapshot of a large data set, which prefaults memory and starts the background thread before the
 * snapshot point.
 */
import { afterAll, expect, test } from 'vitest';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { describeSkein } from '../crash/data-files.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

const LARGE_BYTES = 70 * 2 ** 20;

describeSkein('a large data set', () => {
  test('is saved completely by the first BGSAVE, and loads after a kill', async () => {
    const start = { command: serverUnderTest(), options: { save: [3600, 1] }, skeinOptions: { workers: 1, shards: 2 } };
    const server = await servers.start(start);
    const client = await server.connect();
    await client.must('SET', 'small', 'value');
    await client.must('SETRANGE', 'large', LARGE_BYTES, 'end');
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
