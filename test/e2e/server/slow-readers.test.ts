/**
 * Checks that background work is not starved in a shard whose latch is continuously held in shared mode by slow reads
 * of several workers.
 */
import { afterEach, expect, test } from 'vitest';
import type { Command } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const MEMBERS = 20_000;
const BRIEF_KEYS = 200;

test('active expiry and BGSAVE complete while slow reads continuously hold the latch of a shard', async () => {
  const server = await servers.start({ command: SKEIN, skeinOptions: { workers: 3, 'connection-routing': 'even' } });
  const [admin, ...readers] = await Promise.all(Array.from({ length: 7 }, () => server.connect()));
  await admin.must('SADD', '{a}set', ...Array.from({ length: MEMBERS }, (_, i) => `member:${i}`));
  const reads = Array<Command>(64).fill(['SINTERCARD', 2, '{a}set', '{a}set']);
  let isDone = false;
  let pipelines = 0;
  const reading = readers.map(async (reader) => {
    for (; !isDone; pipelines++) expect(new Set(await reader.pipeline(reads))).toEqual(new Set([MEMBERS]));
  });
  await waitUntil('the load', () => pipelines > 0);
  await admin.must('EVAL', `for i = 1, ${BRIEF_KEYS} do redis.call('SET', '{a}' .. i, i, 'PX', 1) end`, 1, '{a}');
  await admin.must('BGSAVE');
  const shows = async (text: string): Promise<boolean> => String(await admin.must('INFO')).includes(`${text}\r\n`);
  await waitUntil('the expiry', () => shows(`expired_keys:${BRIEF_KEYS}`));
  await waitUntil('the snapshot', () => shows('rdb_bgsave_in_progress:0'));
  isDone = true;
  await Promise.all(reading);
});
