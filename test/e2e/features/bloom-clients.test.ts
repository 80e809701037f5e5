/**
 * Tests Bloom filters through the typed methods of client libraries, and checks that replicas receive BF records inside
 * the `skein:` wrapper.
 */
import { connect as connectSocket } from 'node:net';
import { fileURLToPath } from 'node:url';
import { createClient } from 'redis-6';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { run } from '../../support/run-program.ts';
import { referenceProgram } from '../../support/server-command.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { type HttpServer, HttpServers } from '../http/http-server.ts';

const python = referenceProgram('redis-py-7', 'python');
const servers = new HttpServers();
let server: HttpServer;
beforeAll(async () => {
  server = await servers.start({ skeinOptions: { 'notify-keyspace-events': 'Kd', 'repl-diskless-sync-delay': 0 } });
});
afterAll(() => servers.removeAll());

async function connect<Version extends 2 | 3>(RESP: Version) {
  const client = createClient({ RESP, socket: { port: server.process.port, reconnectStrategy: false } });
  client.on('error', (error) => expect.soft(error).toBeUndefined());
  await client.connect();
  return client;
}

test.each([2, 3] as const)('node-redis 6 runs BF commands in RESP%i, and they emit keyspace events', async (resp) => {
  const [client, subscriber] = [await connect(resp as 3), await connect(3)];
  const [{ bf }, key] = [client, `node${resp}`];
  const events: string[] = [];
  await subscriber.subscribe(`__keyspace@0__:${key}`, (event) => events.push(event));
  expect(await bf.reserve(key, 0.001, 50, { EXPANSION: 3 })).toBe('OK');
  expect([await bf.add(key, 'a'), await bf.add(key, 'a')]).toEqual([true, false]);
  expect(await bf.mAdd(key, ['a', 'b'])).toEqual([false, true]);
  expect(await bf.insert(key, ['b', 'c'], { NOCREATE: true })).toEqual([false, true]);
  expect(await bf.exists(key, 'c')).toBe(true);
  expect(await bf.mExists(key, ['a', 'd'])).toEqual([true, false]);
  expect(await bf.card(key)).toBe(3);
  expect(await bf.info(key)).toMatchObject({ Capacity: 50, 'Number of items inserted': 3, 'Expansion rate': 3 });
  await waitUntil('the last event has come', () => events.includes('bf.insert'));
  expect(events).toEqual(['bf.reserve', 'bf.add', 'bf.madd', 'bf.insert']);
  await Promise.all([client.close(), subscriber.close()]);
});

test.skipIf(python === null).each(['2', '3'])('redis-py runs the BF commands in RESP%s', async (resp) => {
  const script = fileURLToPath(new URL('./redis-py-bloom.py', import.meta.url));
  const { stdout, stderr } = await run(python!, [script, String(server.process.port), resp]);
  expect(stderr).toBe('');
  expect(JSON.parse(stdout)).toEqual([true, true, [false, true], [false, true], true, [true, false], 3, 50]);
});

test('BF.MADD works over REST', async () => {
  const answer = await fetch(`${server.url}/bf.madd/rest/a/a`, {
    method: 'POST',
    headers: { authorization: 'Bearer any' },
  });
  expect(await answer.json()).toEqual({ result: [1, 0] });
});

test('BF commands replicate as wrapped records, and BF.MADD omits an item that was refused', async () => {
  let stream = '';
  const replica = connectSocket(server.process.port, '127.0.0.1');
  replica.on('error', (error) => expect.soft(error).toBeUndefined());
  replica.on('data', (bytes) => {
    stream += bytes.toString('latin1');
  });
  replica.write('PSYNC ? -1\r\n');
  await waitUntil('the snapshot has come', () => stream.includes('REDIS'));
  const client = await connect(2);
  await client.sendCommand(['bf.reserve', 'fixed', '0.01', '1', 'NONSCALING']);
  await client.sendCommand(['bf.madd', 'fixed', 'a', 'b']).catch(() => 'the error is an element of the reply');
  await client.set('last', '1');
  await waitUntil('the records have come', () => stream.includes('last'));
  expect(stream).toContain('skein:*6\r\n$10\r\nBF.RESERVE\r\n');
  expect(stream).toContain('skein:*3\r\n$7\r\nBF.MADD\r\n$5\r\nfixed\r\n$1\r\na\r\n');
  replica.destroy();
  await client.close();
});
