/**
 * A store for Keyv 5 and 6, and so for cache-manager, on a database of an embedded server. Nothing here imports Keyv.
 *
 * An entry is the string `<namespace>::<key>`, as with @keyv/redis. Without a namespace it is `::<key>`, so that
 * `clear` never deletes a key that is not an entry.
 */
import type { AsyncDb, Db } from '../db/db-api.ts';
import type { Reply, Value } from '../db/values/value-types.ts';

/** One command names at most this many keys, so that a list of any length can be given. */
const KEYS_PER_COMMAND = 1000;

export interface KeyvEntry {
  key: string;
  value: Value;
  /** The lifetime in ms. */
  ttl?: number;
}

/** The object to pass to Keyv as its store. Calls run synchronously where they can, and otherwise by `db.async`. */
export class KeyvSkein {
  /** Keyv sets it. */
  namespace: string | undefined;
  /** Keyv offers `iterator` only for the dialects that it knows. */
  readonly opts = { dialect: 'redis', url: '' };
  private readonly db: Db;
  /** The number of calls that wait for their replies. */
  private waiting = 0;
  private servesKeyv6 = false;

  /** `db` is `server.db`, or the result of `attach`. */
  constructor(db: Db) {
    this.db = db;
  }

  /**
   * Only Keyv 6 asks this, and there is no other way to tell the versions apart. The answer makes it pass lifetimes, as
   * Keyv 5 does.
   */
  get capabilities(): { expires: false } {
    this.servesKeyv6 = true;
    return { expires: false };
  }

  /** Calls the synchronous form if it can answer. While an earlier call waits, later ones must not overtake it. */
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

  /** Calls `call` for each part of a list, and joins the results. */
  private async runInParts<T, R>(items: readonly T[], call: (db: Db | AsyncDb, part: T[]) => unknown): Promise<R[]> {
    const results: Promise<R | R[]>[] = [];
    for (let i = 0; i < items.length; i += KEYS_PER_COMMAND)
      results.push(this.run((db) => call(db, items.slice(i, i + KEYS_PER_COMMAND))));
    return (await Promise.all(results)).flat() as R[];
  }

  /** Runs a command for each item, in transactions. */
  private runForEach<T>(items: readonly T[], wordsOf: (item: T) => Value[]): Promise<Reply[]> {
    return this.runInParts(items, (db, part) => {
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
    return this.runInParts(names, (db, part) => db.call(['MGET', ...part]));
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

  /** Says whether the keys were there: for each of them to Keyv 6, and for all together to Keyv 5. */
  async deleteMany(keys: string[]): Promise<boolean | boolean[]> {
    const counts = await this.runForEach(keys, (key) => ['UNLINK', this.nameOf(key)]);
    return this.servesKeyv6 ? counts.map((count) => count === 1) : !counts.includes(0);
  }

  async clear(): Promise<void> {
    for await (const names of this.scan(prefixOf(this.namespace)))
      await this.runInParts(names, (db, part) => db.call(['UNLINK', ...part]));
  }

  /** Yields the keys and values of a namespace. As with SCAN, a key may come twice if many are deleted meanwhile. */
  async *iterator<T>(namespace = this.namespace): AsyncGenerator<[string, T], void> {
    const prefix = prefixOf(namespace);
    for await (const names of this.scan(prefix))
      for (const [i, value] of (await this.valuesOf<T>(names)).entries())
        if (value !== null) yield [names[i].slice(prefix.length), value];
  }

  /** Each step is a reply to wait for, so that a long scan leaves the event loop its turns. */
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
 * Colons that could be taken for the separator are escaped, so that no prefix begins with that of another namespace.
 */
function prefixOf(namespace = ''): string {
  return `${namespace.replace(/:(?=:|$)|%(?=3A|25)/g, encodeURIComponent)}::`;
}
