/** Converts the `data` option of ioredis-mock into commands. */
import { isMap, isSet, isUint8Array } from 'node:util/types';
import { skeinError } from '../errors.ts';

type Word = string | Uint8Array;
export type Words = readonly Word[];

/** The maximum number of elements per command. Larger collections are split, so any size is supported. */
const ELEMENTS_PER_COMMAND = 1000;

/**
 * Returns the commands that overwrite the keys in `data`. An array becomes a list, a Set a set, a Map of `{ score }` a
 * sorted set, and a plain object a hash. Primitives and byte arrays become strings. Throws a TypeError for any other
 * value.
 */
export function commandsOfData(data: Readonly<Record<string, unknown>>, keyPrefix: string): Words[] {
  const commands: Words[] = [];
  for (const [name, value] of Object.entries(data)) {
    const key = keyPrefix + name;
    if (!isCollection(value)) {
      commands.push(['SET', key, wordOf(value, name)]);
      continue;
    }
    const [command, elements] = elementsOf(value);
    commands.push(['DEL', key]);
    for (let i = 0; i < elements.length; i += ELEMENTS_PER_COMMAND) {
      const parts = elements.slice(i, i + ELEMENTS_PER_COMMAND).flat();
      commands.push([command, key, ...parts.map((part) => wordOf(part, name))]);
    }
  }
  return commands;
}

/**
 * Returns true for an array, Set, Map or plain object. Other objects, such as a Date, have no enumerable fields and
 * would become empty hashes.
 */
function isCollection(value: unknown): value is object {
  return (
    Array.isArray(value) || isSet(value) || isMap(value) || Object.prototype.toString.call(value) === '[object Object]'
  );
}

/** Returns the command that fills a collection, and the arguments for each of its elements. */
function elementsOf(value: object): [command: string, elements: unknown[][]] {
  if (Array.isArray(value)) return ['RPUSH', value.map((element) => [element])];
  if (isSet(value)) return ['SADD', Array.from(value, (member) => [member])];
  if (isMap(value)) return ['ZADD', Array.from(value, ([member, entry]) => [Object(entry).score, member])];
  return ['HSET', Object.entries(value)];
}

function wordOf(value: unknown, key: string): Word {
  if (isUint8Array(value)) return Buffer.from(value);
  if (['string', 'number', 'bigint', 'boolean'].includes(typeof value)) return String(value);
  throw skeinError('SKEIN_INVALID_OPTION', `The option data has a value in the key ${key} that Redis cannot store`);
}
