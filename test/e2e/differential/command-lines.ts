/** Builds command lines from the command table in which one argument has an extreme value. */

import type { Command } from '../../../src/engine/api/command.ts';
import type { CommandDocArgument } from '../../../src/engine/api/spec/spec.ts';
import { COMMANDS } from '../../../src/features/list.ts';

const VALUES = ['-9223372036854775808', '-1', '0', '9007199254740993', '9223372036854775807', '9223372036854775808'];

/** These commands are skipped, because they would stop the server or have no comparable reply. */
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

/** Skein intentionally replies to these command lines as later versions of Redis do, and not as 7.0. */
export const OTHER_IN_STOCK = [
  // Scores are formatted with different digits.
  /^zincrby /,
  // Cursors are positions in each server's own hash table.
  /^s?scan( set)? \S+$/,
  /^lpos .* RANK -9223372036854775808/,
  /^lrem \S+ -9223372036854775808/,
  // Redis tries to allocate memory for the whole count, and fails.
  /^xautoclaim .* COUNT 9007199254740993/,
  // Redis 8.2 and later have more fields.
  /^xinfo stream/,
  // Redis 7.2 adds the current time.
  /^xread.* BLOCK 9223372036854775807/,
];

/** These commands create one key of each type, named after the type. */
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

/** Default values for the arguments that are not under test, by name and type. */
const BY_NAME: Readonly<Record<string, string>> = {
  // This id selects existing entries, so that no command blocks.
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

/**
 * Returns the command-line arguments for one argument specification. `path` leads to the nested argument that gets
 * `value`.
 */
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

/** Yields the paths to all nested arguments of these types. */
function* pathsIn(argument: CommandDocArgument, types: Types): Generator<CommandDocArgument[]> {
  if (types.includes(argument.type)) yield [argument];
  for (const inner of argument.arguments ?? []) for (const path of pathsIn(inner, types)) yield [argument, ...path];
}

/** Yields a command line for each integer argument of each command, with each value. */
export const integerLines = (): Generator<string[]> => commandLines(['integer', 'unix-time'], VALUES);

/** Yields a command line for each argument of these types, with each of `values`. */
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
