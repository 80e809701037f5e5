/** Sorted set commands. */

import type { CommandSpec, DataHandler } from '../../engine/api/command-spec.ts';
import { scanMembers } from '../../engine/api/member-scan.ts';
import type { CommandDocArgument } from '../../engine/api/spec/spec.ts';
import {
  block,
  COUNT_OPTION,
  commandFamily,
  deprecated,
  double,
  integer,
  keyArgument,
  NONDETERMINISTIC,
  numberedKeys,
  oneKey,
  oneOf,
  option,
  optional,
  optionalToken,
  SCAN_ARGUMENTS,
  several,
  text,
  token,
} from '../../engine/api/spec-parts.ts';
import { SORTED_SET_EVENT } from '../../storage/keyspace/key-events.ts';
import { ADD_FLAG } from '../../storage/types/sorted-sets/sorted-set-value.ts';
import { addPairs, zadd } from './sorted-set-add.ts';
import { type CombineForm, combine, OPERATION } from './sorted-set-combine.ts';
import { zmpop, zpop } from './sorted-set-pop.ts';
import { zrandmember } from './sorted-set-random.ts';
import { BY, DIRECTION, zrange, zrangestore } from './sorted-set-range.ts';
import { zcard, zcount, zlexcount, zmscore, zrank, zscore } from './sorted-set-read.ts';
import { zrem, zremrangebylex, zremrangebyrank, zremrangebyscore } from './sorted-set-remove.ts';
import { SORTED_SET_WALK } from './sorted-set-scan.ts';

const KEY = keyArgument();
const MEMBER = text('member');
const MEMBERS = several(MEMBER);
const WITHSCORES = optionalToken('WITHSCORES');
const LOG = 'O(log(N)) for N members';
const LOG_AND_RANGE = 'O(log(N)+M) for N members, M of them in the range';

function limit(since?: string): CommandDocArgument {
  return option('LIMIT', block('limit', integer('offset'), integer('count')), since);
}

const command = commandFamily('sorted-set', 'sortedset');

const CHANGERS: CommandSpec[] = [
  command('zadd', '1.2.0', -4, ['write', 'denyoom', 'fast'], [oneKey(1, 'RW', 'update')], {
    summary: 'Adds members to a sorted set, or updates their scores. Creates the key if it does not exist.',
    complexity: 'O(log(N)) for each pair, with N members',
    arguments: [
      KEY,
      optional(oneOf('condition', token('NX'), token('XX')), '3.0.2'),
      optional(oneOf('comparison', token('GT'), token('LT')), '6.2.0'),
      { name: 'change', type: 'pure-token', token: 'CH', optional: true, since: '3.0.2' },
      { name: 'increment', type: 'pure-token', token: 'INCR', optional: true, since: '3.0.2' },
      several(block('data', double('score'), MEMBER)),
    ],
    history: [
      ['2.4.0', 'Accepts multiple pairs.'],
      ['3.0.2', 'Added `XX`, `NX`, `CH` and `INCR`.'],
      ['6.2.0', 'Added `GT` and `LT`.'],
    ],
    run: zadd,
  }),
  command('zincrby', '1.2.0', 4, ['write', 'denyoom', 'fast'], [oneKey(1, 'RW', 'access', 'update')], {
    summary: 'Increments the score of a member. A new member starts at 0.',
    complexity: LOG,
    arguments: [KEY, integer('increment'), MEMBER],
    run: (ctx, args, reply) => addPairs(ctx, args, 2, ADD_FLAG.increment, reply),
  }),
  command('zrem', '1.2.0', -3, ['write', 'fast'], [oneKey(1, 'RW', 'delete')], {
    summary: 'Removes members from a sorted set. Deletes the key if no members remain.',
    complexity: 'O(M*log(N)) for M arguments and N members',
    arguments: [KEY, MEMBERS],
    history: [['2.4.0', 'Accepts multiple members.']],
    freesOnly: true,
    run: zrem,
  }),
];

const REMOVERS: CommandSpec[] = [
  remover('rank', '2.0.0', [integer('start'), integer('stop')], zremrangebyrank, 'in a range of ranks'),
  remover('score', '1.2.0', [double('min'), double('max')], zremrangebyscore, 'with scores in a range'),
  remover(
    'lex',
    '2.8.9',
    [text('min'), text('max')],
    zremrangebylex,
    'in a lexicographical range, if all scores are equal',
  ),
  popper('zpopmin', false),
  popper('zpopmax', true),
  command('zmpop', '7.0.0', -4, ['write'], [numberedKeys(1, 'RW', 'access', 'delete')], {
    summary: 'Removes and returns the members with the lowest or highest scores from the first non-empty sorted set.',
    complexity: 'O(K)+O(M*log(N)) for K keys, M removed members and N members in the sorted set',
    arguments: [integer('numkeys'), several(KEY), oneOf('where', token('MIN'), token('MAX')), COUNT_OPTION],
    handsOut: true,
    run: zmpop,
  }),
];

/** Describes ZREMRANGEBYRANK, ZREMRANGEBYSCORE or ZREMRANGEBYLEX. */
function remover(by: string, since: string, ends: CommandDocArgument[], run: DataHandler, which: string): CommandSpec {
  return command(`zremrangeby${by}`, since, 4, ['write'], [oneKey(1, 'RW', 'delete')], {
    summary: `Removes the members ${which}.`,
    complexity: LOG_AND_RANGE,
    arguments: [KEY, ...ends],
    freesOnly: true,
    run,
  });
}

function popper(name: string, isMax: boolean): CommandSpec {
  return command(name, '5.0.0', -2, ['write', 'fast'], [oneKey(1, 'RW', 'access', 'delete')], {
    summary: `Removes and returns the members with the ${isMax ? 'highest' : 'lowest'} scores.`,
    complexity: 'O(log(N)*M) for M of N members',
    arguments: [KEY, optional(integer('count'))],
    handsOut: true,
    run: (ctx, args, reply) => zpop(ctx, args, isMax, reply),
  });
}

const READERS: CommandSpec[] = [
  command('zcard', '1.2.0', 2, ['readonly', 'fast'], [oneKey(1, 'RO')], {
    summary: 'Returns the number of members in a sorted set.',
    complexity: 'O(1)',
    arguments: [KEY],
    run: zcard,
  }),
  command('zscore', '1.2.0', 3, ['readonly', 'fast'], [oneKey(1, 'RO', 'access')], {
    summary: 'Returns the score of a member.',
    complexity: 'O(1)',
    arguments: [KEY, MEMBER],
    run: zscore,
  }),
  command('zmscore', '6.2.0', -3, ['readonly', 'fast'], [oneKey(1, 'RO', 'access')], {
    summary: 'Returns the scores of members.',
    complexity: 'O(N) for N arguments',
    arguments: [KEY, MEMBERS],
    run: zmscore,
  }),
  command('zcount', '2.0.0', 4, ['readonly', 'fast'], [oneKey(1, 'RO', 'access')], {
    summary: 'Counts the members with scores in a range.',
    complexity: LOG,
    arguments: [KEY, double('min'), double('max')],
    run: zcount,
  }),
  command('zlexcount', '2.8.9', 4, ['readonly', 'fast'], [oneKey(1, 'RO', 'access')], {
    summary: 'Counts the members in a lexicographical range, if all scores are equal.',
    complexity: LOG,
    arguments: [KEY, text('min'), text('max')],
    run: zlexcount,
  }),
  rankSpec('zrank', false),
  rankSpec('zrevrank', true),
  command('zrandmember', '6.2.0', -2, ['readonly'], [oneKey(1, 'RO', 'access')], {
    summary: 'Returns random members.',
    complexity: 'O(N) for N members in the reply',
    arguments: [KEY, optional(block('options', integer('count'), WITHSCORES))],
    tips: NONDETERMINISTIC,
    run: zrandmember,
  }),
  command('zscan', '2.8.0', -3, ['readonly'], [oneKey(1, 'RO', 'access')], {
    summary: 'Incrementally iterates over the members of a sorted set.',
    complexity: 'O(1) for each call, O(N) for an iteration over N members',
    arguments: [KEY, ...SCAN_ARGUMENTS, optionalToken('NOSCORES')],
    tips: NONDETERMINISTIC,
    run: (ctx, args, reply) => scanMembers(SORTED_SET_WALK, ctx, args, reply),
  }),
];

function rankSpec(name: string, isReversed: boolean): CommandSpec {
  return command(name, '2.0.0', -3, ['readonly', 'fast'], [oneKey(1, 'RO', 'access')], {
    summary: `Returns the rank of a member, counted from the ${isReversed ? 'highest' : 'lowest'} score.`,
    complexity: LOG,
    arguments: [KEY, MEMBER, optionalToken('WITHSCORE')],
    history: [['7.2.0', 'Added `WITHSCORE`.']],
    run: (ctx, args, reply) => zrank(ctx, args, isReversed, reply),
  });
}

const SORT_BY = optional(oneOf('sortby', token('BYSCORE'), token('BYLEX')));

/** Builds the spec of ZRANGE or one of its deprecated variants. `options` lists the arguments after the key. */
function rangeSpec(
  name: string,
  since: string,
  by: number,
  direction: number,
  options: CommandDocArgument[],
  details: Pick<CommandSpec, 'summary'> & Partial<CommandSpec>,
): CommandSpec {
  return command(name, since, -4, ['readonly'], [oneKey(1, 'RO', 'access')], {
    complexity: LOG_AND_RANGE,
    arguments: [KEY, ...options],
    run: (ctx, args, reply) => zrange(ctx, args, by, direction, reply),
    ...details,
  });
}

const RANGE_OPTIONS = [{ ...SORT_BY, since: '6.2.0' }, optionalToken('REV', '6.2.0'), limit('6.2.0'), WITHSCORES];

const SCORE_RANGE = [double('min'), double('max'), optionalToken('WITHSCORES', '2.0.0'), limit()];

const RANGES: CommandSpec[] = [
  rangeSpec('zrange', '1.2.0', BY.open, DIRECTION.open, [text('start'), text('stop'), ...RANGE_OPTIONS], {
    summary: 'Returns a range of members by rank, score or lexicographical order.',
    history: [['6.2.0', 'Added `REV`, `BYSCORE`, `BYLEX` and `LIMIT`.']],
  }),
  command('zrangestore', '6.2.0', -5, ['write', 'denyoom'], [oneKey(1, 'OW', 'update'), oneKey(2, 'RO', 'access')], {
    summary: 'Stores a range of a sorted set in another key.',
    complexity: 'O(log(N)+M) for N members, M of them stored',
    arguments: [
      keyArgument('dst'),
      keyArgument('src', 1),
      text('min'),
      text('max'),
      SORT_BY,
      optionalToken('REV'),
      limit(),
    ],
    run: zrangestore,
  }),
  rangeSpec('zrangebyscore', '1.0.5', BY.score, DIRECTION.forward, SCORE_RANGE, {
    summary: 'Returns the members with scores in a range.',
    history: [['2.0.0', 'Added `WITHSCORES`.']],
    ...deprecated('6.2.0', '`ZRANGE` with the `BYSCORE` argument'),
  }),
  rangeSpec(
    'zrevrangebyscore',
    '2.2.0',
    BY.score,
    DIRECTION.reverse,
    [double('max'), double('min'), WITHSCORES, limit()],
    {
      summary: 'Returns the members with scores in a range, highest first.',
      history: [['2.1.6', 'Either end may be exclusive.']],
      ...deprecated('6.2.0', '`ZRANGE` with the `REV` and `BYSCORE` arguments'),
    },
  ),
  rangeSpec('zrangebylex', '2.8.9', BY.lex, DIRECTION.forward, [text('min'), text('max'), limit()], {
    summary: 'Returns the members in a lexicographical range, if all scores are equal.',
    ...deprecated('6.2.0', '`ZRANGE` with the `BYLEX` argument'),
  }),
  rangeSpec('zrevrangebylex', '2.8.9', BY.lex, DIRECTION.reverse, [text('max'), text('min'), limit()], {
    summary: 'Returns the members in a lexicographical range, in reverse order.',
    ...deprecated('6.2.0', '`ZRANGE` with the `REV` and `BYLEX` arguments'),
  }),
  rangeSpec('zrevrange', '1.2.0', BY.rank, DIRECTION.reverse, [integer('start'), integer('stop'), WITHSCORES], {
    summary: 'Returns the members in a range of ranks, highest score first.',
    ...deprecated('6.2.0', '`ZRANGE` with the `REV` argument'),
  }),
];

const WEIGHTS = option('WEIGHTS', several(integer('weight')));
const AGGREGATE = option('AGGREGATE', oneOf('aggregate', token('SUM'), token('MIN'), token('MAX'), token('COUNT')));
const UNION_COMPLEXITY = 'O(N)+O(M*log(M)) for N members in all inputs and M in the result';
const INTER_COMPLEXITY = 'O(N*K)+O(M*log(M)) for K inputs, N members of the smallest and M of the result';
const DIFF_COMPLEXITY = 'O(N*K)+O(M*log(M)) for K inputs, N members of the first and M of the result';

function combiner(
  name: string,
  since: string,
  summary: string,
  complexity: string,
  options: CommandDocArgument[],
  operation: number,
  cardinalityOnly = false,
): CommandSpec {
  const form: CombineForm = { name, operation, event: null, cardinalityOnly };
  const run: DataHandler = (ctx, args, reply) => combine(ctx, args, form, reply);
  const parts = [integer('numkeys'), several(KEY), ...options];
  return command(name, since, -3, ['readonly'], [numberedKeys(1, 'RO', 'access')], {
    summary,
    complexity,
    arguments: parts,
    run,
  });
}

function storeSpec(
  name: 'zunionstore' | 'zinterstore' | 'zdiffstore',
  since: string,
  summary: string,
  complexity: string,
  options: CommandDocArgument[],
  operation: number,
): CommandSpec {
  const form: CombineForm = { name, operation, event: SORTED_SET_EVENT[name], cardinalityOnly: false };
  const run: DataHandler = (ctx, args, reply) => combine(ctx, args, form, reply);
  const keys = [oneKey(1, 'OW', 'update'), numberedKeys(2, 'RO', 'access')];
  const inputs = several(keyArgument('key', 1));
  const parts = [keyArgument('destination'), integer('numkeys'), inputs, ...options];
  return command(name, since, -4, ['write', 'denyoom'], keys, {
    summary,
    complexity,
    arguments: parts,
    run,
  });
}

const WEIGHED = [WEIGHTS, AGGREGATE];
const { union, inter, diff } = OPERATION;
const LIMIT = option('LIMIT', integer('limit'));

const COMBINATIONS: CommandSpec[] = [
  combiner('zunion', '6.2.0', 'Returns the union of sorted sets.', UNION_COMPLEXITY, [...WEIGHED, WITHSCORES], union),
  combiner(
    'zinter',
    '6.2.0',
    'Returns the intersection of sorted sets.',
    INTER_COMPLEXITY,
    [...WEIGHED, WITHSCORES],
    inter,
  ),
  combiner('zdiff', '6.2.0', 'Returns the difference of sorted sets.', DIFF_COMPLEXITY, [WITHSCORES], diff),
  combiner(
    'zintercard',
    '7.0.0',
    'Counts the members in the intersection of sorted sets.',
    INTER_COMPLEXITY,
    [LIMIT],
    inter,
    true,
  ),
  storeSpec('zunionstore', '2.0.0', 'Stores the union of sorted sets.', UNION_COMPLEXITY, WEIGHED, union),
  storeSpec('zinterstore', '2.0.0', 'Stores the intersection of sorted sets.', INTER_COMPLEXITY, WEIGHED, inter),
  storeSpec('zdiffstore', '6.2.0', 'Stores the difference of sorted sets.', DIFF_COMPLEXITY, [], diff),
];

export const SORTED_SET_COMMANDS: readonly CommandSpec[] = [
  ...CHANGERS,
  ...REMOVERS,
  ...READERS,
  ...RANGES,
  ...COMBINATIONS,
];
