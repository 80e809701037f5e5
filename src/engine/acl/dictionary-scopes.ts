/**
 * Divides the keys into the scopes of string compression (rule "sizes keep secrets").
 *
 * A value that is compressed with a dictionary gets smaller if it repeats a sampled value. So whoever can store a value
 * and observe any measure of memory can test guesses about the samples. An *area* is a key pattern of a selector
 * together with that selector's databases. A scope consists of the keys that lie in the same areas, so every user has
 * the same permissions on all of them. An area is *blind* if its selector can store strings there but cannot GET them;
 * its keys get no dictionary.
 */
import { crc32 } from 'node:zlib';
import { isMarkerKey, isSessionKey, mayBeHistoryKey } from '../../storage/keyspace/own-keys.ts';
import {
  MAX_DICTIONARIES,
  NO_SCOPE,
  ONE_SCOPE,
  type ScopeRules,
} from '../../storage/types/compression/dictionary-trainer.ts';
import type { CommandCatalog } from './command-catalog.ts';
import type { DatabaseSet } from './database-set.ts';
import type { NamePattern } from './name-pattern.ts';
import { KEY_USE, type Selector } from './selector.ts';

/** A scope is a mask with one bit per area. Every write matches its key against all areas. */
const MAX_AREAS = 30;
/** The slots that the scopes share. The others are left for retired dictionaries. */
const SHARED_SLOTS = 96;
/** Each scope needs this many slots for its candidates. */
const CANDIDATES = 2;
/** The commands outside @string and @bitmap that can put a chosen string under a key. */
const OTHER_STORES = ['restore', 'restore-asking', 'copy', 'rename', 'renamenx', 'move'];
/** The writes in @string that only count or delete. */
const NO_STORES = ['incr', 'incrby', 'decr', 'decrby', 'getdel', 'getex', 'delex', 'delifeq'];

const NO_SCOPES: ScopeRules = { id: 1, maxDictionaries: 0, coverage: 'none', scopeOf: () => NO_SCOPE };

export interface Area {
  /** Null for all keys. */
  readonly pattern: NamePattern | null;
  readonly databases: DatabaseSet;
  readonly isBlind: boolean;
}

/** Says which areas of a selector matter, and what follows from the distinct areas of all users. */
export interface AreaPolicy<Result> {
  areasOf(selector: Selector): Area[];
  resultOf(areas: Iterable<Area>): Result;
}

/** Returns the policy whose result is the scopes that keep the users apart. */
export function scopePolicy(catalog: CommandCatalog): AreaPolicy<ScopeRules> {
  const writes = new Set(catalog.inCategory('write'));
  const stores = [...catalog.inCategory('string')!, ...catalog.inCategory('bitmap')!]
    .filter((command) => writes.has(command) && !NO_STORES.includes(command.fullName))
    .concat(OTHER_STORES.flatMap((name) => catalog.find(name) ?? []));
  const get = catalog.find('get');
  const areasOf = (selector: Selector): Area[] => {
    const { databases } = selector;
    const mayStore = stores.some(({ id }) => selector.allowsCommand(id) || selector.hasFirstArgs(id));
    const mayGet = get !== null && selector.allowsCommand(get.id);
    return selector.keyGrants.flatMap(({ pattern, use }) => {
      const isBlind = mayStore && (use & KEY_USE.write) !== 0 && !(mayGet && isReadable(selector, pattern, use));
      return isBlind || pattern !== null || !databases.isComplete ? { pattern, databases, isBlind } : [];
    });
  };
  return { areasOf, resultOf: scopeRulesOf };
}

function scopeRulesOf(areas: Iterable<Area>): ScopeRules {
  const named = new Map<string, Area>();
  for (const area of areas) {
    if (area.isBlind || !named.has(areaName(area))) named.set(areaName(area), area);
    if (named.size > MAX_AREAS) return NO_SCOPES;
  }
  if (named.size === 0) return ONE_SCOPE;
  return new AreaRules([...named].sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** Returns a text that is the same for areas with the same keys. */
export function areaName({ pattern, databases }: Area): string {
  return `${databases.isComplete ? '' : databases.text} ${pattern === null ? '' : `~${pattern.text}`}`;
}

/** Returns true if an area contains the key buf[start, end) of database `db`. */
export function isInArea({ pattern, databases }: Area, db: number, buf: Buffer, start: number, end: number): boolean {
  return !databases.refuses(db) && pattern?.matches(buf, start, end) !== false;
}

/** Returns true if the key patterns of a selector let it read all keys of one of its grants. */
export function isReadable(selector: Selector, pattern: NamePattern | null, use: number): boolean {
  if ((use & KEY_USE.read) !== 0) return true;
  // Every key that a pattern matches begins with the pattern's literal start.
  return selector.allowsPrefix(/^[^*?[\\]*/.exec(pattern!.text)![0], KEY_USE.read);
}

class AreaRules implements ScopeRules {
  readonly id: number;
  readonly maxDictionaries: number;
  readonly coverage: ScopeRules['coverage'];
  private readonly areas: readonly Area[];

  /** All threads must pass the areas in the same order. */
  constructor(named: readonly (readonly [name: string, area: Area])[]) {
    const areas = (this.areas = named.map(([, area]) => area));
    this.id = crc32(named.map(([name, { isBlind }]) => `${isBlind} ${name}`).join('\n')) | 0;
    this.maxDictionaries = Math.min(Math.floor(SHARED_SLOTS / (areas.length + 1)) - CANDIDATES, MAX_DICTIONARIES);
    const blind = areas.filter(({ isBlind }) => isBlind);
    const isAllBlind = blind.some(({ pattern, databases }) => (pattern?.text ?? '*') === '*' && databases.isComplete);
    this.coverage = isAllBlind ? 'none' : blind.length > 0 ? 'partial' : 'per-acl-pattern';
  }

  scopeOf(db: number, buf: Buffer, start: number, end: number): number {
    // The permissions on these keys do not follow from their names (derived-keys.ts).
    if (isSessionKey(buf, start, end) || isMarkerKey(buf, start, end) || mayBeHistoryKey(buf, start, end))
      return NO_SCOPE;
    const { areas } = this;
    let scope = 0;
    for (let i = 0; i < areas.length; i++) {
      if (!isInArea(areas[i], db, buf, start, end)) continue;
      if (areas[i].isBlind) return NO_SCOPE;
      scope |= 1 << i;
    }
    return scope;
  }
}
