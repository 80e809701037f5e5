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
const FRACTIONS: [string, string][] = [['6.0.0', 'The timeout may have fractions.']];

const KEYS_BEFORE_TIMEOUT: KeySpec = {
  flags: ['RW', 'access', 'delete'],
  begin: 1,
  find: { kind: 'range', last: -2, step: 1, limit: 0 },
};
const MOVE_KEYS: KeySpec[] = [oneKey(1, 'RW', 'access', 'delete'), oneKey(2, 'RW', 'insert')];
const MOVE_ARGUMENTS = [keyArgument('source', 0), keyArgument('destination', 1)];
const WHEREFROM = oneOf('wherefrom', token('LEFT'), token('RIGHT'));
const WHERETO = oneOf('whereto', token('LEFT'), token('RIGHT'));

function popper(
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
    runsOnClientThread: true,
    handsOut: true,
    run,
  });
}

function popperOfMany(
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
    runsOnClientThread: true,
    handsOut: true,
    run,
  });
}

function mover(name: string, arity: number, since: string, args: CommandDocArgument[], run: DataHandler): CommandSpec {
  return listCommand(name, since, arity, ['write', 'denyoom', 'blocking'], MOVE_KEYS, {
    summary: 'Moves an element from a list to another one; waits until there is one.',
    complexity: 'O(1)',
    arguments: args,
    runsOnClientThread: true,
    needsAllKeys: true,
    run,
  });
}

function listPopper(name: string, atTail: boolean): CommandSpec {
  const summary = `Takes the ${atTail ? 'last' : 'first'} element of a list; waits until there is one.`;
  const run: DataHandler = (ctx, args, reply) => popFromList(ctx, args, atTail, reply);
  return popper(listCommand, name, [], '2.0.0', summary, 'O(N) for N keys', run);
}

function sortedSetPopper(name: string, isMax: boolean): CommandSpec {
  const summary = `Takes the member of ${isMax ? 'highest' : 'lowest'} score; waits until there is one.`;
  const run: DataHandler = (ctx, args, reply) => popFromSortedSet(ctx, args, isMax, reply);
  return popper(sortedSetCommand, name, ['fast'], '5.0.0', summary, 'O(log(N)) for N members', run);
}

export const BLOCKING_COMMANDS: CommandSpec[] = [
  listPopper('blpop', false),
  listPopper('brpop', true),
  mover('blmove', 6, '6.2.0', [...MOVE_ARGUMENTS, WHEREFROM, WHERETO, TIMEOUT], blmove),
  {
    ...mover('blmovem', -6, '8.10.0', [...MOVE_ARGUMENTS, WHEREFROM, WHERETO, TIMEOUT, HOW_MANY], blmovem),
    summary: 'Moves elements from a list to another one; waits until there are enough.',
    complexity: 'O(N) for N elements moved',
    isReady: hasEnoughToMove,
  },
  {
    ...mover('brpoplpush', 4, '2.2.0', [...MOVE_ARGUMENTS, TIMEOUT], brpoplpush),
    ...deprecated('6.2.0', '`BLMOVE` with the `RIGHT` and `LEFT` arguments'),
    history: FRACTIONS,
  },
  popperOfMany(
    listCommand,
    'blmpop',
    'Takes elements off the first of some lists that is not empty; waits until one is not.',
    'O(N+M) for N keys and M elements taken',
    oneOf('where', token('LEFT'), token('RIGHT')),
    blmpop,
  ),
  sortedSetPopper('bzpopmin', false),
  sortedSetPopper('bzpopmax', true),
  popperOfMany(
    sortedSetCommand,
    'bzmpop',
    'Takes members of lowest or highest score; waits until a set is not empty.',
    'O(K)+O(M*log(N)) for K keys, M members taken and N members of their set',
    oneOf('where', token('MIN'), token('MAX')),
    bzmpop,
  ),
];
