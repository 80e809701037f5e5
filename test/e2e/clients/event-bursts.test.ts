/** One script emits more events than the event log holds. Only a client that subscribed to them may be disconnected. */
import { afterAll, expect, test } from 'vitest';
import type { Command, RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

const KEY = 'k'.repeat(20_000);
/**
 * Emits 80 MB of keyspace events for two keys, between two changes to `other`, the key that the bystanders listen to.
 */
const CHANGES = `redis.call('set', 'other', 1)
  for i = 1, 4000 do redis.call('incr', KEYS[1] .. i % 2) end
  redis.call('del', 'other')`;
const MESSAGES = `redis.call('set', 'other', 1)
  for i = 1, 4000 do redis.call('publish', 'burst', KEYS[1]) end
  redis.call('del', 'other')`;

let started: Promise<ServerProcess> | undefined;

async function connectWith(...commands: Command[]): Promise<RespClient> {
  started ??= servers.start({
    command: SKEIN,
    options: { 'notify-keyspace-events': 'KEA', 'busy-reply-threshold': 0 },
    skeinOptions: { workers: 1, shards: 2 },
  });
  const client = await (await started).connect(3);
  for (const command of commands) client.send(`${command.join(' ')}\r\n`);
  client.send('ECHO ready\r\n');
  while (!String(await client.nextReply()).includes('$5\r\nready'));
  client.pushes.length = 0;
  return client;
}

test.each<[string, string, Command | null]>([
  ['nobody', CHANGES, null],
  ['a subscriber of keyspace events', CHANGES, ['PSUBSCRIBE', '__keyevent@*:incrby']],
  ['a client that tracks a prefix', CHANGES, ['CLIENT', 'TRACKING', 'ON', 'BCAST', 'PREFIX', 'kk']],
  ['a monitor', CHANGES, ['MONITOR']],
  ['a subscriber of messages', MESSAGES, ['SUBSCRIBE', 'burst']],
])('a burst of events does not affect other clients when its receiver is %s', async (_, script, request) => {
  const writer = await connectWith();
  const idle = await connectWith(['SUBSCRIBE', 'news']);
  const subscriber = await connectWith(['SUBSCRIBE', '__keyspace@0__:other']);
  const broadcast = await connectWith(['CLIENT', 'TRACKING', 'ON', 'BCAST', 'PREFIX', 'other']);
  const caching = await connectWith(['CLIENT', 'TRACKING', 'ON'], ['GET', 'unchanged']);
  const wanting = request === null ? null : await connectWith(request);
  wanting?.pause();
  await writer.must('EVAL', script, 1, KEY);
  const bystanders = [idle, subscriber, broadcast, caching];
  for (const client of bystanders) expect(await client.must('PING')).toBe('PONG');
  expect([idle, subscriber, caching].map(({ pushes }) => pushes.length)).toEqual([0, 2, 0]);
  expect(JSON.stringify(broadcast.pushes)).toContain('other');
  for (const client of bystanders) client.close();
  // The client that subscribed to the burst has missed events, so the server must disconnect it.
  await waitUntil('only the writer is left', async () =>
    /connected_clients:1\r/.test(String(await writer.must('INFO'))),
  );
  for (const client of [writer, wanting]) client?.close();
});
