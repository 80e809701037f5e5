import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { catalogOf } from '../../../../src/features/search/definitions/catalog.ts';
import { Dictionary } from '../../../../src/features/search/index/dictionary.ts';
import { IndexPartition } from '../../../../src/features/search/index/index-part.ts';
import { indexesOf } from '../../../../src/features/search/index/shard-indexes.ts';
import { blobOf, SearchServer } from './search-server.ts';

function shop(shards = 4): SearchServer {
  const server = new SearchServer({ shards });
  server.call('HSET', 'p:1', 'name', 'Red running shoes', 'tags', 'Sport, a-b', 'price', 80, 'v', blobOf([2, 0]));
  const schema = 'name TEXT SORTABLE note TEXT WEIGHT 5 tags TAG price NUMERIC';
  const vector = 'v VECTOR HNSW 8 TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE M 16';
  expect(server.line(`FT.CREATE i PREFIX 1 p: SCHEMA ${schema} ${vector}`)).toBe('OK');
  server.call('HSET', 'p:2', 'name', 'blue Shoe', 'note', 'red laces', 'price', 9.5, 'v', blobOf([0, 2]));
  server.call('HSET', 'p:3', 'name', 'ÄPFEL snake_case e\\-mail', 'tags', 'food', 'v', blobOf([2, 2]));
  server.call('HSET', 'q:1', 'name', 'red');
  return server;
}

const infoOf = (server: SearchServer, name: string): unknown => {
  const info = server.line('FT.INFO i') as unknown[];
  return info[info.indexOf(name) + 1];
};

describe('queries', () => {
  const server = shop();

  test.each([
    ['shoe', '1 2', '1 2'],
    ['"shoe"', '2', '2'],
    ['äpfel snake_case e\\-mail', '3', '3'],
    ['the', '', ''],
    ['the run', '1', '1'],
    ['@name:blue red', '', '2'],
    ['-red blue', '1 3', ''],
    ['red blue|äpfel', '2', '2 3'],
    ["@name:'shoes red'", '1', ''],
    ['@name|note:red', '1 2', '1 2'],
    ['-@tags:{food} @price:[-inf (80]', '2', '2'],
    ['@tags:{SPORT} @tags:{ a\\-b | no }', '1', '1'],
    ['*nak* | %%bleu%%', '2 3', '2 3'],
    ['r*', '', ''],
  ])('%s finds the expected documents in dialects 1 and 2', (query, first, second) => {
    const numbers = (dialect: number): string =>
      (server.keys(query, 'DIALECT', dialect) as string[]).sort().join(' ').replaceAll('p:', '');
    expect([numbers(1), numbers(2)]).toEqual([first, second]);
  });

  test('FT.SEARCH applies LIMIT, SORTBY, VERBATIM, INFIELDS, INKEYS, PARAMS, RETURN and vector clauses', () => {
    expect(server.line('FT.SEARCH i * LIMIT 0 0')).toEqual([3]);
    expect(server.keys('*', 'SORTBY', 'name')).toEqual(['p:2', 'p:1', 'p:3']);
    expect(server.keys('shoe', 'VERBATIM')).toEqual(['p:2']);
    expect(server.keys('red', 'INFIELDS', 1, 'name')).toEqual(['p:1']);
    expect(server.keys('*', 'INKEYS', 2, 'p:3', 'q:1')).toEqual(['p:3']);
    expect(server.keys('@price>=$p', 'PARAMS', 2, 'p', 10, 'DIALECT', 2)).toEqual(['p:1']);
    expect(server.line('FT.SEARCH i * SORTBY price DESC WITHSORTKEYS RETURN 3 price AS p LIMIT 1 5')).toEqual([
      ...[3, 'p:2', '#9.5', ['p', '9.5'], 'p:3', null, []],
    ]);
    const nearest = ['PARAMS', 2, 'b', blobOf([3, 0]), 'DIALECT', 2];
    expect(server.call('FT.SEARCH', 'i', '*=>[KNN 2 @v $b]', 'RETURN', 1, '__v_score', ...nearest)).toEqual([
      ...[2, 'p:1', ['__v_score', '0'], 'p:3', ['__v_score', '0.292893230915']],
    ]);
    expect(server.keys('*=>[KNN 2 @v $b AS d]', 'SORTBY', 'd', 'DESC', ...nearest)).toEqual(['p:3', 'p:1']);
    const range = '@v:[VECTOR_RANGE 0.5 $b]=>{$YIELD_DISTANCE_AS: d}';
    expect(server.keys(range, 'SORTBY', 'd', 'DESC', ...nearest)).toEqual(['p:3', 'p:1']);
  });

  test('scores are BM25, whatever the number of shards', () => {
    const reply = server.line('FT.SEARCH i red WITHSCORES NOCONTENT') as string[];
    const bm25 = (frequency: number, length: number): number =>
      (Math.log(1 + 1.5 / 2.5) * frequency * 2.2) / (frequency + 1.2 * (0.25 + (0.75 * length) / (10 / 3)));
    expect([reply[1], reply[3]]).toEqual(['p:2', 'p:1']);
    expect(Number(reply[2])).toBeCloseTo(bm25(5, 4), 12);
    expect(Number(reply[4])).toBeCloseTo(bm25(1, 3), 12);
    expect(shop(1).line('FT.SEARCH i red WITHSCORES NOCONTENT')).toEqual(reply);
    expect(server.keys('(run=>{$weight: 9}) | blue', 'DIALECT', 2)).toEqual(['p:1', 'p:2']);
  });

  test.each([
    ['FT.CREATE i SCHEMA a TEXT', /^-Index already exists$/],
    ['FT.DROPINDEX x', /^-Unknown index name$/],
    ['FT.SEARCH x *', /no such index/],
    ['FT.INFO x', /Unknown index name.*not found/],
    ['FT.SEARCH i (a', /^-Syntax error/],
    ['FT.SEARCH i @x:a DIALECT 2', /^-Unknown field/],
    ['FT.SEARCH i * DIALECT 3', /not supported/],
    ['FT.SEARCH i * LIMIT 0 99999999999', /exceeds maximum/],
    ['FT.CREATE x FILTER a SCHEMA a TEXT', /not supported/],
    ['FT.CREATE x SCHEMA v VECTOR FLAT 6 TYPE FLOAT32 DIM 4000000000 DISTANCE_METRIC L2', /DIM/],
    ['FT.ALTER i SCHEMA ADD name TAG', /Duplicate field/],
    ['FT.PROFILE i SEARCH QUERY a', /does not implement this search command/],
  ])('%s is refused', (line, error) => expect(server.line(line)).toMatch(error));

  test('huge or deeply nested queries get an error or an empty result instead of crashing the process', () => {
    for (const query of ['('.repeat(1e6), '-'.repeat(1e6), 'word '.repeat(1e5), `@tags:{${'a|'.repeat(1e5)}a}`])
      expect(server.keys(query, 'DIALECT', 2)).toMatch(/^-Syntax error/);
    expect(server.keys(`"${'word '.repeat(1e5)}"`)).toMatch(/^-Syntax error/);
    expect(server.keys('%%%word%%% '.repeat(2000))).toMatch(/at most 128 patterns/);
    const long = ['PARAMS', 2, 'p', 'A'.repeat(2 ** 20), 'DIALECT', 2];
    expect(server.keys('$p', ...long)).toEqual([]);
    for (const query of ['$p '.repeat(4000), `@tags:{${'$p|'.repeat(30_000)}a}`, `@tags:{${'$p '.repeat(4000)}}`])
      expect(server.keys(query, ...long)).toMatch(/used too often/);
    const vectors = Array.from({ length: 600 }, (_, n) => `v AS v${n} VECTOR FLAT 6 TYPE FLOAT32 DIM 65536`);
    expect(server.line(`FT.CREATE x SCHEMA ${vectors.map((one) => `${one} DISTANCE_METRIC L2`).join(' ')}`)).toMatch(
      /add up/,
    );
    expect(server.keys('@price:[nan 1]')).toMatch(/^-Syntax error/);
    expect(server.keys(`%%%${'x'.repeat(1e6)}%%%`)).toEqual([]);
    expect(server.keys('*=>[KNN 1 @v $b]', 'PARAMS', 2, 'b', blobOf([Number.NaN, 1]))).toMatch(/not finite/);
  });
});

test('a value that cannot be indexed keeps its document out, and the write succeeds', () => {
  const server = shop();
  server.call('HSET', 'p:1', 'price', 'nan');
  server.call('HSET', 'p:2', 'v', blobOf([Number.NaN, 1]));
  server.call('HSET', 'p:4', 'name', 'x '.repeat(2 ** 21 + 1));
  server.call('HSET', 'p:5', 'name', Array.from({ length: 100_000 }, (_, n) => `w${n}`).join(' '));
  expect([server.keys('*'), infoOf(server, 'num_docs'), infoOf(server, 'hash_indexing_failures')]).toEqual([
    ['p:3', 'p:5'],
    2,
    3,
  ]);
  server.line('DEL p:2 p:4');
  server.call('HSET', 'p:1', 'price', 'none');
  expect(infoOf(server, 'Index Errors')).toEqual([
    ...['indexing failures', 1, 'last indexing error', 'Invalid numeric value in the field price'],
    ...['last indexing error key', 'p:1'],
  ]);
  server.call('HDEL', 'p:1', 'price');
  expect(server.keys('red|w99999')).toEqual(['p:1', 'p:5']);
});

test('a document with several vectors is returned once, with the distance of its nearest vector', () => {
  const server = new SearchServer();
  server.line('FT.CREATE i ON JSON SCHEMA $.e[*] AS v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2');
  const many = JSON.stringify(Array.from({ length: 150_000 }, (_, n) => [n + 5, 0]));
  const values = {
    two: '[[1,0],null,[0,1]]',
    flat: '[0,3]',
    many,
    none: '[]',
    short: '[[0,1],[1]]',
    text: '[[0,1],"a"]',
  };
  for (const [key, value] of Object.entries(values)) server.line(`JSON.SET ${key} $ {"e":${value}}`);
  const options = ['RETURN', 1, 'd', 'PARAMS', 2, 'b', blobOf([0, 1]), 'DIALECT', 2];
  const nearest = (): unknown => server.call('FT.SEARCH', 'i', '*=>[KNN 9 @v $b AS d]', ...options);
  expect(nearest()).toEqual([3, 'two', ['d', '0'], 'flat', ['d', '4'], 'many', ['d', '26']]);
  expect(server.keys('@v:[VECTOR_RANGE 1 $b]', ...options)).toEqual(['two']);
  expect(infoOf(server, 'hash_indexing_failures')).toBe(2);
  server.line('JSON.ARRPOP two $.e');
  server.line('DEL many');
  expect(nearest()).toEqual([2, 'two', ['d', '2'], 'flat', ['d', '4']]);
  server.line('FT.DROPINDEX i');
  expect(server.indexBytes()).toBe(0);
});

test('a long text is not tokenized again when only other fields change', () => {
  const server = shop(1);
  server.call('HSET', 'p:4', 'name', 'long '.repeat(1000), 'price', 1);
  expect(server.keys('long @price:[1 1]')).toEqual(['p:4']);
  const find = vi.spyOn(Dictionary.prototype, 'find');
  for (const line of ['HINCRBY p:4 price 1', 'EXPIRE p:4 100']) server.line(line);
  server.indexBytes();
  const lookups = find.mock.calls.length;
  find.mockRestore();
  expect([lookups, server.keys('long @price:[2 2]')]).toEqual([0, ['p:4']]);
  server.call('HSET', 'p:4', 'name', `${'long '.repeat(999)}last `);
  expect(server.keys('last')).toEqual(['p:4']);
});

test('query counts stay correct when thousands of documents are deleted and their ids are reused', () => {
  const server = new SearchServer({ shards: 1, journalled: false });
  server.line('FT.CREATE i SCHEMA t TAG n NUMERIC w TEXT');
  const write = (n: number): unknown =>
    server.call('HSET', `k${n}`, 't', `all,m${n % 3},own${n}`, 'n', n, 'w', `word${n}`);
  const count = (query: string): unknown => (server.call('FT.SEARCH', 'i', query, 'LIMIT', 0, 0) as number[])[0];
  const counts = (): unknown[] => ['@t:{all}', '@t:{m1}', '@n:[100 8999]', '@n:[10 19]', 'word1*', '*99'].map(count);
  for (let n = 0; n < 9000; n++) write(n);
  expect(counts()).toEqual([9000, 3000, 8900, 10, 1111, 90]);
  expect(server.line('FT.TAGVALS i t')).toHaveLength(9004);
  for (let n = 0; n < 9000; n += 2) server.call('DEL', `k${n}`);
  expect(counts()).toEqual([4500, 1500, 4450, 5, 556, 90]);
  for (let n = 0; n < 9000; n += 2) write(n);
  expect(counts()).toEqual([9000, 3000, 8900, 10, 1111, 90]);
  expect(server.line('FT.DROPINDEX i DD')).toBe('OK');
  expect([server.call('DBSIZE'), server.indexBytes()]).toEqual([0, 0]);
});

test('aliases, FT.ALTER, SKIPINITIALSCAN and DD take effect, and are journalled with aliases resolved', () => {
  const server = shop(1);
  server.effects();
  for (const line of [
    'FT.ALIASADD a i',
    'FT.ALTER a SCHEMA ADD more TAG',
    'FT.CREATE new SKIPINITIALSCAN SCHEMA name TEXT',
  ])
    expect(server.line(line)).toBe('OK');
  server.line('HSET p:2 more X');
  expect(server.line('FT.SEARCH a @more:{x} NOCONTENT')).toEqual([1, 'p:2']);
  expect(server.line('FT.SEARCH new * NOCONTENT')).toEqual([1, 'p:2']);
  expect(server.line('FT.ALIASADD a new')).toBe('-Alias already exists');
  expect(server.line('FT.ALIASUPDATE a new')).toBe('OK');
  expect(server.line('FT.DROPINDEX a DD')).toBe('OK');
  expect(server.line('FT.ALIASDEL a')).toBe('-Alias does not exist');
  expect(server.effects().map((line) => line.slice(4))).toEqual([
    ...['FT.ALIASUPDATE a i', 'FT.ALTER i SCHEMA ADD more TAG', 'FT.CREATE new SKIPINITIALSCAN SCHEMA name TEXT'],
    ...['HSET p:2 more X', 'FT.ALIASUPDATE a new', 'DEL p:2', 'FT.DROPINDEX new'],
  ]);
  expect(server.line('FT._LIST')).toEqual(['i']);
  server.line('FLUSHDB');
  expect([server.line('FT._LIST'), server.indexBytes()]).toEqual([[], 0]);
});

test('a query in MULTI or a script sees the writes before it', () => {
  const server = shop();
  for (const line of ['MULTI', 'HSET p:9 name green', 'FT.SEARCH i green NOCONTENT', 'DEL p:9', 'FT.SEARCH i green'])
    server.line(line);
  expect(server.line('EXEC')).toEqual([1, [1, 'p:9'], 1, [0]]);
  const script = "redis.call('hset', 'p:8', 'name', 'green') return redis.call('ft.search', 'i', 'green')";
  expect(server.call('EVAL', script, 0)).toEqual([1, 'p:8', ['name', 'green']]);
});

test('using an index needs read access to all keys of its prefixes, and DD needs write access', () => {
  const server = shop();
  server.line('FT.ALIASADD a i');
  const refused = ['~q:*', '~p:1*', '~p:', '~p?*', '%W~*', '~q:* (~p:* +get)'];
  for (const [i, keys] of [...refused, '%R~*', '%R~p*', '~p:*'].entries())
    expect(server.line(`ACL SETUSER user${i} on nopass ${keys} +@search +eval +multi +exec`)).toBe('OK');
  const script = "return redis.call('ft.search', 'i', '*', 'LIMIT', 0, 0)";
  const lines = [
    ...['FT.SEARCH a *', 'FT.AGGREGATE i *', 'FT.INFO i', 'FT.TAGVALS i tags', 'FT.CURSOR READ i 1', 'FT.DROPINDEX i'],
    ...['FT.CREATE x PREFIX 2 q: p: SCHEMA a TAG', 'FT.ALTER i SCHEMA ADD b TAG', 'FT.ALIASADD b i', 'FT.ALIASDEL a'],
  ];
  for (const [i, keys] of refused.entries()) {
    server.line(`AUTH user${i} x`);
    for (const line of lines) expect(server.line(line), `${keys}: ${line}`).toMatch(/^-NOPERM/);
    expect(server.call('EVAL', script, 0), keys).toMatch(/^-NOPERM/);
  }
  server.line('AUTH user0 x');
  expect(server.line('FT.CREATE own PREFIX 1 q: SCHEMA name TEXT')).toBe('OK');
  expect(server.line('FT.ALIASUPDATE a own')).toMatch(/^-NOPERM/);
  for (const user of ['user6', 'user7']) {
    server.line(`AUTH ${user} x`);
    expect(server.line('FT.DROPINDEX i DD')).toMatch(/^-NOPERM/);
    expect(server.keys('*')).toHaveLength(3);
    expect(server.call('EVAL', script, 0)).toEqual([3]);
  }
  server.line('AUTH user8 x');
  expect(server.line('FT.DROPINDEX i DD')).toBe('OK');
});

test('index commands need ACL access to database 0, whichever database the client has selected', () => {
  const server = shop();
  server.line('FT.ALIASADD a i');
  server.line('ACL SETUSER other on nopass ~* db=1 +@all');
  server.line('ACL SETUSER both on nopass ~* db=0,1 +@all');
  server.line('ACL SETUSER mixed on nopass ~* db=1 +@all (~q:* db=0 +@all)');
  const changes = [
    'FT.ALTER i SCHEMA ADD b TAG',
    'FT.ALIASADD b i',
    'FT.ALIASUPDATE a i',
    'FT.ALIASDEL a',
    'FT.DROPINDEX i',
  ];
  server.line('SELECT 1');
  for (const user of ['mixed', 'other']) {
    server.line(`AUTH ${user} x`);
    for (const line of changes) expect(server.line(line), `${user}: ${line}`).toMatch(/^-NOPERM/);
  }
  expect(server.line('FT._LIST')).toMatch(/^-NOPERM/);
  expect(server.call('EVAL', "return redis.call('ft.dropindex', 'i')", 0)).toMatch(/^-NOPERM/);
  server.line('AUTH both x');
  expect(server.line('FT._LIST')).toEqual(['i']);
  for (const line of changes) expect(server.line(line), line).toBe('OK');
});

test('FT._LIST WITHCODE returns the commands that recreate the indexes, and needs access to their keys', () => {
  const server = new SearchServer();
  server.line('FT.CREATE i PREFIX 1 p: SCHEMA t TEXT');
  for (const alias of ['b', 'a']) server.line(`FT.ALIASADD ${alias} i`);
  const lines = ['FT.CREATE i PREFIX 1 p: SCHEMA t TEXT', 'FT.ALIASADD a i', 'FT.ALIASADD b i'];
  expect(server.line('FT._LIST withcode')).toEqual([lines.map((line) => line.split(' '))]);
  for (const line of ['FT._LIST other', 'FT._LIST WITHCODE more']) expect(server.line(line)).toMatch(/^-ERR syntax/);
  server.line('ACL SETUSER some on nopass ~q:* +@all');
  server.line('AUTH some x');
  expect(server.line('FT._LIST WITHCODE')).toMatch(/^-NOPERM/);
});

test('dropping an index whose definition cannot be read needs the right to all keys', () => {
  const server = new SearchServer();
  catalogOf(server.session.server.scripting.store).put(['FT.CREATE', 'later', 'OF', 'A', 'LATER', 'VERSION'], []);
  expect(server.line('FT.INFO later')).toMatch(/cannot use the definition/);
  server.line('ACL SETUSER some on nopass ~q:* +@all');
  server.line('ACL SETUSER all on nopass %R~* +@all');
  server.line('AUTH some x');
  expect(server.line('FT.DROPINDEX later')).toMatch(/^-NOPERM/);
  server.line('AUTH all x');
  expect(server.line('FT.DROPINDEX later')).toBe('OK');
});

test('an indexing step ends after the current document once its time slice is used up', () => {
  const server = new SearchServer({ shards: 1 });
  for (let n = 0; n < 100; n++) server.call('HSET', `k${n}`, 't', 'word');
  server.line('FT.CREATE i SCHEMA t TEXT');
  const { ctx } = server.parts().executor;
  const indexes = indexesOf(ctx, 0);
  let [steps, uptimeMs] = [0, 0];
  for (ctx.beginBackgroundStep(); indexes.maintain(server.nowMs, () => ++uptimeMs); ctx.beginBackgroundStep()) steps++;
  expect(steps).toBeGreaterThanOrEqual(100);
  expect(server.keys('word')).toHaveLength(100);
});

test('an index counts for maxmemory, and eviction sees what it frees', () => {
  const server = new SearchServer({ shards: 2, journalled: false });
  const used = (): number => server.parts().executor.memory.usedBytes();
  for (let n = 0; n < 2000; n++) server.call('HSET', `k${n}`, 't', `a${n} b${n} c${n} d${n}`);
  const before = used();
  server.line('FT.CREATE i SCHEMA t TEXT');
  const indexBytes = server.indexBytes();
  expect(used() - before).toBeGreaterThanOrEqual(indexBytes);
  expect(indexBytes).toBeGreaterThan(2 * before);
  const maxBytes = Math.round(used() * 0.7);
  server.line(`CONFIG SET maxmemory-policy allkeys-random maxmemory ${maxBytes}`);
  // Each write evicts only for a limited time. Finish evicting now, or the query would evict further keys after they
  // were listed.
  while (used() > maxBytes) server.line('SET other x');
  const keys = server.line('KEYS k*') as string[];
  expect(keys.length).toBeGreaterThan(500);
  expect(keys.length).toBeLessThan(1900);
  expect(server.keys('*')).toEqual(keys.sort());
});

test('a rollback reverts index changes that a query has already seen, and restores the index definitions', () => {
  const server = shop(1);
  let undo = server.beginUndoable();
  server.line('HSET p:9 name red');
  expect(server.keys('red')).toHaveLength(3);
  undo();
  expect(server.keys('red')).toEqual(['p:2', 'p:1']);
  undo = server.beginUndoable();
  server.line('FLUSHALL ASYNC');
  server.line('FT.CREATE other SCHEMA a TAG');
  undo();
  expect([server.line('FT._LIST'), server.keys('red')]).toEqual([['i'], ['p:2', 'p:1']]);
});

test.each([
  ['not built', [], 0],
  ['behind', [], 0],
  ['behind', ['HSET p:1 name green', 'DEL p:2', 'HSET p:9 name red'], 3],
  ['current', ['HSET p:1 name green', 'FT.SEARCH i red', 'DEL p:1'], 1],
  ['current', ['FT.CREATE other SCHEMA a TAG', 'FT.SEARCH other *'], 0],
])('with an index that is %s, an undo of %j and a query reindexes %i keys', (state, lines, count) => {
  const server = shop(1);
  if (state !== 'not built') server.indexBytes();
  for (let i = 10; i < 100; i++) server.line(`HSET p:${i} name filler`);
  if (state === 'current') server.indexBytes();
  const undo = server.beginUndoable();
  for (const line of lines) server.line(line);
  server.keys('red');
  undo();
  const reindex = vi.spyOn(IndexPartition.prototype, 'reindex');
  onTestFinished(() => reindex.mockRestore());
  expect([server.keys('red'), server.keys('green')]).toEqual([['p:2', 'p:1'], []]);
  expect(reindex.mock.calls.length).toBe(count);
});

test.each(['DEL q:1', 'SWAPDB 0 1'])('a recreated index finds a key again after %s is rolled back', (line) => {
  for (const isBuilt of [false, true]) {
    const server = shop(1);
    if (isBuilt) server.indexBytes();
    const createAndSearch = () => {
      server.line('FT.CREATE other PREFIX 1 q: SCHEMA name TEXT');
      return server.line('FT.SEARCH other red NOCONTENT');
    };
    const undo = server.beginUndoable();
    server.line(line);
    expect(createAndSearch()).toEqual([0]);
    undo();
    expect(createAndSearch()).toEqual([1, 'q:1']);
  }
});

test('a query that runs across an undo finds the restored documents', () => {
  for (let undoStep = 1, hasUndone = true; hasUndone; undoStep++) {
    const server = shop(1);
    server.indexBytes();
    hasUndone = false;
    const reply = server.inSteps('FT.SEARCH i red NOCONTENT', (step) => {
      if (step !== undoStep) return;
      const undo = server.beginUndoable();
      for (const line of ['MULTI', 'DEL p:1', 'FT.SEARCH i red', 'EXEC']) server.line(line);
      undo();
      hasUndone = true;
    });
    expect(reply).toEqual([2, 'p:2', 'p:1']);
  }
});

test('a query fails with OOM while the index cannot allocate memory, and succeeds once it can', () => {
  const server = shop(1);
  const { arena } = server.access.spaces[0].index!;
  expect(server.keys('red')).toHaveLength(2);
  const reserve = vi.spyOn(arena, 'reserve');
  server.line('HSET p:8 name red');
  reserve.mockReturnValue(false);
  expect(server.keys('red')).toMatch(/^-OOM/);
  expect(server.line('HSET p:9 name red')).toBe(1);
  expect(server.keys('red')).toMatch(/^-OOM/);
  reserve.mockRestore();
  expect(server.keys('red')).toHaveLength(4);
  server.line('FT.DROPINDEX i');
  expect(server.indexBytes()).toBe(0);
});

test('long JSON values are indexed, and oversized values and too expensive paths count as indexing failures', () => {
  const server = new SearchServer();
  server.line('FT.CREATE i ON JSON SCHEMA $.t AS t TEXT $.n AS n NUMERIC $.d..*..*..*..*..*..* AS d TAG');
  server.call('JSON.SET', 'long', '$', JSON.stringify({ t: 'some word '.repeat(9999), n: [...Array(9999).keys(), 1] }));
  server.call('JSON.SET', 'huge', '$', JSON.stringify({ t: 'word '.repeat(2 ** 20) }));
  server.call('JSON.SET', 'deep', '$', `{"t":"word","d":${'['.repeat(120)}${']'.repeat(120)}}`);
  expect([server.keys('word @n:[9000 9000]'), infoOf(server, 'hash_indexing_failures')]).toEqual([['long'], 2]);
  server.line('DEL long');
  expect(server.keys('*')).toEqual([]);
});
