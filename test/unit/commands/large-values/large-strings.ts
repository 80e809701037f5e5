/**
 * Cases for large strings, bitmaps and HyperLogLogs, and for commands with many keys. A string is 100 × n bytes long.
 */
import { each, inBatches, type LargeGroup, one, onNew, words } from './large-case.ts';

const BYTES = 100;
const text = (bytes: number, pattern = 'Skein-0123456789 abcdef') => Buffer.alloc(bytes, pattern);
const key = (i: number) => `key:${i}`;
const value = (i: number) => `value:${i}`;
const newKey = (i: number) => `new:${i}`;
const removeNew = { before: (n: number) => inBatches(n, ['DEL'], newKey) };
/** LCS compares each pair of bytes, so its strings are shorter. */
const side = (n: number) => Math.ceil(Math.sqrt(n) * 10);
const counters = (n: number) => Math.ceil(n / 2000);

export const LARGE_STRINGS: LargeGroup = {
  subject: 'strings',
  fill: (n) => [
    ['SET', 'a', text(n * BYTES)],
    ['SET', 'b', text(n * BYTES, 'another text')],
    ['SETRANGE', 'zeros', n * BYTES, '\x01'],
    ['SET', 'left', text(side(n), 'ACGTTGCAAC')],
    ['SET', 'right', text(side(n), 'GATTACA')],
  ],
  cases: [
    onNew('set', (n) => ['SET', 't', text(n * BYTES)]),
    one('get', () => ['GET', 'a']),
    one('getrange', () => ['GETRANGE', 'a', 1, -2]),
    one('substr', () => ['SUBSTR', 'a', 1, -2]),
    one('digest', () => ['DIGEST', 'a']),
    one('delex', () => ['DELEX', 'a', 'IFDEQ', '0000000000000000']),
    one('lcs', () => ['LCS', 'left', 'right']),
    one('lcs', () => ['LCS', 'left', 'right', 'IDX', 'WITHMATCHLEN'], { variant: 'IDX' }),
    onNew('append', (n) => ['APPEND', 't', text(n * BYTES)]),
    {
      command: 'append',
      variant: 'many',
      before: () => [['DEL', 't']],
      run: (n) => each(n / 10, () => ['APPEND', 't', text(BYTES)]),
    },
    onNew('setrange', (n) => ['SETRANGE', 't', n * BYTES, 'x']),
    one('bitcount', () => ['BITCOUNT', 'a']),
    one('bitcount', () => ['BITCOUNT', 'a', 1, -2, 'BIT'], { variant: 'BIT' }),
    one('bitpos', () => ['BITPOS', 'zeros', 1]),
    one('bitop', () => ['BITOP', 'AND', 't', 'a', 'b'], { variant: 'AND' }),
    one('bitop', () => ['BITOP', 'XOR', 't', 'a', 'b', 'zeros'], { variant: 'XOR' }),
    one('bitop', () => ['BITOP', 'NOT', 't', 'a'], { variant: 'NOT' }),
    one('bitfield', (n) => [
      'BITFIELD',
      't',
      ...words(
        n >> 2,
        () => 'INCRBY',
        () => 'u8',
        (i) => `#${i}`,
        () => 1,
      ),
    ]),
    one('bitfield_ro', (n) => [
      'BITFIELD_RO',
      'a',
      ...words(
        n >> 2,
        () => 'GET',
        () => 'u8',
        (i) => `#${i}`,
      ),
    ]),
    one('copy', () => ['COPY', 'a', 'two', 'REPLACE'], { variant: 'string' }),
    one('dump', () => ['DUMP', 'a'], { variant: 'string' }),
  ],
};

export const LARGE_HYPER_LOG_LOGS: LargeGroup = {
  subject: 'hyperloglogs',
  fill: (n) => each(counters(n), (k) => ['PFADD', key(k), ...words(3000, (i) => `${k}:${i}`)]),
  cases: [
    onNew('pfadd', (n) => ['PFADD', 't', ...words(n, value)]),
    one('pfcount', (n) => ['PFCOUNT', ...words(counters(n), key)]),
    onNew('pfmerge', (n) => ['PFMERGE', 't', ...words(counters(n), key)]),
  ],
};

export const MANY_KEYS: LargeGroup = {
  subject: 'keys',
  fill: (n) => inBatches(n, ['MSET'], key, value),
  cases: [
    one('mget', (n) => ['MGET', ...words(n, key)]),
    one('mset', (n) => ['MSET', ...words(n, newKey, value)]),
    one('msetnx', (n) => ['MSETNX', ...words(n, newKey, value)], removeNew),
    one('msetex', (n) => ['MSETEX', n, ...words(n, newKey, value), 'EX', 1000], removeNew),
    one('del', (n) => ['DEL', ...words(n, newKey)], { before: (n) => inBatches(n, ['MSET'], newKey, value) }),
    one('unlink', (n) => ['UNLINK', ...words(n, newKey)], { before: (n) => inBatches(n, ['MSET'], newKey, value) }),
    one('exists', (n) => ['EXISTS', ...words(n, key)]),
    one('touch', (n) => ['TOUCH', ...words(n, key)]),
    one('keys', () => ['KEYS', '*']),
    one('keys', () => ['KEYS', 'key:*99'], { variant: 'pattern' }),
    one('scan', (n) => ['SCAN', 0, 'COUNT', n]),
    one('watch', (n) => ['WATCH', ...words(n, key)]),
    one('blpop', (n) => ['BLPOP', ...words(n, newKey), 'list', 0], {
      before: (n) => [...removeNew.before(n), ['RPUSH', 'list', 'x']],
    }),
    one('brpop', (n) => ['BRPOP', ...words(n, newKey), 'list', 0], { before: () => [['RPUSH', 'list', 'x']] }),
    one('command|getkeys', (n) => ['COMMAND', 'GETKEYS', 'MSET', ...words(n, key, value)]),
    one('command|getkeysandflags', (n) => ['COMMAND', 'GETKEYSANDFLAGS', 'MSET', ...words(n, key, value)]),
    { command: 'swapdb', run: () => each(2, () => ['SWAPDB', 0, 1]) },
    { command: 'exec', before: () => [['MULTI']], run: (n) => [...each(n, (i) => ['GET', key(i)]), ['EXEC']] },
    { command: 'discard', before: (n) => [['MULTI'], ...each(n, (i) => ['GET', key(i)])], run: () => [['DISCARD']] },
    one('save', () => ['SAVE']),
    one('flushdb', () => ['FLUSHDB'], {
      before: (n) => [['SELECT', 2], ...inBatches(n, ['MSET'], newKey, value)],
    }),
    one('flushall', () => ['FLUSHALL'], { before: (n) => inBatches(n, ['MSET'], key, value) }),
  ],
};
