/** The AR command table. */
import type { CommandSpec, DataHandler } from '../../engine/api/command-spec.ts';
import type { CommandDocArgument } from '../../engine/api/spec/spec.ts';
import * as parts from '../../engine/api/spec-parts.ts';
import { arop } from './aggregate.ts';
import { ardel, ardelrange, arinsert, armset, arring, arseek, arset } from './change-elements.ts';
import { arcount, arget, argetrange, arinfo, arlastitems, arlen, armget, arnext } from './read-elements.ts';
import { argrep, arscan } from './scan-elements.ts';

declare module '../../engine/api/spec/spec.ts' {
  interface FeatureCommandGroups {
    array: true;
  }
}

const { block, integer, oneKey, oneOf, optionalToken, several, text, token } = parts;
const family = parts.commandFamily('array', 'array');
const INDEX = integer('index');
const RANGE = [integer('start'), integer('end')];
const VALUES = several(text('value'));
const LIMIT = parts.option('LIMIT', integer('limit'));
const withValue = (word: string): CommandDocArgument => ({ ...text(word.toLowerCase()), token: word });
const OPERATION = oneOf(
  'operation',
  ...['SUM', 'MIN', 'MAX', 'AND', 'OR', 'XOR'].map((word) => token(word)),
  ...[withValue('MATCH'), token('USED')],
);
const PREDICATE = oneOf('predicate', ...['EXACT', 'MATCH', 'GLOB', 'RE'].map(withValue));
const LAST_ARGUMENTS = [integer('count'), optionalToken('REV')];
const GREP_ARGUMENTS = [
  ...[text('start'), text('end'), several(PREDICATE), parts.optional(oneOf('combination', token('AND'), token('OR')))],
  ...[LIMIT, optionalToken('WITHVALUES'), optionalToken('NOCASE')],
];

const ONE = 'O(log N) for N elements';
const EACH = 'O(M log N) for M arguments and N elements';
const IN_RANGE = 'O(log N + M) for N elements, of which M are in the range';
const FOR_RANGE = 'O(log N + M) for N elements and M returned values';
const RING = `${EACH}, and O(N) if the size changes`;
const DELETING = 'O(M log N) for M indexes or ranges and deleted elements, and N elements';

function read(name: string, arity: number, run: DataHandler, args: CommandDocArgument[], ...texts: [string, string]) {
  const details = { run, arguments: [parts.keyArgument(), ...args], complexity: texts[0], summary: texts[1] };
  return family(name, '8.8.0', arity, ['readonly'], [oneKey(1, 'RO', 'access')], details);
}

const update: typeof read = (...description) => {
  return { ...read(...description), flags: ['write'], keys: [oneKey(1, 'RW', 'update')], isWrapped: true };
};
const store: typeof read = (...description) => ({ ...update(...description), flags: ['write', 'denyoom'] });
const remove: typeof read = (...description) => {
  return { ...update(...description), keys: [oneKey(1, 'RW', 'delete')], freesOnly: true };
};

const FAST_COMMANDS = [
  store('arset', -4, arset, [INDEX, VALUES], EACH, 'Stores values at consecutive indexes of an array.'),
  store('armset', -4, armset, [several(block('data', INDEX, text('value')))], EACH, 'Stores values by index.'),
  store('arinsert', -3, arinsert, [VALUES], EACH, 'Stores values at the cursor of an array.'),
  update('arseek', 3, arseek, [INDEX], 'O(1)', 'Moves the cursor of an array, at which ARINSERT and ARRING store.'),
  remove('ardel', -3, ardel, [several(INDEX)], DELETING, 'Deletes elements of an array by index.'),
  read('arget', 3, arget, [INDEX], ONE, 'Returns an element of an array.'),
  read('armget', -3, armget, [several(INDEX)], EACH, 'Returns elements of an array by index.'),
  read('arcount', 2, arcount, [], 'O(1)', 'Returns the number of elements in an array.'),
  read('arlen', 2, arlen, [], 'O(1)', 'Returns the highest index of an array + 1.'),
  read('arnext', 2, arnext, [], 'O(1)', 'Returns the index at which ARINSERT would store.'),
];

export const ARRAY_COMMANDS: CommandSpec[] = [
  ...FAST_COMMANDS.map((spec): CommandSpec => ({ ...spec, flags: [...spec.flags, 'fast'] })),
  store('arring', -4, arring, [integer('size'), VALUES], RING, 'Stores values in an array as a ring buffer.'),
  remove('ardelrange', -4, ardelrange, [several(block('range', ...RANGE))], DELETING, 'Deletes ranges of an array.'),
  read('argetrange', 4, argetrange, RANGE, FOR_RANGE, 'Returns the value or null for each index in a range.'),
  read('arlastitems', -3, arlastitems, LAST_ARGUMENTS, FOR_RANGE, 'Returns the values that were inserted last.'),
  read('arscan', -4, arscan, [...RANGE, LIMIT], IN_RANGE, 'Returns the elements in a range, with their indexes.'),
  read('argrep', -6, argrep, GREP_ARGUMENTS, IN_RANGE, 'Finds the elements in a range that satisfy predicates.'),
  read('arop', -5, arop, [...RANGE, OPERATION], IN_RANGE, 'Reduces the elements in a range to one number.'),
  read('arinfo', -2, arinfo, [optionalToken('FULL')], 'O(1)', 'Returns the size, cursor and layout of an array.'),
];
