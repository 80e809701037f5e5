/** SORT and SORT_RO. */

import type { CommandSpec } from '../../engine/api/command-spec.ts';
import type { CommandDocArgument, KeySpec } from '../../engine/api/spec/spec.ts';
import {
  block,
  commandFamily,
  integer,
  keyArgument,
  oneKey,
  oneOf,
  option,
  optional,
  optionalToken,
  token,
} from '../../engine/api/spec-parts.ts';
import { sort } from './sort.ts';
import { sortKeys, sortReadKeys, sortReadsUnnamedKeys, sortShards } from './sort-request.ts';

const command = commandFamily('generic', 'set', 'sortedset', 'list', 'dangerous');

const PATTERN_KEYS: KeySpec = {
  flags: ['RO', 'access'],
  begin: 0,
  find: { kind: 'unknown' },
  notes: 'The keys of BY and GET, whose names depend on the elements.',
};
const STORE_KEY: KeySpec = {
  flags: ['OW', 'update'],
  begin: 0,
  find: { kind: 'unknown' },
  notes: 'The key of STORE, at any position.',
};
const COMPLEXITY = 'O(N+M*log(M)) for N elements, M of them in the result; O(N) without sorting';
const BY: CommandDocArgument = { name: 'pattern', type: 'pattern', keySpecIndex: 1, token: 'BY', optional: true };
const ARGUMENTS: CommandDocArgument[] = [
  keyArgument(),
  BY,
  option('LIMIT', block('offset_count', integer('offset'), integer('count'))),
  { ...BY, token: 'GET', multiple: true, multipleToken: true },
  optional(oneOf('order', token('ASC'), token('DESC'))),
  { ...optionalToken('ALPHA'), name: 'sorting' },
];

export const SORT_COMMANDS: readonly CommandSpec[] = [
  command('sort', '1.0.0', -2, ['write', 'denyoom'], [oneKey(1, 'RO', 'access'), PATTERN_KEYS, STORE_KEY], {
    summary: 'Sorts the elements of a list, set or sorted set, and returns or stores the result.',
    complexity: COMPLEXITY,
    findKeys: sortKeys,
    readsUnnamedKeys: sortReadsUnnamedKeys,
    arguments: [...ARGUMENTS, option('STORE', keyArgument('destination', 2))],
    reach: 'chosen',
    shardChoice: sortShards,
    run: (ctx, args, reply) => sort(ctx, args, true, reply),
  }),
  command('sort_ro', '7.0.0', -2, ['readonly'], [oneKey(1, 'RO', 'access'), PATTERN_KEYS], {
    summary: 'Returns the sorted elements of a list, set or sorted set. Read-only variant of SORT.',
    complexity: COMPLEXITY,
    findKeys: sortReadKeys,
    readsUnnamedKeys: sortReadsUnnamedKeys,
    arguments: ARGUMENTS,
    reach: 'chosen',
    shardChoice: sortShards,
    run: (ctx, args, reply) => sort(ctx, args, false, reply),
  }),
];
