/**
 * A store for Keyv 5 and 6, and therefore for cache-manager, backed by a database of an embedded server. This module
 * does not import Keyv.
 *
 * Each entry is stored under the key `<namespace>::<key>`, as in @keyv/redis. Without a namespace the key is `::<key>`,
 * so that `clear` never deletes a key that is not a Keyv entry.
 */
import type { AsyncDb, Db } from '../db/db-api.ts';
import type { Reply, Value } from '../db/values/value-types.ts';

/** The maximum number of keys per command. Longer lists are split, so lists of any length are supported. */
const KEYS_PER_COMMAND = 1000;

export interface KeyvEntry {
  key: string;
  value: Value;
  /** The time to live in ms. */
  ttl?: number;
}

/** The store to pass to Keyv. Commands run synchronously where possible, and otherwise through `db.async`. */
export class KeyvSkein {
  /** Set by Keyv. */
  namespace: string | undefined;
  /** Reports the Redis dialect, because Keyv provides `iterator` only for dialects that it recognizes. */
  readonly opts = { dialect: 'redis', url: '' };
  private readonly db: Db;
  /** The number of pending `db.async` calls. */
  private waiting = 0;
  private servesKeyv6 = false;

  /** `db` is `server.db`, or the result of `attach`. */
  constructor(db: Db) {
    this.db = db;
  }

  /**
   * Only Keyv 6 reads this property, and that is the only way to detect its version. `expires: false` makes Keyv 6 pass
   * relative TTLs, as Keyv 5 does.
   */
  get capabilities(): { expires: false } {
    this.servesKeyv6 = true;
    return { expires: false };
  }

  /**
   * Runs `call` with the synchronous API, and retries with `db.async` after SKEIN_MUST_WAIT. While an async call is
   * pending, later calls also use `db.async`, so that they cannot overtake it.
   */
  private async run<T>(call: (db: Db | AsyncDb) => unknown): Promise<T> {
    if (this.waiting === 0) {
      try {
        return call(this.db) as T;
      } catch (error) {
        if ((error as { code?: string }).code !== 'SKEIN_MUST_WAIT') throw error;
      }
    }
    this.waiting++;
    try {
      return (await call(this.db.async)) as T;
    } finally {
      this.waiting--;
    }
  }

  /** Calls `call` for each chunk of at most KEYS_PER_COMMAND items, and concatenates the results. */
  private async runInChunks<T, R>(items: readonly T[], call: (db: Db | AsyncDb, part: T[]) => unknown): Promise<R[]> {
    const results: Promise<R | R[]>[] = [];
    for (let i = 0; i < items.length; i += KEYS_PER_COMMAND)
      results.push(this.run((db) => call(db, items.slice(i, i + KEYS_PER_COMMAND))));
    return (await Promise.all(results)).flat() as R[];
  }

  /** Runs one command per item, with one transaction per chunk of items. */
  private runForEach<T>(items: readonly T[], wordsOf: (item: T) => Value[]): Promise<Reply[]> {
    return this.runInChunks(items, (db, part) => {
      const transaction = db.multi();
      for (const item of part) transaction.call(wordsOf(item));
      return transaction.exec();
    });
  }

  private nameOf(key: string): string {
    return prefixOf(this.namespace) + key;
  }

  async get<T>(key: string): Promise<T | undefined> {
    return (await this.run<T | null>((db) => db.get(this.nameOf(key)))) ?? undefined;
  }

  async getMany<T>(keys: string[]): Promise<(T | undefined)[]> {
    const values = await this.valuesOf<T>(keys.map((key) => this.nameOf(key)));
    return values.map((value) => value ?? undefined);
  }

  private valuesOf<T>(names: string[]): Promise<(T | null)[]> {
    return this.runInChunks(names, (db, part) => db.call(['MGET', ...part]));
  }

  async set(key: string, value: Value, ttl?: number): Promise<boolean> {
    await this.run((db) => db.call(this.wordsToSet({ key, value, ttl })));
    return true;
  }

  async setMany(entries: KeyvEntry[]): Promise<boolean[]> {
    return (await this.runForEach(entries, (entry) => this.wordsToSet(entry))).map(() => true);
  }

  private wordsToSet({ key, value, ttl }: KeyvEntry): Value[] {
    const name = this.nameOf(key);
    if (!ttl || ttl > Number.MAX_SAFE_INTEGER) return ['SET', name, value];
    return ttl < 0 ? ['UNLINK', name] : ['SET', name, value, 'PX', Math.ceil(ttl)];
  }

  async has(key: string): Promise<boolean> {
    return (await this.run((db) => db.call('EXISTS', this.nameOf(key)))) === 1;
  }

  async hasMany(keys: string[]): Promise<boolean[]> {
    return (await this.runForEach(keys, (key) => ['EXISTS', this.nameOf(key)])).map((count) => count === 1);
  }

  async delete(key: string): Promise<boolean> {
    return (await this.run((db) => db.call('UNLINK', this.nameOf(key)))) === 1;
  }

  /**
   * Deletes the keys. Returns whether they existed: one boolean per key for Keyv 6, and a single boolean (all existed)
   * for Keyv 5.
   */
  async deleteMany(keys: string[]): Promise<boolean | boolean[]> {
    const counts = await this.runForEach(keys, (key) => ['UNLINK', this.nameOf(key)]);
    return this.servesKeyv6 ? counts.map((count) => count === 1) : !counts.includes(0);
  }

  async clear(): Promise<void> {
    for await (const names of this.scan(prefixOf(this.namespace)))
      await this.runInChunks(names, (db, part) => db.call(['UNLINK', ...part]));
  }

  /**
   * Yields the keys and values of a namespace. As with SCAN, a key may be yielded twice if many keys are deleted during
   * the iteration.
   */
  async *iterator<T>(namespace = this.namespace): AsyncGenerator<[string, T], void> {
    const prefix = prefixOf(namespace);
    for await (const names of this.scan(prefix))
      for (const [i, value] of (await this.valuesOf<T>(names)).entries())
        if (value !== null) yield [names[i].slice(prefix.length), value];
  }

  /**
   * Yields the keys with this prefix, one page at a time. Each SCAN uses `db.async`, so that a long scan does not block
   * the event loop.
   */
  private async *scan(prefix: string): AsyncGenerator<string[]> {
    const options = { match: `${prefix.replace(/[\\*?[\]]/g, '\\$&')}*`, count: KEYS_PER_COMMAND, type: 'string' };
    let cursor = '0';
    do {
      const page = await this.db.async.scan(cursor, options);
      cursor = page.cursor;
      yield page.keys;
    } while (cursor !== '0');
  }
}

/**
 * Returns the key prefix of a namespace. Colons that could be mistaken for the `::` separator are percent-encoded, so
 * that no prefix starts with the prefix of another namespace.
 */
function prefixOf(namespace = ''): string {
  return `${namespace.replace(/:(?=:|$)|%(?=3A|25)/g, encodeURIComponent)}::`;
}
