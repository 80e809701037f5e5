/** Large sorted sets, geospatial indexes and streams. */
import {
  each,
  inBatches,
  type LargeCase,
  type LargeGroup,
  many,
  onCopy,
  one,
  onNew,
  scattered,
  words,
} from './large-case.ts';
import { serialized } from './large-lists.ts';

const half = (n: number) => n >> 1;
const member = (i: number) => `member:${i}`;
const score = (i: number) => scattered(i, 1_000_003) / 4;
const lexicalMember = (i: number) => `m${String(i).padStart(9, '0')}`;

/** Returns a case of n / 100 commands that each remove single members from key `t`, a copy of key `a`. */
function manyOnCopy(command: string, run: (i: number) => (string | number)[]): LargeCase {
  return { ...onCopy(command, () => []), run: (n) => each(n / 100, run) };
}

export const LARGE_SORTED_SETS: LargeGroup = {
  subject: 'sorted sets',
  fill: (n) => [
    ...inBatches(n, ['ZADD', 'a'], score, member),
    ...inBatches(n, ['ZADD', 'b'], score, (i) => member(i + half(n))),
    ...inBatches(n, ['ZADD', 'lexical'], () => 0, lexicalMember),
  ],
  cases: [
    onNew('zadd', (n) => ['ZADD', 't', ...words(n, score, member)]),
    manyOnCopy('zincrby', (i) => ['ZINCRBY', 't', 1000, member(i)]),
    onCopy('zrem', (n) => ['ZREM', 't', ...words(n, member)]),
    onCopy('zremrangebyrank', (n) => ['ZREMRANGEBYRANK', 't', n >> 2, half(n)]),
    onCopy('zremrangebyscore', () => ['ZREMRANGEBYSCORE', 't', 0, 100_000]),
    one('zremrangebylex', (n) => ['ZREMRANGEBYLEX', 't', '-', `[${lexicalMember(half(n))}`], {
      before: () => [['COPY', 'lexical', 't', 'REPLACE']],
    }),
    onCopy('zpopmin', (n) => ['ZPOPMIN', 't', half(n)]),
    onCopy('zpopmax', (n) => ['ZPOPMAX', 't', half(n)]),
    onCopy('zmpop', (n) => ['ZMPOP', 1, 't', 'MIN', 'COUNT', half(n)]),
    onCopy('bzmpop', (n) => ['BZMPOP', 0, 1, 't', 'MAX', 'COUNT', half(n)]),
    manyOnCopy('bzpopmin', () => ['BZPOPMIN', 't', 0]),
    manyOnCopy('bzpopmax', () => ['BZPOPMAX', 't', 0]),
    one('zmscore', (n) => ['ZMSCORE', 'a', ...words(n, member)]),
    many('zcount', (i) => ['ZCOUNT', 'a', i / 8, i / 4]),
    many('zlexcount', (i) => ['ZLEXCOUNT', 'lexical', '-', `[${lexicalMember(i)}`]),
    many('zrank', (i) => ['ZRANK', 'a', member(i)]),
    many('zrevrank', (i) => ['ZREVRANK', 'a', member(i)]),
    one('zrandmember', (n) => ['ZRANDMEMBER', 'a', half(n), 'WITHSCORES']),
    one('zrandmember', (n) => ['ZRANDMEMBER', 'a', -n], { variant: 'repeated' }),
    one('zscan', (n) => ['ZSCAN', 'a', 0, 'COUNT', n]),
    one('zrange', () => ['ZRANGE', 'a', 0, -1, 'WITHSCORES']),
    one('zrangestore', () => ['ZRANGESTORE', 't', 'a', 0, -1]),
    one('zrangebyscore', () => ['ZRANGEBYSCORE', 'a', '-inf', '+inf']),
    one('zrevrangebyscore', () => ['ZREVRANGEBYSCORE', 'a', '+inf', '-inf']),
    one('zrangebylex', () => ['ZRANGEBYLEX', 'lexical', '-', '+']),
    one('zrevrangebylex', () => ['ZREVRANGEBYLEX', 'lexical', '+', '-']),
    one('zrevrange', () => ['ZREVRANGE', 'a', 0, -1]),
    one('zunion', () => ['ZUNION', 2, 'a', 'b']),
    one('zinter', () => ['ZINTER', 2, 'a', 'b']),
    one('zdiff', () => ['ZDIFF', 2, 'a', 'b']),
    one('zintercard', () => ['ZINTERCARD', 2, 'a', 'b']),
    one('zunionstore', () => ['ZUNIONSTORE', 't', 2, 'a', 'b']),
    one('zinterstore', () => ['ZINTERSTORE', 't', 2, 'a', 'b']),
    one('zdiffstore', () => ['ZDIFFSTORE', 't', 2, 'a', 'b']),
    one('copy', () => ['COPY', 'a', 'two', 'REPLACE'], { variant: 'sorted set' }),
    onCopy('del', () => ['DEL', 't'], { variant: 'sorted set' }),
    ...serialized('sorted set'),
  ],
};

const longitude = (i: number) => (scattered(i, 359_701) / 1000 - 179.9).toFixed(4);
const latitude = (i: number) => (scattered(i, 169_991) / 1000 - 85).toFixed(4);
const WORLD = 30_000;

export const LARGE_GEO: LargeGroup = {
  subject: 'places',
  fill: (n) => inBatches(n, ['GEOADD', 'a'], longitude, latitude, member),
  cases: [
    onNew('geoadd', (n) => ['GEOADD', 't', ...words(n, longitude, latitude, member)]),
    one('geohash', (n) => ['GEOHASH', 'a', ...words(n, member)]),
    one('geopos', (n) => ['GEOPOS', 'a', ...words(n, member)]),
    one('geosearch', () => ['GEOSEARCH', 'a', 'FROMLONLAT', 5, 50, 'BYRADIUS', WORLD, 'km', 'ASC', 'WITHDIST']),
    one('geosearch', () => ['GEOSEARCH', 'a', 'FROMLONLAT', 5, 50, 'BYBOX', 4000, 4000, 'km'], { variant: 'BYBOX' }),
    one('geosearch', () => ['GEOSEARCH', 'a', 'BYPOLYGON', 3, -170, -80, 170, -80, 0, 80], {
      variant: 'BYPOLYGON',
    }),
    one('geosearchstore', () => ['GEOSEARCHSTORE', 't', 'a', 'FROMLONLAT', 5, 50, 'BYRADIUS', WORLD, 'km']),
    one('georadius', () => ['GEORADIUS', 'a', 5, 50, WORLD, 'km', 'WITHCOORD']),
    one('georadius_ro', () => ['GEORADIUS_RO', 'a', 5, 50, WORLD, 'km']),
    one('georadiusbymember', () => ['GEORADIUSBYMEMBER', 'a', member(1), WORLD, 'km', 'COUNT', 10]),
    one('georadiusbymember_ro', () => ['GEORADIUSBYMEMBER_RO', 'a', member(1), WORLD, 'km']),
  ],
};

const id = (i: number) => `${i + 1}-0`;
const quarter = (n: number) => n >> 2;
/** Adds a group to the copy and delivers a quarter of the entries to it. */
const deliver = (n: number) => [
  ['COPY', 'a', 't', 'REPLACE'],
  ['XGROUP', 'CREATE', 't', 'g', 0],
  ['XREADGROUP', 'GROUP', 'g', 'c', 'COUNT', quarter(n), 'STREAMS', 't', '>'],
];

/** Like `deliver`, but delivers all entries and then acknowledges every second entry. */
const acknowledgeHalf = (n: number) => [
  ['COPY', 'a', 't', 'REPLACE'],
  ['XGROUP', 'CREATE', 't', 'g', 0],
  ['XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 't', '>'],
  ['XACK', 't', 'g', ...words(half(n), (i) => id(i * 2))],
];

export const LARGE_STREAMS: LargeGroup = {
  subject: 'streams',
  fill: (n) => each(n, (i) => ['XADD', 'a', id(i), 'field', `value:${i}`]),
  cases: [
    onCopy('xadd', () => ['XADD', 't', 'MAXLEN', 1, '*', 'field', 'value']),
    one('xrange', () => ['XRANGE', 'a', '-', '+']),
    one('xrevrange', () => ['XREVRANGE', 'a', '+', '-']),
    onCopy('xdel', (n) => ['XDEL', 't', ...words(n, id)]),
    onCopy('xtrim', (n) => ['XTRIM', 't', 'MAXLEN', half(n)]),
    one('xread', () => ['XREAD', 'STREAMS', 'a', 0]),
    one('xreadgroup', () => ['XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 't', '>'], {
      before: () => [
        ['COPY', 'a', 't', 'REPLACE'],
        ['XGROUP', 'CREATE', 't', 'g', 0],
      ],
    }),
    one('xreadgroup', () => ['XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 't', 0], {
      variant: 'again',
      before: deliver,
    }),
    one('xack', (n) => ['XACK', 't', 'g', ...words(quarter(n), id)], { before: deliver }),
    one('xpending', (n) => ['XPENDING', 't', 'g', '-', '+', n], { before: deliver }),
    one('xclaim', (n) => ['XCLAIM', 't', 'g', 'd', 0, ...words(quarter(n), id)], { before: deliver }),
    one('xautoclaim', (n) => ['XAUTOCLAIM', 't', 'g', 'd', 0, 0, 'COUNT', n], { before: deliver }),
    one('xdelex', (n) => ['XDELEX', 't', 'ACKED', 'IDS', n, ...words(n, id)], { before: acknowledgeHalf }),
    one('xdelex', (n) => ['XDELEX', 't', 'DELREF', 'IDS', n, ...words(n, id)], {
      variant: 'DELREF',
      before: acknowledgeHalf,
    }),
    one('xackdel', (n) => ['XACKDEL', 't', 'g', 'IDS', quarter(n), ...words(quarter(n), id)], {
      before: deliver,
    }),
    one('xtrim', () => ['XTRIM', 't', 'ACKED', 'MAXLEN', 0], { variant: 'ACKED', before: acknowledgeHalf }),
    one('xtrim', () => ['XTRIM', 't', 'DELREF', 'MAXLEN', 0], { variant: 'DELREF', before: acknowledgeHalf }),
    one('xnack', (n) => ['XNACK', 't', 'g', 'FAIL', 'IDS', quarter(n), ...words(quarter(n), id)], {
      before: deliver,
    }),
    one('xreadgroup', () => ['XREADGROUP', 'GROUP', 'g', 'd', 'CLAIM', 0, 'STREAMS', 't', '>'], {
      variant: 'CLAIM',
      before: deliver,
    }),
    {
      command: 'xreadgroup',
      variant: 'CLAIM of one',
      before: deliver,
      run: (n) =>
        each(quarter(n), () => ['XREADGROUP', 'GROUP', 'g', 'd', 'CLAIM', 0, 'COUNT', 1, 'STREAMS', 't', '>']),
    },
    {
      command: 'xadd',
      variant: 'IDMP',
      before: () => [['COPY', 'a', 't', 'REPLACE']],
      run: (n) => each(quarter(n), (i) => ['XADD', 't', 'IDMP', `producer ${i % 1000}`, i, '*', 'field', 'value']),
    },
    one('xgroup|destroy', () => ['XGROUP', 'DESTROY', 't', 'g'], { before: deliver }),
    one('xgroup|delconsumer', () => ['XGROUP', 'DELCONSUMER', 't', 'g', 'c'], { before: deliver }),
    one('xinfo|stream', () => ['XINFO', 'STREAM', 't', 'FULL', 'COUNT', 0], { before: deliver }),
    one('copy', () => ['COPY', 't', 'two', 'REPLACE'], { variant: 'stream', before: deliver }),
    onCopy('del', () => ['DEL', 't'], { variant: 'stream', before: deliver }),
    ...serialized('stream'),
  ],
};
