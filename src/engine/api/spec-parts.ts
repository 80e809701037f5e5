/** Helper functions that build the common parts of a CommandSpec. */

import type { CommandSpec, SessionHandler } from './command-spec.ts';
import type { CommandDocArgument, CommandGroup, FlagName, KeyFlag, KeySpec } from './spec/spec.ts';

/** Describes one key at argument `begin`. */
export function oneKey(begin: number, ...flags: KeyFlag[]): KeySpec {
  return { flags, begin, find: { kind: 'range', last: 0, step: 1, limit: 0 } };
}

/** Describes keys from argument `begin` to the last one. */
export function keysFrom(begin: number, ...flags: KeyFlag[]): KeySpec {
  return { flags, begin, find: { kind: 'range', last: -1, step: 1, limit: 0 } };
}

/** Describes a key count (numkeys) at argument `begin`, followed by that many keys. */
export function numberedKeys(begin: number, ...flags: KeyFlag[]): KeySpec {
  return { flags, begin, find: { kind: 'keynum', keynumIndex: 0, firstKey: 1, step: 1 } };
}

/** Describes a key argument for COMMAND DOCS. `keySpecIndex` is the index of its KeySpec. */
export function keyArgument(name = 'key', keySpecIndex = 0): CommandDocArgument {
  return { name, type: 'key', keySpecIndex };
}

/** Describes a string argument for COMMAND DOCS. */
export function text(name: string): CommandDocArgument {
  return { name, type: 'string' };
}

/** Describes an integer argument for COMMAND DOCS. */
export function integer(name: string): CommandDocArgument {
  return { name, type: 'integer' };
}

/** Describes a floating-point argument for COMMAND DOCS. */
export function double(name: string): CommandDocArgument {
  return { name, type: 'double' };
}

/** Returns an optional copy of an argument. `since` is the Redis version that added it. */
export function optional(argument: CommandDocArgument, since?: string): CommandDocArgument {
  return since === undefined ? { ...argument, optional: true } : { ...argument, optional: true, since };
}

/** Describes an optional word followed by a value, such as `COUNT count`. */
export function option(word: string, value: CommandDocArgument, since?: string): CommandDocArgument {
  return optional({ ...value, token: word }, since);
}

/** Returns a copy of an argument that may be repeated. */
export function several(argument: CommandDocArgument): CommandDocArgument {
  return { ...argument, multiple: true };
}

/** Describes arguments that belong together. */
export function block(name: string, ...parts: CommandDocArgument[]): CommandDocArgument {
  return { name, type: 'block', arguments: parts };
}

/** Describes a fixed word without a value, such as `NX`. */
export function token(name: string, since?: string): CommandDocArgument {
  return since === undefined
    ? { name: name.toLowerCase(), type: 'pure-token', token: name }
    : { name: name.toLowerCase(), type: 'pure-token', token: name, since };
}

/** Describes a fixed word that may be left out, such as `[NX]`. */
export function optionalToken(name: string, since?: string): CommandDocArgument {
  return optional(token(name, since));
}

/** Describes a choice of exactly one of these arguments. */
export function oneOf(name: string, ...choices: CommandDocArgument[]): CommandDocArgument {
  return { name, type: 'oneof', arguments: choices };
}

/** `[COUNT count]` */
export const COUNT_OPTION = option('COUNT', integer('count'));

/** The cursor, MATCH and COUNT arguments that SCAN, SSCAN, HSCAN and ZSCAN have in common. */
export const SCAN_ARGUMENTS = [integer('cursor'), option('MATCH', { name: 'pattern', type: 'pattern' }), COUNT_OPTION];

export const MULTI_SHARD_SUM = ['request_policy:multi_shard', 'response_policy:agg_sum'];
export const NONDETERMINISTIC = ['nondeterministic_output'];

/** The spec fields that a family's table passes by name, in addition to the positional COMMAND INFO fields. */
type CommandDetails = Pick<CommandSpec, 'summary' | 'complexity'> & Partial<CommandSpec>;

/** Returns the fields that mark a command as deprecated. `replacement` is in Markdown. */
export function deprecated(since: string, replacement: string): Partial<CommandSpec> {
  return { deprecatedSince: since, replacedBy: replacement, docFlags: ['deprecated'] };
}

/** Returns a factory for the specs of one command family, which share a group and ACL categories. */
export function commandFamily(group: CommandGroup, ...acl: string[]) {
  return (
    name: string,
    since: string,
    arity: number,
    flags: FlagName[],
    keys: KeySpec[],
    details: CommandDetails,
  ): CommandSpec => ({ name, since, arity, flags, keys, acl, group, ...details });
}

/**
 * Like commandFamily, for O(1) session commands without keys. The summary and the handler are positional, so that a
 * spec fits on one line.
 */
export function sessionCommandFamily(group: CommandGroup, ...acl: string[]) {
  const command = commandFamily(group, ...acl);
  return (
    name: string,
    since: string,
    arity: number,
    flags: FlagName[],
    summary: string,
    session: SessionHandler,
    details: Partial<CommandSpec> = {},
  ): CommandSpec => command(name, since, arity, flags, [], { summary, complexity: 'O(1)', session, ...details });
}

/** Returns the spec of a container command, which requires a subcommand. */
export function container(
  group: CommandGroup,
  name: string,
  since: string,
  summary: string,
  subcommands: CommandSpec[],
): CommandSpec {
  const complexity = 'Depends on the subcommand.';
  return { name, since, arity: -2, flags: [], keys: [], acl: [], group, summary, complexity, subcommands };
}
