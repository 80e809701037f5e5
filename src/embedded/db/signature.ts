/**
 * Derives a method's parameters from the argument metadata of its command. Both the method implementations
 * (argument-encoding.ts) and their types (build/generate/command-types.ts) are based on the result.
 *
 *   ZADD key [NX|XX] [CH] score member [score member …]   ►   zadd(key, data, { nx, xx, ch })
 *
 * Arguments without a keyword become positional parameters, in order. Arguments with a keyword become options, named by
 * the keyword in lower case. Element counts, such as `numkeys`, are computed automatically.
 */
import type { Command } from '../../engine/api/command.ts';
import { argumentsOf, type MethodArgument } from './values/method-arguments.ts';
import { type MethodResult, resultsOf } from './values/method-results.ts';

/** One element of a command's syntax: a fixed keyword, a computed count, a parameter or an option. */
export type Part =
  | { kind: 'word'; word: string }
  /** The number of elements of the parameter that follows. */
  | { kind: 'count' }
  | Parameter
  | Option;

export interface Parameter {
  kind: 'parameter';
  name: string;
  argument: MethodArgument;
  isOptional: boolean;
}

export interface Option {
  kind: 'option';
  name: string;
  argument: MethodArgument;
}

export interface Signature {
  readonly command: Command;
  /** The name of the method: `get`, `xgroupCreate`, `jsonSet`. */
  readonly name: string;
  /** The argument metadata from which `parts`, `parameters` and `options` are derived. */
  readonly arguments: readonly MethodArgument[];
  /** The syntax elements in command order, starting with the command name. */
  readonly parts: readonly Part[];
  readonly parameters: readonly Parameter[];
  readonly options: ReadonlyMap<string, Option>;
  /** True if the last parameter is a list whose elements may also be given one by one: `del('a', 'b')`. */
  readonly hasRest: boolean;
  readonly results: readonly MethodResult[];
}

/** Builds the method signature for a command. The result is not cached. */
export function signatureOf(command: Command): Signature {
  const names = command.fullName.split('|');
  const parts: Part[] = names.map((name) => ({ kind: 'word', word: name.toUpperCase() }));
  const all = argumentsOf(command);
  addParts(parts, all, false);
  const parameters = parts.filter((part) => part.kind === 'parameter');
  const options = new Map(parts.filter((part) => part.kind === 'option').map((option) => [option.name, option]));
  const lists = parameters.filter(({ argument }) => argument.multiple === true);
  const hasRest = options.size === 0 && lists.length === 1 && lists[0] === parameters.at(-1);
  const results = resultsOf(command.fullName);
  return { command, name: camelCase(command.fullName), arguments: all, parts, parameters, options, hasRest, results };
}

function addParts(parts: Part[], all: readonly MethodArgument[], isInOptional: boolean): void {
  for (const [i, argument] of all.entries()) {
    const { token, type } = argument;
    const isOptional = isInOptional || argument.optional === true;
    if (isOptional ? isOption(argument) : type === 'oneof' && !isOneWord(argument)) {
      addOptions(parts, argument);
      continue;
    }
    if (token !== undefined) parts.push({ kind: 'word', word: token });
    if (type === 'pure-token') continue;
    if (isCount(argument, all[i + 1])) parts.push({ kind: 'count' });
    else if (type === 'block' && argument.multiple !== true) addParts(parts, argument.arguments!, isOptional);
    else parts.push({ kind: 'parameter', name: camelCase(argument.name), argument, isOptional });
  }
}

/** Returns true if an optional argument is identified by a keyword rather than by its position. */
function isOption(argument: MethodArgument): boolean {
  if (argument.token !== undefined) return true;
  if (argument.multiple === true) return false;
  if (argument.type === 'oneof') return argument.arguments!.some(isOption);
  return (
    argument.type === 'block' &&
    isOption(argument.arguments!.find((one) => one.optional !== true) ?? argument.arguments![0])
  );
}

function addOptions(parts: Part[], argument: MethodArgument): void {
  const { token, arguments: inner } = argument;
  if (token !== undefined || inner === undefined) {
    const name = token !== undefined && /^[A-Z]/i.test(token) ? token.toLowerCase() : argument.name;
    parts.push({ kind: 'option', name: argument.property ?? camelCase(name), argument });
  } else if (argument.type === 'block' && isTuple(inner)) {
    // The keyword of the first element names the whole block, as in BYRADIUS radius unit.
    const [{ token: word, ...first }, ...others] = inner;
    addOptions(parts, {
      ...argument,
      token: word,
      arguments: first.type === 'pure-token' ? others : [first, ...others],
    });
  } else for (const one of inner) addOptions(parts, one);
}

function isTuple(inner: readonly MethodArgument[]): boolean {
  return inner[0].token !== undefined && inner.length > 1 && inner.every((one) => one.optional !== true);
}

/** Returns true if each alternative of a `oneof` is a single argument, such as LEFT or RIGHT, or an id or `*`. */
export function isOneWord({ arguments: choices }: MethodArgument): boolean {
  return choices!.every((one) => one.type === 'pure-token' || (one.token === undefined && one.arguments === undefined));
}

/**
 * Returns true if the argument is the element count of the `next` argument. An argument named `nargs` counts command
 * arguments instead of elements.
 */
export function isCount({ name, type }: MethodArgument, next: MethodArgument | undefined): boolean {
  return type === 'integer' && /^(num|count$|nargs$)/.test(name) && next?.multiple === true;
}

/**
 * Returns true for a block with a variable number of arguments, such as a field of FT.CREATE. A method passes such a
 * block's arguments through unchanged.
 */
export function isOpenBlock({ type, arguments: inner }: MethodArgument): boolean {
  if (type !== 'block' || isCount(inner![0], inner![1])) return false;
  return inner!.some(({ optional, multiple }) => optional === true || multiple === true);
}

/**
 * For a repeated pair that can be given as an object, returns the index (0 or 1) of the element that serves as the
 * property name. Returns -1 for any other argument.
 */
export function nameInPair(argument: MethodArgument): number {
  const { type, arguments: inner } = argument;
  if (type !== 'block' || inner!.length !== 2 || isOpenBlock(argument)) return -1;
  // A pair that begins with a keyword, such as `INCLUDE dict`, is no score with its member.
  if (inner![0].type === 'oneof') return -1;
  return inner!.findIndex((one) => one.type === 'key' || one.type === 'string');
}

/** Returns the property name of an argument in the object that represents its block. */
export function propertyOf({ property, name }: MethodArgument): string {
  return property ?? camelCase(name);
}

function camelCase(name: string): string {
  return name.replace(/[^a-zA-Z0-9]+(.?)/g, (_, next: string) => next.toUpperCase());
}
