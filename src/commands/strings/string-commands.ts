/** String commands. */

import type { CommandSpec } from '../../engine/api/command-spec.ts';
import type { CommandDocArgument, KeyFlag, KeySpec } from '../../engine/api/spec/spec.ts';
import {
  block,
  commandFamily,
  deprecated,
  double,
  integer,
  keyArgument,
  keysFrom,
  oneKey,
  oneOf,
  option,
  optional,
  optionalToken,
  several,
  text,
  token,
} from '../../engine/api/spec-parts.ts';
import type { Args } from '../../resp/args.ts';
import { lcs } from './lcs.ts';
import { digest } from './string-comparison.ts';
import { delex, delifeq, msetex } from './string-conditional.ts';
import { add, addArgument, incrbyfloat } from './string-counter.ts';
import { append, setrange, setrangePadding } from './string-edit.ts';
import { increx } from './string-increx.ts';
import { mget, mset, msetnx } from './string-multi.ts';
import { get, getdel, getex, getrange, strlen } from './string-read.ts';
import { getset, set, setExpiring, setnx, setReplaces } from './string-set.ts';

const command = commandFamily('string', 'string');

const KEY = keyArgument();
const VALUE = text('value');

/** Describes a keyword followed by a time, such as `EX seconds`. */
function timeOption(name: string, word: string, since?: string): CommandDocArgument {
  const type = name.startsWith('unix-time') ? 'unix-time' : 'integer';
  return since === undefined ? { name, type, token: word } : { name, type, token: word, since };
}

const TIME_OPTIONS = [
  timeOption('seconds', 'EX'),
  timeOption('milliseconds', 'PX'),
  timeOption('unix-time-seconds', 'EXAT'),
  timeOption('unix-time-milliseconds', 'PXAT'),
];

const SET_KEY: KeySpec = {
  ...oneKey(1, 'RW', 'access', 'update', 'variable_flags'),
  notes: 'Reads the key only with `GET`, `IFEQ`, `IFNE`, `IFDEQ` or `IFDNE`',
};
const EXPIRING_KEY: KeySpec = {
  ...oneKey(1, 'RW', 'access', 'update'),
  notes: 'RW because it changes when the key expires',
};
const TWO_KEYS: KeySpec = { ...oneKey(1, 'RO', 'access'), find: { kind: 'range', last: 1, step: 1, limit: 0 } };
const COUNTED_PAIRS: KeySpec = {
  flags: ['OW', 'update'],
  begin: 1,
  find: { kind: 'keynum', keynumIndex: 0, firstKey: 1, step: 2 },
};

/** Conditions that compare the old value, or its digest. */
const COMPARISONS = ['ifeq-value', 'ifne-value', 'ifdeq-digest', 'ifdne-digest'].map((name) => ({
  ...text(name),
  token: name.split('-')[0].toUpperCase(),
}));

/** Keys, each followed by its value. */
const PAIRS = several(block('data', KEY, VALUE));

/** Describes MSET or MSETNX. */
function pairSetter(
  name: string,
  keyFlag: KeyFlag,
  summary: string,
  responsePolicy: string,
  run: CommandSpec['run'],
): CommandSpec {
  const keys: KeySpec = { flags: ['OW', keyFlag], begin: 1, find: { kind: 'range', last: -1, step: 2, limit: 0 } };
  return command(name, '1.0.1', -3, ['write', 'denyoom'], [keys], {
    summary,
    complexity: 'O(N) for N keys',
    arguments: [PAIRS],
    tips: ['request_policy:multi_shard', `response_policy:${responsePolicy}`],
    storedValues: { first: 2, step: 2, replaces: () => keyFlag === 'update' },
    run,
  });
}

/** Builds the spec of INCR, DECR or one of their variants. */
function counter(
  name: string,
  increment: CommandDocArgument | null,
  summary: string,
  run: CommandSpec['run'],
): CommandSpec {
  const args = increment === null ? [KEY] : [KEY, increment];
  return command(name, '1.0.0', 1 + args.length, ['write', 'denyoom', 'fast'], [oneKey(1, 'RW', 'access', 'update')], {
    summary,
    complexity: 'O(1)',
    arguments: args,
    run,
  });
}

/** Describes SETEX or PSETEX. */
function expiringSetter(name: string, since: string, time: string, unitMs: number, option: string): CommandSpec {
  return command(name, since, 4, ['write', 'denyoom'], [oneKey(1, 'OW', 'update')], {
    summary: `Sets a key to a string that expires after a number of ${time}.`,
    complexity: 'O(1)',
    arguments: [KEY, integer(time), VALUE],
    ...deprecated('2.6.12', `\`SET\` with the \`${option}\` argument`),
    storedValues: { first: 3, step: 0, replaces: () => true },
    isQuick: true,
    run: (ctx, args, reply) => setExpiring(ctx, args, name, unitMs, reply),
  });
}

/** Describes GETRANGE or SUBSTR. */
function rangeReader(name: string, since: string, summary: string): CommandSpec {
  return command(name, since, 4, ['readonly'], [oneKey(1, 'RO', 'access')], {
    summary,
    complexity: 'O(N) for N bytes in the reply',
    arguments: [KEY, integer('start'), integer('end')],
    run: getrange,
  });
}

const SET_READERS = ['get', 'ifeq', 'ifne', 'ifdeq', 'ifdne'];

/** Returns true if this SET has an option that depends on the old value. */
function setReadsKey(args: Args): boolean {
  for (let i = 3; i < args.count; i++) {
    if (SET_READERS.some((word) => args.equalsIgnoreCase(i, word))) return true;
  }
  return false;
}

const READERS: CommandSpec[] = [
  command('get', '1.0.0', 2, ['readonly', 'fast'], [oneKey(1, 'RO', 'access')], {
    summary: 'Returns the string at a key.',
    complexity: 'O(1)',
    arguments: [KEY],
    run: get,
  }),
  command('getex', '6.2.0', -2, ['write', 'fast'], [EXPIRING_KEY], {
    summary: 'Returns the string at a key and optionally sets or removes its expiry.',
    complexity: 'O(1)',
    arguments: [KEY, optional(oneOf('expiration', ...TIME_OPTIONS, token('PERSIST')))],
    run: getex,
  }),
  command('getdel', '6.2.0', 2, ['write', 'fast'], [oneKey(1, 'RW', 'access', 'delete')], {
    summary: 'Returns the string at a key and deletes the key.',
    complexity: 'O(1)',
    arguments: [KEY],
    freesOnly: true,
    handsOut: true,
    run: getdel,
  }),
  command('strlen', '2.2.0', 2, ['readonly', 'fast'], [oneKey(1, 'RO')], {
    summary: 'Returns the length of a string in bytes.',
    complexity: 'O(1)',
    arguments: [KEY],
    run: strlen,
  }),
  rangeReader('getrange', '2.4.0', 'Returns the part of a string between two byte offsets.'),
  {
    ...rangeReader('substr', '1.0.0', 'Returns a part of a string; the old name of GETRANGE.'),
    ...deprecated('2.0.0', '`GETRANGE`'),
  },
  command('mget', '1.0.0', -2, ['readonly', 'fast'], [keysFrom(1, 'RO', 'access')], {
    summary: 'Returns the strings at several keys, read atomically.',
    complexity: 'O(N) for N keys',
    arguments: [several(KEY)],
    tips: ['request_policy:multi_shard'],
    run: mget,
  }),
  command('lcs', '7.0.0', -3, ['readonly'], [TWO_KEYS], {
    summary: 'Finds the longest common subsequence of two strings: its bytes, its length or the ranges that match.',
    complexity: 'O(N*M) for strings of N and M bytes',
    arguments: [
      keyArgument('key1'),
      keyArgument('key2'),
      optionalToken('LEN'),
      optionalToken('IDX'),
      option('MINMATCHLEN', integer('min-match-len')),
      optionalToken('WITHMATCHLEN'),
    ],
    run: lcs,
  }),
];

const SETTERS: CommandSpec[] = [
  command('set', '1.0.0', -3, ['write', 'denyoom'], [SET_KEY], {
    summary: 'Sets a key to a string and replaces a value of any type. A condition and an expiry are optional.',
    complexity: 'O(1)',
    keyUse: (args) => (setReadsKey(args) ? ['RW', 'access', 'update'] : ['OW', 'update']),
    history: [
      ['2.6.12', 'Added `EX`, `PX`, `NX` and `XX`.'],
      ['6.0.0', 'Added `KEEPTTL`.'],
      ['6.2.0', 'Added `GET`, `EXAT` and `PXAT`.'],
      ['7.0.0', 'Allowed `NX` together with `GET`.'],
      ['8.4.0', 'Added `IFEQ`, `IFNE`, `IFDEQ` and `IFDNE`.'],
    ],
    arguments: [
      KEY,
      VALUE,
      optional(oneOf('condition', token('NX'), token('XX'), ...COMPARISONS), '2.6.12'),
      optionalToken('GET', '6.2.0'),
      optional(
        oneOf(
          'expiration',
          timeOption('seconds', 'EX', '2.6.12'),
          timeOption('milliseconds', 'PX', '2.6.12'),
          timeOption('unix-time-seconds', 'EXAT', '6.2.0'),
          timeOption('unix-time-milliseconds', 'PXAT', '6.2.0'),
          token('KEEPTTL', '6.0.0'),
        ),
      ),
    ],
    storedValues: { first: 2, step: 0, replaces: setReplaces },
    isQuick: true,
    run: set,
  }),
  command('setnx', '1.0.0', 3, ['write', 'denyoom', 'fast'], [oneKey(1, 'OW', 'insert')], {
    summary: 'Sets a key to a string if the key does not exist.',
    complexity: 'O(1)',
    arguments: [KEY, VALUE],
    ...deprecated('2.6.12', '`SET` with the `NX` argument'),
    storedValues: { first: 2, step: 0 },
    run: setnx,
  }),
  expiringSetter('setex', '2.0.0', 'seconds', 1000, 'EX'),
  expiringSetter('psetex', '2.6.0', 'milliseconds', 1, 'PX'),
  command('getset', '1.0.0', 3, ['write', 'denyoom', 'fast'], [oneKey(1, 'RW', 'access', 'update')], {
    summary: 'Sets a key to a string and returns the old one.',
    complexity: 'O(1)',
    arguments: [KEY, VALUE],
    ...deprecated('6.2.0', '`SET` with the `GET` argument'),
    storedValues: { first: 2, step: 0, replaces: () => true },
    run: getset,
  }),
  command('append', '2.0.0', 3, ['write', 'denyoom', 'fast'], [oneKey(1, 'RW', 'insert')], {
    summary: 'Appends bytes to a string. Creates the key if it does not exist.',
    complexity: 'Amortized O(1) for short values, because a growing string preallocates spare capacity',
    arguments: [KEY, VALUE],
    run: append,
  }),
  command('setrange', '2.2.0', 4, ['write', 'denyoom'], [oneKey(1, 'RW', 'update')], {
    summary: 'Overwrites part of a string at an offset, padding the string with zero bytes if needed.',
    complexity: 'O(M) for M bytes written or added',
    arguments: [KEY, integer('offset'), VALUE],
    paddedBytes: setrangePadding,
    run: setrange,
  }),
  {
    ...pairSetter('mset', 'update', 'Sets several keys to strings, atomically.', 'all_succeeded', mset),
    isQuick: true,
    argumentsPerKey: 2,
    replyToParts: (reply) => reply.ok(),
  },
  pairSetter(
    'msetnx',
    'insert',
    'Sets several keys to strings, atomically, if none of the keys exists.',
    'agg_min',
    msetnx,
  ),
];

const COUNTERS: CommandSpec[] = [
  counter('incr', null, 'Adds one to the integer at a key; a missing key counts as 0.', (ctx, _args, reply) =>
    add(ctx, 1, reply),
  ),
  counter('decr', null, 'Subtracts one from the integer at a key; a missing key counts as 0.', (ctx, _args, reply) =>
    add(ctx, -1, reply),
  ),
  counter('incrby', integer('increment'), 'Adds a number to the integer at a key.', (ctx, args, reply) =>
    addArgument(ctx, args, 1, reply),
  ),
  counter('decrby', integer('decrement'), 'Subtracts a number from the integer at a key.', (ctx, args, reply) =>
    addArgument(ctx, args, -1, reply),
  ),
  {
    ...counter('incrbyfloat', double('increment'), 'Adds a floating point number to the number at a key.', incrbyfloat),
    since: '2.6.0',
  },
];

/**
 * Commands that are newer than Redis 7.2: DELIFEQ of Valkey 9; DIGEST, DELEX and MSETEX of Redis 8.4, INCREX of 8.8.
 */
const NEWER: CommandSpec[] = [
  command('increx', '8.8.0', -2, ['write', 'denyoom', 'fast'], [oneKey(1, 'RW', 'access', 'update')], {
    summary: 'Increments the number at a key within bounds, and optionally sets or removes its expiry.',
    complexity: 'O(1)',
    arguments: [
      KEY,
      optional(oneOf('increment', { ...double('float'), token: 'BYFLOAT' }, { ...integer('integer'), token: 'BYINT' })),
      optionalToken('SATURATE'),
      option('LBOUND', text('lowerbound')),
      option('UBOUND', text('upperbound')),
      optional(oneOf('expiration', ...TIME_OPTIONS, token('PERSIST'))),
      optionalToken('ENX'),
    ],
    run: increx,
  }),
  command('digest', '8.4.0', 2, ['readonly', 'fast'], [oneKey(1, 'RO', 'access')], {
    summary: 'Returns the digest (XXH3) of the string at a key, for use with `IFDEQ` and `IFDNE`.',
    complexity: 'O(N) for N bytes',
    arguments: [KEY],
    run: digest,
  }),
  command('delifeq', '9.0.0', 3, ['write', 'fast'], [oneKey(1, 'RM', 'delete')], {
    summary: 'Deletes a key if it holds a given string.',
    complexity: 'O(1)',
    arguments: [KEY, VALUE],
    freesOnly: true,
    run: delifeq,
  }),
  command('delex', '8.4.0', -2, ['write', 'fast'], [oneKey(1, 'RW', 'delete', 'variable_flags')], {
    summary: 'Deletes a key, optionally only if its value or digest equals, or differs from, a given one.',
    complexity: 'O(1); O(N) for a string of N bytes with `IFDEQ` or `IFDNE`',
    arguments: [KEY, optional(oneOf('condition', ...COMPARISONS))],
    freesOnly: true,
    keyUse: (args) => (args.count > 2 ? ['RW', 'access', 'delete'] : ['RM', 'delete']),
    run: delex,
  }),
  command('msetex', '8.4.0', -4, ['write', 'denyoom'], [COUNTED_PAIRS], {
    summary: 'Atomically sets several keys to strings, with an optional shared condition and expiry.',
    complexity: 'O(N) for N keys',
    arguments: [
      integer('numkeys'),
      PAIRS,
      optional(oneOf('condition', token('NX'), token('XX'))),
      optional(oneOf('expiration', ...TIME_OPTIONS, token('KEEPTTL'))),
    ],
    tips: ['request_policy:multi_shard', 'response_policy:all_succeeded'],
    run: msetex,
  }),
];

export const STRING_COMMANDS: CommandSpec[] = [...READERS, ...SETTERS, ...COUNTERS, ...NEWER];
