/**
 * The HTTP service from docs/guide/embedded-replica.md, with a selectable data source. It sends its port to the parent
 * process.
 *
 *   node shop-service.ts <kind> <URL of Redis> <path of the built package> <number of products>
 */
import http from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { Redis } from 'ioredis';
import { createClient } from 'redis-6';
import type { createServer } from '../../../src/embedded/embedded-server.ts';

type Fields = Record<string, string>;

interface Store {
  get(key: string): string | null | Promise<string | null>;
  hgetall(key: string): Fields | Promise<Fields>;
  /** Increments the product's likes, and returns the updated product. */
  like(key: string): Promise<unknown>;
}

const KEYS_PER_PRODUCT = 3;

const [kind, url, path, products] = process.argv.slice(2);

async function embeddedReplica(): Promise<Store> {
  const start: typeof createServer = createRequire(import.meta.url)(path).createServer;
  const { db } = await start({ replicaof: url, port: false });
  return {
    get: (key) => db.get(key),
    hgetall: (key) => db.hgetall(key),
    like: (key) => db.async.hincrby(key, 'likes', 1).then(() => db.hgetall(key)),
  };
}

function client(): Store {
  const redis = new Redis(url, { enableAutoPipelining: kind === 'pipelining' });
  return {
    get: (key) => redis.get(key),
    hgetall: (key) => redis.hgetall(key),
    // Both commands share a round trip.
    like: async (key) => (await Promise.all([redis.hincrby(key, 'likes', 1), redis.hgetall(key)]))[1],
  };
}

/**
 * Uses node-redis with a client-side cache for the fraction `share` of the keys, which the server invalidates when a
 * key changes. The cache is prefilled, as in a service that has been running for a while.
 */
async function cachingClient(share: number): Promise<Store> {
  const ids = Array.from({ length: Number(products) }, (_, id) => id);
  const maxEntries = Math.ceil(share * KEYS_PER_PRODUCT * ids.length);
  const redis = await createClient({ url, RESP: 3, clientSideCache: { maxEntries, recordStats: false } }).connect();
  for (const id of ids)
    await Promise.all([redis.hGetAll(`product:${id}`), redis.hGetAll(`user:${id}`), redis.get(`session:${id}`)]);
  return {
    get: (key) => redis.get(key),
    hgetall: (key) => redis.hGetAll(key),
    // Read inside a transaction, because the cache holds the old product until the write is acknowledged. Both commands
    // share one round trip.
    like: async (key) => (await redis.multi().hIncrBy(key, 'likes', 1).hGetAll(key).exec())[1],
  };
}

/**
 * Copies the data into a Map once, and never queries Redis again. This shows the cost of the requests without a store.
 */
async function heap(): Promise<Store> {
  const redis = new Redis(url);
  const read = async (key: string) =>
    [key, await (key.startsWith('session') ? redis.get(key) : redis.hgetall(key))] as const;
  const data = new Map(await Promise.all((await redis.keys('*')).map(read)));
  redis.disconnect();
  const hgetall = (key: string): Fields => data.get(key) as Fields;
  return {
    get: (key) => data.get(key) as string,
    hgetall,
    like: async (key) => Object.assign(hgetall(key), { likes: String(Number(hgetall(key)['likes']) + 1) }),
  };
}

const KINDS: Record<string, () => Store | Promise<Store>> = {
  ioredis: client,
  pipelining: client,
  'full-cache': () => cachingClient(1),
  'small-cache': () => cachingClient(1 / 30),
  replica: embeddedReplica,
  heap,
};
const store = await KINDS[kind]();

/**
 * Handles a request. The service chooses the random id itself, because a load generator that builds a different request
 * each time would be the bottleneck.
 */
async function answer(route: string | undefined): Promise<unknown> {
  const id = Math.floor(Math.random() * Number(products));
  const key = `product:${id}`;
  if (route === '/like' || (route === '/mix' && Math.random() < 0.05)) return store.like(key);
  if (route !== '/page') return found(await store.hgetall(key));
  const [product, userId] = await Promise.all([store.hgetall(key), store.get(`session:${id}`)]);
  return { product: found(product), user: found(await store.hgetall(`user:${userId}`)) };
}

function found(fields: Fields): Fields {
  if (fields['name'] === undefined) throw new Error('a key is missing');
  return fields;
}

const service = http.createServer((request, response) =>
  answer(request.url).then(
    (value) => response.end(JSON.stringify(value)),
    (error) => response.writeHead(503).end(String(error)),
  ),
);
service.listen(0, '127.0.0.1', () => process.send!((service.address() as AddressInfo).port));
process.on('disconnect', () => process.exit());
