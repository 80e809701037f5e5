/** A member's data is durable in its Raft log and dump.rdb is only a copy, so a failed BGSAVE must not block writes. */
import { mkdirSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { RaftGroup } from './raft-group.ts';

test('a failed dump.rdb is reported, but the member stays ready and takes writes', async () => {
  const group = new RaftGroup();
  onTestFinished(() => group.removeAll());
  const [member] = await group.start(1);
  const client = await member.connect();
  await client.must('CONFIG', 'SET', 'save', '3600 1', 'stop-writes-on-bgsave-error', 'yes');
  await client.must('SET', 'before', '1');
  // Make the save fail: the temporary file cannot be renamed over a directory.
  mkdirSync(`${member.directory}/dump.rdb`);
  await client.must('BGSAVE');
  await group.until('the save has failed', () => member.log().includes('Error saving DB on disk'));

  expect(await client.call('SET', 'after', '1')).toBe('OK');
  expect(String(await client.call('INFO', 'persistence'))).toContain('rdb_last_bgsave_status:err');
  expect(String(await client.call('INFO', 'health'))).not.toContain('save-failed');
});
