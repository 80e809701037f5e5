/** Specs of the blocking list and sorted set commands. XREAD and XREADGROUP are declared with the stream commands. */

import type { CommandSpec, DataHandler } from '../../engine/api/command-spec.ts';
import type { CommandDocArgument, FlagName, KeySpec } from '../../engine/api/spec/spec.ts';
import {
  COUNT_OPTION,
  commandFamily,
  deprecated,
  double,
  integer,
  keyArgument,
  numberedKeys,
  oneKey,
  oneOf,
  several,
  token,
} from '../../engine/api/spec-parts.ts';
import { HOW_MANY } from '../lists/list-commands.ts';
import { blmove, blmovem, blmpop, brpoplpush, hasEnoughToMove, popFromList } from './list-blocking.ts';
import { bzmpop, popFromSortedSet } from './sorted-set-blocking.ts';

const listCommand = commandFamily('list', 'list');
const sortedSetCommand = commandFamily('sorted-set', 'sortedset');

const TIMEOUT = double('timeout');
const KEYS = several(keyArgument());
const FRACTIONS: [string, string][] = [['6.0.0', 'The timeout may be fractional.']];

const KEYS_BEFORE_TIMEOUT: KeySpec = {
  flags: ['RW', 'access', 'delete'],
  begin: 1,
  find: { kind: 'range', last: -2, step: 1, limit: 0 },
};
const MOVE_KEYS: KeySpec[] = [oneKey(1, 'RW', 'access', 'delete'), oneKey(2, 'RW', 'insert')];
const MOVE_ARGUMENTS = [keyArgument('source', 0), keyArgument('destination', 1)];
const WHEREFROM = oneOf('wherefrom', token('LEFT'), token('RIGHT'));
const WHERETO = oneOf('whereto', token('LEFT'), token('RIGHT'));

function blockingPopSpec(
  family: typeof listCommand,
  name: string,
  flags: FlagName[],
  since: string,
  summary: string,
  complexity: string,
  run: DataHandler,
): CommandSpec {
  return family(name, since, -3, ['write', 'blocking', ...flags], [KEYS_BEFORE_TIMEOUT], {
    summary,
    complexity,
    history: FRACTIONS,
    arguments: [KEYS, TIMEOUT],
    timeout: { unitMs: 1000, find: (args) => args.count - 1 },
    runsOnClientThread: true,
    handsOut: true,
    run,
  });
}

function blockingMultiPopSpec(
  family: typeof listCommand,
  name: string,
  summary: string,
  complexity: string,
  where: CommandDocArgument,
  run: DataHandler,
): CommandSpec {
  const keys = numberedKeys(2, 'RW', 'access', 'delete');
  return family(name, '7.0.0', -5, ['write', 'blocking', 'movablekeys'], [keys], {
    summary,
    complexity,
    arguments: [TIMEOUT, integer('numkeys'), KEYS, where, COUNT_OPTION],
    timeout: { unitMs: 1000, find: () => 1 },
    runsOnClientThread: true,
    handsOut: true,
    run,
  });
}

function blockingMoveSpec(
  name: string,
  arity: number,
  since: string,
  args: CommandDocArgument[],
  run: DataHandler,
): CommandSpec {
  const timeoutAt = 1 + args.indexOf(TIMEOUT);
  return listCommand(name, since, arity, ['write', 'denyoom', 'blocking'], MOVE_KEYS, {
    summary: 'Moves an element from one list to another. Blocks until an element is available.',
    complexity: 'O(1)',
    arguments: args,
    timeout: { unitMs: 1000, find: () => timeoutAt },
    runsOnClientThread: true,
    needsAllKeys: true,
    run,
  });
}

function listPopper(name: string, atTail: boolean): CommandSpec {
  const summary = `Pops the ${atTail ? 'last' : 'first'} element of a list. Blocks until an element is available.`;
  const run: DataHandler = (ctx, args, reply) => popFromList(ctx, args, atTail, reply);
  return blockingPopSpec(listCommand, name, [], '2.0.0', summary, 'O(N) for N keys', run);
}

function sortedSetPopper(name: string, isMax: boolean): CommandSpec {
  const summary = `Pops the member with the ${isMax ? 'highest' : 'lowest'} score. Blocks until a member is available.`;
  const run: DataHandler = (ctx, args, reply) => popFromSortedSet(ctx, args, isMax, reply);
  return blockingPopSpec(sortedSetCommand, name, ['fast'], '5.0.0', summary, 'O(log(N)) for N members', run);
}

export const BLOCKING_COMMANDS: CommandSpec[] = [
  listPopper('blpop', false),
  listPopper('brpop', true),
  blockingMoveSpec('blmove', 6, '6.2.0', [...MOVE_ARGUMENTS, WHEREFROM, WHERETO, TIMEOUT], blmove),
  {
    ...blockingMoveSpec('blmovem', -6, '8.10.0', [...MOVE_ARGUMENTS, WHEREFROM, WHERETO, TIMEOUT, HOW_MANY], blmovem),
    summary: 'Moves elements from one list to another. Blocks until enough elements are available.',
    complexity: 'O(N) for N elements moved',
    isReady: hasEnoughToMove,
  },
  {
    ...blockingMoveSpec('brpoplpush', 4, '2.2.0', [...MOVE_ARGUMENTS, TIMEOUT], brpoplpush),
    ...deprecated('6.2.0', '`BLMOVE` with the `RIGHT` and `LEFT` arguments'),
    history: FRACTIONS,
  },
  blockingMultiPopSpec(
    listCommand,
    'blmpop',
    'Pops elements from the first non-empty list. Blocks until an element is available.',
    'O(N+M) for N keys and M elements popped',
    oneOf('where', token('LEFT'), token('RIGHT')),
    blmpop,
  ),
  sortedSetPopper('bzpopmin', false),
  sortedSetPopper('bzpopmax', true),
  blockingMultiPopSpec(
    sortedSetCommand,
    'bzmpop',
    'Pops the members with the lowest or highest scores. Blocks until a member is available.',
    'O(K)+O(M*log(N)) for K keys, M members popped and N members in the sorted set',
    oneOf('where', token('MIN'), token('MAX')),
    bzmpop,
  ),
];
