import type { Db } from '../db/db-api.ts';

/**
 * A storage adapter for Keyv 5 and 6, and for cache-manager. Create a separate store for each Keyv instance, because
 * the store holds the instance's namespace. Entries are stored under the key `<namespace>::<key>`. Keyv 5 also
 * prefixes `<key>` with `<namespace>:`, unless its `useKeyPrefix` option is false.
 *
 * @example
 * const server = await createServer({ port: false });
 * const users = new Keyv({ store: new KeyvSkein(server.db), namespace: 'users' });
 * await users.set('1', { name: 'Ada' }, 60_000);
 */
export declare class KeyvSkein {
  /** @param db The database to use: `server.db`, or the result of `attach()`. */
  constructor(db: Db);
  /** The key namespace, which Keyv sets from its own `namespace` option. */
  namespace: string | undefined;
}

export { KeyvSkein as default };
