/** Turns the arguments of a typed method into the words of its command, as its signature says. */
import { isUint8Array } from 'node:util/types';
import type { CommandDocArgument } from '../../engine/api/spec/spec.ts';
import { skeinError } from '../errors.ts';
import { isCount, isOpenBlock, nameInPair, type Signature } from './signature.ts';

type Options = Record<string, unknown>;

const NO_OPTIONS: Options = Object.freeze({});

/**
 * Returns the words, with the command's name. Throws SKEIN_INVALID_ARGUMENT if the arguments do not fit; the server
 * checks the rest.
 */
export function wordsOf(signature: Signature, given: readonly unknown[]): unknown[] {
  const { values, options } = splitArguments(signature, given);
  const words: unknown[] = [];
  let next = 0;
  let countAt = -1;
  for (const part of signature.parts) {
    if (part.kind === 'word') words.push(part.word);
    else if (part.kind === 'count') countAt = words.push(0) - 1;
    else if (part.kind === 'option') addOption(words, part.argument, options[part.name], signature);
    else {
      const value = values[next++];
      if (value === undefined && !part.isOptional) throw invalid(signature, `needs the argument ${part.name}`);
      if (value !== undefined && part.argument.multiple !== true) words.push(value);
      else if (value !== undefined) {
        const count = addList(words, part.argument, value, signature);
        if (countAt >= 0) words[countAt] = count;
      }
      countAt = -1;
    }
  }
  return words;
}

/** Returns a value for each parameter, and the options. */
function splitArguments(signature: Signature, given: readonly unknown[]): { values: unknown[]; options: Options } {
  const values: unknown[] = [];
  let at = 0;
  for (const { argument, isOptional } of signature.parameters) {
    const value = given[at];
    if (isOptional && isRecord(value)) break;
    if (argument.multiple !== true || !isWord(value)) values.push(given[at++]);
    else {
      // The elements of a list are given one by one: hset(key, field, value).
      const isRest = signature.hasRest && values.length === signature.parameters.length - 1;
      const end = isRest ? given.length : at + widthOf(argument);
      values.push(grouped(given.slice(at, end), widthOf(argument)));
      at = end;
    }
  }
  const options = given[at] ?? NO_OPTIONS;
  if (given.length > at + 1 || !isRecord(options)) throw invalid(signature, 'has got too many arguments');
  for (const name in options) if (!signature.options.has(name)) throw invalid(signature, `has no option ${name}`);
  return { values, options };
}

function widthOf(argument: CommandDocArgument): number {
  return argument.type === 'block' && !isOpenBlock(argument) ? argument.arguments!.length : 1;
}

function grouped(words: unknown[], width: number): unknown[] {
  if (width === 1) return words;
  return Array.from({ length: Math.ceil(words.length / width) }, (_, i) => words.slice(i * width, (i + 1) * width));
}

function addOption(words: unknown[], argument: CommandDocArgument, value: unknown, signature: Signature): void {
  if (value === undefined || value === false) return;
  const { token } = argument;
  if (argument.multipleToken === true) {
    for (const one of elementsOf(argument, value, signature)) {
      words.push(token);
      addElement(words, argument, one, signature);
    }
    return;
  }
  if (token !== undefined) words.push(token);
  if (argument.type === 'pure-token') {
    if (value !== true) throw invalid(signature, `takes true or false for ${token}`);
  } else if (argument.multiple === true) addList(words, argument, value, signature);
  else addElement(words, argument, value, signature);
}

/** Adds all elements of a list, and returns their number. */
function addList(words: unknown[], argument: CommandDocArgument, list: unknown, signature: Signature): number {
  let count = 0;
  for (const element of elementsOf(argument, list, signature)) {
    addElement(words, argument, element, signature);
    count++;
  }
  return count;
}

function elementsOf(argument: CommandDocArgument, list: unknown, signature: Signature): Iterable<unknown> {
  if (isWord(list)) return [list];
  if (typeof list === 'object' && list !== null && Symbol.iterator in list) return list as Iterable<unknown>;
  const nameAt = nameInPair(argument);
  if (nameAt < 0 || !isRecord(list)) throw invalid(signature, `takes a list for ${argument.name}`);
  const entries = Object.entries(list);
  return nameAt === 0 ? entries : entries.map(([name, value]) => [value, name]);
}

/** Adds a word, or the words of a block. A block with a wrong number of them would shift all that follow. */
function addElement(words: unknown[], argument: CommandDocArgument, value: unknown, signature: Signature): void {
  const inner = argument.arguments;
  if (argument.type === 'block' && isCount(inner![0], inner![1])) {
    const countAt = words.push(0) - 1;
    const elements = addList(words, inner![1], value, signature);
    words[countAt] = inner![0].name === 'nargs' ? words.length - countAt - 1 : elements;
  } else if (argument.type === 'block' && !isOpenBlock(argument)) {
    if (!Array.isArray(value) || value.length !== inner!.length)
      throw invalid(signature, `takes [${inner!.map(({ name }) => name).join(', ')}] for ${argument.name}`);
    for (const word of value) words.push(word);
  } else if (inner !== undefined && Array.isArray(value)) for (const word of value) words.push(word);
  else words.push(value);
}

/**
 * Returns true for a Uint8Array and for all that is no object, except undefined. Null, arrays and options are not
 * words.
 */
export function isWord(value: unknown): boolean {
  return typeof value === 'object' ? isUint8Array(value) : value !== undefined;
}

/** Returns true for `{ … }`, also of another realm, and not for a Date, a promise or a list. */
function isRecord(value: unknown): value is Options {
  return Object.prototype.toString.call(value) === '[object Object]' && !(Symbol.iterator in (value as object));
}

function invalid({ name }: Signature, text: string): Error {
  return skeinError('SKEIN_INVALID_ARGUMENT', `${name}() ${text}`);
}
