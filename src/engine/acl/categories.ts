/** The ACL categories: those of Redis, and those that features add. */

/** Limited to 32 because a command stores its categories as a 32-bit mask. */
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

/** The category names without '@', indexed by bit position, in the order of COMMAND INFO. */
export const CATEGORIES: readonly string[] = categories;

/** Registers additional categories. Every thread must add the same categories before it builds its command table. */
export function addCategories(names: readonly string[]): void {
  for (const name of names) {
    // Names must be lower case because rules are compared in lower case, and @all is reserved.
    if (!/^[a-z][a-z0-9_-]*$/.test(name) || name === 'all') throw new Error(`an ACL category cannot be called ${name}`);
    if (categories.includes(name)) throw new Error(`two ACL categories are called ${name}`);
    if (categories.length === MAX_CATEGORIES) throw new Error(`there is no bit left for the ACL category ${name}`);
    categories.push(name);
  }
}
