/** Clients of packages with a few scripts each. */
import { MultiRegionRatelimit, Ratelimit } from '@upstash/ratelimit';
import BeeQueue from 'bee-queue';
import { Redis } from 'ioredis';
import { RateLimiterRedis } from 'rate-limiter-flexible';
// @ts-expect-error: without types
import Redlock from 'redlock';

const LONG_MS = 600_000;

export async function useBeeQueue(port: number): Promise<void> {
  const queue = new BeeQueue('bees', {
    redis: { host: '127.0.0.1', port },
    activateDelayedJobs: true,
    nearTermWindow: LONG_MS,
    stallInterval: LONG_MS,
  });
  await queue.ready();
  for (const n of [1, 2, 3]) await queue.createJob({ n }).save();
  for (const _ of [1, 2]) await queue.createJob({ text: 'ä' }).setId('own').save();
  await queue.saveAll([4, 5].map((n) => queue.createJob({ n })));
  const soon = Date.now() + LONG_MS / 2;
  await queue.createJob({ n: 6 }).delayUntil(soon).save();
  await queue
    .createJob({ n: 7 })
    .delayUntil(soon + 1)
    .save();
  const done = Promise.withResolvers<void>();
  queue.process(async (job: { data: { n: number } }) => {
    if (job.data.n === 3) done.resolve();
    return job.data.n;
  });
  await done.promise;
  await queue.checkStalledJobs();
  await queue.checkHealth();
  await queue.removeJob('own');
  await queue.close();
}

function connect(port: number): Redis {
  return new Redis({ port, host: '127.0.0.1' });
}

export async function useRedlock(port: number): Promise<void> {
  const client = connect(port);
  const locks = new Redlock([client], { retryCount: 0 });
  const first = await locks.lock(['{lock}a', '{lock}b'], LONG_MS);
  await locks.lock('{lock}b', LONG_MS).catch(() => {});
  const longer = await first.extend(2 * LONG_MS);
  await locks.lock('{lock}c', LONG_MS);
  await longer.unlock();
  await longer.unlock().catch(() => {});
  await client.quit();
}

export async function useRateLimiter(port: number): Promise<void> {
  const storeClient = connect(port);
  const options = { storeClient, points: 3, duration: LONG_MS / 1000 };
  for (const blockDuration of [0, LONG_MS / 1000]) {
    const limiter = new RateLimiterRedis({ ...options, keyPrefix: `block ${blockDuration}`, blockDuration });
    for (const points of [1, 2, 1, 1]) await limiter.consume('user', points).catch(() => {});
    await limiter.reward('user', 1);
    await limiter.penalty('user', 2);
    await limiter.get('user');
    await limiter.block('other', LONG_MS / 1000);
    await limiter.delete('other');
  }
  await storeClient.quit();
}

/** Adapts ioredis for Upstash's client, which normally uses HTTP. It strips a script flag that Redis does not know. */
function asUpstash(client: Redis) {
  type Values = readonly unknown[];
  const words = (keys: Values, args: Values = []) => [keys.length, ...keys, ...args].map(String);
  const evaluate = (script: string, keys: Values, args?: Values) =>
    client.eval(script.replace('#!lua flags=allow-key-locking', ''), ...(words(keys, args) as [string, ...string[]]));
  return {
    eval: evaluate,
    evalsha: (sha: string, keys: Values, args?: Values) =>
      client.evalsha(sha, ...(words(keys, args) as [string, ...string[]])),
    get: (key: string) => client.get(key),
    set: (key: string, value: unknown) => client.set(key, String(value)),
    del: (key: string) => client.del(key),
  };
}

export async function useUpstash(port: number): Promise<void> {
  const client = connect(port);
  const redis = asUpstash(client) as never;
  const limiters = [
    Ratelimit.fixedWindow(3, '600 s'),
    Ratelimit.slidingWindow(3, '600 s'),
    Ratelimit.tokenBucket(2, '600 s', 3),
    Ratelimit.cachedFixedWindow(3, '600 s'),
  ];
  for (const [at, limiter] of limiters.entries()) {
    const limit = new Ratelimit({ redis, limiter, prefix: `one ${at}`, ephemeralCache: at === 3 ? new Map() : false });
    for (const rate of [1, 1, 2, 1]) await limit.limit('user', { rate });
    for (const user of ['user', 'nobody']) await limit.getRemaining(user);
    await limit.resetUsedTokens('user');
  }
  for (const limiter of [
    MultiRegionRatelimit.fixedWindow(3, '600 s'),
    MultiRegionRatelimit.slidingWindow(3, '600 s'),
  ]) {
    const limit = new MultiRegionRatelimit({ redis: [redis], limiter, prefix: 'many', ephemeralCache: false });
    for (const _ of [1, 2, 3, 4]) await limit.limit('user');
    for (const user of ['user', 'nobody']) await limit.getRemaining(user);
    await limit.resetUsedTokens('user');
  }
  await client.quit();
}
