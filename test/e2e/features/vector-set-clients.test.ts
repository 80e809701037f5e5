/**
 * Tests vector sets through the typed methods of clients, and checks that ACL rules, keyspace events and maxmemory
 * apply as for other types.
 */
import { fileURLToPath } from 'node:url';
import { Redis } from '@upstash/redis';
import { createClient } from 'redis-6';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { createServer } from '../../../src/embedded/embedded-server.ts';
import { run } from '../../support/run-program.ts';
import { referenceProgram } from '../../support/server-command.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { type HttpServer, HttpServers } from '../http/http-server.ts';

const python = referenceProgram('redis-py-7', 'python');
const servers = new HttpServers();
let server: HttpServer;
beforeAll(async () => {
  server = await servers.start({ options: { 'notify-keyspace-events': 'Kdg' } });
});
afterAll(() => servers.removeAll());

async function connect<Version extends 2 | 3>(RESP: Version) {
  const client = createClient({ RESP, socket: { port: server.process.port, reconnectStrategy: false } });
  client.on('error', (error) => expect.soft(error).toBeUndefined());
  await client.connect();
  return client;
}

test.each([2, 3] as const)('node-redis 6 gets the expected replies to vector set commands in RESP%i', async (resp) => {
  const client = await connect(resp as 3);
  const key = `set ${resp}`;
  expect(await client.vAdd(key, [2, 0], 'east', { QUANT: 'NOQUANT', SETATTR: { n: 1 }, CAS: true, EF: 50 })).toBe(true);
  expect(await client.vAdd(key, [0, 1], 'north', { QUANT: 'NOQUANT' })).toBe(true);
  expect(await client.vSetAttr(key, 'north', { n: 2 })).toBe(true);
  expect(await client.vGetAttr(key, 'north')).toEqual({ n: 2 });
  expect([await client.vCard(key), await client.vDim(key)]).toEqual([2, 2]);
  expect(await client.vEmb(key, 'east')).toEqual([2, 0]);
  expect(await client.vEmbRaw(key, 'east')).toMatchObject({ quantization: 'f32', l2Norm: 2 });
  expect(await client.vInfo(key)).toMatchObject({ 'quant-type': 'f32', size: 2, 'attributes-count': 2 });
  expect(await client.vSim(key, [1, 0], { FILTER: '.n > 1' })).toEqual(['north']);
  expect(await client.vSimWithScores(key, 'east')).toEqual({ east: 1, north: 0.5 });
  expect(await client.vLinks(key, 'east')).toEqual([['north']]);
  expect(await client.vLinksWithScores(key, 'east')).toEqual([{ north: 0.5 }]);
  expect(await client.vRange(key, '-', '+')).toEqual(['east', 'north']);
  expect(await client.vRem(key, 'east')).toBe(true);
  expect(await client.vRandMember(key)).toBe('north');
  client.destroy();
});

test.skipIf(python === null).each(['2', '3'])('redis-py runs the vector set commands in RESP%s', async (resp) => {
  const script = fileURLToPath(new URL('./redis-py-vector-sets.py', import.meta.url));
  const { stdout, stderr } = await run(python!, [script, String(server.process.port), resp]);
  expect(stderr).toBe('');
  expect(stdout).toBe('ok\n');
});

// With `ownThread`, the program's thread accesses the server as an attached thread.
test.each([false, true])('the vector set methods of db return typed results, with ownThread: %s', async (ownThread) => {
  await using embedded = await createServer({ port: false, ownThread });
  const { db } = embedded;
  expect(db.vadd('v', 'east', { values: [2, 0], noquant: true, setattr: { n: 1 } })).toBe(true);
  expect(db.vadd('v', 'north', { fp32: Buffer.from(Float32Array.of(0, 1).buffer), noquant: true })).toBe(true);
  expect(db.vsim('v', { values: [0, 1], withscores: true })).toEqual([
    { value: 'north', score: 1 },
    { value: 'east', score: 0.5 },
  ]);
  expect(db.vsim('v', { ele: 'north', filter: '.n == 1' })).toEqual(['east']);
  expect([db.vsim('none', { ele: 'a' }), db.vsim('none', { ele: 'a', withscores: true })]).toEqual([[], []]);
  expect(db.vlinks('v', 'east')).toEqual([['north']]);
  expect([db.vemb('v', 'east'), db.vgetattr('v', 'east'), db.vcard('v')]).toEqual([[2, 0], { n: 1 }, 2]);
  expect(db.vrange('v', '-', '+')).toEqual(['east', 'north']);
  expect(db.vrem('v', 'east')).toBe(true);
  expect([db.vismember('v', 'east'), db.vrandmember('v')]).toEqual([false, 'north']);
});

test('VADD and VSIM work over REST', async () => {
  const redis = new Redis({ url: server.url, token: 'any' });
  expect(await redis.exec(['VADD', 'rest', 'VALUES', 2, 1, 0, 'a'])).toBe(1);
  expect(await redis.exec(['VSIM', 'rest', 'ELE', 'a'])).toEqual(['a']);
});

test('changes to a vector set emit keyspace events', async () => {
  const [client, listener] = [await connect(3), await connect(3)];
  const events: string[] = [];
  await listener.subscribe('__keyspace@0__:watched', (event) => events.push(event));
  await client.vAdd('watched', [1], 'a');
  await client.vSetAttr('watched', 'a', {});
  await client.vRem('watched', 'a');
  await waitUntil('the events', () => events.length === 4);
  expect(events).toEqual(['vadd', 'vsetattr', 'vrem', 'del']);
  for (const one of [client, listener]) one.destroy();
});

test('VSIM works but VADD is rejected for a read-only user and over maxmemory', async () => {
  const [admin, reader] = [await server.process.connect(), await server.process.connect()];
  const add = ['VADD', 'shared', 'VALUES', 1, 1, 'a'];
  await admin.must(...add);
  await admin.must('ACL', 'SETUSER', 'reader', 'on', 'nopass', '%R~shared', '+@read');
  await reader.must('AUTH', 'reader', 'x');
  await admin.must('CONFIG', 'SET', 'maxmemory', 1);
  expect(await reader.call('VSIM', 'shared', 'ELE', 'a')).toEqual(['a']);
  expect(await reader.call('VSIM', 'rest', 'ELE', 'a')).toMatchObject({ message: expect.stringMatching(/^NOPERM/) });
  expect(await reader.call(...add)).toMatchObject({ message: expect.stringMatching(/^NOPERM/) });
  expect(await admin.call(...add)).toMatchObject({ message: expect.stringMatching(/^OOM/) });
  expect(await admin.call('VREM', 'shared', 'a')).toBe(1);
});
