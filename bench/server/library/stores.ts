/** The stores of the library benchmark. Each has its own loops, so that every call site stays monomorphic for V8. */
import { cpSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, dirname, join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { Redis } from 'ioredis';
import { open as openLmdb } from 'lmdb';
import { LRUCache } from 'lru-cache';
import type { createServer } from '../../../src/embedded/embedded-server.ts';
import type { ServerOptions } from '../../../src/embedded/program-api.ts';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { peers, type Titled } from '../../support/peers.ts';

export interface Store {
  readonly name: string;
  /** A slow store gets a thirtieth of the calls. */
  readonly isSlow?: boolean;
  /** Loads the initial keys by the store's fastest method. */
  fill(keys: string[], values: string[]): unknown;
  /** Gets one key after the other. Returns the total length of the values. */
  getAll(keys: string[]): number | Promise<number>;
  setAll(keys: string[], values: string[]): unknown;
  close(): unknown;
}

/**
 * Opens Skein from a private copy of the package. With a shared copy, V8 would optimize the calls for both
 * configurations at once, which does not happen in a real program.
 */
async function skein(name: string, directory: string, path: string, options: ServerOptions): Promise<Store> {
  cpSync(dirname(path), `${directory}-package`, { recursive: true });
  const copy = createRequire(import.meta.url)(join(`${directory}-package`, basename(path)));
  const server = await (copy.createServer as typeof createServer)({ port: false, ...options });
  // The query string loads a separate instance of the module, for the same reason.
  const { loopsOf }: typeof import('./db-loops.ts') = await import(`./db-loops.ts?${basename(directory)}`);
  const { getAll, setAll } = loopsOf(server.db);
  return { name, fill: setAll, getAll, setAll, close: () => server.close() };
}

function lruCache(): Store {
  const cache = new LRUCache<string, string>({ max: 1_000_000 });
  const setAll = (keys: string[], values: string[]): void => {
    for (let i = 0; i < keys.length; i++) cache.set(keys[i], values[i % values.length]);
  };
  const getAll = (keys: string[]): number => {
    let length = 0;
    for (let i = 0; i < keys.length; i++) length += cache.get(keys[i])!.length;
    return length;
  };
  return { name: 'lru-cache', fill: setAll, getAll, setAll, close() {} };
}

/** Opens lmdb in its fastest configuration: all writes in one transaction, without syncing. */
function lmdb(path: string): Store {
  const db = openLmdb<string, string>({ path, encoding: 'string', noSync: true });
  const setAll = (keys: string[], values: string[]): void =>
    db.transactionSync(() => {
      for (let i = 0; i < keys.length; i++) db.putSync(keys[i], values[i % values.length]);
    });
  const getAll = (keys: string[]): number => {
    let length = 0;
    for (let i = 0; i < keys.length; i++) length += db.get(keys[i])!.length;
    return length;
  };
  return { name: 'lmdb (all writes in one transaction)', fill: setAll, getAll, setAll, close: () => db.close() };
}

function sqlite(): Store {
  const db = new DatabaseSync(':memory:');
  db.exec('CREATE TABLE kv (key TEXT PRIMARY KEY, value TEXT) WITHOUT ROWID');
  const select = db.prepare('SELECT value FROM kv WHERE key = ?');
  const replace = db.prepare('REPLACE INTO kv VALUES (?, ?)');
  const setAll = (keys: string[], values: string[]): void => {
    for (let i = 0; i < keys.length; i++) replace.run(keys[i], values[i % values.length]);
  };
  const getAll = (keys: string[]): number => {
    let length = 0;
    for (let i = 0; i < keys.length; i++) length += (select.get(keys[i])!['value'] as string).length;
    return length;
  };
  return { name: 'node:sqlite, in memory', fill: setAll, getAll, setAll, close: () => db.close() };
}

async function ioredis([title, command]: Titled): Promise<Store> {
  const server = await ServerProcess.start({ command });
  const client = new Redis(server.port, '127.0.0.1');
  return {
    name: `ioredis with ${title}`,
    isSlow: true,
    fill: (keys, values) => client.mset(new Map(keys.map((key, i) => [key, values[i % values.length]]))),
    async getAll(keys) {
      let length = 0;
      for (const key of keys) length += (await client.get(key))!.length;
      return length;
    },
    async setAll(keys, values) {
      for (const [i, key] of keys.entries()) await client.set(key, values[i % values.length]);
    },
    async close() {
      client.disconnect();
      await server.remove();
    },
  };
}

/**
 * The store factories, keyed by the names that `--only` accepts. Each receives a path for its files and the path of the
 * built package.
 */
export const STORES: Record<string, (directory: string, packagePath: string) => Store | Promise<Store>> = {
  skein: (dir, path) => skein('server.db', dir, path, {}),
  journal: (dir, path) => skein('server.db with AOF (everysec)', dir, path, { dir, appendonly: true }),
  'lru-cache': lruCache,
  lmdb,
  sqlite,
  redis: () => ioredis(peers()[0]),
  valkey: () => ioredis(peers()[1]),
};
