/** Large lists, sets and hashes. */
import { each, inBatches, type LargeCase, type LargeGroup, many, onCopy, one, onNew, words } from './large-case.ts';

const element = (i: number) => `element:${i}`;
const half = (n: number) => n >> 1;

/** Setup for commands that move elements to key `u`: deletes `u` and copies `a` to `t`. */
const DROPS_U = {
  before: () => [
    ['DEL', 'u'],
    ['COPY', 'a', 't', 'REPLACE'],
  ],
};

export const LARGE_LISTS: LargeGroup = {
  subject: 'lists',
  fill: (n) => inBatches(n, ['RPUSH', 'a'], element),
  cases: [
    onNew('lpush', (n) => ['LPUSH', 't', ...words(n, element)]),
    onNew('rpush', (n) => ['RPUSH', 't', ...words(n, element)]),
    onCopy('lpushx', (n) => ['LPUSHX', 't', ...words(n, element)]),
    onCopy('rpushx', (n) => ['RPUSHX', 't', ...words(n, element)]),
    onCopy('lpop', (n) => ['LPOP', 't', half(n)]),
    onCopy('rpop', (n) => ['RPOP', 't', half(n)]),
    onCopy('lmpop', (n) => ['LMPOP', 1, 't', 'LEFT', 'COUNT', half(n)]),
    onCopy('blmpop', (n) => ['BLMPOP', 0, 1, 't', 'RIGHT', 'COUNT', half(n)]),
    onCopy('lmovem', (n) => ['LMOVEM', 't', 'u', 'LEFT', 'RIGHT', 'COUNT', half(n), 'BULK'], DROPS_U),
    onCopy('lmovem', (n) => ['LMOVEM', 't', 't', 'LEFT', 'LEFT', 'COUNT', n, 'OBO'], { variant: 'one list' }),
    onCopy('blmovem', (n) => ['BLMOVEM', 't', 'u', 'RIGHT', 'LEFT', 0, 'EXACTLY', half(n), 'OBO'], DROPS_U),
    many('lindex', (i) => ['LINDEX', 'a', i]),
    { ...onCopy('lset', () => []), run: (n) => each(n / 100, (i) => ['LSET', 't', (i * 7919) % n, 'other']) },
    { ...onCopy('linsert', () => []), run: (n) => each(10, () => ['LINSERT', 't', 'BEFORE', element(n - 2), 'x']) },
    one('lrange', () => ['LRANGE', 'a', 0, -1]),
    many('lrange', (i) => ['LRANGE', 'a', i, i + 9], { variant: 'short' }),
    onCopy('ltrim', (n) => ['LTRIM', 't', n >> 2, half(n)]),
    onCopy('lrem', (n) => ['LREM', 't', 0, element(n - 2)]),
    one('lrem', () => ['LREM', 't', 0, 'x'], {
      variant: 'half',
      before: (n) => [['DEL', 't'], ...inBatches(n, ['RPUSH', 't'], (i) => (i & 1 ? 'x' : element(i)))],
    }),
    one('lpos', (n) => ['LPOS', 'a', element(n - 2)]),
    one('sort', () => ['SORT', 'a', 'ALPHA'], { variant: 'ALPHA' }),
    one('sort', () => ['SORT', 'a', 'BY', 'nosort', 'STORE', 't'], { variant: 'STORE' }),
    one('copy', () => ['COPY', 'a', 'two', 'REPLACE'], { variant: 'list' }),
    onCopy('del', () => ['DEL', 't'], { variant: 'list' }),
    ...serialized('list'),
  ],
};

export const LARGE_SETS: LargeGroup = {
  subject: 'sets',
  fill: (n) => [
    ...inBatches(n, ['SADD', 'a'], element),
    ...inBatches(n, ['SADD', 'b'], (i) => element(i + half(n))),
    ...inBatches(n, ['SADD', 'numbers'], (i) => i * 7),
  ],
  cases: [
    onNew('sadd', (n) => ['SADD', 't', ...words(n, element)]),
    onNew('sadd', (n) => ['SADD', 't', ...words(n, (i) => i)], { variant: 'integers' }),
    onCopy('srem', (n) => ['SREM', 't', ...words(n, element)]),
    onCopy('spop', (n) => ['SPOP', 't', half(n)]),
    one('smismember', (n) => ['SMISMEMBER', 'a', ...words(n, element)]),
    one('smembers', () => ['SMEMBERS', 'a']),
    one('srandmember', (n) => ['SRANDMEMBER', 'a', half(n)]),
    one('srandmember', (n) => ['SRANDMEMBER', 'a', n >> 2], { variant: 'few' }),
    one('srandmember', (n) => ['SRANDMEMBER', 'a', -n], { variant: 'repeated' }),
    one('sscan', (n) => ['SSCAN', 'a', 0, 'COUNT', n]),
    one('sinter', () => ['SINTER', 'a', 'b']),
    one('sintercard', () => ['SINTERCARD', 2, 'a', 'b']),
    one('sunioncard', () => ['SUNIONCARD', 2, 'a', 'b']),
    one('sunioncard', () => ['SUNIONCARD', 2, 'a', 'b', 'APPROX'], { variant: 'APPROX' }),
    one('sdiffcard', () => ['SDIFFCARD', 2, 'a', 'b']),
    one('sinterstore', () => ['SINTERSTORE', 't', 'a', 'b']),
    one('sunion', () => ['SUNION', 'a', 'b']),
    one('sunionstore', () => ['SUNIONSTORE', 't', 'a', 'b']),
    one('sdiff', () => ['SDIFF', 'a', 'b']),
    one('sdiffstore', () => ['SDIFFSTORE', 't', 'a', 'b']),
    one('sort', () => ['SORT', 'numbers', 'LIMIT', 0, 10]),
    one('sort', () => ['SORT', 'numbers', 'BY', 'weight:*', 'GET', '#', 'LIMIT', 0, 10], { variant: 'BY' }),
    one('sort_ro', () => ['SORT_RO', 'numbers', 'DESC']),
    one('copy', () => ['COPY', 'a', 'two', 'REPLACE'], { variant: 'set' }),
    onCopy('del', () => ['DEL', 't'], { variant: 'set' }),
    ...serialized('set'),
  ],
};

const field = (i: number) => `field:${i}`;
const value = (i: number) => `value:${i}`;
const FAR = 100_000;
const FAR_AT = 4_000_000_000;

const tenth = (n: number) => Math.ceil(n / 10);
/** A command that reads a tenth of the fields. */
const readsFields = (command: string) =>
  one(command, (n) => [command.toUpperCase(), 'a', 'FIELDS', tenth(n), ...words(tenth(n), field)]);

/** A command that changes a tenth of the fields of the copy. */
function ofFields(command: string, ...options: (string | number)[]): LargeCase {
  const run = (n: number) => [command.toUpperCase(), 't', ...options, 'FIELDS', tenth(n), ...words(tenth(n), field)];
  return onCopy(command, run);
}

export const LARGE_HASHES: LargeGroup = {
  subject: 'hashes',
  fill: (n) => inBatches(n, ['HSET', 'a'], field, value),
  cases: [
    onNew('hset', (n) => ['HSET', 't', ...words(n, field, value)]),
    onNew('hmset', (n) => ['HMSET', 't', ...words(n, field, value)]),
    one('hmget', (n) => ['HMGET', 'a', ...words(n, field)]),
    onCopy('hdel', (n) => ['HDEL', 't', ...words(n, field)]),
    one('hkeys', () => ['HKEYS', 'a']),
    one('hvals', () => ['HVALS', 'a']),
    one('hgetall', () => ['HGETALL', 'a']),
    one('hrandfield', (n) => ['HRANDFIELD', 'a', half(n), 'WITHVALUES']),
    one('hrandfield', (n) => ['HRANDFIELD', 'a', n >> 2, 'WITHVALUES'], { variant: 'few' }),
    one('hrandfield', (n) => ['HRANDFIELD', 'a', -n], { variant: 'repeated' }),
    one('hscan', (n) => ['HSCAN', 'a', 0, 'COUNT', n]),
    ofFields('hexpire', FAR),
    ofFields('hpexpire', FAR * 1000),
    ofFields('hexpireat', FAR_AT),
    ofFields('hpexpireat', FAR_AT * 1000),
    readsFields('httl'),
    readsFields('hpttl'),
    readsFields('hexpiretime'),
    readsFields('hpexpiretime'),
    ofFields('hpersist'),
    ofFields('hgetdel'),
    ofFields('hgetex', 'EX', FAR),
    onNew('hsetex', (n) => ['HSETEX', 't', 'EX', FAR, 'FIELDS', n, ...words(n, field, value)]),
    one('copy', () => ['COPY', 'a', 'two', 'REPLACE'], { variant: 'hash' }),
    onCopy('del', () => ['DEL', 't'], { variant: 'hash' }),
    onCopy('unlink', () => ['UNLINK', 't'], { variant: 'hash' }),
    one('memory|usage', () => ['MEMORY', 'USAGE', 'a', 'SAMPLES', 0]),
    ...serialized('hash'),
  ],
};

/** DUMP and RESTORE of key `a`. */
export function serialized(variant: string): LargeCase[] {
  const restore = (payload: Buffer) => [['RESTORE', 't', 0, payload]];
  return [
    one('dump', () => ['DUMP', 'a'], { variant }),
    {
      command: 'restore',
      variant,
      before: () => [
        ['DEL', 't'],
        ['DUMP', 'a'],
      ],
      run: (_, last) => restore(last),
    },
  ];
}
