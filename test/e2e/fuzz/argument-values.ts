/**
 * The values that the fuzzer gives to arguments. Each kind has ordinary values, with which commands succeed, and
 * extreme ones: the limits of 32, 48, 53 and 64 bits, and unusual spellings. An argument whose name is not listed here
 * gets the values of its type.
 */
import type { CommandDocArgument } from '../../../src/engine/api/spec/spec.ts';
import type { SeededChoice } from '../differential/seeded-choice.ts';

export interface ValuePool {
  readonly ordinary: readonly string[];
  readonly extreme: readonly string[];
}

export const DATABASES = 4;
const MAX_I64 = 2n ** 63n - 1n;
const MAX_U64 = 2n ** 64n - 1n;

const words = (text: string): string[] => text.split(' ');
const around = (limit: bigint): string[] => [limit - 1n, limit, limit + 1n].map(String);

const LIMITS = [2n ** 31n, 2n ** 32n, 2n ** 46n, 2n ** 48n, 2n ** 53n, 2n ** 53n / 1000n, MAX_I64 / 1000n];
const EXTREME_INTEGERS = [
  ...LIMITS.flatMap(around),
  ...[-(2n ** 31n), -(2n ** 53n), -MAX_I64].flatMap(around),
  // Doubles round these up to 2^63, so they get a larger share.
  ...[0n, 0n, 0n, 0n, 0n, 0n, 1n, 2n, 100n, 511n, 512n, 1024n].map((less) => String(MAX_I64 - less)),
  // These stay below 2^63 when the present time is added.
  ...words('9223370000000000000 9223370000000000 1000000000000000000'),
  ...words(`0 -1 -2 -0 +1 01 1000 65536 1500000 ${MAX_U64}`),
];
const EXTREME_FLOATS = [
  ...words('inf -inf +inf infinity nan -0 -0.0 1e308 -1e308 1.7976931348623157e308 5e-324 1e-320 1e21 1e-7 1e400'),
  ...words('1e4932 -1e4932 1e-4940 0x10 0x1p-1074 .5 5. 1e17 0.30000000000000004 3.0000000000000000001'),
  ...words(`9007199254740993 ${MAX_I64} -${MAX_I64} 85.05112878 -85.05112878 180 -180`),
];
const LONG_TEXTS = [65, 300, 9000, 70_000].map((length) => 'x'.repeat(length));
const EXTREME_IDS = [
  ...words('0-0 0-1 - + $ > * 5-* (1-1 9007199254740993-9007199254740993 4000000000000-0'),
  ...[MAX_I64, MAX_U64].flatMap((n) => [`${n}`, `${n}-*`, `${n}-${n}`, `${n}-${n - 1n}`, `7-${n}`]),
];

const INTEGERS: ValuePool = { ordinary: words('0 1 1 2 2 3 5 -1 10'), extreme: EXTREME_INTEGERS };
const FLOATS: ValuePool = { ordinary: words('0 1 2 1.5 -1 0.1 13.4 50'), extreme: EXTREME_FLOATS };
const TEXTS: ValuePool = {
  ordinary: words('a a b b c 1 2 12'),
  extreme: [
    ...['', ' ', '\r\n', '\0\xff', '*1\r\n$4\r\nPING\r\n', '#', '007', '-0', '1.5', '1e308', 'HYLL'],
    ...[...around(MAX_I64), ...around(-MAX_I64), ...LONG_TEXTS],
    // These values check that a record does not mistake a value for an option.
    ...words('FIELDS NX GET STREAMS DB STORE * ~'),
  ],
};
const IDS: ValuePool = { ordinary: words('0 1-1 1-1 2-0 2-0 3-5 4-0 9'), extreme: EXTREME_IDS };
const DURATIONS: ValuePool = { ordinary: words('1 20 1000 100000 100000'), extreme: EXTREME_INTEGERS };
const DATABASE_NUMBERS: ValuePool = { ordinary: words('0 1 1 2'), extreme: words(`-1 3 ${DATABASES} 4294967297 01`) };
const BOUNDS = { extreme: [...EXTREME_FLOATS, ...EXTREME_INTEGERS, ...words('(1 (inf [ ( - +')] };

const only = (...ordinary: string[]): ValuePool => ({ ordinary, extreme: ordinary });
const library = (name: string, result: number): string =>
  `#!lua name=${name}\nredis.register_function('${name}', function(keys) redis.call('INCR', keys[1]) return ${result} end)`;

export const SCRIPT = "return redis.call('APPEND', KEYS[1], redis.call('TIME')[2])";
export const LIBRARY = library('first', 0);

const JSON_PATHS: ValuePool = {
  ordinary: words('$ $ $.a $.a $.* $..* .b $.c $..a $.a[0] $.n $.d $.a[?@>1]'),
  extreme: ['', '$..*..*..*', '$[0,0,-1]', '$..[::-1]', '$..[?@=~"x+"]', '$.a[9007199254740993]', '$[', '\xff'],
};
const JSON_VALUES: ValuePool = {
  ordinary: words('1 2.5 "x" "x" true null [1,2] {"a":[3],"b":null} {"a":[1,2],"b":"x","c":true,"n":1}'),
  extreme: [
    ...['', '{', '1e308', `${MAX_I64}`, '-0', '{"a":1, "a":"\\u0000"}', `${'['.repeat(128)}${']'.repeat(128)}`],
    ...[...LONG_TEXTS.map((text) => `"${text}"`), `[${'1234,'.repeat(15_000)}0]`],
  ],
};

/** The first pattern that matches `<command> <argument>` decides. */
const BY_NAME: readonly (readonly [RegExp, ValuePool])[] = [
  [/^ar\w+ (index|start|end)$/, { ordinary: words('0 1 2 3 5 40'), extreme: [...EXTREME_INTEGERS, `${MAX_U64 - 1n}`] }],
  [/^bf\.\S+ error-rate$/, { ordinary: words('0.01 0.5 0.001'), extreme: words('0 1 1e-19 5e-324 nan inf -1') }],
  // A sketch allocates all its memory at once, so a large valid size would only slow the run down.
  [
    /^(cf|cms|topk|tdigest)\.\S+ (capacity|expansion|width|depth|topk|compression)$/,
    { ordinary: words('2 5 5 10 20'), extreme: [...LIMITS.flatMap(around), ...words('0 -1 1 100 101')] },
  ],
  [/ low-quantile$/, { ...FLOATS, ordinary: words('0 0.1 0.4') }],
  [/ high-quantile$/, { ...FLOATS, ordinary: words('0.4 0.9 1') }],
  [
    /^(cms|topk|tdigest)\.\S+ (error|probability|decay|quantile)$/,
    { ordinary: words('0.1 0.4 0.9'), extreme: words('0 1 0.01 1e-19 5e-324 nan inf -1') },
  ],
  [/^ft\.\S+ index$/, { ...TEXTS, ordinary: words('i i j alias') }],
  [/^ft\.\S+ (dict|term)$/, { ...TEXTS, ordinary: words('a a b') }],
  [/^ft\.spellcheck distance$/, { ...INTEGERS, ordinary: words('1 2 4') }],
  [/^ft\.\S+ scorer$/, only('TFIDF', 'BM25STD.NORM', 'DISMAX')],
  [/^ft\.\S+ alias$/, { ...TEXTS, ordinary: words('alias alias other') }],
  [/^ft\.\S+ (identifier|field)$/, { ...TEXTS, ordinary: words('a a b c $.a $.b $..*') }],
  [/^ft\.(create|alter) option$/, only('SORTABLE', 'INDEXMISSING', 'NOINDEX')],
  [/^ft\.\S+ language$/, { ...TEXTS, ordinary: words('english german russian') }],
  // A temporary index would be dropped at a moment that no record of the fuzzer explains.
  [/^ft\.create seconds$/, only('0', '100000')],
  [/^ft\.\S+ query$/, { ...TEXTS, ordinary: words('* * a -a "a,b" a* @a:{a|1} @a:[1,+inf] @b:x %a% ismissing(@a)') }],
  [/^ts\.\S+ size$/, { ordinary: words('48 128 4096'), extreme: [...EXTREME_INTEGERS, '1048576'] }],
  [/^ts\.\S+ (from-)?timestamp$/, { ordinary: words('0 1 2 5 12 13 50 200 -'), extreme: [...EXTREME_INTEGERS, '*'] }],
  [/^ts\.\S+ to-timestamp$/, { ordinary: words('2 12 100 + +'), extreme: EXTREME_INTEGERS }],
  [/^ts\.\S+ (bucket-duration|retention-period)$/, { ordinary: words('1 3 10 100'), extreme: EXTREME_INTEGERS }],
  [/^ts\.\S+ alignment$/, { ordinary: words('0 1 7'), extreme: [...EXTREME_INTEGERS, '-', '+'] }],
  [/^ts\.\S+ aggregators$/, only('avg', 'twa', 'last', 'std.s', 'countnan', 'min,twa,countall')],
  [/^ts\.\S+ (min|max)$/, FLOATS],
  [/^ts\.\S+ reducer$/, only('sum', 'count', 'var.p')],
  [
    /^ts\.\S+ matcher$/,
    { ordinary: words('a=a a=a a=b a=(a,b,1) a=(a,b) a=(a,b) b= b!= a!=b'), extreme: [...TEXTS.extreme, 'a=(', '='] },
  ],
  [/^json\.\S+ path$/, JSON_PATHS],
  [/^json\.(?!num)\S+ value$/, JSON_VALUES],
  [
    /^v(add|sim) fp32$/,
    { ordinary: words('abcd abcdefgh hgfedcba'), extreme: ['', 'abc', '\xff\xff\xff\xff', '\xff\xff\x7f\x7f'] },
  ],
  [/^vadd links$/, { ...INTEGERS, ordinary: ['16'] }],
  [/^v(add|sim) (reduce|ef|filter-ef)$/, { ...INTEGERS, ordinary: words('1 1 2') }],
  [/^v(add|setattr) attributes$/, JSON_VALUES],
  [
    /^vsim expression$/,
    {
      ordinary: words('.n>0 .n%2 "x"in.b 1in.a'),
      extreme: ['', '.n>', '"', `${'!('.repeat(9000)}1${')'.repeat(9000)}`],
    },
  ],
  [/^vrange start$/, { ...BOUNDS, ordinary: words('- [a (a') }],
  [/^vrange end$/, { ...BOUNDS, ordinary: words('+ [b (c') }],
  [/ (db|destination-db|index[12])$/, DATABASE_NUMBERS],
  [/ unix-time-seconds$/, { ordinary: words('1 4000000000 4000000001'), extreme: EXTREME_INTEGERS }],
  [/ unix-time-milliseconds$/, { ordinary: words('1 4000000000000 4000000000001'), extreme: EXTREME_INTEGERS }],
  [/ (seconds|milliseconds|idmp-duration)$/, DURATIONS],
  [/ ttl$/, { ...DURATIONS, ordinary: words('0 0 20 100000 4000000000000') }],
  [/ min-idle-time$/, { ...INTEGERS, ordinary: words('0 0 0 1') }],
  [/ (group|consumer|pid)$/, { ...TEXTS, ordinary: words('a a a b') }],
  [/^xreadgroup id$/, { ...IDS, ordinary: words('> > > 0') }],
  [/^(xadd id|xsetid last-id)$/, { ...IDS, ordinary: words('5-0 6-* 9-9 100-1 4000000000000-5') }],
  [/^x\S+ (.*id|start|end)$/, IDS],
  [/ threshold$/, { ordinary: words('0 1 2 3 100'), extreme: [...EXTREME_INTEGERS, ...EXTREME_IDS] }],
  [/lex\S* min$/, { ...BOUNDS, ordinary: words('- [a (a') }],
  [/lex\S* max$/, { ...BOUNDS, ordinary: words('+ [b (c') }],
  [/ (min|max)$/, { ...BOUNDS, ordinary: words('0 0 1 2 -1 5 - +') }],
  [/ (lowerbound|upperbound|weight)$/, { ...BOUNDS, ordinary: words('0 1 2 -5 100') }],
  [/^zincrby increment$/, FLOATS],
  [/ (radius|width|height)$/, { ...FLOATS, ordinary: words('1 500 20000') }],
  [/^setbit value$/, { ...INTEGERS, ordinary: words('0 1') }],
  [/ encoding$/, { ordinary: words('u8 i8 u4 i32'), extreme: words('i64 u63 u64 i1 u1 i53 u54') }],
  [/ pattern$/, only('#', 'nosort', 'plain:string{*}', 'cache:string{*}', 'cache:hash{*}->a', 'plain:hash{*}->b')],
  [/^pfdebug subcommand$/, only('TODENSE', 'GETREG', 'DECODE', 'ENCODING')],
  // These are the digests of `12` and `a`.
  [/ ifd(eq|ne)-digest$/, { ...TEXTS, ordinary: words('7ecd2e572c949f74 E6C632B61E964E1F') }],
  [/ script$/, only(SCRIPT)],
  [/ function-code$/, only(LIBRARY, library('first', 1), library('second', 2))],
  [/ (function|library-name)$/, only('first', 'second')],
];

/** Returns the values for an argument of `command`, which is a full name such as `xgroup|create`. */
export function poolOf(command: string, argument: CommandDocArgument): ValuePool {
  const name = `${command} ${argument.name}`;
  const named = BY_NAME.find(([pattern]) => pattern.test(name));
  if (named !== undefined) return named[1];
  if (argument.type === 'double') return FLOATS;
  return argument.type === 'integer' || argument.type === 'unix-time' ? INTEGERS : TEXTS;
}

/** Picks a value. It is an extreme one with probability `extremeShare`. */
export function valueFrom(pool: ValuePool, choice: SeededChoice, extremeShare: number): string {
  return choice.one(choice.chance(extremeShare) ? pool.extreme : pool.ordinary);
}
