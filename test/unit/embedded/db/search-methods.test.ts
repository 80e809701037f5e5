/**
 * The methods of `server.db` for search. `expectResult` has the compiler check each result against its declared type.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Db } from '../../../../src/embedded/db/db-api.ts';
import { createServer } from '../../../../src/embedded/embedded-server.ts';
import type { SkeinServer } from '../../../../src/embedded/program-api.ts';
import { blobOf } from '../../features/search/search-server.ts';

let server: SkeinServer;
let db: Db;
beforeAll(async () => {
  server = await createServer({ port: false, shards: 2 });
  db = server.db;
  const look = ['look', 'VECTOR', 'FLAT', 6, 'TYPE', 'FLOAT32', 'DIM', 2, 'DISTANCE_METRIC', 'L2'];
  const fields = [['name', 'TEXT'], ['city', 'TAG'], ['price', 'AS', 'cost', 'NUMERIC', 'SORTABLE'], look];
  // Only in the package does a synchronous call load the code of search.
  await db.async.ftCreate('shoes', fields, { prefix: ['shoe:', 'boot:'] });
  db.hset('shoe:1', { name: 'Grüne shoes', city: 'Oslo', price: 20, look: blobOf([1, 0]) });
  db.hset('boot:2', { name: 'Red boots', city: 'Rome', price: 15, look: blobOf([0, 1]) });
  db.hset('boot:3', { name: 'Blue boots', city: 'Rome', price: 30, look: blobOf([1, 1]) });
});
afterAll(() => server.close());

test('a script gets the replies of queries in its own version of RESP, not in that of its caller', () => {
  const search = "redis.call('FT.SEARCH', 'shoes', 'red', 'NOCONTENT')";
  expect(db.eval(`return ${search}`)).toEqual([1, 'boot:2']);
  expect(db.eval(`redis.setresp(3) return ${search}`)).toMatchObject({ total_results: 1 });
});

function expectResult<T>(result: T, expected: NoInfer<T>): void {
  expect(result).toEqual(expected);
}

const REST: { attributes: []; format: 'STRING'; warning: [] } = { attributes: [], format: 'STRING', warning: [] };

test('ftSearch gives keys, fields, scores and distances', () => {
  expectResult(db.ftSearch('shoes', 'boot', { sortby: ['cost', 'DESC'], limit: [0, 1], return: ['name', 'cost'] }), {
    ...REST,
    total_results: 2,
    results: [{ id: 'boot:3', extra_attributes: { name: 'Blue boots', cost: '30' }, values: [] }],
  });
  const options = { nocontent: true, withscores: true, withsortkeys: true, sortby: 'cost' } as const;
  expectResult(db.ftSearch('shoes', 'grüne', options).results, [
    { id: 'shoe:1', score: expect.any(Number), sortkey: '#20', values: [] },
  ]);
  const nearest = { params: { v: blobOf([0, 3]), k: 1 }, return: ['d', 'look'], dialect: 2 };
  expectResult(db.buffers.ftSearch('shoes', '*=>[KNN $k @look $v AS d]', nearest).results, [
    { id: Buffer.from('boot:2'), extra_attributes: { d: Buffer.from('4'), look: blobOf([0, 1]) }, values: [] },
  ]);
  expect(() => db.ftSearch('shoes', '@cost:[')).toThrow('Syntax error');
});

test('ftAggregate takes steps, and gives rows or a cursor', async () => {
  const steps = [
    ['FILTER', '@cost > $min'],
    ['GROUPBY', 1, '@city', 'REDUCE', 'TOLIST', 1, '@cost', 'AS', 'costs'],
    ['SORTBY', 1, '@city'],
  ];
  const params = { min: 15 };
  const all = db.ftAggregate('shoes', '*', steps, { params });
  expectResult(all, {
    ...REST,
    total_results: 2,
    results: [
      { extra_attributes: { city: 'Oslo', costs: ['20'] }, values: [] },
      { extra_attributes: { city: 'Rome', costs: ['30'] }, values: [] },
    ],
  });
  const open = () => db.async.ftAggregate('shoes', '*', steps, { params, withcursor: true, count: 1 });
  const [first, id] = await open();
  expectResult(first.results, [all.results[0]]);
  expectResult(db.ftCursorRead('shoes', id), [{ ...all, results: [all.results[1]] }, 0]);
  expectResult(db.ftCursorDel('shoes', (await open())[1]), 'OK');
});

test('ftInfo and ftTagvals describe an index', () => {
  const { index_definition, attributes, num_docs, hash_indexing_failures } = db.ftInfo('shoes');
  expectResult(index_definition, { key_type: 'HASH', prefixes: ['shoe:', 'boot:'], default_score: 1 });
  expectResult(attributes[2], { identifier: 'price', attribute: 'cost', type: 'NUMERIC', flags: ['SORTABLE'] });
  expectResult([num_docs, hash_indexing_failures], [3, 0]);
  expectResult(db.ftTagvals('shoes', 'city').sort(), ['oslo', 'rome']);
});

test('a query in a transaction sees the writes before it', () => {
  const [, found] = db.multi().hset('shoe:4', 'city', 'Bern').ftSearch('shoes', '@city:{bern}').del('shoe:4').exec();
  expectResult(found.results, [{ id: 'shoe:4', extra_attributes: { city: 'Bern' }, values: [] }]);
});
