/** Upstash's client packages work with Skein as they do with Upstash's service. */

import { Ratelimit } from '@upstash/ratelimit';
import { Redis } from '@upstash/redis';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { waitUntil } from '../../support/wait-until.ts';
import { type HttpServer, HttpServers } from './http-server.ts';

const servers = new HttpServers();
let server: HttpServer;
let redis: Redis;
beforeAll(async () => {
  server = await servers.start({ options: { requirepass: 'secret' } });
  redis = new Redis({ url: server.url, token: 'secret' });
});
afterAll(() => servers.removeAll());

test('strings, hashes and sorted sets round-trip, and error replies and a wrong token reject', async () => {
  expect(await redis.set('object', { a: [1, 'two'] }, { ex: 100 })).toBe('OK');
  expect(await redis.get('object')).toEqual({ a: [1, 'two'] });
  expect(await redis.mget('object', 'missing')).toEqual([{ a: [1, 'two'] }, null]);
  await redis.hset('hash', { name: 'é✓', count: 3 });
  expect(await redis.hgetall('hash')).toEqual({ name: 'é✓', count: 3 });
  await redis.zadd('board', { score: 2.5, member: 'b' }, { score: 1, member: 'a' });
  expect(await redis.zrange('board', 0, -1, { withScores: true })).toEqual(['a', 1, 'b', 2.5]);
  expect(await redis.scan(0, { match: 'ha*', count: 1000 })).toEqual(['0', ['hash']]);
  await expect(redis.incr('object')).rejects.toThrow('value is not an integer');
  const stranger = new Redis({ url: server.url, token: 'wrong', retry: false });
  await expect(stranger.get('object')).rejects.toThrow('WRONGPASS');
});

test('a pipeline rejects if one of its commands fails, and a transaction returns all replies', async () => {
  const pipeline = redis.pipeline().set('n', 1).incr('n').lpush('n', 'x');
  await expect(pipeline.exec()).rejects.toThrow('WRONGTYPE');
  const results = await redis.multi().set('n', 5).incr('n').get('n').exec();
  expect(results).toEqual(['OK', 6, 6]);
});

test('values and script results are decoded correctly with base64 response encoding', async () => {
  const encoded = new Redis({ url: server.url, token: 'default:secret', responseEncoding: 'base64' });
  expect(await encoded.set('text', 'é✓')).toBe('OK');
  expect(await encoded.get('text')).toBe('é✓');
  expect(await encoded.lrange('missing', 0, -1)).toEqual([]);
  expect(await encoded.createScript<string[]>('return {KEYS[1], ARGV[1]}').exec(['k'], ['v'])).toEqual(['k', 'v']);
});

test('FT.SEARCH and FT.AGGREGATE work over REST, and later requests can read the cursor', async () => {
  const run = (line: string, ...more: string[]) => redis.exec<unknown[]>(line.split(' ').concat(more) as [string]);
  const schema = '$.name AS name TEXT $.city AS city TAG $.price AS price NUMERIC';
  const vector = '$.look AS look VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2';
  expect(await run(`FT.CREATE shoes ON JSON PREFIX 1 shoe: SCHEMA ${schema} ${vector}`)).toBe('OK');
  const shoes = [
    { name: 'Grüne boots', city: 'Oslo', price: 20, look: [1, 0] },
    { name: 'Red boots', city: 'Rome', price: 15, look: [0, 1] },
    { name: 'Sandals', city: 'Rome', price: 30, look: [1, 1] },
  ];
  for (const [i, shoe] of shoes.entries()) await redis.json.set(`shoe:${i}`, '$', shoe);
  expect(await run('FT.SEARCH shoes grüne')).toEqual([1, 'shoe:0', ['$', shoes[0]]]);
  await expect(run('FT.SEARCH shoes @price:[')).rejects.toThrow('Syntax error');

  const steps = 'GROUPBY 1 @city REDUCE SUM 1 @price AS sum SORTBY 1 @city';
  const [first, id] = await run(`FT.AGGREGATE shoes * ${steps} WITHCURSOR COUNT 1`);
  expect(first).toEqual([2, ['city', 'Oslo', 'sum', 20]]);
  expect(await run(`FT.CURSOR READ shoes ${id}`)).toEqual([[2, ['city', 'Rome', 'sum', 45]], id]);
  expect(await run(`FT.CURSOR READ shoes ${id}`)).toEqual([[2], 0]);

  // Upstash's client sends only strings, so the binary vector needs a raw HTTP request.
  const base64 = Buffer.from(Float32Array.of(0, 2).buffer).toString('base64');
  const body = ['FT.SEARCH', 'shoes', '*=>[KNN 1 @look $v]', 'NOCONTENT', 'PARAMS', 2, 'v', { base64 }, 'DIALECT', 2];
  const nearest = await server.ask('/', { headers: { Authorization: 'Bearer secret' }, body });
  expect(nearest.json).toEqual({ result: [1, 'shoe:1'] });
});

test('a client reads its own writes', async () => {
  // The client sends the sync token of its last response, which would tell a replica how far it must have caught up.
  const first = await server.ask('/', {
    headers: { Authorization: 'Bearer secret', 'Upstash-Sync-Token': '' },
    body: ['PING'],
  });
  expect(first.headers['upstash-sync-token']).toMatch(/^[0-9a-f]{40}$/);
  for (let i = 0; i < 50; i++) {
    await redis.set('own', i);
    expect(await redis.get('own')).toBe(i);
  }
});

test('pub/sub messages arrive as events', async () => {
  const got: unknown[] = [];
  const subscriber = redis.subscribe<unknown>('news');
  const patterns = redis.psubscribe<unknown>('n*');
  const listening = [subscriber, patterns].map(
    (one, i) => new Promise((resolve) => one.on(i === 0 ? 'subscribe' : 'psubscribe', resolve)),
  );
  await Promise.all(listening);
  const both = Promise.all([
    new Promise((resolve) => subscriber.on('message', resolve)),
    new Promise((resolve) => patterns.on('pmessage', resolve)),
  ]);
  expect(await redis.publish('news', { text: 'one,\ntwo' })).toBe(2);
  got.push(...(await both));
  const message = { channel: 'news', message: { text: 'one,\ntwo' } };
  expect(got).toEqual([message, { ...message, pattern: 'n*' }]);
  await Promise.all([subscriber.unsubscribe(), patterns.unsubscribe()]);
});

test('no text in a message or in the name of a channel becomes a message on another channel', async () => {
  const got: unknown[] = [];
  const subscriber = redis.psubscribe<unknown>('lines*');
  await new Promise((resolve) => subscriber.on('psubscribe', resolve));
  subscriber.on('pmessage', ({ channel, message }) => got.push([channel, message]));
  const forged = 'one\npmessage,lines*,other,two';
  const texts = [forged, 'a\r\nb\rc\n', '\n\ndata: message,other,two', 'a\rb'];
  for (const text of [...texts, '{\n  "a": [1,\r\n2]\n}']) await redis.publish('lines', text);
  await redis.publish(`lines,${forged}`, 'last');
  await waitUntil('the messages', () => got.length >= texts.length + 2);
  expect(got).toEqual([
    ...texts.map((text) => ['lines', text]),
    ['lines', { a: [1, 2] }],
    ['lines%2Cone%0Apmessage%2Clines*%2Cother%2Ctwo', 'last'],
  ]);
  await subscriber.unsubscribe();
});

test.each([
  ['fixedWindow', Ratelimit.fixedWindow(3, '1 h')],
  ['slidingWindow', Ratelimit.slidingWindow(3, '1 h')],
  ['tokenBucket', Ratelimit.tokenBucket(3, '1 h', 3)],
])('@upstash/ratelimit enforces and resets a limit with %s', async (name, limiter) => {
  const limit = new Ratelimit({ redis, limiter, prefix: name, ephemeralCache: false });
  const allowed: boolean[] = [];
  for (let i = 0; i < 5; i++) allowed.push((await limit.limit('user')).success);
  expect(allowed).toEqual([true, true, true, false, false]);
  await limit.resetUsedTokens('user');
  expect((await limit.limit('user')).success).toBe(true);
});
