/** Command lines made of the command table, in which one argument has a value that is out of the ordinary. */

import type { Command } from '../../../src/engine/api/command.ts';
import type { CommandDocArgument } from '../../../src/engine/api/spec.ts';
import { COMMANDS } from '../../../src/features/list.ts';

const VALUES = ['-9223372036854775808', '-1', '0', '9007199254740993', '9223372036854775807', '9223372036854775808'];

/** Nobody would be left to compare with, or nothing to compare. */
const LEFT_OUT: Readonly<Record<string, string>> = {
  shutdown: 'ends the server',
  debug: 'for tests of each server',
  'client|pause': 'stops the server for a hundred million years',
  wait: 'waits for ever',
  replicaof: 'would make a replica of stock',
  slaveof: 'the same',
  psync: 'makes a replica of the client',
  migrate: 'connects to another server',
  lolwut: 'draws pictures',
  'acl|genpass': 'answers by chance',
  waitaof: 'is newer than stock',
};

/** Command lines that stock 7.0 answers in another way on purpose: docs/guide/differences.md. */
export const OTHER_IN_STOCK = [
  // the digits of scores
  /^zincrby /,
  // places in each server's own table
  /^s?scan( set)? \S+$/,
  /^lpos .* RANK -9223372036854775808/,
  // it makes room for them all, and there is none
  /^xautoclaim .* COUNT 9007199254740993/,
  // 8.2 and later have more fields
  /^xinfo stream/,
  // 7.2 adds the present time
  /^xread.* BLOCK 9223372036854775807/,
];

/** One key of each type, called by it. */
export const SEED: string[][] = [
  ['SET', 'string', '12'],
  ['RPUSH', 'list', '3', '1', '2'],
  ['SADD', 'set', 'a'],
  ['HSET', 'hash', 'a', '1'],
  ['ZADD', 'sorted-set', '1', 'a'],
  ['XADD', 'stream', '1-1', 'a', '1'],
  ['XGROUP', 'CREATE', 'stream', 'group', '0'],
  ['GEOADD', 'geo', '1', '1', 'a'],
];

/** What stands for an argument that is not the one in question, by its name and its type. */
const BY_NAME: Readonly<Record<string, string>> = {
  // what there is already, so that nothing waits
  id: '0',
  start: '0',
  end: '1',
  min: '0',
  max: '1',
  group: 'group',
  'last-id': '5-5',
  cursor: '0',
  encoding: 'u8',
  'min-idle-time': '0',
  script: 'return 1',
  bit: '1',
};
const BY_TYPE: Readonly<Partial<Record<CommandDocArgument['type'], string>>> = {
  string: 'a',
  pattern: '*',
  double: '1',
  integer: '1',
  'unix-time': '4000000000',
};

function keyOf(command: Command): string {
  const { group, name } = command.spec;
  if (name.startsWith('sort')) return 'list';
  if (group === 'bitmap' || group === 'generic' || group === 'hyperloglog') return 'string';
  return group;
}

/** The words of an argument; `path` leads to the one that gets the value. */
function wordsOf(
  command: Command,
  argument: CommandDocArgument,
  path: readonly CommandDocArgument[],
  value: string,
): string[] {
  if (argument.optional === true && !path.includes(argument)) return [];
  const token = argument.token === undefined ? [] : [argument.token];
  const inner = argument.arguments ?? [];
  if (argument.type === 'pure-token') return token;
  if (argument.type === 'block') return [...token, ...inner.flatMap((one) => wordsOf(command, one, path, value))];
  if (argument.type === 'oneof') {
    return [...token, ...wordsOf(command, inner.find((one) => path.includes(one)) ?? inner[0], path, value)];
  }
  if (path.at(-1) === argument) return [...token, value];
  if (argument.type === 'key') return [...token, keyOf(command)];
  if (command.spec.name === 'xadd' && argument.name === 'id') return [...token, '5-5'];
  if (command.spec.name.endsWith('bylex') && /^m(in|ax)$/.test(argument.name))
    return [...token, argument.name === 'min' ? '-' : '+'];
  return [...token, BY_NAME[argument.name.toLowerCase()] ?? BY_TYPE[argument.type] ?? 'a'];
}

type Types = readonly CommandDocArgument['type'][];

/** The ways to the arguments of these types. */
function* pathsIn(argument: CommandDocArgument, types: Types): Generator<CommandDocArgument[]> {
  if (types.includes(argument.type)) yield [argument];
  for (const inner of argument.arguments ?? []) for (const path of pathsIn(inner, types)) yield [argument, ...path];
}

/** A command line for each whole number among the arguments of each command, and for each value. */
export const integerLines = (): Generator<string[]> => commandLines(['integer', 'unix-time'], VALUES);

/** The same for arguments of any types. */
export function* commandLines(types: Types, values: readonly string[]): Generator<string[]> {
  for (const command of COMMANDS.byId) {
    if (Object.keys(LEFT_OUT).some((name) => command.fullName === name || command.fullName.startsWith(`${name}|`)))
      continue;
    const all = command.spec.arguments ?? [];
    for (const path of all.flatMap((argument) => [...pathsIn(argument, types)])) {
      for (const value of values)
        yield [...command.fullName.split('|'), ...all.flatMap((one) => wordsOf(command, one, path, value))];
    }
  }
}
