import type { Db } from '../db/db-api.ts';

/**
 * A store for Keyv 5 and 6: `new Keyv({ store: new KeyvSkein(server.db) })`. Keyv calls its methods. Give each Keyv a
 * store of its own, because the store keeps the namespace.
 */
export declare class KeyvSkein {
  /** `db` is `server.db`, or the result of `attach`. */
  constructor(db: Db);
  namespace: string | undefined;
}

export { KeyvSkein as default };
