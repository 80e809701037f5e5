/** Tests the syntax variants of FT.HYBRID. search-model.ts compares its hits with a brute-force scan. */
import { expect, test } from 'vitest';
import { linkAll, randomNumbers, recallOf } from '../vectors/graph-checks.ts';
import { blobOf, SearchServer } from './search-server.ts';

const server = new SearchServer({ shards: 3 });
const vector = (name: string, metric: string): string =>
  `${name} VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC ${metric}`;
server.line(`FT.CREATE i SCHEMA t TEXT n NUMERIC g TAG ${vector('v', 'L2')} ${vector('v AS by-angle', 'COSINE')}`);
server.call('HSET', 'a', 't', 'red red', 'n', 1, 'g', 'x', 'v', blobOf([0, 2]));
server.call('HSET', 'b', 't', 'red', 'n', 2, 'g', 'x', 'v', blobOf([2, 0]));
server.call('HSET', 'c', 't', 'blue', 'n', 3, 'g', 'y', 'v', blobOf([1, 0]));
const QUERY = blobOf([1, 0]);

function hybrid(line: string): unknown {
  const reply = server.line(`FT.HYBRID i ${line}`, 'PARAMS', 2, 'q', QUERY);
  return Array.isArray(reply) ? (reply[3] as string[][]).map((row) => row.join(' ')).join(', ') : reply;
}

const BOTH = 'SEARCH red SCORER DISMAX VSIM @v $q';

test.each([
  [
    `${BOTH} KNN 2 K 2`,
    '__key b __score 0.0322580645161, __key a __score 0.016393442623, __key c __score 0.016393442623',
  ],
  [`${BOTH} COMBINE RRF 4 WINDOW 1 CONSTANT 0.5`, '__key a __score 0.666666666667, __key c __score 0.666666666667'],
  [`${BOTH} COMBINE LINEAR 6 ALPHA 1 BETA 6 YIELD_SCORE_AS s`, '__key c s 6, __key b s 4, __key a s 3'],
  [`${BOTH} COMBINE LINEAR 0 YIELD_SCORE_AS s LIMIT 1 1`, '__key c s 0.7'],
  [
    'SEARCH red SCORER DISMAX YIELD_SCORE_AS w VSIM @v $q RANGE 4 RADIUS 1 EPSILON 0.1 YIELD_SCORE_AS s LOAD 1 @n',
    'n 2 w 1 s 0.5, n 1 w 2, n 3 s 1',
  ],
  ['SEARCH none VSIM @by-angle $q KNN 4 K 9 YIELD_SCORE_AS s LOAD 1 @n', 'n 2 s 1, n 3 s 1, n 1 s 0.5'],
  ['SEARCH none VSIM @by-angle $q RANGE 2 RADIUS 0.5 FILTER @g:{x} LOAD 1 @n', 'n 2'],
  ['SEARCH none VSIM @v $q KNN 2 K 1 FILTER 3 @g:{x} POLICY BATCHES LOAD 1 @n', 'n 2'],
  ['SEARCH none VSIM @v $q FILTER @g:{x} FILTER @n<2 LOAD 1 @n', 'n 1'],
  [`${BOTH} COMBINE RRF 2 CONSTANT 0 LOAD 7 @__key AS k @__score AS s @other LIMIT 0 1`, 'k a s 1.33333333333'],
  [`${BOTH} LOAD 1 @n APPLY @n*2 AS m SORTBY 2 @m DESC FILTER @n!=2`, 'n 3 m 6, n 1 m 2'],
  [`${BOTH} LOAD 1 @g GROUPBY 1 @g REDUCE SUM 1 @n AS sum SORTBY 1 @g`, 'g x sum 3, g y sum 3'],
  [`${BOTH} COMBINE LINEAR 4 ALPHA 1 BETA 0 LOAD 1 @n SORTBY 2 @__score ASC`, 'n 3, n 2, n 1'],
  [`${BOTH} NOSORT LIMIT 0 0`, ''],
])('FT.HYBRID returns the expected hits and scores for %s', (line, rows) => expect(hybrid(line)).toBe(rows));

test('total_results counts all merged hits, and ten are returned by default', () => {
  const many = new SearchServer();
  many.line(`FT.CREATE i SCHEMA t TEXT ${vector('v', 'L2')}`);
  for (let i = 10; i < 60; i++) many.call('HSET', i, 't', 'red', 'v', blobOf([100 - i, 0]));
  const rows = expect.objectContaining({ length: 10 });
  // The vector blob begins with `$`, and must not be mistaken for a parameter reference.
  expect(many.line('FT.HYBRID i SEARCH red VSIM @v', Buffer.from('$\0\0\0\0\0\0\0'))).toEqual([
    ...['total_results', 30, 'results', rows, 'warnings', [], 'execution_time', expect.any(String)],
  ]);
});

test('a document with several vectors is scored by its nearest one', () => {
  const json = new SearchServer();
  json.line(`FT.CREATE i ON JSON SCHEMA ${vector('$.e[*]', 'L2')}`);
  json.line('JSON.SET d $ {"e":[[1,0],[0,1]]}');
  for (const method of ['KNN 2 K 1', 'RANGE 2 RADIUS 1']) {
    const reply = json.line(
      `FT.HYBRID i SEARCH x VSIM @$.e[*] $q ${method} YIELD_SCORE_AS s LOAD 1 @s PARAMS 2 q`,
      blobOf([0, 2]),
    );
    expect((reply as unknown[])[3]).toEqual([['s', '0.5']]);
  }
});

test('EF_RUNTIME, POLICY, BATCH_SIZE and EPSILON of VSIM raise the recall of the HNSW search', () => {
  const large = new SearchServer({ journalled: false });
  const random = randomNumbers();
  const nextBlob = (): Buffer => blobOf(Array.from({ length: 32 }, random));
  const options = 'TYPE FLOAT32 DIM 32 DISTANCE_METRIC L2';
  large.line(
    `FT.CREATE i SCHEMA v VECTOR HNSW 10 ${options} M 4 EF_CONSTRUCTION 20 v AS flat VECTOR FLAT 6 ${options}`,
  );
  for (let i = 0; i < 2000; i++) large.call('HSET', i, 'v', nextBlob());
  large.indexBytes();
  linkAll(large.access.spaces[0].index!.arena);
  const queries = Array.from({ length: 20 }, nextBlob);
  const hits = (field: string, words: string): string[][] =>
    queries.map((blob) => {
      const reply = large.line(`FT.HYBRID i SEARCH none VSIM ${field} $q ${words} PARAMS 2 q`, blob) as string[][][];
      return reply[3].map(([, key]) => key);
    });
  const recall = (words: string): number => recallOf(hits('@v', words), hits('@flat', words));
  const narrow = recall('KNN 2 K 10');
  expect(recall('KNN 4 K 10 EF_RUNTIME 100')).toBeGreaterThan(narrow + 0.1);
  expect(recall('KNN 2 K 10 FILTER * POLICY BATCHES BATCH_SIZE 100')).toBeGreaterThan(narrow + 0.1);
  expect(recall('KNN 2 K 10 FILTER * POLICY ADHOC')).toBe(1);
  expect(recall('RANGE 4 RADIUS 11 EPSILON 2')).toBeGreaterThan(recall('RANGE 2 RADIUS 11'));
});

test.each([
  ['VSIM @v $q SEARCH red', /not one of SEARCH/],
  ['SEARCH red LIMIT 0 1', /not one of VSIM/],
  ['SEARCH red VSIM v $q', /VECTOR field/],
  ['SEARCH red VSIM @t $q', /VECTOR field/],
  ['SEARCH red VSIM @v $other', /No such parameter `other`/],
  ['SEARCH red VSIM @v short', /blob size/],
  ['SEARCH *=>[KNN\t1\t@v\t$q] VSIM @v $q', /not allowed in SEARCH/],
  [`${BOTH} KNN 2 EF_RUNTIME 5`, /Missing required argument K/],
  [`${BOTH} KNN 4 K 1 EPSILON 5`, /Unknown argument `EPSILON`/],
  [`${BOTH} RANGE 2 RADIUS -1`, /outside acceptable bounds/],
  [`${BOTH} YIELD_SCORE_AS n`, /already exists/],
  [`${BOTH} YIELD_SCORE_AS __key`, /already exists/],
  [`${BOTH} COMBINE RRF 2 WINDOW 0`, /WINDOW/],
  [`${BOTH} COMBINE RRF 2 ALPHA 1`, /Unknown argument `ALPHA`/],
  [`${BOTH} COMBINE LINEAR 2 ALPHA 1`, /both ALPHA and BETA/],
  [`${BOTH} NOSORT SORTBY 1 @n`, /NOSORT/],
  [`${BOTH} WITHCURSOR`, /not supported/],
  [`${BOTH} EXPLAINSCORE`, /not supported/],
])('%s is refused', (line, error) => expect(hybrid(line)).toMatch(error));
