/** Tests which commands HOTKEYS counts. Its errors and reply format were compared with Redis 8.8. */
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

let clients: RespClient[];

beforeAll(async () => {
  const server = await servers.start({ command: SKEIN, skeinOptions: { workers: 2, shards: 2 } });
  clients = await Promise.all(Array.from({ length: 6 }, () => server.connect(3)));
});

beforeEach(async () => {
  await clients[0].must('HOTKEYS', 'STOP');
  await clients[0].must('HOTKEYS', 'RESET');
});

async function report(): Promise<Map<string, unknown>> {
  const [found] = (await clients[0].must('HOTKEYS', 'GET')) as [Map<string, unknown>];
  return found;
}

/** Returns one ranking from HOTKEYS GET as [key, cost] pairs. */
async function hotKeys(list: string): Promise<[string, number][]> {
  const flat = (await report()).get(list) as (string | number)[];
  return Array.from({ length: flat.length / 2 }, (_, i) => [String(flat[i * 2]), Number(flat[i * 2 + 1])]);
}

test('counts the traffic of each key, on all connections and in pipelines', async () => {
  await clients[0].must('HOTKEYS', 'START', 'METRICS', '2', 'CPU', 'NET', 'COUNT', '2');
  // The other thread starts counting on its next event loop turn.
  const first = '*3\r\n$3\r\nSET\r\n$5\r\nfirst\r\n$1\r\n1\r\n+OK\r\n'.length;
  let before = 0;
  await vi.waitFor(async () => {
    await Promise.all(clients.map((client) => client.must('SET', 'first', '1')));
    const [[, now]] = await hotKeys('by-net-bytes');
    const added = now - before;
    before = now;
    expect(added).toBe(clients.length * first);
  });
  const calls = clients.flatMap((client) => [
    client.must('SET', 'big', 'x'.repeat(1000)),
    client.must('MGET', 'a', 'b'),
    client.must('PING'),
  ]);
  await Promise.all(calls);
  const [[name, bytes]] = await hotKeys('by-net-bytes');
  expect(name).toBe('big');
  expect(bytes).toBe(clients.length * (1000 + '*3\r\n$3\r\nSET\r\n$3\r\nbig\r\n$1000\r\n\r\n+OK\r\n'.length));
  expect(await hotKeys('by-cpu-time-us')).toHaveLength(2);
});

test('counts the commands of a transaction', async () => {
  const [client] = clients;
  await client.must('SET', 'large', 'x'.repeat(5000));
  await client.must('HOTKEYS', 'START', 'METRICS', '1', 'NET');
  await client.must('MULTI');
  await client.must('GET', 'large');
  await client.must('EXEC');
  const [[name, bytes]] = await hotKeys('by-net-bytes');
  expect([name, bytes > 5000 && bytes < 5100]).toEqual(['large', true]);
});

test('keeps the results after tracking ends, until they are reset', async () => {
  const [client] = clients;
  await client.must('HOTKEYS', 'START', 'METRICS', '1', 'CPU', 'DURATION', '1');
  await client.must('SET', 'key', '1');
  expect(await client.call('HOTKEYS', 'RESET')).toMatchObject({ message: expect.stringContaining('in progress') });
  await vi.waitFor(async () => expect((await report()).get('tracking-active')).toBe(0), 5000);
  expect((await report()).get('collection-duration-ms')).toBe(1000);
  expect((await hotKeys('by-cpu-time-us')).map(([name]) => name)).toEqual(['key']);
  await client.must('SET', 'later', '1');
  expect(await hotKeys('by-cpu-time-us')).toHaveLength(1);
  expect(await client.must('HOTKEYS', 'STOP')).toBeNull();
  await client.must('HOTKEYS', 'RESET');
  expect(await client.must('HOTKEYS', 'GET')).toBeNull();
});
