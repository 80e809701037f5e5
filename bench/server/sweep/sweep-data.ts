/** The data set of the sweep. It is the same in each server and each run. */
import { createHash } from 'node:crypto';

type Command = (string | number)[];

const ELEMENTS = 100;
const VALUE = 'v'.repeat(100);
const FIRST_ENTRY_MS = 1_700_000_000_000;
const SCRIPT = "return redis.call('get',KEYS[1])";
const LIBRARY = `#!lua name=sweep
redis.register_function{function_name='read', flags={'no-writes'}, callback=function(KEYS) ${SCRIPT} end}`;
const STORE_MSGPACK = "redis.call('set',KEYS[1],cmsgpack.pack(cjson.decode(ARGV[1])))";

/** Calls `item` with 1 to `count`, and returns the results. */
const range = <T>(count: number, item: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => item(i + 1));

const DOCUMENT = JSON.stringify(
  Object.fromEntries(range(30, (i) => [`field${i}`, [i, `some text ${i}`, Number((i / 7).toPrecision(14))]])),
);

/** Arguments that are too long for a template, as latin1 strings. */
export const CONSTANTS: ReadonlyMap<string, string> = new Map([
  ['$value', VALUE],
  ['$script', SCRIPT],
  ['$sha', createHash('sha1').update(SCRIPT).digest('hex')],
  // The DUMP of a hash with three fields, in RDB version 10, which all servers accept.
  [
    '$dump',
    Buffer.from(
      '102424000000060082663103836f6e6504826632038374776f048266330385746872656506ff0a003cabc05aeda32019',
      'hex',
    ).toString('latin1'),
  ],
]);

/** Formats the number in the name of a key: eight digits. */
export function keyNumber(number: number): string {
  return String(number).padStart(8, '0');
}

/** Returns a linear congruential generator of numbers in [0, 1). */
export function seededRandom(seed: number): () => number {
  let state = Math.imul(seed + 1, 0x9e3779b9);
  return () => (state = (Math.imul(state, 1664525) + 1013904223) >>> 0) / 2 ** 32;
}

function* strings(n: string): Iterable<Command> {
  yield ['SET', `k:${n}`, VALUE];
  yield ['SET', `v:${n}`, VALUE];
  yield ['SET', `ttl:${n}`, VALUE, 'EX', 86_400];
  yield ['SET', `j:${n}`, DOCUMENT];
  yield ['EVAL', STORE_MSGPACK, 1, `m:${n}`, DOCUMENT];
  yield ['SET', `b:${n}`, 'xy'.repeat(8192)];
}

function* collections(n: string, numbers: readonly number[]): Iterable<Command> {
  yield ['HSET', `h:${n}`, ...range(20, (i) => [`f${i}`, `value${i}`]).flat()];
  yield ['HSET', `g:${n}`, 'n', 1];
  yield ['HSET', `httl:${n}`, 'a', 1, 'b', 2];
  yield ['HEXPIRE', `httl:${n}`, 86_400, 'FIELDS', 2, 'a', 'b'];
  yield ['RPUSH', `l:${n}`, ...numbers];
  yield ['RPUSH', `queue:${n}`, ...range(ELEMENTS, (i) => `job${i}`)];
  yield ['ARINSERT', `a:${n}`, ...numbers];
  yield ['ARINSERT', `ring:${n}`, ...numbers];
  yield ['SADD', `s:${n}`, ...numbers.map((number) => `m${number}`)];
  yield ['SADD', `i:${n}`, ...numbers];
  yield ['ZADD', `z:${n}`, ...numbers.flatMap((number, i) => [number / 7, `m${i + 1}`])];
  yield ['ZADD', `lex:${n}`, ...numbers.flatMap((number) => [0, `m${number}`])];
}

/**
 * Creates the streams. The consumer group of `pending:` has ten pending entries. The group of `jobs:` is at the end of
 * its stream and has none.
 */
function* streams(n: string, numbers: readonly number[]): Iterable<Command> {
  for (const [i, number] of numbers.entries()) {
    yield ['XADD', `x:${n}`, `${FIRST_ENTRY_MS + i}-0`, 'a', number, 'b', 'text'];
    yield ['XADD', `y:${n}`, `${FIRST_ENTRY_MS + i}-0`, 'a', 1, 'b', 2];
  }
  for (const key of [`pending:${n}`, `jobs:${n}`]) yield* range(10, (i) => ['XADD', key, `${i}-0`, 'a', i]);
  yield ['XGROUP', 'CREATE', `jobs:${n}`, 'group', '$'];
  yield ['XGROUP', 'CREATE', `pending:${n}`, 'group', 0];
  yield ['XREADGROUP', 'GROUP', 'group', 'reader', 'STREAMS', `pending:${n}`, '>'];
}

/** Yields the commands that create `keys` keys with each prefix, and a few large keys without a number. */
export function* sweepData(keys: number): Generator<Command> {
  const random = seededRandom(0);
  yield ['SCRIPT', 'LOAD', SCRIPT];
  yield ['FUNCTION', 'LOAD', LIBRARY];
  for (let key = 0; key < keys; key++) {
    const n = keyNumber(key);
    const numbers = range(ELEMENTS, () => 1 + Math.floor(300 * random()));
    const ids = range(ELEMENTS, (i) => key * ELEMENTS + i - 1);
    yield* strings(n);
    yield* collections(n, numbers);
    yield* streams(n, numbers);
    yield ['PFADD', `p:${n}`, ...ids];
    yield ['PFADD', `dense${key % 2}`, ...ids];
    yield ['GEOADD', 'geo', ...ids.flatMap((id) => [10 + random(), 50 + random(), id])];
    yield ['ZADD', 'board', ...ids.flatMap((id) => [Math.floor(1e6 * random()), keyNumber(id)])];
    yield ['VADD', 'vectors', 'VALUES', 8, ...range(8, random), n, 'SETATTR', '{"year":2000}'];
  }
  yield ['GEOADD', 'geo', 10.5, 50.5, 'center'];
  // With the default number of keys, Skein builds an HNSW graph for this set, but not for `vectors`.
  for (let key = 0; key < 2 * keys; key++) yield ['VADD', 'graph', 'VALUES', 8, ...range(8, random), keyNumber(key)];
}
