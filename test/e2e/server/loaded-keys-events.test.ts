/** Loading keys from files sends no keyspace events. */
import { afterEach, expect, test } from 'vitest';
import { frame } from '../../support/resp-client.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { describeSkein } from '../crash/data-files.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());
const OPTIONS = { appendonly: 'yes', 'notify-keyspace-events': 'EAn', 'enable-debug-command': 'yes' };

/** Sets a new key, and returns all events received up to that of the SET. */
async function eventsOfOneSet(server: ServerProcess, key: string): Promise<string[]> {
  const listener = await server.connect(3);
  // The reply is a push message.
  listener.send(frame(['PSUBSCRIBE', '__keyevent@*']));
  await waitUntil('the subscription', () => listener.pushes.length === 1);
  const client = await server.connect();
  await client.must('SET', key, 'v');
  const events = () =>
    listener.pushes.filter(({ items }) => items[0] === 'pmessage').map(({ items }) => items.slice(2).join(' '));
  await waitUntil('the event of SET', () => events().some((event) => event.includes(':set')));
  client.close();
  listener.close();
  return events();
}

describeSkein('events of new keys', () => {
  test('are sent only for later writes, not for keys loaded by DEBUG RELOAD or at startup', async () => {
    const server = await servers.start({
      command: serverUnderTest(),
      options: OPTIONS,
      skeinOptions: { workers: 1, shards: 1 },
    });
    const client = await server.connect();
    for (const key of ['a', 'b', 'c']) await client.must('SET', key, 'v');
    await client.must('DEBUG', 'RELOAD');
    const expected = (key: string) => ['new', 'set'].map((name) => `__keyevent@0__:${name} ${key}`);
    expect(await eventsOfOneSet(server, 'd')).toEqual(expected('d'));
    await server.kill();
    const again = servers.add(await server.restart());
    expect(await eventsOfOneSet(again, 'e')).toEqual(expected('e'));
  });
});
