/** Hash commands. */

import type { CommandSpec } from '../../engine/api/command-spec.ts';
import { PART } from '../../engine/api/listpack-replies.ts';
import { scanMembers } from '../../engine/api/member-scan.ts';
import type { CommandDocArgument } from '../../engine/api/spec/spec.ts';
import {
  block,
  commandFamily,
  deprecated,
  double,
  integer,
  keyArgument,
  NONDETERMINISTIC,
  oneKey,
  oneOf,
  optional,
  optionalToken,
  SCAN_ARGUMENTS,
  several,
  text,
  token,
} from '../../engine/api/spec-parts.ts';
import { hincrby, hincrbyfloat } from './hash-counter.ts';
import { expireFields, hpersist, replyExpiry } from './hash-field-expiry.ts';
import { hgetdel, hgetex, hsetex } from './hash-field-options.ts';
import { hrandfield } from './hash-random.ts';
import { hexists, hget, hlen, hmget, hstrlen, replyAll } from './hash-read.ts';
import { HASH_WALK } from './hash-scan.ts';
import { hdel, hmset, hset, hsetnx } from './hash-write.ts';

const command = commandFamily('hash', 'hash');

const KEY = keyArgument();
const FIELD = text('field');
const VALUE = text('value');
const FIELDS = several(FIELD);
const PAIRS = several(block('data', FIELD, VALUE));
const COUNT = integer('numfields');
const UNORDERED = ['nondeterministic_output_order'];
const PER_FIELD = 'O(N) for N field arguments';
const ALL_FIELDS = 'O(N) for N fields in the hash';

/** Describes the arguments `FIELDS numfields …`. */
function fieldsBlock(...what: CommandDocArgument[]): CommandDocArgument {
  return { ...block('fields', COUNT, ...what), token: 'FIELDS' };
}

function time(name: string, word: string): CommandDocArgument {
  return { name, type: name.startsWith('unix-time') ? 'unix-time' : 'integer', token: word };
}

const LIFETIMES = [
  time('seconds', 'EX'),
  time('milliseconds', 'PX'),
  time('unix-time-seconds', 'EXAT'),
  time('unix-time-milliseconds', 'PXAT'),
];

const CONDITION = optional(oneOf('condition', token('NX'), token('XX'), token('GT'), token('LT')));

/** Describes HEXPIRE, HPEXPIRE, HEXPIREAT or HPEXPIREAT. */
function expirySetter(name: string, isRelative: boolean, unitMs: number, summary: string): CommandSpec {
  const unit = unitMs === 1 ? 'milliseconds' : 'seconds';
  const time: CommandDocArgument = isRelative ? integer(unit) : { name: `unix-time-${unit}`, type: 'unix-time' };
  return command(name, '7.4.0', -6, ['write', 'fast'], [oneKey(1, 'RW', 'update')], {
    summary,
    complexity: PER_FIELD,
    arguments: [KEY, time, CONDITION, fieldsBlock(FIELDS)],
    run: (ctx, args, reply) => expireFields(ctx, args, name, isRelative, unitMs, reply),
  });
}

/** Describes HTTL, HPTTL, HEXPIRETIME or HPEXPIRETIME. */
function expiryReader(name: string, isRelative: boolean, unitMs: number, summary: string): CommandSpec {
  return command(name, '7.4.0', -5, ['readonly', 'fast'], [oneKey(1, 'RO', 'access')], {
    summary,
    complexity: PER_FIELD,
    arguments: [KEY, fieldsBlock(FIELDS)],
    tips: isRelative ? NONDETERMINISTIC : undefined,
    run: (ctx, args, reply) => replyExpiry(ctx, args, isRelative, unitMs, reply),
  });
}

export const HASH_COMMANDS: CommandSpec[] = [
  command('hset', '2.0.0', -4, ['write', 'denyoom', 'fast'], [oneKey(1, 'RW', 'update')], {
    summary: 'Sets fields of a hash. Creates the key if it does not exist.',
    complexity: PER_FIELD,
    arguments: [KEY, PAIRS],
    history: [['4.0.0', 'Accepts multiple field-value pairs.']],
    storedValues: { first: 3, step: 2 },
    run: hset,
  }),
  command('hsetnx', '2.0.0', 4, ['write', 'denyoom', 'fast'], [oneKey(1, 'RW', 'insert')], {
    summary: 'Sets a field to a value if the field does not exist.',
    complexity: 'O(1)',
    arguments: [KEY, FIELD, VALUE],
    storedValues: { first: 3, step: 0 },
    run: hsetnx,
  }),
  command('hmset', '2.0.0', -4, ['write', 'denyoom', 'fast'], [oneKey(1, 'RW', 'update')], {
    summary: 'Sets fields of a hash to values.',
    complexity: PER_FIELD,
    arguments: [KEY, PAIRS],
    ...deprecated('4.0.0', '`HSET` with multiple field-value pairs'),
    storedValues: { first: 3, step: 2 },
    run: hmset,
  }),
  command('hget', '2.0.0', 3, ['readonly', 'fast'], [oneKey(1, 'RO', 'access')], {
    summary: 'Returns the value of a field.',
    complexity: 'O(1)',
    arguments: [KEY, FIELD],
    run: hget,
  }),
  command('hmget', '2.0.0', -3, ['readonly', 'fast'], [oneKey(1, 'RO', 'access')], {
    summary: 'Returns the values of several fields.',
    complexity: PER_FIELD,
    arguments: [KEY, FIELDS],
    run: hmget,
  }),
  command('hdel', '2.0.0', -3, ['write', 'fast'], [oneKey(1, 'RW', 'delete')], {
    summary: 'Deletes fields from a hash. Deletes the key if no fields remain.',
    complexity: PER_FIELD,
    arguments: [KEY, FIELDS],
    history: [['2.4.0', 'Accepts multiple fields.']],
    freesOnly: true,
    run: hdel,
  }),
  command('hlen', '2.0.0', 2, ['readonly', 'fast'], [oneKey(1, 'RO')], {
    summary: 'Counts the fields of a hash.',
    complexity: 'O(1)',
    arguments: [KEY],
    run: hlen,
  }),
  command('hstrlen', '3.2.0', 3, ['readonly', 'fast'], [oneKey(1, 'RO')], {
    summary: 'Returns the length of the value of a field in bytes.',
    complexity: 'O(1)',
    arguments: [KEY, FIELD],
    run: hstrlen,
  }),
  command('hincrby', '2.0.0', 4, ['write', 'denyoom', 'fast'], [oneKey(1, 'RW', 'access', 'update')], {
    summary: 'Adds an integer to the value of a field.',
    complexity: 'O(1)',
    arguments: [KEY, FIELD, integer('increment')],
    run: hincrby,
  }),
  command('hincrbyfloat', '2.6.0', 4, ['write', 'denyoom', 'fast'], [oneKey(1, 'RW', 'access', 'update')], {
    summary: 'Adds a floating point number to the value of a field.',
    complexity: 'O(1)',
    arguments: [KEY, FIELD, double('increment')],
    run: hincrbyfloat,
  }),
  command('hkeys', '2.0.0', 2, ['readonly'], [oneKey(1, 'RO', 'access')], {
    summary: 'Returns all fields of a hash.',
    complexity: ALL_FIELDS,
    arguments: [KEY],
    tips: UNORDERED,
    run: (ctx, _args, reply) => replyAll(ctx, PART.field, reply),
  }),
  command('hvals', '2.0.0', 2, ['readonly'], [oneKey(1, 'RO', 'access')], {
    summary: 'Returns all values of a hash.',
    complexity: ALL_FIELDS,
    arguments: [KEY],
    tips: UNORDERED,
    run: (ctx, _args, reply) => replyAll(ctx, PART.value, reply),
  }),
  command('hgetall', '2.0.0', 2, ['readonly'], [oneKey(1, 'RO', 'access')], {
    summary: 'Returns all fields of a hash with their values.',
    complexity: ALL_FIELDS,
    arguments: [KEY],
    tips: UNORDERED,
    run: (ctx, _args, reply) => replyAll(ctx, PART.both, reply),
  }),
  command('hexists', '2.0.0', 3, ['readonly', 'fast'], [oneKey(1, 'RO')], {
    summary: 'Returns whether a field exists in a hash.',
    complexity: 'O(1)',
    arguments: [KEY, FIELD],
    run: hexists,
  }),
  command('hrandfield', '6.2.0', -2, ['readonly'], [oneKey(1, 'RO', 'access')], {
    summary: 'Returns random fields of a hash.',
    complexity: 'O(N) for N fields in the reply',
    arguments: [KEY, optional(block('options', integer('count'), optionalToken('WITHVALUES')))],
    tips: NONDETERMINISTIC,
    run: hrandfield,
  }),
  command('hscan', '2.8.0', -3, ['readonly'], [oneKey(1, 'RO', 'access')], {
    summary: 'Iterates over the fields of a hash and their values.',
    complexity: 'O(1) for each call, O(N) for a full iteration over N fields',
    arguments: [KEY, ...SCAN_ARGUMENTS, optionalToken('NOVALUES')],
    tips: NONDETERMINISTIC,
    run: (ctx, args, reply) => scanMembers(HASH_WALK, ctx, args, reply),
  }),
  expirySetter('hexpire', true, 1000, 'Makes fields expire after a number of seconds.'),
  expirySetter('hpexpire', true, 1, 'Makes fields expire after a number of milliseconds.'),
  expirySetter('hexpireat', false, 1000, 'Makes fields expire at a Unix time in seconds.'),
  expirySetter('hpexpireat', false, 1, 'Makes fields expire at a Unix time in milliseconds.'),
  expiryReader('httl', true, 1000, 'Returns the remaining time to live of fields in seconds.'),
  expiryReader('hpttl', true, 1, 'Returns the remaining time to live of fields in milliseconds.'),
  expiryReader('hexpiretime', false, 1000, 'Returns when fields expire, as Unix times in seconds.'),
  expiryReader('hpexpiretime', false, 1, 'Returns when fields expire, as Unix times in milliseconds.'),
  command('hpersist', '7.4.0', -5, ['write', 'fast'], [oneKey(1, 'RW', 'update')], {
    summary: 'Removes the expiry of fields.',
    complexity: PER_FIELD,
    arguments: [KEY, fieldsBlock(FIELDS)],
    run: hpersist,
  }),
  command('hgetdel', '8.0.0', -5, ['write', 'fast'], [oneKey(1, 'RW', 'access', 'delete')], {
    summary: 'Returns the values of fields and deletes the fields.',
    complexity: PER_FIELD,
    arguments: [KEY, fieldsBlock(FIELDS)],
    freesOnly: true,
    handsOut: true,
    run: hgetdel,
  }),
  command('hgetex', '8.0.0', -5, ['write', 'fast'], [oneKey(1, 'RW', 'access', 'update')], {
    summary: 'Returns the values of fields and optionally sets or removes their expiry.',
    complexity: PER_FIELD,
    arguments: [KEY, optional(oneOf('expiration', ...LIFETIMES, token('PERSIST'))), fieldsBlock(FIELDS)],
    run: hgetex,
  }),
  command('hsetex', '8.0.0', -6, ['write', 'denyoom', 'fast'], [oneKey(1, 'RW', 'update')], {
    summary: 'Sets fields to values, with an optional condition and expiry.',
    complexity: PER_FIELD,
    arguments: [
      KEY,
      optional(oneOf('key-condition', token('NX', '9.1.0'), token('XX', '9.1.0'))),
      optional(oneOf('condition', token('FNX'), token('FXX'))),
      optional(oneOf('expiration', ...LIFETIMES, token('KEEPTTL'))),
      fieldsBlock(PAIRS),
    ],
    run: hsetex,
  }),
];
