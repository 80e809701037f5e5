/** Turns the option `data` of ioredis-mock into commands. */
import { isMap, isSet, isUint8Array } from 'node:util/types';
import { skeinError } from '../errors.ts';

type Word = string | Uint8Array;
export type Words = readonly Word[];

/** A command adds at most this many elements, so that a collection of any size can be given. */
const ELEMENTS_PER_COMMAND = 1000;

/**
 * Returns commands that replace the keys of `data`. An array is a list, a Set is a set, a Map of `{ score }` is a
 * sorted set, a plain object is a hash, and the rest are strings. Throws a TypeError for anything else.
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

/** An object such as a Date has no fields, and would be an empty hash. */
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
  throw skeinError('SKEIN_INVALID_OPTION', `The option data has something in the key ${key} that Redis cannot store`);
}
