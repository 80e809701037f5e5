/**
 * Finds the keys whose lists must stay uncompressed (rule "sizes keep secrets"). An element shrinks if it repeats a
 * neighbour in its node, so a user who can add elements to a list but not read it could test guesses about the others.
 */
import { crc32 } from 'node:zlib';
import { type BlindKeys, NO_BLIND_KEYS } from '../../storage/types/size-limits.ts';
import type { CommandCatalog } from './command-catalog.ts';
import { type Area, type AreaPolicy, areaName, isInArea, isReadable } from './dictionary-scopes.ts';
import { KEY_USE, type Selector } from './selector.ts';

const MOVES = ['lmove', 'blmove', 'lmovem', 'blmovem', 'rpoplpush', 'brpoplpush'];
const STORES = ['lpush', 'rpush', 'lpushx', 'rpushx', 'linsert', 'lset', ...MOVES];
/** Each of these can return all elements of a list. */
const READS = ['lrange', 'lindex', 'lpop', 'rpop', 'blpop', 'brpop', 'lmpop', 'blmpop', ...MOVES];
/** Every push matches its key against all areas. With more, all keys count as blind. */
const MAX_AREAS = 30;

const ALL_KEYS: BlindKeys = { id: 1, has: () => true };

/** Returns the policy whose result is the keys on which a user may add list elements, but not read them. */
export function blindListPolicy(catalog: CommandCatalog): AreaPolicy<BlindKeys> {
  const [stores, reads] = [STORES, READS].map((names) => names.flatMap((name) => catalog.find(name)?.id ?? []));
  const areasOf = (selector: Selector): Area[] => {
    if (!stores.some((id) => selector.allowsCommand(id) || selector.hasFirstArgs(id))) return [];
    const mayRead = reads.some((id) => selector.allowsCommand(id));
    return selector.keyGrants
      .filter(({ pattern, use }) => (use & KEY_USE.write) !== 0 && !(mayRead && isReadable(selector, pattern, use)))
      .map(({ pattern }) => ({ pattern, databases: selector.databases, isBlind: true }));
  };
  return { areasOf, resultOf: blindKeysOf };
}

function blindKeysOf(distinct: Iterable<Area>): BlindKeys {
  const areas: Area[] = [];
  for (const area of distinct) if (areas.push(area) > MAX_AREAS) return ALL_KEYS;
  if (areas.length === 0) return NO_BLIND_KEYS;
  return {
    id: crc32(areas.map(areaName).sort().join('\n')),
    has(db, buf, start, end) {
      for (let i = 0; i < areas.length; i++) if (isInArea(areas[i], db, buf, start, end)) return true;
      return false;
    },
  };
}
