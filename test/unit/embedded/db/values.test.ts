/**
 * Tests the values that the methods of `server.db` accept and return. Compiling this file also checks the types of each
 * call.
 */

import { inspect } from 'node:util';
import { createClient } from 'redis';
import { afterAll, beforeAll, beforeEach, describe, expect, expectTypeOf, test } from 'vitest';
import type { Db } from '../../../../src/embedded/db/db-api.ts';
import type { JsonValue } from '../../../../src/embedded/db/values/value-types.ts';
import { createServer } from '../../../../src/embedded/embedded-server.ts';
import { atCaller, skeinError } from '../../../../src/embedded/errors.ts';
import type { SkeinServer } from '../../../../src/embedded/program-api.ts';

let server: SkeinServer;
let db: Db;
beforeAll(async () => {
  server = await createServer({ shards: 2 });
  await server.clock.freeze();
  db = server.db;
});
beforeEach(() => void db.flushall());
afterAll(() => server.close());

const withCode = (code: string) => expect.objectContaining({ code });
const INVALID = withCode('SKEIN_INVALID_ARGUMENT');
const OUT_OF_RANGE = withCode('SKEIN_OUT_OF_RANGE');
/** Integer-like names: a JavaScript object would reorder them as keys, and they could be mistaken for scores. */
const NAMES = ['30', '10', '20'];
const BYTES = [Buffer.from([255]), Buffer.from([254, 0])];

describe('the result of a read method can be passed to the matching write method', () => {
  type Copy = (from: Db<string> | Db<Buffer>) => unknown;
  const copies: Record<string, [fill: (names: (string | Buffer)[]) => unknown, ...copies: Copy[]]> = {
    string: [([name]) => db.set('a', name), (from) => db.set('b', from.get('a')!)],
    list: [(names) => db.rpush('a', names), (from) => db.rpush('b', from.lrange('a', 0, -1))],
    set: [
      (names) => db.sadd('a', names),
      (from) => db.sadd('b', from.smembers('a')),
      (from) => db.sadd('b', from.sscan('a', 0).members),
      (from) => db.sadd('b', from.sscanIterator('a')),
    ],
    hash: [
      (names) => db.hset('a', new Map(names.map((name, i) => [name, i]))),
      (from) => db.hset('b', from.hscan('a', 0).entries),
      (from) => db.hset('b', from.hscanIterator('a')),
    ],
    'hash with names that are text': [
      (names) => db.hset('a', { 10: names[0], field: 'f', value: 'v', ['__proto__']: 1 }),
      (from) => db.hset('b', from.hgetall('a')),
    ],
    'sorted set': [
      (names) => db.zadd('a', new Map(names.map((name, i) => [name, [1.5, 2 ** 60, -Infinity][i]]))),
      (from) => db.zadd('b', from.zrange('a', 0, -1, { withscores: true })),
      (from) => db.zadd('b', from.zrandmember('a', 9, { withscores: true })),
      (from) => db.zadd('b', from.zunion('a', { withscores: true })),
      (from) => db.zadd('b', from.zscan('a', 0).members),
      (from) => db.zadd('b', from.zscanIterator('a')),
      (from) => db.copy('a', 'c') && db.zadd('b', from.zmpop('c', 'MIN', { count: 9 })!.members),
      (from) => {
        for (db.copy('a', 'c'); db.exists('c');) db.zadd('b', from.zpopmax('c')!);
      },
    ],
    places: [
      (names) => names.map((member, i) => db.geoadd('a', { member, longitude: 10 + i, latitude: 50 })),
      (from) => db.geoadd('b', from.geosearch('a', { fromlonlat: [10, 50], byradius: [900, 'KM'], withcoord: true })),
      (from) => from.zrange('a', 0, -1).map((member) => db.geoadd('b', { member, ...from.geopos('a', member)[0]! })),
    ],
    stream: [
      (names) => names.map((name) => db.xadd('a', '*', { name, n: 1 })),
      (from) => from.xrange('a', '-', '+').map(({ id, message }) => db.xadd('b', id, message)),
      (from) => from.xread('a', 0)![0].messages.map(({ id, message }) => db.xadd('b', id, message)),
    ],
    document: [
      () => db.jsonSet('a', '$', { text: '{"a":1}', list: [[1], null, true], id: 2n ** 63n - 1n, large: 2 ** 60 }),
      (from) => db.jsonSet('b', '$', from.jsonGet('a')),
      (from) => db.jsonMset({ key: 'b', path: '$', value: from.jsonMget('a', '.')[0] }),
    ],
    'vector set': [
      (names) => names.map((name, i) => db.vadd('a', name, { values: [1, 0], noquant: true, setattr: { i } })),
      (from) => {
        for (const name of from.vrange('a', '-', '+'))
          db.vadd('b', name, {
            values: from.vemb('a', name)!,
            noquant: true,
            setattr: from.vgetattr<object>('a', name),
          });
      },
    ],
    'Bloom filter': [(names) => db.bfMadd('a', names)],
    HyperLogLog: [(names) => db.pfadd('a', names), () => db.set('b', db.buffers.get('a')!)],
  };

  /** Reads a key's contents from the server, in an order that is independent of the insertion order. */
  function contents(key: string): unknown {
    const { buffers } = db;
    if (db.type(key) === 'hash') return Array.from(buffers.hscanIterator(key), (pair) => inspect(pair)).sort();
    if (db.type(key) === 'set') return buffers.smembers(key).sort(Buffer.compare);
    if (db.type(key) !== 'vectorset') return buffers.call('DUMP', key);
    const names = buffers.vrange(key, '-', '+');
    return names.map((name) => [name, db.call('VEMB', key, name), db.call('VGETATTR', key, name)]);
  }

  test.each(Object.keys(copies))('for the type %s', (type) => {
    const [fill, ...ways] = copies[type];
    const byDump: Copy = (from) => db.restore('b', 0, from.dump('a')!);
    for (const [names, from] of [[NAMES, db] as const, [BYTES, db.buffers] as const])
      for (const copy of [...ways, byDump]) {
        db.flushall();
        fill(names);
        copy(from);
        expect([db.exists('a'), contents('b')], String(copy)).toEqual([1, contents('a')]);
      }
  });

  test('even if the result is empty', () => {
    db.rpush('list', 'x');
    expect([db.hset('b', db.hgetall('a')), db.sadd('b', db.smembers('a')), db.rpush('list', [])]).toEqual([0, 0, 1]);
    expect([db.zadd('b', db.zrange('a', 0, -1, { withscores: true })), db.mset({})]).toEqual([0, 'OK']);
    expect(db.keys('*')).toEqual(['list']);
  });

  test('for functionDump and functionRestore', () => {
    db.functionLoad("#!lua name=one\nredis.register_function('one', function() return 1 end)");
    const dump = db.functionDump();
    db.functionFlush();
    db.functionRestore(dump);
    expect(db.fcall('one')).toBe(1);
  });
});

test('results have the shapes of node-redis', async () => {
  const client = await createClient({ url: server.url }).connect();
  const fill = (): void => {
    db.flushall();
    db.zadd('z', { 30: 1, 10: 2.5 });
    db.hset('h', { 10: 'v' });
    db.sadd('s', 1);
    db.rpush('l', 'x');
    db.geoadd('g', [[10, 50, 'a'] as const, [11, 50, 'b'] as const]);
    db.jsonSet('j', '$', { list: [{ a: 1 }, 'b'] });
    for (const id of ['1-1', '2-1']) db.xadd('x', id, { f: id });
    db.xgroupCreate('x', 'g', 0);
    db.xreadgroup('g', 'c', 'x', '>', { count: 1 });
  };
  const calls: [() => unknown, () => Promise<unknown>][] = [
    [() => db.zrange('z', 0, -1, { withscores: true }), () => client.zRangeWithScores('z', 0, -1)],
    [() => [db.zpopmin('z'), db.zpopmin('none')], () => Promise.all([client.zPopMin('z'), client.zPopMin('none')])],
    [() => db.zpopmax('z', 2), () => client.zPopMaxCount('z', 2)],
    [() => db.zmpop('z', 'MIN'), () => client.zmPop('z', 'MIN')],
    [() => db.async.bzpopmin('z', 0), () => client.bzPopMin('z', 0)],
    [() => db.zrank('z', 10, { withscore: true }), () => client.zRankWithScore('z', '10')],
    [() => db.zscan('z', 0), () => client.zScan('z', '0')],
    [() => db.hscan('h', 0), () => client.hScan('h', '0')],
    [() => db.hscan('h', 0, { novalues: true }), () => client.hScanNoValues('h', '0')],
    [() => db.sscan('s', 0), () => client.sScan('s', '0')],
    [() => db.scan(0, { match: 'z' }), () => client.scan('0', { MATCH: 'z' })],
    [() => db.hrandfield('h', 1, { withvalues: true }), () => client.hRandFieldCountWithValues('h', 1)],
    [() => db.async.blpop('l', 0), () => client.blPop('l', 0)],
    [() => db.geodist('g', 'a', 'b'), () => client.geoDist('g', 'a', 'b')],
    [() => db.pubsubNumsub('a'), () => client.pubSubNumSub('a')],
    [() => db.xrevrange('x', '+', '-'), () => client.xRevRange('x', '+', '-')],
    [() => db.xread('x', 0), () => client.xRead({ key: 'x', id: '0' })],
    [() => db.xreadgroup('g', 'c', 'x', '>'), () => client.xReadGroup('g', 'c', { key: 'x', id: '>' })],
    [() => db.xclaim('x', 'g', 'd', 0, '1-1'), () => client.xClaim('x', 'g', 'd', 0, '1-1')],
    [() => db.xautoclaim('x', 'g', 'd', 0, 0), () => client.xAutoClaim('x', 'g', 'd', 0, '0')],
    [() => db.xpending('x', 'g'), () => client.xPending('x', 'g')],
    [() => db.xpending('x', 'g', '-', '+', 9), () => client.xPendingRange('x', 'g', '-', '+', 9)],
    [() => db.xinfoStream('x'), () => client.xInfoStream('x')],
    [() => db.jsonGet('j', '$.list[0]'), () => client.json.get('j', { path: '$.list[0]' })],
    [() => db.jsonMget(['j', 'none'], '$'), () => client.json.mGet(['j', 'none'], '$')],
    [() => db.jsonArrpop('j', '$.list', 0), () => client.json.arrPop('j', { path: '$.list', index: 0 })],
    [() => db.jsonType('j', '$.list'), () => client.json.type('j', { path: '$.list' })],
  ];
  for (const [ours, theirs] of calls) {
    fill();
    const result = await ours();
    fill();
    expect(result, String(ours)).toEqual(await theirs());
  }
  await client.close();
});

test('geosearch returns distance, hash and coordinates as numbers', () => {
  db.geoadd('g', 10, 50, 'a');
  const details = { withcoord: true, withdist: true, withhash: true } as const;
  const coordinates = { longitude: expect.closeTo(10), latitude: expect.closeTo(50) };
  expect(db.geosearch('g', { fromlonlat: db.geopos('g', 'a')[0]!, byradius: [1, 'KM'], ...details })).toEqual([
    { member: 'a', distance: 0, hash: db.zscore('g', 'a'), coordinates },
  ]);
});

test.each([[NAMES], [['b', '10', 'a']], [BYTES]])(
  'ordered results keep their order and their names: %j',
  async (names) => {
    const from = (names === BYTES ? db.buffers : db) as Db<unknown>;
    for (const [i, name] of names.entries()) {
      db.vadd('v', name, { values: [1, i], setattr: { i } });
      db.xadd(name, '*', { i });
    }
    const query = { values: [1, 0], withscores: true } as const;
    const [inMulti] = from.multi().vsim('v', query).dump('v').exec();
    for (const found of [from.vsim('v', query), await from.async.vsim('v', query), inMulti])
      expect(found).toEqual(names.map((value) => ({ value, score: expect.any(Number) })));
    expect(from.vsim('v', { ...query, withattribs: true })).toEqual(
      inMulti.map((hit, i) => ({ ...hit, attributes: { i } })),
    );
    expect(from.vsim('v', { values: [1, 0], withattribs: true })[1]).toEqual({ value: names[1], attributes: { i: 1 } });
    expect(from.vlinks('v', names[0], { withscores: true })![0].map(({ value }) => value)).toEqual(names.slice(1));
    expect(
      from
        .xread(
          names,
          names.map(() => 0),
        )!
        .map(({ name }) => name),
    ).toEqual(names);
  },
);

test('zadd accepts each unambiguous form of score and member, and rejects the ambiguous ones', () => {
  db.zadd('z', new Map([['1', 10]]));
  db.zadd('z', { value: '2', score: 20 });
  db.zadd('z', 30, 3);
  db.zadd('z', { value: 40, score: 50, other: 60 });
  expect(db.zrange('z', 0, -1)).toEqual(['1', '2', '3', 'value', 'score', 'other']);
  // @ts-expect-error
  expect(() => db.zadd('z', Object.entries({ 4: 40 }))).toThrow(INVALID);
  expect(() => db.zadd('z', { value: 4, score: 40 })).toThrow(INVALID);
  expect(() => db.zadd('z', { value: '4', score: '40' } as never)).toThrow(INVALID);
});

test('script methods reject a numkeys argument instead of treating it as a key', () => {
  const script = 'return {KEYS[1], ARGV[1]}';
  expect(() => db.eval(script, 1, 'k')).toThrow(INVALID);
  expect(() => db.evalshaRo(db.scriptLoad(script), 1, ['k'])).toThrow(INVALID);
  expect(() => db.fcall('name', 1, 'k')).toThrow(INVALID);
  expect(db.eval(script, [1], 2)).toEqual(['1', '2']);
});

test('integer replies are JavaScript numbers, and unsafe integers throw instead of being rounded', async () => {
  expect(10 - db.incr('n') - db.hincrby('h', 'f', 2) - (await db.async.decrby('m', 1))).toBe(8);
  expect(db.incrby('n', 1n) + 1n).toBe(3n);
  db.set('n', Number.MAX_SAFE_INTEGER);
  expect(() => db.incr('n')).toThrow(expect.objectContaining({ code: 'SKEIN_OUT_OF_RANGE', result: 2n ** 53n }));
  await expect(db.async.incr('n')).rejects.toEqual(OUT_OF_RANGE);
  expect(() => db.multi().incr('n').get('n').exec()).toThrow(
    expect.objectContaining({ results: [OUT_OF_RANGE, String(2n ** 53n + 2n)] }),
  );
  expect(() => db.increx('n')).toThrow(OUT_OF_RANGE);
  expect(db.call('INCR', 'n')).toBe(2n ** 53n + 4n);
  for (const call of [() => db.incrby('m', 2 ** 60), () => db.sadd('s', [-(2 ** 53)]), () => db.call('SET', 'm', 1e20)])
    expect(call).toThrow(OUT_OF_RANGE);
  expect(() => db.zadd('z', (2n ** 53n + 1n) as never, 'a')).toThrow(INVALID);
  expect([db.zincrby('z', 2 ** 60, 'a'), db.zrange('z', 2 ** 60, 1e300, { byscore: true })]).toEqual([2 ** 60, ['a']]);
});

test('hset accepts an object typed by an interface, and rejects arrays', () => {
  interface User {
    name: string;
    age?: number;
  }
  const user: User = { name: 'Ada', age: 36 };
  expect([db.hset('h', user), db.mset(user), db.xadd('x', '1-1', user)]).toEqual([2, 'OK', '1-1']);
  // @ts-expect-error
  expect(() => db.hset('h', { tags: ['a'] })).toThrow(INVALID);
  // @ts-expect-error
  expect(() => db.hset('h', ['f', 'v'])).toThrow(INVALID);
});

test('the JSON methods accept and return JavaScript values instead of JSON text', () => {
  db.jsonSet('j', '$', { text: 'a', list: [], flag: true, when: new Date(0), left: undefined });
  db.jsonArrappend('j', '$.list', [1, 2], 'x', null);
  db.jsonStrappend('j', '$.text', '"');
  db.jsonMerge('j', '$', { numbers: [2n ** 53n + 1n, 2 ** 53, 0.1234567890123456, 1e300], digits: '1'.repeat(20) });
  expect([db.jsonToggle('j', '$.flag'), db.jsonToggle('j', '.flag')]).toEqual([[false], true]);
  expect(db.jsonArrindex('j', '.list', 'x')).toBe(1);
  expect(db.jsonGet('j')).toEqual({
    text: 'a"',
    list: [[1, 2], 'x', null],
    flag: true,
    when: '1970-01-01T00:00:00.000Z',
    numbers: [2n ** 53n + 1n, 2 ** 53, 0.1234567890123456, 1e300],
    digits: '1'.repeat(20),
  });
  for (const value of [
    undefined as never,
    [Number.NaN],
    [undefined],
    { a: new Map([[1, 2]]) },
    new Float32Array(1),
    () => 1,
  ])
    expect(() => db.jsonSet('j', '$', value)).toThrow(INVALID);
  db.vadd('v', 'a', { values: Float32Array.of(1, 0), setattr: { year: 1979 } });
  expect(db.vsim('v', { ele: 'a', filter: '.year == 1979' })).toEqual(['a']);
  expect(() => db.vsetattr('v', 'a', '{"year":1}' as never)).toThrow(INVALID);
  expect([db.vsetattr('v', 'a', null), db.vgetattr('v', 'a')]).toEqual([true, null]);
});

test('the TypeScript type of a JSON result depends on the path, and is not inferred from the assignment target', () => {
  db.jsonSet('u', '$', { admin: false });
  const all: boolean[] | null = db.jsonGet<boolean>('u', '$.admin');
  const one: boolean | null = db.jsonGet<boolean>('u', '.admin');
  const perKey: (boolean[] | null)[] = db.jsonMget<boolean>(['u', 'none'], '$.admin');
  expect([all, one, perKey]).toEqual([[false], false, [[false], null]]);
  expectTypeOf(db.jsonGet<boolean>('u', String('$.admin'))).toEqualTypeOf<boolean | boolean[] | null>();
  expectTypeOf(db.jsonGet('u', '$.admin', '$.name')).toEqualTypeOf<JsonValue>();
  // @ts-expect-error
  db.jsonGet('u', '$.admin') satisfies boolean | null;
  // @ts-expect-error
  db.jsonGet('u') satisfies boolean | null;
  // @ts-expect-error
  db.vgetattr('v', 'a') satisfies { year: number } | null;
});

test('streams are trimmed by maxlen and minid', () => {
  for (let i = 1; i <= 9; i++) db.xadd('x', `${i}-0`, { i }, { maxlen: 5 });
  expect(db.xlen('x')).toBe(5);
  expect([db.xtrim('x', { maxlen: 1, approximately: true }), db.xtrim('x', { minid: 7 })]).toEqual([0, 2]);
  expect(db.xtrim('x', { maxlen: 0 })).toBe(3);
  expect(() => db.xadd('x', '*', { i: 1 }, { approximately: true })).toThrow(INVALID);
});

test('del and mget with an empty list return 0 and [], also asynchronously and in a transaction', async () => {
  expect([db.del([]), db.del(...[]), db.mget([]), db.hmget('h', new Set<string>())]).toEqual([0, 0, [], []]);
  expect([await db.async.del([]), await db.async.mget([])]).toEqual([0, []]);
  for (const multi of [db.multi(), db.async.multi()])
    expect(await (multi as ReturnType<Db['multi']>).del([]).set('k', 'v').mget([]).get('k').exec()).toEqual([
      0,
      'OK',
      [],
      'v',
    ]);
  expect(() => db.del(undefined as never)).toThrow(INVALID);
  expect(() => db.sinter([])).toThrow('wrong number of arguments');
});

test('changing the options object after a call does not change the shape of the result', async () => {
  db.zadd('z', { a: 1 });
  const options = { withscores: true };
  const results = [db.async.zrange('z', 0, -1, options), db.multi().zrange('z', 0, -1, options)] as const;
  options.withscores = false;
  expect([await results[0], ...results[1].exec()]).toEqual([[{ value: 'a', score: 1 }], [{ value: 'a', score: 1 }]]);
});

test('the stack of an error begins at the caller', async () => {
  db.set('k', 'text');
  const calls = [
    () => db.incr('k'),
    () => db.incr(null as never),
    () => db.hset('h', [['f']] as never),
    () => db.call('NOSUCH'),
    () => db.multi().incr('k').exec(),
    () => db.multi().set('k', {} as never),
    () => db.watch([], () => 0),
    () => db.transaction((tx) => tx.incr('k')),
    () => db.transaction((tx) => tx.llen('k')),
    async () => void (await db.async.incr('k')),
    async () => void (await db.async.call('NOSUCH')),
    async () => void (await db.async.multi().incr('k').exec()),
    async () => void (await db.async.watch([], () => 0)),
  ];
  for (const call of calls) {
    const { stack, message } = (await Promise.try<unknown, []>(call).catch((error) => error)) as Error;
    const [title, first] = stack!.split('\n');
    expect([title, first], String(call)).toEqual([
      expect.stringContaining(message),
      expect.stringContaining('values.test.ts'),
    ]);
  }
});

test('the stack begins at the awaiting caller also if Node.js resumes the call between two immediates', async () => {
  async function method(): Promise<void> {
    await new Promise((resolve) => {
      setImmediate(resolve);
      setImmediate(() => {});
    });
    throw atCaller(skeinError('SKEIN_INVALID_STATE', 'expected'), method);
  }
  const { stack } = await (async () => void (await method()))().catch((error) => error);
  expect(stack.split('\n')[1]).toContain('values.test.ts');
});

test('an error from an abort signal or a toJSON method of the caller is rethrown unchanged', async () => {
  const own = Object.assign(new Error('own'), { code: 'OWN' });
  await expect(db.async.withSignal(AbortSignal.abort(own)).get('k')).rejects.toBe(own);
  await expect(
    Promise.try(() => db.jsonSet('j', '$', { toJSON: () => AbortSignal.abort(own).throwIfAborted() })),
  ).rejects.toBe(own);
});

test('console.log shows a database in one line', () => {
  expect([db, db.withDatabase(2).async.buffers].map((one) => inspect(one))).toEqual([
    'Db { database: 0 }',
    'AsyncDb { database: 2, buffers: true }',
  ]);
});
