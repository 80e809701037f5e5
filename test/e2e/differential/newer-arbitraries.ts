/**
 * Random commands that Redis 7.0 lacks, for comparisons with the servers that have them, and commands that fill their
 * keys.
 */
import * as fc from 'fast-check';
import { digestText } from '../../../src/storage/types/strings/xxh3.ts';
import type { ReferenceName } from '../../support/server-command.ts';
import {
  float,
  fromRows,
  integer,
  maybe,
  oneOf,
  options,
  type Part,
  pair,
  type Row,
  several,
  type Words,
  word,
} from './arbitrary-parts.ts';

const string = oneOf('s:1', 's:2', '{t}s', 'none');
const hash = oneOf('h:1', 'h:2', '{t}h');
const set = oneOf('set:1', 'set:2', '{t}set', 'z:1');
const sorted = oneOf('z:1', 'z:2', '{t}z', 'set:1');
const geo = oneOf('geo:1', 'geo:2');
/** Occasionally picks a key of another type. */
const odd = (key: fc.Arbitrary<string>) =>
  fc.oneof({ weight: 12, arbitrary: key }, { weight: 1, arbitrary: oneOf('s:1', 'h:1', 'set:1', 'z:1') });

const TEXTS = ['', 'a', 'abc', 'hello', '0123456789', 'x'.repeat(100), 'y'.repeat(200), 'long'.repeat(100), '10', '-7'];
const text = oneOf(...TEXTS);
const digest = fc.oneof(
  {
    weight: 6,
    arbitrary: text.map((value) => {
      const buf = Buffer.from(value, 'latin1');
      return digestText(buf, 0, buf.length);
    }),
  },
  { weight: 1, arbitrary: oneOf('00', '', 'g'.repeat(16), '0'.repeat(16)) },
);
const upper = digest.map((digits) => digits.toUpperCase());

// These times are so far ahead that the servers need not read the clock at the same moment.
const LIFETIMES = [
  pair('EX', oneOf('100', '1000000', '0', 'x')),
  pair('PX', oneOf('1000000', '-1')),
  pair('EXAT', oneOf('33000000000', '0')),
  pair('PXAT', oneOf('33000000000000', 'x')),
];
/** These times are all valid, because Valkey checks the key before it validates the time. */
const GOOD_LIFETIMES = [pair('EX', oneOf('100', '1000000')), pair('PXAT', word('33000000000000'))];
const keeps = word('KEEPTTL');
const persists = word('PERSIST');

const values = several(fc.tuple(string, text), 3);
const counted = (list: fc.Arbitrary<Words>): fc.Arbitrary<Words> =>
  fc.tuple(list, fc.nat(20)).map(([all, how]) => [how === 0 ? 'x' : String(how === 1 ? 9 : all.length), ...all]);
const setKeys = counted(fc.array(sorted, { minLength: 1, maxLength: 3 }));
const combined = options(
  word('WITHSCORES'),
  pair('AGGREGATE', oneOf('COUNT', 'COUNT', 'count', 'SUM', 'MAX')),
  pair('WEIGHTS', fc.array(oneOf('1', '2', '0.5', '-1'), { minLength: 1, maxLength: 3 })),
);
const stored = options(pair('AGGREGATE', oneOf('COUNT', 'MIN')));

const field = oneOf('a', 'b', 'c', 'd');
const fields = fc.array(field, { minLength: 1, maxLength: 3 });
const fieldList = counted(fields).map((all): Words => ['FIELDS', ...all]);
const pairs = fc
  .array(fc.tuple(field, text), { minLength: 1, maxLength: 3 })
  .map((all): Words => ['FIELDS', String(all.length), ...all.flat()]);
const scanned: Part = options(pair('MATCH', oneOf('*', 'a', '[b-d]')), pair('COUNT', word('1000')));

const FILLERS: readonly Row[] = [
  ['SET', string, text],
  ['SET', string, integer],
  ['GET', odd(string)],
  ['PEXPIRE', string, word('5000000')],
  ['DEL', fc.oneof(string, hash, set, sorted)],
  ['HSET', hash, field, text],
  ['SADD', oneOf('set:1', 'set:2', '{t}set'), field, field],
  ['ZADD', oneOf('z:1', 'z:2', '{t}z'), oneOf('1', '2.5', '-3', '0'), field],
];

const BOTH: readonly Row[] = [
  ['SET', odd(string), text, options(pair('IFEQ', text), word('GET'), ...LIFETIMES, keeps)],
  ['MSETEX', counted(values as fc.Arbitrary<Words>).map(perPair), options(oneOf('NX', 'XX'), ...LIFETIMES, keeps)],
  ['HSCAN', odd(hash), word('0'), word('NOVALUES'), scanned],
  ['SSCAN', set, word('0'), oneOf('NOVALUES', 'COUNT')],
  ['HEXPIRE', odd(hash), oneOf('100', '100000', 'x'), maybe(oneOf('NX', 'XX', 'GT', 'LT')), fieldList],
  ['HPERSIST', odd(hash), fieldList],
  ['HEXPIRETIME', odd(hash), fieldList],
  ['HPEXPIREAT', odd(hash), oneOf('33000000000000', '33000000000001'), fieldList],
  ['HGETEX', odd(hash), options(...LIFETIMES, persists), fieldList],
  ['HSETEX', odd(hash), options(oneOf('FNX', 'FXX'), ...LIFETIMES, keeps), pairs],
  ['HGETDEL', odd(hash), fieldList],
];

const REDIS: readonly Row[] = [
  ['SET', odd(string), text, pair('IFNE', text), options(word('GET'), ...LIFETIMES, keeps)],
  [
    'SET',
    odd(string),
    text,
    fc.tuple(oneOf('IFDEQ', 'IFDNE', 'ifdeq'), fc.oneof(digest, upper)),
    options(...LIFETIMES),
  ],
  ['DIGEST', odd(string)],
  ['DELEX', odd(string)],
  ['DELEX', odd(string), oneOf('IFEQ', 'IFNE', 'IFXX'), text],
  ['DELEX', odd(string), oneOf('IFDEQ', 'IFDNE'), digest],
  ['INCREX', odd(string), options(pair('BYINT', integer), pair('UBOUND', integer), word('SATURATE'), ...LIFETIMES)],
  [
    'INCREX',
    string,
    options(pair('BYFLOAT', float), pair('LBOUND', float), pair('UBOUND', float), word('SATURATE'), word('ENX')),
  ],
  ['INCREX', string, options(pair('BYINT', integer), pair('LBOUND', integer), persists, word('ENX'), ...LIFETIMES)],
  ['ZUNION', setKeys, combined],
  ['ZINTER', setKeys, combined],
  ['ZUNIONSTORE', oneOf('z:2', '{t}z'), setKeys, stored],
  ['ZINTERSTORE', oneOf('z:2', '{t}z'), setKeys, stored],
];

const decimals = (min: number, max: number) => fc.double({ min, max, noNaN: true }).map((x) => x.toFixed(4));
const place = fc.tuple(decimals(8, 18), decimals(34, 42));
const polygon = fc
  .array(place, { minLength: 3, maxLength: 7 })
  .map((all): Words => ['BYPOLYGON', String(all.length), ...all.flat()]);
const places = fc
  .array(fc.tuple(place, fc.nat(60)), { minLength: 1, maxLength: 40 })
  .map((all): Words => all.flatMap(([where, i]) => [...where, `p${i}`]));
const order = options(oneOf('ASC', 'DESC'), pair('COUNT', oneOf('1', '5', '0')));

const VALKEY: readonly Row[] = [
  ['DELIFEQ', odd(string), text],
  ['ZSCAN', odd(sorted), word('0'), word('NOSCORES'), scanned],
  ['HSETEX', odd(hash), oneOf('NX', 'XX'), options(oneOf('FNX', 'FXX'), ...GOOD_LIFETIMES), pairs],
  ['GEOADD', geo, places],
  ['GEOSEARCH', geo, polygon, order, options(word('WITHDIST'), word('WITHCOORD'), word('WITHHASH'))],
  ['GEOSEARCHSTORE', oneOf('geo:2'), word('geo:1'), polygon, order],
];

/**
 * Halves the key count of MSETEX, because `counted` counts both keys and values. Deliberately wrong counts are kept.
 */
function perPair([count, ...words]: Words): Words {
  return [Number(count) === words.length ? String(words.length / 2) : count, ...words];
}

/** Generates commands that this server supports. */
export function newerCommands(server: ReferenceName): fc.Arbitrary<Words> {
  const own = server === 'valkey-9.1' ? VALKEY : REDIS;
  return fc.oneof(
    { weight: 3, arbitrary: fromRows(FILLERS) },
    { weight: 3, arbitrary: fromRows(BOTH) },
    { weight: 4, arbitrary: fromRows(own) },
  );
}
