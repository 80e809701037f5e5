/**
 * The indexes and their aliases, as one thread sees them. Each index is one definition of the shared store
 * (src/storage/keyspace/definitions.ts), whose records are its FT.CREATE and an FT.ALIASADD for each alias.
 */
import { createHash } from 'node:crypto';
import type { ScriptStore } from '../../../engine/scripting/script-store.ts';
import type { Definition } from '../../../storage/keyspace/definitions.ts';
import { SearchError } from '../search-error.ts';
import { PrefixTable } from './prefix-table.ts';
import { IndexDefinition } from './schema.ts';

const NAME_PREFIX = 'search:';

export interface CatalogEntry {
  readonly index: IndexDefinition;
  /** It follows from the words of the index, so all threads agree on it, and FT.ALTER changes it. */
  readonly id: number;
  readonly aliases: readonly string[];
}

/** What the store has of an index, whether it can be used or not. */
export interface StoredIndex {
  readonly words: readonly string[];
  readonly aliases: readonly string[];
}

const catalogs = new WeakMap<ScriptStore, Catalog>();

/** Returns the present catalog. Only under a latch does it stay that of the server. */
export function catalogOf(store: ScriptStore): Catalog {
  let catalog = catalogs.get(store);
  if (catalog === undefined) catalogs.set(store, (catalog = new Catalog(store)));
  catalog.refresh();
  return catalog;
}

function storedIndex({ records: [words, ...aliasRecords] }: Definition): StoredIndex {
  return { words, aliases: aliasRecords.map((record) => record[1]) };
}

/** A cache of the parsed definitions. It sees the changes of other threads only after `refresh`. */
export class Catalog {
  /** The indexes by name. The map is replaced with each change. */
  entries: ReadonlyMap<string, CatalogEntry> = new Map();
  /** The sum of all ids, by which a shard knows quickly whether it has the right parts. */
  signature = 0;
  /** About what the parsed indexes take of the heap. */
  heapBytes = 0;
  /** Why definitions cannot be used, by the name of the index. Redis or a later version has written them. */
  readonly errors = new Map<string, string>();
  private readonly store: ScriptStore;
  private readonly parsed = new WeakMap<Definition, CatalogEntry>();
  /** The name of the index of each alias. */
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
    this.signature = this.heapBytes = 0;
    this.prefixTable = null;
    for (const [name, definition] of store.definitions) {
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
    const { words, aliases } = storedIndex(definition);
    try {
      const id = createHash('sha1').update(JSON.stringify(words)).digest().readUIntLE(0, 6) + 1;
      const entry = { index: new IndexDefinition(words), id, aliases };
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

  /** Returns the name of the index with this name or alias. This and the next two methods know all definitions. */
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

  /** Stores an index with the words of its FT.CREATE. Throws SearchError if there is no room. */
  put(words: readonly string[], aliases: readonly string[]): void {
    const name = NAME_PREFIX + words[1];
    const records = [words, ...aliases.map((alias) => ['FT.ALIASADD', alias, words[1]])];
    if (!this.store.putDefinition(name, { name, records }))
      throw new SearchError('OOM there is no room for the definition of the index');
    this.refresh();
  }

  remove(name: string): void {
    this.store.putDefinition(NAME_PREFIX + name, null);
    this.refresh();
  }
}
