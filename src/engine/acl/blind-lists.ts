/**
 * Finds the keys whose lists must stay uncompressed (rule "sizes keep secrets"). An element shrinks if it repeats a
 * neighbour in its node, so a user who can add elements to a list but not read it could test guesses about the others.
 */
import { crc32 } from 'node:zlib';
import { type BlindKeys, NO_BLIND_KEYS } from '../../storage/types/size-limits.ts';
import type { CommandCatalog } from './command-catalog.ts';
import { type Area, areaName, isInArea, isReadable } from './dictionary-scopes.ts';
import { KEY_USE, type Selector } from './selector.ts';

const MOVES = ['lmove', 'blmove', 'lmovem', 'blmovem', 'rpoplpush', 'brpoplpush'];
const STORES = ['lpush', 'rpush', 'lpushx', 'rpushx', 'linsert', 'lset', ...MOVES];
/** Each of these can return all elements of a list. */
const READS = ['lrange', 'lindex', 'lpop', 'rpop', 'blpop', 'brpop', 'lmpop', 'blmpop', ...MOVES];
/** Every push matches its key against all areas. With more, all keys count as blind. */
const MAX_AREAS = 30;

const ALL_KEYS: BlindKeys = { id: 1, has: () => true };

/** Returns the keys on which one of these selectors allows adding list elements, but not reading them. */
export function blindListsOf(selectors: Iterable<Selector>, catalog: CommandCatalog): BlindKeys {
  const [stores, reads] = [STORES, READS].map((names) => names.flatMap((name) => catalog.find(name)?.id ?? []));
  const named = new Map<string, Area>();
  for (const selector of selectors) {
    if (!stores.some((id) => selector.allowsCommand(id) || selector.hasFirstArgs(id))) continue;
    const { databases } = selector;
    const mayRead = reads.some((id) => selector.allowsCommand(id));
    for (const { pattern, use } of selector.keyGrants) {
      if ((use & KEY_USE.write) !== 0 && !(mayRead && isReadable(selector, pattern, use)))
        named.set(areaName(pattern, databases), { pattern, databases, isBlind: true });
    }
    if (named.size > MAX_AREAS) return ALL_KEYS;
  }
  if (named.size === 0) return NO_BLIND_KEYS;
  const areas = [...named.values()];
  return {
    id: crc32([...named.keys()].sort().join('\n')),
    has(db, buf, start, end) {
      for (let i = 0; i < areas.length; i++) if (isInArea(areas[i], db, buf, start, end)) return true;
      return false;
    },
  };
}
