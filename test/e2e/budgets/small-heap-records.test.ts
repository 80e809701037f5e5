/**
 * Checks that replaying a write that was accepted by a server with a larger heap never exhausts the heap of the
 * replaying server.
 */
import { afterEach, expect, test } from 'vitest';
import type { Command } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const SMALL_HEAP = ['--max-old-space-size=64'];
const skeinOptions = { workers: 1, shards: 1, 'enable-debug-command': 'yes' };
const arrayOf = (count: number, value: string): string => `[${new Array(count).fill(value)}]`;

test('a write too large for the heap stops a replica or a restart, with a hint at --max-old-space-size', async () => {
  const master = await servers.start({
    command: SKEIN,
    options: { appendonly: 'yes', 'repl-diskless-sync-delay': 0 },
    skeinOptions,
  });
  const options = { replicaof: ['127.0.0.1', master.port] };
  const replica = await (
    await servers.start({ command: SKEIN, options, skeinOptions, nodeOptions: SMALL_HEAP })
  ).connect();
  const client = await master.connect();
  const info = async (): Promise<string> => String(await replica.must('INFO', 'replication'));
  await waitUntil('the link', async () => (await info()).includes('master_link_status:up'));
  // Each write needs nearly the whole heap budget of one record, so the replica crashes if the heap estimate for that
  // write is far too low.
  const writes: [string, Command][] = [
    ['1.5', ['JSON.NUMMULTBY', 'j', '$[*]', 1.1]],
    ['{}', ['JSON.MERGE', 'j', '$..*', '{"a":1}']],
  ];
  for (const [value, write] of writes) {
    await client.must('JSON.SET', 'j', '$', arrayOf(46_000, value));
    await client.must(...write);
  }
  await client.must('JSON.SET', 'j', '$', arrayOf(60_000, '1'));
  const digest = await client.must('DEBUG', 'DIGEST');
  await client.must('JSON.NUMINCRBY', 'j', '$[*]', 1);
  await waitUntil('the stop', async () => (await info()).includes('master_apply_error'));
  expect(await info()).toMatch(/master_apply_error:.*numincrby.*--max-old-space-size/i);
  expect(await replica.must('DEBUG', 'DIGEST')).toBe(digest);

  await master.kill();
  await expect(master.restart({ nodeOptions: SMALL_HEAP })).rejects.toThrow(/NUMINCRBY.*--max-old-space-size/);
  const again = await servers.add(await master.restart()).connect();
  expect(await again.must('JSON.GET', 'j', '$[-1]')).toBe('[2]');
});
