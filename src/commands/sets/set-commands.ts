/** Set commands. */

import type { CommandSpec, DataHandler } from '../../engine/api/command-spec.ts';
import { scanMembers } from '../../engine/api/member-scan.ts';
import type { CommandDocArgument, KeySpec } from '../../engine/api/spec/spec.ts';
import {
  commandFamily,
  integer,
  keyArgument,
  keysFrom,
  NONDETERMINISTIC,
  numberedKeys,
  oneKey,
  option,
  optional,
  optionalToken,
  SCAN_ARGUMENTS,
  several,
  text,
} from '../../engine/api/spec-parts.ts';
import {
  sdiff,
  sdiffcard,
  sdiffstore,
  sinter,
  sintercard,
  sinterstore,
  sunion,
  sunioncard,
  sunionstore,
} from './set-combine.ts';
import { spop, srandmember } from './set-random.ts';
import { scard, sismember, smembers, smismember } from './set-read.ts';
import { SET_WALK } from './set-scan.ts';
import { sadd, smove, srem } from './set-write.ts';

const KEY = keyArgument();
const KEYS = several(KEY);
const MEMBER = text('member');
const MEMBERS = several(MEMBER);
const DESTINATION = keyArgument('destination', 0);
const SOURCES = several(keyArgument('key', 1));
const ANY_ORDER = ['nondeterministic_output_order'];
const PER_MEMBER = 'O(1) for each member argument';
const ALL_MEMBERS = 'O(N) for N members in all sets';
const INTERSECTION = 'O(N*M) at worst: N members in the smallest set, M sets';

const command = commandFamily('set', 'set');

const readKey: KeySpec[] = [oneKey(1, 'RO', 'access')];
/** The key spec of commands whose reply contains no data of the key. */
const inspectKey: KeySpec[] = [oneKey(1, 'RO')];

const WRITERS: CommandSpec[] = [
  command('sadd', '1.0.0', -3, ['write', 'denyoom', 'fast'], [oneKey(1, 'RW', 'insert')], {
    summary: 'Adds members to a set. Creates the key if it does not exist.',
    complexity: PER_MEMBER,
    arguments: [KEY, MEMBERS],
    history: [['2.4.0', 'Accepts multiple members.']],
    run: sadd,
  }),
  command('srem', '1.0.0', -3, ['write', 'fast'], [oneKey(1, 'RW', 'delete')], {
    summary: 'Removes members from a set. Deletes the key if no members remain.',
    complexity: PER_MEMBER,
    arguments: [KEY, MEMBERS],
    history: [['2.4.0', 'Accepts multiple members.']],
    run: srem,
  }),
  command('smove', '1.0.0', 4, ['write', 'fast'], [oneKey(1, 'RW', 'access', 'delete'), oneKey(2, 'RW', 'insert')], {
    summary: 'Moves a member from one set to another.',
    complexity: 'O(1)',
    arguments: [keyArgument('source', 0), keyArgument('destination', 1), MEMBER],
    run: smove,
  }),
  command('spop', '1.0.0', -2, ['write', 'fast'], [oneKey(1, 'RW', 'access', 'delete')], {
    summary: 'Removes random members from a set and returns them.',
    complexity: 'O(N) for N members removed',
    arguments: [KEY, optional(integer('count'), '3.2.0')],
    tips: NONDETERMINISTIC,
    history: [['3.2.0', 'Added the `count` argument.']],
    handsOut: true,
    run: spop,
  }),
];

const READERS: CommandSpec[] = [
  command('sismember', '1.0.0', 3, ['readonly', 'fast'], inspectKey, {
    summary: 'Returns whether a member belongs to a set.',
    complexity: 'O(1)',
    arguments: [KEY, MEMBER],
    run: sismember,
  }),
  command('smismember', '6.2.0', -3, ['readonly', 'fast'], readKey, {
    summary: 'Returns whether each of the given members belongs to a set.',
    complexity: PER_MEMBER,
    arguments: [KEY, MEMBERS],
    run: smismember,
  }),
  command('scard', '1.0.0', 2, ['readonly', 'fast'], inspectKey, {
    summary: 'Returns the number of members of a set.',
    complexity: 'O(1)',
    arguments: [KEY],
    run: scard,
  }),
  command('smembers', '1.0.0', 2, ['readonly'], readKey, {
    summary: 'Returns all members of a set.',
    complexity: 'O(N) for N members',
    arguments: [KEY],
    tips: ANY_ORDER,
    run: smembers,
  }),
  command('srandmember', '1.0.0', -2, ['readonly'], readKey, {
    summary: 'Returns random members of a set.',
    complexity: 'O(N) for N members returned; at worst, linear in the size of the set',
    arguments: [KEY, optional(integer('count'), '2.6.0')],
    tips: NONDETERMINISTIC,
    history: [['2.6.0', 'Added the `count` argument.']],
    run: srandmember,
  }),
  command('sscan', '2.8.0', -3, ['readonly'], readKey, {
    summary: 'Iterates over the members of a set.',
    complexity: 'O(1) for each call, O(N) for a full iteration over N members',
    arguments: [KEY, ...SCAN_ARGUMENTS],
    tips: NONDETERMINISTIC,
    run: (ctx, args, reply) => scanMembers(SET_WALK, ctx, args, reply),
  }),
];

/** Describes SINTER, SUNION or SDIFF. */
function combiner(name: string, summary: string, complexity: string, run: DataHandler): CommandSpec {
  const keys = [keysFrom(1, 'RO', 'access')];
  return command(name, '1.0.0', -2, ['readonly'], keys, {
    summary,
    complexity,
    arguments: [KEYS],
    tips: ANY_ORDER,
    run,
  });
}

/** Describes SINTERSTORE, SUNIONSTORE or SDIFFSTORE. */
function storeSpec(
  name: string,
  ownFlag: 'RW' | 'OW',
  summary: string,
  complexity: string,
  run: DataHandler,
): CommandSpec {
  const keys = [oneKey(1, ownFlag, 'update'), keysFrom(2, 'RO', 'access')];
  return command(name, '1.0.0', -3, ['write', 'denyoom'], keys, {
    summary,
    complexity,
    arguments: [DESTINATION, SOURCES],
    run,
  });
}

/** Describes SINTERCARD, SUNIONCARD or SDIFFCARD. */
function counter(
  name: string,
  since: string,
  summary: string,
  complexity: string,
  options: CommandDocArgument[],
  run: CommandSpec['run'],
): CommandSpec {
  return command(name, since, -3, ['readonly'], [numberedKeys(1, 'RO', 'access')], {
    summary,
    complexity,
    arguments: [integer('numkeys'), KEYS, ...options, option('LIMIT', integer('limit'))],
    run,
  });
}

const COMBINERS: CommandSpec[] = [
  combiner('sinter', 'Returns the members that are in all of the sets.', INTERSECTION, sinter),
  counter('sintercard', '7.0.0', 'Counts the members that are in all of the sets.', INTERSECTION, [], sintercard),
  storeSpec('sinterstore', 'RW', 'Stores the members that are in all of the sets.', INTERSECTION, sinterstore),
  combiner('sunion', 'Returns the members that are in any of the sets.', ALL_MEMBERS, sunion),
  counter(
    'sunioncard',
    '8.10.0',
    'Counts the members that are in any of the sets.',
    ALL_MEMBERS,
    [optionalToken('APPROX')],
    sunioncard,
  ),
  storeSpec('sunionstore', 'OW', 'Stores the members that are in any of the sets.', ALL_MEMBERS, sunionstore),
  combiner('sdiff', 'Returns the members of the first set that are in none of the other sets.', ALL_MEMBERS, sdiff),
  counter(
    'sdiffcard',
    '8.10.0',
    'Counts the members of the first set that are in none of the other sets.',
    ALL_MEMBERS,
    [],
    sdiffcard,
  ),
  storeSpec(
    'sdiffstore',
    'OW',
    'Stores the members of the first set that are in none of the other sets.',
    ALL_MEMBERS,
    sdiffstore,
  ),
];

export const SET_COMMANDS: readonly CommandSpec[] = [...WRITERS, ...READERS, ...COMBINERS];
