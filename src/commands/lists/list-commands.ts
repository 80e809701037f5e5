/** List commands. */

import type { CommandSpec } from '../../engine/api/command-spec.ts';
import type { KeySpec } from '../../engine/api/spec/spec.ts';
import {
  block,
  COUNT_OPTION,
  commandFamily,
  deprecated,
  integer,
  keyArgument,
  numberedKeys,
  oneKey,
  oneOf,
  option,
  optional,
  several,
  text,
  token,
} from '../../engine/api/spec-parts.ts';
import { HEAD, TAIL } from './list-end.ts';
import { lmove, move } from './list-move.ts';
import { lmovem } from './list-move-many.ts';
import { linsert, lset, push } from './list-push.ts';
import { lindex, llen, lpos, lrange } from './list-read.ts';
import { lmpop, lrem, ltrim, pop } from './list-remove.ts';

const KEY = keyArgument();
const ELEMENT = text('element');
const ELEMENTS = several(ELEMENT);
const INDEX = integer('index');
const START = integer('start');
const STOP = integer('stop');
const COUNT = integer('count');
const WHEREFROM = oneOf('wherefrom', token('LEFT'), token('RIGHT'));
const WHERETO = oneOf('whereto', token('LEFT'), token('RIGHT'));
const TO_THE_ELEMENT = 'O(N) for N elements between the index and the nearer end of the list';

const command = commandFamily('list', 'list');

/** Describes LPUSH, RPUSH, LPUSHX or RPUSHX. */
function pusher(name: string, since: string, summary: string, atTail: boolean, onlyPresent: boolean): CommandSpec {
  return command(name, since, -3, ['write', 'denyoom', 'fast'], [oneKey(1, 'RW', 'insert')], {
    summary,
    complexity: 'O(1) for each element',
    arguments: [KEY, ELEMENTS],
    history: [[onlyPresent ? '4.0.0' : '2.4.0', 'Accepts multiple elements.']],
    run: (ctx, args, reply) => push(ctx, args, atTail, onlyPresent, reply),
  });
}

/** Describes LPOP or RPOP. */
function popper(name: string, summary: string, atTail: boolean): CommandSpec {
  return command(name, '1.0.0', -2, ['write', 'fast'], [oneKey(1, 'RW', 'access', 'delete')], {
    summary,
    complexity: 'O(N) for N elements removed',
    arguments: [KEY, optional(COUNT, '6.2.0')],
    history: [['6.2.0', 'Added the `count` argument.']],
    handsOut: true,
    run: (ctx, args, reply) => pop(ctx, args, atTail, reply),
  });
}

const moveKeys: KeySpec[] = [oneKey(1, 'RW', 'access', 'delete'), oneKey(2, 'RW', 'insert')];
const moveArguments = [keyArgument('source', 0), keyArgument('destination', 1)];

/** The optional arguments of LMOVEM and BLMOVEM that specify how many elements are moved, and in which order. */
export const HOW_MANY = optional(
  block(
    'how-many',
    oneOf('selector', { ...integer('count'), token: 'COUNT' }, { ...integer('exactly'), token: 'EXACTLY' }),
    oneOf('ordering', token('OBO'), token('BULK')),
  ),
);

export const LIST_COMMANDS: CommandSpec[] = [
  pusher('lpush', '1.0.0', 'Prepends elements to a list. Creates the key if it does not exist.', HEAD, false),
  pusher('rpush', '1.0.0', 'Appends elements to a list. Creates the key if it does not exist.', TAIL, false),
  pusher('lpushx', '2.2.0', 'Prepends elements to a list only if the list exists.', HEAD, true),
  pusher('rpushx', '2.2.0', 'Appends elements to a list only if the list exists.', TAIL, true),
  popper('lpop', 'Removes elements from the head of a list and returns them.', HEAD),
  popper('rpop', 'Removes elements from the tail of a list and returns them.', TAIL),
  command('llen', '1.0.0', 2, ['readonly', 'fast'], [oneKey(1, 'RO')], {
    summary: 'Counts the elements of a list.',
    complexity: 'O(1)',
    arguments: [KEY],
    run: llen,
  }),
  command('lindex', '1.0.0', 3, ['readonly'], [oneKey(1, 'RO', 'access')], {
    summary: 'Returns the element at an index of a list.',
    complexity: TO_THE_ELEMENT,
    arguments: [KEY, INDEX],
    run: lindex,
  }),
  command('lset', '1.0.0', 4, ['write', 'denyoom'], [oneKey(1, 'RW', 'update')], {
    summary: 'Replaces the element at an index of a list.',
    complexity: TO_THE_ELEMENT,
    arguments: [KEY, INDEX, ELEMENT],
    run: lset,
  }),
  command('linsert', '2.2.0', 5, ['write', 'denyoom'], [oneKey(1, 'RW', 'insert')], {
    summary: 'Inserts an element before or after a pivot element.',
    complexity: 'O(N) for N elements before the pivot',
    arguments: [KEY, oneOf('where', token('BEFORE'), token('AFTER')), text('pivot'), ELEMENT],
    run: linsert,
  }),
  command('lrange', '1.0.0', 4, ['readonly'], [oneKey(1, 'RO', 'access')], {
    summary: 'Returns a range of elements.',
    complexity: 'O(S+N) for N elements that begin S elements from the nearer end',
    arguments: [KEY, START, STOP],
    run: lrange,
  }),
  command('ltrim', '1.0.0', 4, ['write'], [oneKey(1, 'RW', 'delete')], {
    summary: 'Removes all elements outside a range.',
    complexity: 'O(N) for N elements removed',
    arguments: [KEY, START, STOP],
    run: ltrim,
  }),
  command('lrem', '1.0.0', 4, ['write'], [oneKey(1, 'RW', 'delete')], {
    summary: 'Removes the elements that equal a value.',
    complexity: 'O(N+M) for N elements, M of them removed',
    arguments: [KEY, COUNT, ELEMENT],
    run: lrem,
  }),
  command('lpos', '6.0.6', -3, ['readonly'], [oneKey(1, 'RO', 'access')], {
    summary: 'Returns the indexes of the elements that equal a value.',
    complexity: 'O(N) for N elements compared',
    arguments: [
      KEY,
      ELEMENT,
      option('RANK', integer('rank')),
      option('COUNT', integer('num-matches')),
      option('MAXLEN', integer('len')),
    ],
    run: lpos,
  }),
  command('lmove', '6.2.0', 5, ['write', 'denyoom'], moveKeys, {
    summary: 'Pops an element from one list and pushes it to another.',
    complexity: 'O(1)',
    arguments: [...moveArguments, WHEREFROM, WHERETO],
    isQuick: true,
    run: lmove,
  }),
  command('lmovem', '8.10.0', -5, ['write', 'denyoom'], moveKeys, {
    summary: 'Pops multiple elements from one list and pushes them to another.',
    complexity: 'O(N) for N elements moved',
    arguments: [...moveArguments, WHEREFROM, WHERETO, HOW_MANY],
    run: lmovem,
  }),
  command('rpoplpush', '1.2.0', 3, ['write', 'denyoom'], moveKeys, {
    summary: 'Moves the last element of a list to the head of another.',
    complexity: 'O(1)',
    arguments: moveArguments,
    isQuick: true,
    ...deprecated('6.2.0', '`LMOVE` with the `RIGHT` and `LEFT` arguments'),
    run: (ctx, args, reply) => move(ctx, args, TAIL, HEAD, reply),
  }),
  command('lmpop', '7.0.0', -4, ['write', 'movablekeys'], [numberedKeys(1, 'RW', 'access', 'delete')], {
    summary: 'Removes and returns elements from the first non-empty list.',
    complexity: 'O(N+M) for N keys and M elements removed',
    arguments: [integer('numkeys'), several(KEY), oneOf('where', token('LEFT'), token('RIGHT')), COUNT_OPTION],
    handsOut: true,
    run: lmpop,
  }),
];
