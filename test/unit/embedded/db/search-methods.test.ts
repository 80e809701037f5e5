/**
 * The methods of `server.db` for search. `expectResult` has the compiler check each result against its declared type.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Db } from '../../../../src/embedded/db/db-api.ts';
import type { Value, VectorField } from '../../../../src/embedded/db/values/value-types.ts';
import { createServer } from '../../../../src/embedded/embedded-server.ts';
import type { SkeinServer } from '../../../../src/embedded/program-api.ts';
import { blobOf } from '../../features/search/search-server.ts';

let server: SkeinServer;
let db: Db;
beforeAll(async () => {
  server = await createServer({ port: false, shards: 2 });
  db = server.db;
  const look = ['look', 'VECTOR', { algorithm: 'FLAT', dim: 2, metric: 'L2' }] as const;
  const fields = [['name', 'TEXT'], ['city', 'TAG'], ['price', 'AS', 'cost', 'NUMERIC', 'SORTABLE'], look];
  // Use the async API first: a synchronous call can load the search module only in the built package.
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

test('ftSearch gives keys, fields, scores and distances', () => {
  expectResult(db.ftSearch('shoes', 'boot', { sortby: ['cost', 'DESC'], limit: [0, 1], return: ['name', 'cost'] }), {
    total: 2,
    documents: [{ id: 'boot:3', value: { name: 'Blue boots', cost: '30' } }],
  });
  const options = { nocontent: true, withscores: true, withsortkeys: true, sortby: 'cost' } as const;
  expectResult(db.ftSearch('shoes', 'grüne', options).documents, [
    { id: 'shoe:1', score: expect.any(Number), sortkey: '#20', value: {} },
  ]);
  const nearest = { params: { v: blobOf([0, 3]), k: 1 }, return: ['d', 'look'] };
  expectResult(db.buffers.ftSearch('shoes', '*=>[KNN $k @look $v AS d]', nearest).documents, [
    { id: Buffer.from('boot:2'), value: { d: Buffer.from('4'), look: blobOf([0, 1]) } },
  ]);
  expectResult(db.ftSearch('shoes', 'boot', { filter: [['cost', '(15', 30]], language: 'english' }).total, 1);
  expect(() => db.ftSearch('shoes', '@cost:[')).toThrow('Syntax error');
});

test('queries use dialect 2 unless the call names another', () => {
  // In dialect 1 single quotes do not make a phrase.
  const query = "'boots red'";
  expect([db.ftSearch('shoes', query).total, db.ftSearch('shoes', query, { dialect: 1 }).total]).toEqual([0, 1]);
  expect(db.ftAggregate('shoes', query, [['LOAD', 1, '@name']]).results).toEqual([]);
});

test('ftHybrid, ftSearch with highlight, and ftSugget return structured results', () => {
  const options = { knn: [2, 'K', 1], textScoreAs: 't', vectorScoreAs: 'v', scorer: 'DISMAX' };
  expectResult(db.ftHybrid('shoes', 'red', '@look', blobOf([1, 0]), [['LOAD', 1, '@name']], options), {
    total: 2,
    results: [
      { name: 'Red boots', t: '1' },
      { name: 'Grüne shoes', v: '1' },
    ],
  });
  expectResult(db.ftSearch('shoes', 'red', { return: ['name'], highlight: ['TAGS', '[', ']'] }).documents, [
    { id: 'boot:2', value: { name: '[Red] boots' } },
  ]);
  expectResult([db.ftSugadd('words', 'abcd', 4, { payload: 'x' }), db.ftSugadd('words', 'aefg', 2)], [1, 2]);
  expectResult(db.ftSugget('words', 'a'), ['abcd', 'aefg']);
  expectResult(db.ftSugget('words', 'a', { withscores: true, max: 1 }), [{ suggestion: 'abcd', score: 2 }]);
  expectResult(db.ftSugget('words', 'ae', { withpayloads: true }), [{ suggestion: 'aefg', payload: null }]);
  expectResult(db.ftSugget('words', 'a', { withpayloads: true, withscores: true, max: 1 }), [
    { suggestion: 'abcd', score: 2, payload: 'x' },
  ]);
  db.del('words');
});

test('ftAggregate accepts pipeline steps, and returns rows or a cursor', async () => {
  const steps = [
    ['FILTER', '@cost > $min'],
    ['GROUPBY', 1, '@city', 'REDUCE', 'TOLIST', 1, '@cost', 'AS', 'costs'],
    ['SORTBY', 1, '@city'],
  ];
  const params = { min: 15 };
  const all = db.ftAggregate('shoes', '*', steps, { params });
  expectResult(all, {
    total: 2,
    results: [
      { city: 'Oslo', costs: ['20'] },
      { city: 'Rome', costs: ['30'] },
    ],
  });
  const open = () => db.async.ftAggregate('shoes', '*', steps, { params, withcursor: true, count: 1 });
  const first = await open();
  expectResult(first.results, [all.results[0]]);
  expectResult(db.ftCursorRead('shoes', first.cursor), { ...all, results: [all.results[1]], cursor: first.cursor });
  expectResult(db.ftCursorRead('shoes', first.cursor), { ...all, results: [], cursor: 0 });
  expectResult(db.ftCursorDel('shoes', (await open()).cursor), 'OK');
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
  expectResult(found.documents, [{ id: 'shoe:4', value: { city: 'Bern' } }]);
});

test('ftSearch returns documents as JavaScript values that jsonSet and hset accept', () => {
  const user = { name: 'Ada', id: 2n ** 60n, tags: ['a'] };
  db.ftCreate('users', [['$.name', 'AS', 'name', 'TEXT']], { on: 'JSON', prefix: 'user:' });
  db.jsonSet('user:1', '$', user);
  const { documents } = db.ftSearch<typeof user>('users', 'ada');
  expectResult(documents, [{ id: 'user:1', value: user }]);
  db.jsonSet('copy', '$', documents[0].value);
  expect(db.jsonGet('copy')).toEqual(user);
  db.hset('shoe:5', { name: 'sandal', $: 'no JSON' });
  db.hset('fields', db.ftSearch<Record<string, string>>('shoes', 'sandal').documents[0].value);
  expect(db.hgetall('fields')).toEqual({ name: 'sandal', $: 'no JSON' });
});

test('ifnotexists keeps an index that exists, and is no part of a new definition', async () => {
  const definitionOf = (name: string) => JSON.stringify(db.call('FT.INFO', name));
  const before = definitionOf('shoes');
  expect(db.ftCreate('shoes', [['other', 'TAG']], { ifnotexists: true })).toBe('OK');
  expect(definitionOf('shoes')).toBe(before);
  expect(() => db.ftCreate('shoes', [['other', 'WRONG']], { ifnotexists: true })).toThrow();
  const create = () => db.ftCreate('notes', [['IFNOTEXISTS', 'TAG']], { prefix: 'note:', ifnotexists: true });
  expect([create(), create()]).toEqual(['OK', 'OK']);
  db.hset('note:1', { IFNOTEXISTS: 'x' });
  await server.restore(await server.snapshot());
  expect(db.ftSearch('notes', '@IFNOTEXISTS:{x}').total).toBe(1);
  expect(() => db.ftCreate('notes', [['IFNOTEXISTS', 'TAG']])).toThrow('Index already exists');
  db.call('FT.DROPINDEX', 'notes', 'DD');
});

test('a vector field given as an object equals its arguments, and a wrong property is named', () => {
  const attributesOf = (field: (Value | VectorField)[]) => {
    db.ftCreate('typed', [field], { prefix: 'typed:' });
    const { attributes } = db.call('FT.INFO', 'typed') as { attributes: unknown };
    db.call('FT.DROPINDEX', 'typed');
    return attributes;
  };
  const words = ['HNSW', 8, 'TYPE', 'FLOAT32', 'DIM', 3, 'DISTANCE_METRIC', 'COSINE', 'M', 24];
  const attributes = attributesOf(['v', 'VECTOR', { dim: 3, metric: 'COSINE', m: 24 }]);
  expect(attributes).toEqual(attributesOf(['v', 'VECTOR', ...words]));
  expect(JSON.stringify(attributes)).toContain('COSINE');
  // @ts-expect-error The property is called dim.
  expect(() => attributesOf(['v', 'VECTOR', { dimensions: 3, metric: 'L2' }])).toThrow('not dimensions');
});
