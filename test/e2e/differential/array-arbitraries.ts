/** Random array commands. Most indexes are small, so that commands meet; the others lie at the limits of the layout. */
import * as fc from 'fast-check';
import { bytes, fromRows, maybe, oneOf, type Part, type Row, several, word } from './arbitrary-parts.ts';

export const ARRAY_KEYS = ['a', 'b', 'c'];
export const LAST_INDEX = String(2n ** 64n - 2n);

const mostly = <T>(usual: fc.Arbitrary<T>, rare: fc.Arbitrary<T>, weight = 8) =>
  fc.oneof({ weight, arbitrary: usual }, { weight: 1, arbitrary: rare });
const upTo = (max: number) => fc.integer({ min: 0, max }).map(String);
const words = (text: string) => oneOf(...text.split(' '));
const list = (part: fc.Arbitrary<string>, maxLength: number) =>
  fc.array(part, { minLength: 1, maxLength, size: 'max' });

const key = mostly(oneOf('a'), oneOf(...ARRAY_KEYS), 2);
const farIndex = fc
  .tuple(fc.constantFrom(11n, 31n, 32n, 53n, 63n, 64n), fc.bigInt(-4n, 2n))
  .map(([power, distance]) => String(2n ** power + distance));
const oddIndex = oneOf('', 'x', '-1', '-0', '+1', '007', ' 2', '2 ', ' -2', '-02', '1\0x', '1.0', '-', '+');
const index = mostly(mostly(upTo(9), upTo(100), 2), mostly(farIndex, oddIndex, 4));
const range = mostly(
  fc.tuple(index, index),
  fc.constantFrom<[string, string]>(['0', LAST_INDEX], [LAST_INDEX, '0']),
  2,
);
const count = mostly(mostly(upTo(9), upTo(100), 2), words('-1 x 9223372036854775807 9223372036854775808'));

const number = fc.oneof(
  fc.integer({ min: -20, max: 300 }).map(String),
  fc.integer({ min: -99_999, max: 99_999 }).map((n) => (n / 100).toFixed(2)),
  fc.double().map(String),
  fc.bigInt(-(2n ** 64n), 2n ** 64n).map(String),
  words('0.0 -0.0 -0 1.0 .5 5. +1 007 0x1f 1e3 1e400 -1e4932 1e-4940 1e5000 inf -inf nan 9007199254740991'),
  words('9223372036854775807 -9223372036854775808 9223372036854775807.5 4611686018427387904.0 99999999999999999.5'),
);
const text = fc.string({ unit: oneOf(...'aaabbAB1 _-.\n\\\xe9\xc9'), maxLength: 10 });
const value = mostly(fc.oneof(number, text), fc.oneof(bytes, word('long '.repeat(4000))));
const values = mostly(list(value, 4), list(value, 80), 4);

const atom = fc.oneof(
  words(String.raw`a a b A 1 . \. \\ \d \w \W \s \S \n \x2d \xe9`),
  words(String.raw`[ab] [^a] [a-c] [^A-Z] [\d] []a] [a-] [[:upper:]] [^[:alpha:]_] ${'\xe9 [\x80-\xff]'}`),
);
const repetition = mostly(word(''), words('* + ? *? {2} {0,2} {,1} {1,}'), 2);
const branch = (operand: fc.Arbitrary<string>) =>
  list(
    fc.tuple(operand, repetition).map((parts) => parts.join('')),
    3,
  ).map((parts) => parts.join(''));
const group = list(branch(atom), 2).map((branches) => `(${branches.join('|')})`);
const regex = mostly(
  fc.tuple(oneOf('', '', '^', '\\b', '(?i)'), branch(mostly(atom, group, 4)), oneOf('', '', '$', '\\b', '|b')),
  oneOf('', ...String.raw`( [ [] a{ a{2,1} a{256} a** (a)\1 a\ [b-a] [[:x:]] [[.a.]] ) *a a| \Qa.\E`.split(' ')).map(
    (one) => [one],
  ),
).map((parts) => parts.join(''));
const glob = list(words('* * ? a b A [ab] [^a] \\* 1'), 4).map((parts) => parts.join(''));
const predicate = fc.oneof(
  fc.tuple(word('EXACT'), value),
  fc.tuple(word('match'), mostly(words('a b A 1 . ab \xe9'), text)),
  fc.tuple(word('GLOB'), glob),
);
const grepOption = fc.oneof(fc.tuple(words('AND or NOCASE NOCASE WITHVALUES')), fc.tuple(word('LIMIT'), count));
const grepOptions = maybe(several(grepOption, 3));
const grepRange = fc.oneof(range, fc.constantFrom(['-', '+'], ['+', '-']));
const surplus: Part = mostly(fc.constant<string[]>([]), list(words('x 1 LIMIT REV'), 2), 20);

const WRITES: readonly Row[] = [
  ['ARSET', key, index, values],
  ['ARMSET', key, several(fc.tuple(index, value), 6), surplus],
  ['ARINSERT', key, values],
  ['ARRING', key, count, values],
  ['ARRING', key, upTo(12), list(value, 9)],
  ['ARSEEK', key, index],
  ['ARDEL', key, list(index, 4)],
  ['ARDELRANGE', key, several(fc.tuple(index, index), 2), surplus],
  ['COPY', key, word('c'), word('REPLACE')],
];
const READS: readonly Row[] = [
  ['ARGET', key, index],
  ['ARMGET', key, list(index, 4)],
  ['ARGETRANGE', key, index, index],
  ['ARSCAN', key, range, maybe(fc.tuple(word('limit'), count)), surplus],
  ['ARLASTITEMS', key, count, maybe(word('rev')), surplus],
  ['AROP', key, range, words('SUM sum MIN MAX AND OR XOR USED'), surplus],
  ['AROP', key, range, words('SUM MIN MAX XOR MATCH other')],
  ['AROP', key, range, word('MATCH'), value, surplus],
  ['ARGREP', key, grepRange, grepOptions, several(predicate, 3), grepOptions, surplus],
  ['ARCOUNT', key],
  ['ARLEN', key],
  ['ARNEXT', key],
  ['ARINFO', key, maybe(word('FULL')), surplus],
];

export const arrayWrite = fromRows(WRITES);
export const arrayCommand = mostly(fc.oneof(arrayWrite, fromRows(READS)), fc.constant(['SET', 'b', 'a string']), 60);

/** Fills an array and searches it. The texts have no NUL byte, because Redis lets `$` match before one. */
export const regexSearch = fc
  .tuple(list(text, 40), list(regex, 20), maybe(word('NOCASE')))
  .map(([texts, patterns, option]) => [
    ['ARSET', 'a', '0', ...texts],
    ...patterns.map((pattern) => ['ARGREP', 'a', '-', '+', 'RE', pattern, ...[option].flat()]),
  ]);
