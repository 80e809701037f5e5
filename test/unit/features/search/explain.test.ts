import { expect, test } from 'vitest';
import { blobOf, SearchServer } from './search-server.ts';

const server = new SearchServer({ journalled: false });
server.line(
  'FT.CREATE i SCHEMA t TEXT INDEXMISSING u TEXT NOSTEM n NUMERIC tag TAG g GEO',
  ...'v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2'.split(' '),
);
const OPTIONS = ['PARAMS', 2, 'B', blobOf([1, 2]), 'DIALECT', 2, 'LIMIT', 0, 10];
const IN_FIELD = '`$B` in vector index associated with field @v';

test.each([
  ['', '<empty>'],
  ['*', '<WILDCARD>'],
  ['the hello', 'UNION {;  hello;  +hello(expanded);}'],
  ['@t:running', '@t:UNION {;  @t:running;  @t:+run(expanded);  @t:run(expanded);}'],
  ['@u:running', '@u:running'],
  ['"what what" | -ismissing(@t)', 'UNION {;  EXACT {;    what;    what;  };  NOT{;    ISMISSING{t};  };}'],
  ['%%hello%% ~@t|u:*lo', 'INTERSECT {;  FUZZY{hello};  OPTIONAL{;    @t|u:SUFFIX{*lo};  };}'],
  ["@tag:{A | bc* | *de* | w'f?'}", 'TAG:@tag {;  a;  PREFIX{bc*};  INFIX{*de*};  WILDCARD{f?};}'],
  ['@tag:{a}=>{$weight: 3}', 'TAG:@tag {;  a;} => { $weight: 3; }'],
  ['@n:[(-1.5 inf]', 'NUMERIC {-1.500000 < @n <= inf}'],
  ['@g:[10 20 3 km]', 'GEO g:{10.000000,20.000000 --> 3000.000000 m}'],
  [
    '*=>[KNN 10 @v $B EF_RUNTIME 100]',
    `VECTOR {K=10 nearest vectors to ${IN_FIELD}, EF_RUNTIME = 100, yields distance as \`__v_score\`}`,
  ],
  ['@u:x=>[KNN 1 @v $B AS d]', `VECTOR {;  @u:x;} => {K=1 nearest vectors to ${IN_FIELD}, yields distance as \`d\`}`],
  ['@v:[VECTOR_RANGE 0.1 $B]', `VECTOR {Vectors that are within 0.1 distance radius from ${IN_FIELD}}`],
])('FT.EXPLAIN and FT.EXPLAINCLI return the expected plan for %j', (query, expected) => {
  // In the expected strings a semicolon stands for a line break, except after a weight.
  const lines = [...expected.split(/(?<!weight: \d);/), ''];
  expect(server.call('FT.EXPLAIN', 'i', query, ...OPTIONS)).toBe(lines.join('\n'));
  expect(server.call('FT.EXPLAINCLI', 'i', query, ...OPTIONS)).toEqual(lines);
});

test('FT.EXPLAIN fails on invalid syntax, an unknown index and an overlong explanation', () => {
  expect(server.line('FT.EXPLAIN i (a')).toMatch(/^-Syntax error/);
  expect(server.line('FT.EXPLAIN other a')).toMatch(/no such index/);
  const name = 'f'.repeat(20_000);
  server.line(`FT.CREATE long SCHEMA ${name} TEXT`);
  expect(server.call('FT.EXPLAIN', 'long', `@${name}:(${'x '.repeat(1000)})`)).toMatch(/^-ERR the explanation/);
});
