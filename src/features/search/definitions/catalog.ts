/**
 * A thread's view of the indexes and their aliases. Each index is one definition in the shared store
 * (src/storage/keyspace/definitions.ts), whose records are its FT.CREATE, one FT.ALIASADD per alias, and its
 * FT.SYNUPDATE commands. Each spelling dictionary is a definition too.
 */
import { createHash } from 'node:crypto';
import type { ScriptStore } from '../../../engine/scripting/script-store.ts';
import type { Definition } from '../../../storage/keyspace/definitions.ts';
import { SearchError } from '../search-error.ts';
import { PrefixTable } from './prefix-table.ts';
import { IndexDefinition } from './schema.ts';
import { heapBytesOf, type TermRecord } from './term-lists.ts';

const NAME_PREFIX = 'search:';
const DICTIONARY_PREFIX = 'dictionary:';
export const CATALOG_FULL = 'OOM the definition of the index exceeds the memory available for definitions';

export interface CatalogEntry {
  readonly index: IndexDefinition;
  /** A hash of the index's FT.CREATE arguments. All threads compute the same id, and FT.ALTER changes it. */
  readonly id: number;
  readonly aliases: readonly string[];
}

/** The stored FT.CREATE arguments, aliases and synonyms of an index, even if this version cannot use it. */
export interface StoredIndex {
  readonly words: readonly string[];
  readonly aliases: readonly string[];
  readonly synonyms: readonly TermRecord[];
}

const catalogs = new WeakMap<ScriptStore, Catalog>();

/**
 * Returns this thread's catalog, refreshed from the store. It is guaranteed to stay current only while a latch is held.
 */
export function catalogOf(store: ScriptStore): Catalog {
  let catalog = catalogs.get(store);
  if (catalog === undefined) catalogs.set(store, (catalog = new Catalog(store)));
  catalog.refresh();
  return catalog;
}

function storedIndex({ records: [words, ...rest] }: Definition): StoredIndex {
  const aliases = rest.filter(([command]) => command === 'FT.ALIASADD').map(([, alias]) => alias);
  return { words, aliases, synonyms: rest.slice(aliases.length) };
}

/** A cache of the parsed definitions. It sees the changes of other threads only after `refresh`. */
export class Catalog {
  /** The indexes by name. The map is replaced with each change. */
  entries: ReadonlyMap<string, CatalogEntry> = new Map();
  /** The sum of all index ids. A shard compares it to detect quickly whether its partitions match the catalog. */
  signature = 0;
  /** The estimated heap usage of the parsed definitions. */
  heapBytes = 0;
  /**
   * The parse error of each unusable definition, by index name. Such definitions were written by Redis or by a later
   * version of Skein.
   */
  readonly errors = new Map<string, string>();
  /** The FT.DICTADD records of each spelling dictionary, by its name. */
  readonly dictionaries = new Map<string, readonly TermRecord[]>();
  private readonly store: ScriptStore;
  private readonly parsed = new WeakMap<Definition, CatalogEntry>();
  /** Maps each alias to its index name. */
  private readonly byAlias = new Map<string, string>();
  private changes = -1;
  private prefixTable: PrefixTable<CatalogEntry> | null = null;

  constructor(store: ScriptStore) {
    this.store = store;
  }

  refresh(): void {
    const { store } = this;
    store.sync();
    if (store.definitionChanges === this.changes) return;
    this.changes = store.definitionChanges;
    const entries = new Map<string, CatalogEntry>();
    this.byAlias.clear();
    this.errors.clear();
    this.dictionaries.clear();
    this.signature = this.heapBytes = 0;
    this.prefixTable = null;
    for (const [name, definition] of store.definitions) {
      if (name.startsWith(DICTIONARY_PREFIX)) {
        this.dictionaries.set(name.slice(DICTIONARY_PREFIX.length), definition.records);
        this.heapBytes += heapBytesOf(definition.records);
      }
      if (!name.startsWith(NAME_PREFIX)) continue;
      for (const alias of storedIndex(definition).aliases) this.byAlias.set(alias, name.slice(NAME_PREFIX.length));
      const entry = this.entryOf(definition);
      if (entry === null) continue;
      entries.set(entry.index.name, entry);
      this.heapBytes += entry.index.heapBytes;
      this.signature = (this.signature + entry.id) % 2 ** 52;
    }
    this.entries = entries;
  }

  get prefixes(): PrefixTable<CatalogEntry> {
    return (this.prefixTable ??= new PrefixTable(this.entries.values(), ({ index }) => index.prefixes));
  }

  private entryOf(definition: Definition): CatalogEntry | null {
    const known = this.parsed.get(definition);
    if (known !== undefined) return known;
    const { words, aliases, synonyms } = storedIndex(definition);
    try {
      const id = createHash('sha1').update(JSON.stringify(words)).digest().readUIntLE(0, 6) + 1;
      const entry = { index: new IndexDefinition(words, synonyms), id, aliases };
      this.parsed.set(definition, entry);
      return entry;
    } catch (error) {
      if (!(error instanceof SearchError)) throw error;
      this.errors.set(definition.name.slice(NAME_PREFIX.length), error.message);
      return null;
    }
  }

  /** Finds an index by its name or an alias. Throws SearchError if its definition cannot be used. */
  find(nameOrAlias: string): CatalogEntry | undefined {
    const name = this.nameOf(nameOrAlias);
    if (name === undefined) return undefined;
    const error = this.errors.get(name);
    if (error !== undefined) throw new SearchError(`ERR this version cannot use the definition of the index: ${error}`);
    return this.entries.get(name);
  }

  /**
   * Resolves a name or alias to an index name. Unlike `find`, this method, `ownerOf` and `stored` also work for
   * unusable definitions.
   */
  nameOf(nameOrAlias: string): string | undefined {
    return this.entries.has(nameOrAlias) || this.errors.has(nameOrAlias) ? nameOrAlias : this.ownerOf(nameOrAlias);
  }

  /** Returns the name of the index with this alias. */
  ownerOf(alias: string): string | undefined {
    return this.byAlias.get(alias);
  }

  stored(name: string): StoredIndex | undefined {
    const definition = this.store.definitions.get(NAME_PREFIX + name);
    return definition && storedIndex(definition);
  }

  /**
   * Stores or replaces an index, given its FT.CREATE command (`words`) and its aliases. By default it keeps its
   * synonyms. Throws SearchError if the store is full.
   */
  put(words: readonly string[], aliases: readonly string[], synonyms = this.stored(words[1])?.synonyms ?? []): void {
    const aliasRecords = aliases.map((alias) => ['FT.ALIASADD', alias, words[1]]);
    this.putRecords(NAME_PREFIX + words[1], [words, ...aliasRecords, ...synonyms]);
  }

  /** Replaces a dictionary, or removes it if it has no records. Throws SearchError if the store is full. */
  putDictionary(name: string, records: readonly TermRecord[]): void {
    this.putRecords(DICTIONARY_PREFIX + name, records);
  }

  private putRecords(name: string, records: Definition['records']): void {
    if (!this.store.putDefinition(name, records.length === 0 ? null : { name, records }))
      throw new SearchError(CATALOG_FULL);
    this.refresh();
  }

  remove(name: string): void {
    this.store.putDefinition(NAME_PREFIX + name, null);
    this.refresh();
  }
}
