/**
 * Tests calls from plain JavaScript that use the argument conventions of ioredis or node-redis. Each must throw an
 * error that shows the correct call.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { allSignatures } from '../../../../src/embedded/db/typed-methods.ts';
import { createServer } from '../../../../src/embedded/embedded-server.ts';
import type { SkeinServer } from '../../../../src/embedded/program-api.ts';

let server: SkeinServer;
beforeAll(async () => {
  server = await createServer({ port: false });
});
afterAll(() => server.close());

/** Evaluates a call from source text, which bypasses type checking. */
const run = async (call: string): Promise<unknown> => new Function('db', 'fn', `return ${call}`)(server.db, () => {});

test.each([
  ["db.set('k', 'v', 'EX', 60, 'NX')", 'set(key, value, { ex: 60, nx: true })'],
  ["db.set('k', 'v', { EX: 60, NX: true })", 'set(key, value, { ex: 60, nx: true })'],
  ["db.set('k', 'v', { IFEQ: 'secret' })", 'set(key, value, { ifeq: … })'],
  ["db.set('k', 'v', { expiration: { type: 'EX', value: 60 } })", 'get, ex, px'],
  ["db.async.expire('k', 1, 'nx')", 'expire(key, seconds, { nx: true })'],
  ["db.zrangebyscore('z', 0, 1, 'WITHSCORES', 'LIMIT', 0, 5)", '{ withscores: true, limit: [offset, count] }'],
  ["db.multi().xadd('x', '*', 'a', 1, 'b', 2)", 'xadd(key, idSelector, { field: value, … }'],
  ["db.zadd('z', 1, 'a', 2, 'b')", 'zadd(key, [{ score, value }, …]'],
  ["db.zadd('z', { score: 100, member: '42' })", "{ score: 1, value: 'name' }"],
  ["db.zadd('z', { score: 100, id: 42 })", "{ score: 1, value: 'name' }"],
  ["db.zadd('z', { score: 100, member: '42', rank: 1 })", "{ score: 1, value: 'name' }"],
  ["db.zdiffstore('d', 2, 'a', 'b')", 'zdiffstore(destination, [key, …])'],
  ["db.hgetdel('h', 'FIELDS', '1', 'f')", 'hgetdel(key, [field, …])'],
  ["db.eval('return 1', '1', 'k')", 'eval(script, [key, …]?, [arg, …]?)'],
  ["db.jsonArrindex('j', '$', 1, undefined, 5)", 'takes stop only with start'],
  ["db.del('k', fn)", 'takes no callback. Usage: del([key, …])'],
  ["db.async.subscribe('c', fn)", 'for await (const { channel, message } of await db.async.subscribe('],
  ["db.async.psubscribe('a*', 'b*')", 'psubscribe([name, …])'],
  ["db.multi([['set', 'k', 'v']]).exec()", "multi().set('k', 'v')"],
  ["db.async.multi([['set', 'k', 'v']]).exec()", "multi().set('k', 'v')"],
  ["db.multi().set('k', 'v').exec(fn)", 'takes no callback'],
  ["db.watch('a', 'b')", 'watch([key, …], (multi) =>'],
  ["db.async.watch('a')", 'watch([key, …], (multi) =>'],
  ['db.withDatabase(1, fn)', 'const other = db.withDatabase(1)'],
  ['db.scanIterator(0)', 'scanIterator({ match, count, type })'],
  ["db.sscanIterator('s', { MATCH: 'a*' })", 'sscanIterator(key, { match, count })'],
  ["db.hscanIterator('h', {}, 'MATCH', 'a*')", 'hscanIterator(key, { match, count })'],
  ["db.hSet('h', 'f', 'v')", 'Use hset(key, { field: value, … })'],
  ["db.async.zRangeWithScores('z', 0, -1)", 'Use zrange(key, start, stop, { byscore'],
  ["db.multi().setEx('k', 1, 'v')", 'Use setex(key, seconds, value)'],
  ["db.getBuffer('k')", 'Use db.buffers.get(key)'],
  ["db.json.set('j', '$', 1)", 'Use jsonSet(key, path, value'],
  ["db.subscribe('c', fn)", 'Use db.async.subscribe(channels)'],
  ['db.pipeline()', 'Use db.multi()'],
  ["db.configGet('maxmemory')", "Use db.call('CONFIG', 'GET', ...args)"],
])('%s is rejected with a hint at the correct usage', async (call, advice) => {
  await expect(run(call)).rejects.toMatchObject({
    code: 'SKEIN_INVALID_ARGUMENT',
    message: expect.stringContaining(advice),
  });
  expect(server.db.dbsize()).toBe(0);
});

test('no method ignores a callback after its parameters', async () => {
  for (const { name, parameters } of allSignatures())
    await expect(run(`db.async.${name}(${"'a', ".repeat(parameters.length)}fn)`), name).rejects.toThrow('no callback');
});

test('valid calls that resemble a usage mistake are not rejected', async () => {
  const { db } = server;
  expect(db.httl('h', ['FIELDS', 1, 'f'])).toEqual([-2, -2, -2]);
  expect([db.httl('h', 1, 2), db.zdiffstore('d', 2, 3)]).toEqual([[-2, -2], 0]);
  expect(db.eval('return ARGV[1]', undefined, ['a'])).toBe('a');
  expect(await run('[db.then, db.async.then, db.multi().toJSON, db.nothing]')).toEqual(Array(4).fill(undefined));
});
