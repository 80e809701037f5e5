/** The ACL categories: those of Redis, and those that features add. */

/** A command keeps its categories as the bits of one 32-bit integer. */
const MAX_CATEGORIES = 32;

const categories = [
  'keyspace',
  'read',
  'write',
  'set',
  'sortedset',
  'list',
  'hash',
  'string',
  'bitmap',
  'hyperloglog',
  'geo',
  'stream',
  'pubsub',
  'admin',
  'fast',
  'slow',
  'blocking',
  'dangerous',
  'connection',
  'transaction',
  'scripting',
];

/** The names without '@', by bit, in the order of COMMAND INFO. */
export const CATEGORIES: readonly string[] = categories;

/** Appends categories. Every thread must add the same ones before it makes its command table. */
export function addCategories(names: readonly string[]): void {
  for (const name of names) {
    // Rules are compared in lower case, and give @all a meaning of its own.
    if (!/^[a-z][a-z0-9_-]*$/.test(name) || name === 'all') throw new Error(`an ACL category cannot be called ${name}`);
    if (categories.includes(name)) throw new Error(`two ACL categories are called ${name}`);
    if (categories.length === MAX_CATEGORIES) throw new Error(`there is no bit left for the ACL category ${name}`);
    categories.push(name);
  }
}
