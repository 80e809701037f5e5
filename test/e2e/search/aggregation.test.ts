/** FT.AGGREGATE and FT.CURSOR on a server with several workers and shards. */
import { createClient } from 'redis-6';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type Reply, ReplyError } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { ask, RaftGroup } from '../raft/raft-group.ts';

const COUNT = 3000;
const ORDERS = Array.from({ length: COUNT }, (_, i) => ({
  key: `o:${i}`,
  city: `c${i % 7}`,
  price: (i * 7919) % 1009,
  note: `${'x'.repeat(40)}${i}`,
}));

const servers = new ServerGroup();
const group = new RaftGroup();
let server: ServerProcess;
let client: RespClient;
beforeAll(async () => {
  server = await servers.start({
    command: SKEIN,
    skeinOptions: { workers: 2, shards: 4, 'connection-routing': 'even' },
  });
  client = await server.connect();
  await client.must(...'FT.CREATE orders PREFIX 1 o: SCHEMA city TAG price NUMERIC note TEXT'.split(' '));
  await client.pipeline(ORDERS.map(({ key, ...fields }) => ['HSET', key, ...Object.entries(fields).flat()]));
});
afterAll(() => Promise.all([servers.removeAll(), group.removeAll()]));

/** Splits a line at spaces and runs it as a command. `~` stands for a space inside an argument. */
const call = (line: string, on = client): Promise<Reply> =>
  on.call(...line.split(' ').map((word) => word.replaceAll('~', ' ')));

async function rows(line: string): Promise<Reply[]> {
  const reply = await call(`FT.AGGREGATE ${line}`);
  if (reply instanceof ReplyError) throw new Error(reply.message);
  return (reply as Reply[]).slice(1);
}

async function indexBytes(): Promise<number> {
  return Number(/search_used_memory_indexes:(\d+)/.exec(String(await client.must('INFO', 'search')))![1]);
}

describe('a pipeline', () => {
  test('groups as a plain scan does', async () => {
    const expected = Object.entries(Object.groupBy(ORDERS, ({ city }) => city)).map(([city, orders]) => {
      const prices = orders!.map(({ price }) => price).sort((a, b) => a - b);
      const values = {
        city,
        n: prices.length,
        sum: prices.reduce((a, b) => a + b),
        max: prices.at(-1),
        distinct: new Set(prices).size,
        median: prices[Math.ceil(prices.length / 2) - 1],
      };
      return Object.entries(values).flat().map(String);
    });
    const reducers = [
      'COUNT 0 AS n',
      'SUM 1 @price AS sum',
      'MAX 1 @price AS max',
      'COUNT_DISTINCT 1 @price AS distinct',
      'QUANTILE 2 @price 0.5 AS median',
    ];
    expect(await rows(`orders * GROUPBY 1 @city REDUCE ${reducers.join(' REDUCE ')} SORTBY 1 @city`)).toEqual(expected);
  });

  test('filters, sorts and pages as a plain scan does, with ties by key', async () => {
    const sorted = ORDERS.filter(({ price }) => price % 2 === 1).sort(
      (a, b) => b.price - a.price || (a.key < b.key ? -1 : 1),
    );
    const expected = sorted.slice(100, 1100).map(({ key, price }) => ['p', String(price), '__key', key]);
    const [load, filter, sort] = ['orders * LOAD 4 price AS p __key', 'FILTER @p%$m==1', 'SORTBY 2 @p DESC'];
    const rest = 'LIMIT 100 1000 PARAMS 2 m 2 DIALECT 2';
    expect(await rows(`${load} ${filter} ${sort} ${rest}`)).toEqual(expected);
    expect(await rows(`${load} ${sort} ${filter} ${rest}`)).toEqual(expected);
    expect(await rows(`${load} ${sort}`)).toHaveLength(10);
    expect(await rows(`${load} ${sort} MAX 25`)).toHaveLength(25);
    expect(await rows(`${load} LIMIT 0 3 ${sort}`)).toEqual(await rows(`${load} ${sort} MAX 3`));
    expect(await rows(`${load} LIMIT 5 7`)).toHaveLength(7);
    expect(await call('FT.AGGREGATE orders * LIMIT 0 0')).toEqual([COUNT]);
  });

  test('handles JSON documents, scores, missing values and lists', async () => {
    await call('FT.CREATE posts ON JSON PREFIX 1 p: SCHEMA $.text AS text TEXT $.tags AS tags TAG');
    await call('JSON.SET p:1 $ {"text":"red~red~fox","tags":"a,~b","likes":10}');
    await call('JSON.SET p:2 $ {"text":"red~hen~and~cat","tags":"b","likes":9}');
    await call('JSON.SET p:3 $ {"text":"owl"}');
    expect(await rows('posts * LOAD 3 $.likes AS likes SORTBY 1 @likes')).toEqual([
      ['likes', '9'],
      ['likes', '10'],
      [],
    ]);
    expect(await rows('posts owl LOAD *')).toEqual([['$', '{"text":"owl"}']]);
    expect(await rows('posts owl GROUPBY 1 @tags REDUCE COUNT 0')).toEqual([
      ['tags', null, '__generated_aliascount', '1'],
    ]);
    expect(
      await rows(
        'posts * FILTER exists(@tags) APPLY split(@tags) AS tag GROUPBY 1 @tag REDUCE COUNT 0 AS n SORTBY 1 @n',
      ),
    ).toEqual([
      ['tag', 'a', 'n', '1'],
      ['tag', 'b', 'n', '2'],
    ]);
    expect(
      await rows(
        'posts red ADDSCORES GROUPBY 0 REDUCE FIRST_VALUE 4 @__key BY @__score DESC AS best REDUCE RANDOM_SAMPLE 2 @tags 1 AS one',
      ),
    ).toEqual([['best', 'p:1', 'one', [expect.stringMatching(/b$/)]]]);
  });

  test('runs in a transaction, and sees its writes', async () => {
    const lines = ['MULTI', 'HSET o:new city new', 'FT.AGGREGATE orders @city:{new} LOAD 1 __key', 'DEL o:new', 'EXEC'];
    expect((await client.pipeline(lines.map((line) => line.split(' ')))).at(-1)).toEqual([
      1,
      [1, ['__key', 'o:new']],
      1,
    ]);
  });

  test.each([
    ['GROUPBY 1 @none', 'not loaded nor in schema'],
    ['GROUPBY 1 @city SORTBY 1 @price', 'not loaded nor in schema'],
    ['GROUPBY 1 @city LOAD 1 price', 'LOAD cannot'],
    ['GROUPBY 1 @city REDUCE MEDIAN 1 @price', 'No such reducer'],
    ['GROUPBY 1 @city REDUCE COUNT 0 AS city', 'more than once'],
    ['LOAD 1 none FILTER @none>1', 'consider using EXISTS'],
    ['APPLY $none AS x', 'No such parameter'],
    ['LIMIT 0 -1', 'Bad arguments'],
    ['SLOP 1', 'SLOP'],
  ])('refuses %s', async (steps, error) => {
    expect(await call(`FT.AGGREGATE orders * ${steps}`)).toEqual(new ReplyError(expect.stringContaining(error)));
  });
});

describe('a cursor', () => {
  const open = async (): Promise<number> =>
    ((await call(`FT.AGGREGATE orders * LOAD 1 note WITHCURSOR`)) as number[])[1];
  const gone = new ReplyError('Cursor not found');

  test('gives each row once, on whichever connection it is read, and then frees its memory', async () => {
    const pool = await Promise.all([0, 1, 2, 3].map(() => server.connect()));
    await rows('orders * LIMIT 0 0');
    const before = await indexBytes();
    let [[, ...all], id] = (await call('FT.AGGREGATE orders * LOAD 1 note WITHCURSOR COUNT 700')) as [
      string[][],
      number,
    ];
    const first = id;
    expect(await indexBytes()).toBeGreaterThan(before + COUNT * 40);
    for (let i = 0; id !== 0; i++) {
      const [[, ...more], next] = (await call(
        `FT.CURSOR READ orders ${id}${i === 0 ? ' COUNT 1' : ''}`,
        pool[i % 4],
      )) as [string[][], number];
      expect(more).toHaveLength(Math.min(i === 0 ? 1 : 700, COUNT - all.length));
      [all, id] = [[...all, ...more], next];
    }
    expect(all.map(([, note]) => note).sort()).toEqual(ORDERS.map(({ note }) => note).sort());
    expect(await call(`FT.CURSOR READ orders ${first}`)).toEqual(gone);
    await waitUntil('the memory is free', async () => (await indexBytes()) <= before);
  });

  test('is freed by FT.CURSOR DEL, after MAXIDLE, and when its index is dropped', async () => {
    const before = await indexBytes();
    const id = await open();
    expect([await call(`FT.CURSOR DEL orders ${id}`), await call(`FT.CURSOR READ orders ${id}`)]).toEqual(['OK', gone]);
    await call('FT.AGGREGATE orders * LOAD 1 note WITHCURSOR MAXIDLE 200');
    await call('FT.CREATE other PREFIX 1 o: SCHEMA city TAG');
    const [, otherId] = (await call('FT.AGGREGATE other * WITHCURSOR')) as number[];
    expect(await call(`FT.CURSOR READ orders ${otherId}`)).toEqual(gone);
    await call('FT.DROPINDEX other');
    await waitUntil('the memory is free', async () => (await indexBytes()) <= before);
  });

  test('is refused when too many are open', async () => {
    const command = 'FT.AGGREGATE orders @price:[0~0] WITHCURSOR COUNT 1'
      .split(' ')
      .map((word) => word.replace('~', ' '));
    const replies = await client.pipeline(Array(129).fill(command));
    expect(replies.pop()).toEqual(new ReplyError(expect.stringContaining('INDEX_CURSOR_LIMIT of 128')));
    const deleted = await client.pipeline(
      replies.map((reply) => ['FT.CURSOR', 'DEL', 'orders', (reply as number[])[1]]),
    );
    expect(new Set(deleted)).toEqual(new Set(['OK']));
  });

  test('is refused in a script, and in another version of RESP', async () => {
    const id = await open();
    const inScript = await client.call('EVAL', `return redis.call('FT.CURSOR', 'READ', 'orders', '${id}')`, 0);
    expect(inScript).toEqual(new ReplyError(expect.stringContaining('not allowed')));
    const other = await server.connect();
    await other.must('HELLO', 3);
    expect(await call(`FT.CURSOR READ orders ${id}`, other)).toEqual(new ReplyError(expect.stringContaining('RESP2')));
    expect(await call(`FT.CURSOR DEL orders ${id}`)).toBe('OK');
  });

  test('works through a follower of a Raft group', async () => {
    const nodes = await group.start(2, { workers: 1, shards: 2 });
    const leader = await group.leader();
    const follower = nodes.find((node) => node !== leader)!;
    await ask(leader, 'FT.CREATE', 'i', 'SCHEMA', 'n', 'NUMERIC');
    for (const n of [1, 2]) await ask(leader, 'HSET', `k${n}`, 'n', n);
    const [first, id] = (await ask(
      follower,
      ...'FT.AGGREGATE i * SORTBY 1 @n WITHCURSOR COUNT 1'.split(' '),
    )) as number[];
    expect(first).toEqual([2, ['n', '1']]);
    expect(await ask(follower, 'FT.CURSOR', 'READ', 'i', id, 'COUNT', 2)).toEqual([[2, ['n', '2']], 0]);
    await group.removeAll();
  });

  test('needs the right to read all keys', async () => {
    await client.must(...'ACL SETUSER narrow on nopass ~o:1 +@all'.split(' '));
    const narrow = await server.connect();
    await narrow.must('AUTH', 'narrow', 'any');
    const id = await open();
    for (const line of ['FT.AGGREGATE orders *', `FT.CURSOR READ orders ${id}`])
      expect(await call(line, narrow)).toEqual(new ReplyError(expect.stringContaining('NOPERM')));
    await call(`FT.CURSOR DEL orders ${id}`);
  });
});

test.each([2, 3] as const)('node-redis 6 runs FT.AGGREGATE with a cursor in RESP%i', async (resp) => {
  const redis = createClient({ RESP: resp as 3, socket: { port: server.port, reconnectStrategy: false } });
  redis.on('error', (error) => expect.soft(error).toBeUndefined());
  await redis.connect();
  const { results, total, cursor } = await redis.ft.aggregateWithCursor('orders', '*', {
    STEPS: [
      { type: 'GROUPBY', properties: '@city', REDUCE: { type: 'COUNT', AS: 'n' } },
      { type: 'SORTBY', BY: '@city' },
    ],
    COUNT: 1,
  });
  expect([total, results]).toEqual([7, [{ city: 'c0', n: '429' }]]);
  expect((await redis.ft.cursorRead('orders', cursor)).results).toEqual([{ city: 'c1', n: '429' }]);
  expect(await redis.ft.cursorDel('orders', cursor)).toBe('OK');
  expect((await redis.ft.aggregate('orders', `${'x'.repeat(40)}1`, { LOAD: '@price' })).results).toEqual([
    { price: '856' },
  ]);
  await redis.close();
});
