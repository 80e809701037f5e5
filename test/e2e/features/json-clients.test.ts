/** Tests JSON through the typed methods of client libraries, and checks that redis-check-rdb accepts the RDB file. */
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Redis } from '@upstash/redis';
import { createClient } from 'redis-6';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { run } from '../../support/run-program.ts';
import { referenceProgram } from '../../support/server-command.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { type HttpServer, HttpServers } from '../http/http-server.ts';

const python = referenceProgram('redis-py-7', 'python');
const checker = referenceProgram('redis-8.8', 'redis-check-rdb');
const servers = new HttpServers();
let server: HttpServer;
beforeAll(async () => {
  server = await servers.start({ options: { 'notify-keyspace-events': 'Kd' } });
});
afterAll(() => servers.removeAll());

async function connect<Version extends 2 | 3>(RESP: Version) {
  const client = createClient({ RESP, socket: { port: server.process.port, reconnectStrategy: false } });
  client.on('error', (error) => expect.soft(error).toBeUndefined());
  await client.connect();
  return client;
}

test.each([2, 3] as const)('node-redis 6 gets the expected replies to the JSON commands in RESP%i', async (resp) => {
  const client = await connect(resp as 3);
  const { json } = client;
  const list = { path: '$.list' };
  expect(await json.set('k', '$', { list: [1], text: 'é', n: 1, on: false })).toBe('OK');
  expect(await json.set('k', '$', 1, { condition: 'NX' })).toBe(null);
  expect(await json.mSet([{ key: 'other', path: '$', value: { n: 5 } }])).toBe('OK');
  expect(await json.merge('k', '$', { more: { a: 1 } })).toBe('OK');
  expect(await json.numIncrBy('k', '$.n', 2)).toEqual([3]);
  expect(await json.numMultBy('k', '$.n', 1.5)).toEqual([4.5]);
  expect(await json.mGet(['k', 'other', 'none'], '$.n')).toEqual([[4.5], [5], null]);
  expect(await json.arrAppend('k', '$.list', 2, { a: 3 })).toEqual([3]);
  expect(await json.arrInsert('k', '$.list', 0, 0)).toEqual([4]);
  expect(await json.arrIndex('k', '$.list', 2)).toEqual([2]);
  expect(await json.arrPop('k', list)).toEqual([{ a: 3 }]);
  expect(await json.arrTrim('k', '$.list', 0, 1)).toEqual([2]);
  expect(await json.arrLen('k', list)).toEqual([2]);
  expect(await json.type('k', list)).toEqual(['array']);
  expect(await json.type('k')).toBe('object');
  expect(await json.strAppend('k', 'x', { path: '$.text' })).toEqual([3]);
  expect(await json.strLen('k', { path: '$.text' })).toEqual([3]);
  expect(await json.toggle('k', '$.on')).toEqual([1]);
  expect(await json.objKeys('k', { path: '$.more' })).toEqual([['a']]);
  expect(await json.objLen('k')).toBe(5);
  expect(await json.debugMemory('k')).toBeGreaterThan(0);
  expect(await json.clear('k', { path: '$.more' })).toBe(1);
  expect(await json.del('k', { path: '$.n' })).toBe(1);
  expect(await json.forget('other')).toBe(1);
  expect(await json.get('k', { path: '$[?@=~"^é"]' })).toEqual(['éx']);
  expect(await json.get('k')).toEqual({ list: [0, 1], text: 'éx', on: true, more: {} });
  await client.close();
});

test.skipIf(python === null).each(['2', '3'])('redis-py runs the JSON commands in RESP%s', async (resp) => {
  const script = fileURLToPath(new URL('./redis-py-json.py', import.meta.url));
  const { stdout, stderr } = await run(python!, [script, String(server.process.port), resp]);
  expect(stderr).toBe('');
  expect(JSON.parse(stdout)).toEqual([
    ...[true, true, true, true, [3], [expect.toBeOneOf([1, '1'])]],
    ...[true, [[3], null], [2], [3], [2], [2], [2], [3], [3], [1], [['a']], [1], ['[', 0, 1], true, true, 1, 1, 1],
    { list: [0, 1], text: 'éx', on: true, more: {} },
  ]);
});

test('@upstash/redis runs JSON commands over REST, and they emit keyspace events', async () => {
  const subscriber = await connect(3);
  const events: string[] = [];
  await subscriber.subscribe('__keyspace@0__:rest', (event) => events.push(event));
  const { json } = new Redis({ url: server.url, token: 'any' });
  expect(await json.set('rest', '$', { list: ['é'], n: 1 })).toBe('OK');
  expect(await json.numincrby('rest', '$.n', 2)).toEqual([3]);
  expect(await json.del('rest', '$.none')).toBe(0);
  expect(await json.arrappend('rest', '$.list', 2)).toEqual([2]);
  expect(await json.get('rest')).toEqual({ list: ['é', 2], n: 3 });
  expect(await json.del('rest')).toBe(1);
  await waitUntil('the last event has come', () => events.includes('json.del'));
  expect(events).toEqual(['json.set', 'json.numincrby', 'json.arrappend', 'json.del']);
  await subscriber.close();
});

test.skipIf(checker === null)('redis-check-rdb accepts a file with JSON documents and a Bloom filter', async () => {
  const client = await connect(3);
  await client.flushAll();
  await client.json.set('short', '$', new Array(50).fill('text'));
  await client.json.set('long', '$', new Array(5000).fill('text'));
  await client.bf.add('filter', 'item');
  await client.sendCommand(['SAVE']);
  const { dir } = await client.configGet('dir');
  await client.close();
  const { stdout } = await run(checker!, [join(dir, 'dump.rdb')]);
  expect(stdout).toMatch(/RDB looks OK.*3 keys read/s);
});
