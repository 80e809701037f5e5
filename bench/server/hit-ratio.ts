/**
 * Measures the quality of eviction. Replays access traces against Redis 8.8, Valkey 9.1 and Skein as caches with the
 * same `maxmemory`, and reports their hit ratios. Each miss is followed by a SET.
 *
 *   npm run bench -- hit-ratio [--policies allkeys-lru,…] [--traces zipf-0.99,…] [--requests 400000] [--maxmemory 12mb]
 *                              [--keys plain,tagged,cold-tagged] [--shards 16]
 */
import { parseArgs } from 'node:util';
import type { RespClient } from '../../test/support/resp-client.ts';
import { ServerGroup } from '../../test/support/server-process.ts';
import { peers, skeinsOn } from '../support/peers.ts';
import { ResultPage } from '../support/result-page.ts';
import { tableHead, tableLine } from '../support/run-options.ts';

const POLICIES = ['lru', 'lfu', 'random']
  .flatMap((how) => [`allkeys-${how}`, `volatile-${how}`])
  .concat('volatile-ttl');
const KEYS = 300_000;
const BATCH = 100;
const VALUE = 'v'.repeat(100);
/**
 * The `zipf-scan` trace simulates a report or backup: of every SCAN_EVERY requests, SCAN_KEYS read new keys
 * sequentially, once each.
 */
const SCAN_EVERY = 20_000;
const SCAN_KEYS = 10_000;

/** Returns a seeded random number generator, so that all servers get the same trace. */
function randomFrom(seed: number): () => number {
  let state = seed;
  return () => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return state / 2 ** 32;
  };
}

/** Key numbers with the frequencies of Zipf's law: the k-th most popular one has weight 1 / k^skew. */
function zipf(skew: number, random: () => number): () => number {
  const sums = new Float64Array(KEYS);
  let sum = 0;
  for (let k = 0; k < KEYS; k++) sums[k] = sum += 1 / (k + 1) ** skew;
  return () => {
    const wanted = random() * sum;
    let low = 0;
    for (let high = KEYS - 1; low < high;) {
      const middle = (low + high) >> 1;
      if (sums[middle] < wanted) low = middle + 1;
      else high = middle;
    }
    return low;
  };
}

type Trace = () => (request: number) => number;
const TRACES: Record<string, Trace> = {
  'zipf-0.7': () => zipf(0.7, randomFrom(1)),
  'zipf-0.99': () => zipf(0.99, randomFrom(2)),
  'zipf-scan': () => {
    const popular = zipf(0.99, randomFrom(3));
    return (request) => (request % SCAN_EVERY < SCAN_KEYS ? KEYS + request : popular());
  },
  // Cycle through slightly more keys than fit into the cache, always in the same order.
  loop: () => (request) => request % 100_000,
};

/** Key names by popularity rank. In the tagged layouts, nine tenths of the keys share a hash tag, and thus a shard. */
const LAYOUTS: Record<string, (rank: number) => string> = {
  plain: (rank) => `key:${rank}`,
  tagged: (rank) => (rank % 10 === 0 ? `key:${rank}` : `{t}:${rank}`),
  'cold-tagged': (rank) => (rank < KEYS / 10 ? `key:${rank}` : `{t}:${rank}`),
};

/** Replays a trace, and returns the hit ratio in its second half. */
async function replay(
  client: RespClient,
  policy: string,
  trace: Trace,
  layout: string,
  requests: number,
): Promise<number> {
  await client.must('FLUSHALL');
  await client.must('CONFIG', 'SET', 'maxmemory-policy', policy);
  const next = trace();
  const ttl = randomFrom(4);
  let hits = 0;
  for (let done = 0; done < requests; done += BATCH) {
    const keys = Array.from({ length: BATCH }, (_, i) => LAYOUTS[layout](next(done + i)));
    const found = await client.pipeline(keys.map((key) => ['GET', key]));
    const missed = [...new Set(keys.filter((_, i) => found[i] === null))];
    const options = (): string[] =>
      policy.startsWith('volatile') ? ['EX', String(1000 + Math.floor(ttl() * 1e5))] : [];
    if (missed.length > 0) await client.pipeline(missed.map((key) => ['SET', key, VALUE, ...options()]));
    if (done >= requests / 2) hits += found.length - found.filter((one) => one === null).length;
  }
  return hits / (requests / 2);
}

const { values } = parseArgs({
  options: {
    policies: { type: 'string', default: POLICIES.join() },
    traces: { type: 'string', default: Object.keys(TRACES).join() },
    keys: { type: 'string', default: 'plain,cold-tagged' },
    shards: { type: 'string', default: '16' },
    requests: { type: 'string', default: '400000' },
    maxmemory: { type: 'string', default: '12mb' },
  },
});
const all = [...peers(), ...(await skeinsOn())];
const skeinOptions = { shards: values.shards };
const page = new ResultPage('hit-ratio', 'The hit ratio of each eviction policy');
page.add(
  '',
  `Each server is a cache with \`maxmemory ${values.maxmemory}\`, and Skein has ${values.shards} shards. ` +
    `Each miss is followed by a SET of ${VALUE.length} bytes. The figures cover the second half of ${values.requests} requests.`,
  'With `cold-tagged`, the least popular nine tenths of the keys share a hash tag, and thus a shard.',
  'The servers need different amounts of memory per key, so the same limit holds different numbers of keys.',
  '',
);
const servers = new ServerGroup();
try {
  const clients: RespClient[] = [];
  for (const [, command] of all)
    clients.push(
      await (await servers.start({ command, options: { maxmemory: values.maxmemory }, skeinOptions })).connect(),
    );
  page.add(tableHead(['policy', 'trace', 'keys', ...all.map(([title]) => title)]));
  for (const policy of values.policies.split(','))
    for (const name of values.traces.split(','))
      for (const layout of values.keys.split(',')) {
        const shares: number[] = [];
        for (const client of clients)
          shares.push(await replay(client, policy, TRACES[name], layout, Number(values.requests)));
        page.add(tableLine([policy, name, layout, ...shares.map((share) => `${(100 * share).toFixed(1)} %`)]));
      }
  page.save();
} finally {
  await servers.removeAll();
}
