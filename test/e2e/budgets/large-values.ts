/**
 * Fixture keys for the command table test: one large, worst-case value of each type. Database 1 stores pristine copies.
 */
import type { Command } from '../../support/resp-client.ts';

const ELEMENTS = 30_000;
const numbers = (count: number): number[] => Array.from({ length: count }, (_, i) => i);
const words = (count: number): string =>
  numbers(count)
    .map((i) => `w${i.toString(36)}`)
    .join(' ');
export const nestedArrays = (depth: number): string => `${'['.repeat(depth)}1${']'.repeat(depth)}`;
const DOCUMENT = `{"a":[${numbers(ELEMENTS / 3)}],"b":"${'x'.repeat(2 ** 17)}","c":true,"n":1,"d":${nestedArrays(60)}}`;
const VECTOR = 'VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2';
const JSON_FIELDS = `$.a AS a TEXT $.n AS n NUMERIC $.g AS g GEO $.v AS v ${VECTOR}`;

/** The commands that create each key, by key name. The name equals the command group that operates on the key. */
const KEYS: Readonly<Record<string, (key: string) => Command[]>> = {
  string: (key) => [['SET', key, 'a'.repeat(2 ** 21)]],
  list: (key) => [['RPUSH', key, ...numbers(ELEMENTS), 'a'.repeat(2 ** 20)]],
  set: (key) => [['SADD', key, 'a', 'a'.repeat(2 ** 20), ...numbers(ELEMENTS)]],
  'sorted-set': (key) => [['ZADD', key, 1, 'a', 1, 'a'.repeat(2 ** 20), ...numbers(ELEMENTS).flatMap((i) => [i, i])]],
  hash: (key) => [['HSET', key, 'a', 'a'.repeat(2 ** 20), ...numbers(ELEMENTS).flatMap((i) => [i, i])]],
  geo: (key) => [['GEOADD', key, 1, 1, 'a', ...numbers(ELEMENTS).flatMap((i) => [i / ELEMENTS, 0, i])]],
  hyperloglog: (key) => [['PFADD', key, ...numbers(ELEMENTS)]],
  bf: (key) => [['BF.INSERT', key, 'CAPACITY', 100, 'EXPANSION', 1, 'ITEMS', ...numbers(ELEMENTS / 2)]],
  timeseries: (key) => [
    ['TS.CREATE', key, 'DUPLICATE_POLICY', 'LAST', 'LABELS', 'a', 'a'],
    ['TS.MADD', ...numbers(ELEMENTS).flatMap((i) => [key, i, i % 2])],
  ],
  cf: (key) => [['CF.INSERT', key, 'CAPACITY', ELEMENTS / 25, 'ITEMS', ...numbers(ELEMENTS)]],
  cms: (key) => [['CMS.INITBYDIM', key, 1000, 500]],
  topk: (key) => [
    ['TOPK.RESERVE', key, ELEMENTS / 10, 2, 100, 0.999],
    ['TOPK.INCRBY', key, 'a'.repeat(2 ** 20), 9000, ...numbers(100).flatMap((i) => [i, 100])],
  ],
  tdigest: (key) => [
    ['TDIGEST.CREATE', key, 'COMPRESSION', 10_000],
    ['TDIGEST.ADD', key, ...numbers(ELEMENTS).map((i) => (i * 7919) % ELEMENTS)],
  ],
  suggestion: (key) => [
    ['FT.SUGADD', key, 'a', 1, 'PAYLOAD', 'a'.repeat(2 ** 20)],
    ...numbers(ELEMENTS / 4).map((i) => ['FT.SUGADD', key, `a${i}`, i]),
  ],
  array: (key) => [['ARINSERT', key, 'a'.repeat(2 ** 20), ...numbers(ELEMENTS)]],
  json: (key) => [['JSON.SET', key, '$', DOCUMENT]],
  stream: (key) => [
    ['XADD', key, '1-1', 'a', 'a'.repeat(2 ** 20)],
    ...numbers(ELEMENTS / 4).map((i) => ['XADD', key, `2-${i}`, 'a', i]),
    ['XGROUP', 'CREATE', key, 'a', 0],
    ['XREADGROUP', 'GROUP', 'a', 'a', 'COUNT', ELEMENTS / 8, 'STREAMS', key, '>'],
  ],
  'vector-set': (key) => [
    ['VADD', key, 'VALUES', 1, 1, 'a', 'SETATTR', `{"a":[${numbers(ELEMENTS)}],"b":"${'x'.repeat(2 ** 19)}","n":1}`],
    ...numbers(ELEMENTS / 10).map((i) => ['VADD', key, 'VALUES', 1, i, i, 'SETATTR', `{"a":[],"b":"x","n":${i}}`]),
  ],
};

export const TYPES = Object.keys(KEYS);

/** Returns the commands that restore the keys named in `types` from their copies in database 1. */
export function restoring(types: readonly string[]): Command[] {
  return [['SELECT', 1], ...types.map((type) => ['COPY', type, type, 'DB', 0, 'REPLACE']), ['SELECT', 0]];
}

/**
 * Returns the commands that create all fixture keys, and the search indexes `hashes` and `documents` over the key
 * prefix `doc:`.
 */
export function filling(): Command[] {
  const shortKeys = numbers(200).flatMap((i) => [
    ['HSET', `doc:hash:${i}`, 'a', words(20), 'n', i, 'g', '0,0', 'v', 'abcd'],
    [
      'JSON.SET',
      `doc:json:${i}`,
      '$',
      `{"a":"${words(20)}","n":${i},"v":[${i}],"d":${nestedArrays(i % 50 === 0 ? 60 : 1)}}`,
    ],
  ]);
  return [
    ['SELECT', 1],
    ...TYPES.flatMap((type) => KEYS[type](type)),
    ...restoring(TYPES),
    ...shortKeys,
    ['HSET', 'doc:hash', 'a', `${words(ELEMENTS)} `.repeat(2), 'n', 1],
    ['JSON.SET', 'doc:json', '$', `{"a":"${`${words(ELEMENTS)} `.repeat(2)}","n":[${numbers(ELEMENTS)}],"g":"0,0"}`],
    `FT.CREATE hashes PREFIX 1 doc: SCHEMA a TEXT n NUMERIC g GEO v ${VECTOR}`.split(' '),
    `FT.CREATE documents ON JSON PREFIX 1 doc: SCHEMA ${JSON_FIELDS}`.split(' '),
    ['FT.INFO', 'hashes'],
    ['FT.INFO', 'documents'],
  ];
}
