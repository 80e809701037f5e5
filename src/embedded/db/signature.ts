/**
 * Derives the parameters of a method from the description of a command's arguments. Both the methods (method-words.ts)
 * and their types (build/generate/command-types.ts) follow the result.
 *
 *   ZADD key [NX|XX] [CH] score member [score member …]   ►   zadd(key, data, { nx, xx, ch })
 *
 * Arguments without a word of their own are parameters, in their order. The others are options, named by their word in
 * lower case. Numbers of elements, such as `numkeys`, are computed.
 */
import type { Command } from '../../engine/api/command.ts';
import { argumentsOf, type MethodArgument } from './values/method-arguments.ts';
import { type MethodResult, resultsOf } from './values/method-results.ts';

/** A piece of a command. */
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
  /** The arguments from which the rest is derived. */
  readonly arguments: readonly MethodArgument[];
  /** In the order of the command, which begins with its name. */
  readonly parts: readonly Part[];
  readonly parameters: readonly Parameter[];
  readonly options: ReadonlyMap<string, Option>;
  /** True if the last parameter is a list whose elements may also be given one by one: `del('a', 'b')`. */
  readonly hasRest: boolean;
  readonly results: readonly MethodResult[];
}

/** Returns a new signature. */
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

/** Returns true if an optional argument is known by a word, not by its position. */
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
    // The word of the first element stands for the block: BYRADIUS radius unit.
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

/** Returns true if each choice is a single word: LEFT or RIGHT, an id or `*`. */
export function isOneWord({ arguments: choices }: MethodArgument): boolean {
  return choices!.every((one) => one.type === 'pure-token' || (one.token === undefined && one.arguments === undefined));
}

/** Returns true if the argument is the number of elements in the `next` one, or as `nargs` that of its words. */
export function isCount({ name, type }: MethodArgument, next: MethodArgument | undefined): boolean {
  return type === 'integer' && /^(num|count$|nargs$)/.test(name) && next?.multiple === true;
}

/**
 * Returns true for a block whose number of words varies, such as a field of FT.CREATE. A method takes its words as they
 * are.
 */
export function isOpenBlock({ type, arguments: inner }: MethodArgument): boolean {
  if (type !== 'block' || isCount(inner![0], inner![1])) return false;
  return inner!.some(({ optional, multiple }) => optional === true || multiple === true);
}

/**
 * Returns which element of a repeated pair is the name if the pairs are given as an object, or -1 if they cannot be.
 */
export function nameInPair(argument: MethodArgument): number {
  const { type, arguments: inner } = argument;
  if (type !== 'block' || inner!.length !== 2 || isOpenBlock(argument)) return -1;
  return inner!.findIndex((one) => one.type === 'key' || one.type === 'string');
}

/** Returns the name of an argument in an object that stands for its block. */
export function propertyOf({ property, name }: MethodArgument): string {
  return property ?? camelCase(name);
}

function camelCase(name: string): string {
  return name.replace(/[^a-zA-Z0-9]+(.?)/g, (_, next: string) => next.toUpperCase());
}
