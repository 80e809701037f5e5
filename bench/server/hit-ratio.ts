/**
 * Measures how good eviction is: replays traces against stock Redis and Skein as caches with the same `maxmemory`, and compares their
 * shares of GETs that find the key. A miss is followed by a SET. Then measures how long a SET takes while keys are evicted, and without a
 * limit.
 *
 *   npx node bench/server/hit-ratio.ts [--policies allkeys-lru,…] [--traces zipf-0.99,…] [--requests 400000] [--maxmemory 12000000] [--workers 2]
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import type { RespClient } from '../../test/support/resp-client.ts';
import { SKEIN } from '../../test/support/server-command.ts';
import { startContenders, stopContenders } from '../support/compare-servers.ts';

const POLICIES = ['lru', 'lfu', 'random']
  .flatMap((how) => [`allkeys-${how}`, `volatile-${how}`])
  .concat('volatile-ttl');
const KEYS = 300_000;
const BATCH = 100;
const VALUE = 'v'.repeat(100);
/** Some of the keys of a cache are read in order, once: a report, a backup. */
const SCAN_EVERY = 20_000;
const SCAN_KEYS = 10_000;
const LATENCY_SETS = 40_000;

/** Random numbers that are the same for all servers. */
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
    for (let high = KEYS - 1; low < high; ) {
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
  // somewhat more keys than fit into the cache, always in the same order
  loop: () => (request) => request % 100_000,
};

/** Returns the share of hits in the second half of the trace. */
async function replay(client: RespClient, policy: string, trace: Trace, requests: number): Promise<number> {
  await client.must('FLUSHALL');
  await client.must('CONFIG', 'SET', 'maxmemory-policy', policy);
  const next = trace();
  const ttl = randomFrom(4);
  let hits = 0;
  for (let done = 0; done < requests; done += BATCH) {
    const keys = Array.from({ length: BATCH }, (_, i) => `key:${next(done + i)}`);
    const found = await client.pipeline(keys.map((key) => ['GET', key]));
    const missed = [...new Set(keys.filter((_, i) => found[i] === null))];
    const options = (): string[] =>
      policy.startsWith('volatile') ? ['EX', String(1000 + Math.floor(ttl() * 1e5))] : [];
    if (missed.length > 0) await client.pipeline(missed.map((key) => ['SET', key, VALUE, ...options()]));
    if (done >= requests / 2) hits += found.length - found.filter((one) => one === null).length;
  }
  return hits / (requests / 2);
}

/** The 99th percentile of the time of a SET, in microseconds, one at a time. */
async function setP99(client: RespClient, prefix: string): Promise<number> {
  const micros: number[] = [];
  for (let i = 0; i < LATENCY_SETS; i++) {
    const began = performance.now();
    await client.call('SET', `${prefix}:${i}`, VALUE);
    micros.push((performance.now() - began) * 1000);
  }
  return micros.sort((a, b) => a - b)[Math.floor(LATENCY_SETS * 0.99)];
}

const { values } = parseArgs({
  options: {
    policies: { type: 'string', default: POLICIES.join() },
    traces: { type: 'string', default: Object.keys(TRACES).join() },
    requests: { type: 'string', default: '400000' },
    maxmemory: { type: 'string', default: '12000000' },
    workers: { type: 'string', default: '2' },
  },
});
const { maxmemory } = values;
const contenders = await startContenders(SKEIN, [Number(values.workers)], 'off');
const lines = [
  `# hit-ratio, ${new Date().toISOString().slice(0, 10)}`,
  '',
  `maxmemory ${maxmemory}, ${values.requests} requests.`,
  '',
];
const say = (line: string): void => {
  lines.push(line);
  console.log(line);
};
say(`| policy | trace | ${contenders.map(({ name }) => name).join(' | ')} | difference |`);
say('| --- | --- | --- | --- | --- |');
const clients = await Promise.all(contenders.map(({ process }) => process.connect()));
for (const client of clients) await client.must('CONFIG', 'SET', 'maxmemory', maxmemory);
for (const policy of values.policies.split(',')) {
  for (const name of values.traces.split(',')) {
    const ratios: number[] = [];
    for (const client of clients) ratios.push(await replay(client, policy, TRACES[name], Number(values.requests)));
    const percent = ratios.map((ratio) => `${(ratio * 100).toFixed(1)} %`);
    say(`| ${policy} | ${name} | ${percent.join(' | ')} | ${((ratios[1] - ratios[0]) * 100).toFixed(1)} |`);
  }
}
say('');
for (const [i, client] of clients.entries()) {
  await client.must('CONFIG', 'SET', 'maxmemory-policy', 'allkeys-lru');
  const evicting = [await setP99(client, 'a'), await setP99(client, 'b')][1];
  await client.must('CONFIG', 'SET', 'maxmemory', 0);
  const quiet = await setP99(client, 'c');
  say(
    `${contenders[i].name}: p99 of SET ${evicting.toFixed(0)} µs while evicting, ${quiet.toFixed(0)} µs without a limit.`,
  );
}
for (const client of clients) client.close();
await stopContenders(contenders);
const directory = new URL('../results/', import.meta.url);
mkdirSync(directory, { recursive: true });
writeFileSync(new URL('hit-ratio.md', directory), `${lines.join('\n')}\n`);
