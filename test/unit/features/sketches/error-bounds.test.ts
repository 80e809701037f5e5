/** Compares the sketches with exact models, within the error bounds of their papers. */
import { describe, expect, test } from 'vitest';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { BloomServer, items, ones } from '../bloom/bloom-server.ts';

/** Returns a stream whose item frequencies follow Zipf's law, and the exact counts, the highest first. */
function zipfStream(seed: number, length: number) {
  const random = new SeededChoice(seed);
  const stream = Array.from({ length }, () => `${seed}:${Math.floor(10_000 ** random.fraction())}`);
  const counts = new Map<string, number>();
  for (const item of stream) counts.set(item, (counts.get(item) ?? 0) + 1);
  return { stream, counts: new Map([...counts].sort((a, b) => b[1] - a[1])) };
}

/** Runs the command `line` with `words` in batches, and concatenates the replies. */
function inBatches(server: BloomServer, line: string, words: string[]): unknown[] {
  const batches = Array.from({ length: Math.ceil(words.length / 5000) }, (_, i) =>
    words.slice(5000 * i, 5000 * (i + 1)),
  );
  return batches.flatMap((batch) => server.call(line, ...batch));
}

describe('a cuckoo filter', () => {
  test.each([1, 2, 4, 8])('with %i slots per bucket has at most 2b/255 false positives per sub-filter', (size) => {
    const server = new BloomServer({ journalled: false });
    server.call(`CF.RESERVE f 8192 BUCKETSIZE ${size}`);
    server.call('CF.INSERT f ITEMS', ...items(12_000));
    const filters = (server.call('CF.INFO f') as number[])[5];
    expect(filters).toBeLessThan(4);
    expect(ones(server.call('CF.MEXISTS f', ...items(12_000)))).toBe(12_000);
    expect(ones(inBatches(server, 'CF.MEXISTS f', items(50_000, 'other'))) / 50_000).toBeLessThan(
      (filters * 2 * size) / 255,
    );
  });

  test.each([1, 2, 3, 4, 5, 6])('keeps all its items through growth, deletion and compaction (seed %i)', (seed) => {
    const random = new SeededChoice(seed);
    const server = new BloomServer({ journalled: false });
    server.call(`CF.RESERVE f 100 BUCKETSIZE ${1 + (seed % 3)} EXPANSION ${random.one([1, 2, 3])}`);
    const before = server.liveBytes();
    const present = items(2000, String(seed)).flatMap((item) => (random.chance(0.1) ? [item, item] : [item]));
    expect(ones(server.call('CF.INSERT f ITEMS', ...present))).toBe(present.length);
    while (present.length > 0) {
      const [item] = present.splice(random.between(0, present.length - 1), 1);
      expect(server.call('CF.DEL f', item)).toBe(1);
      if (random.chance(0.01)) server.call('CF.COMPACT f');
      if (present.length % 100 === 1) expect(ones(server.call('CF.MEXISTS f', ...present))).toBe(present.length);
    }
    expect(server.call('CF.DEBUG f')).toMatch(/items:0 .* filters:1 /);
    expect(server.liveBytes()).toBe(before);
  });
});

test.each([1, 2, 3])(
  'a merged count-min sketch never underestimates, and rarely exceeds its error (seed %i)',
  (seed) => {
    const { stream, counts } = zipfStream(seed, 30_000);
    const server = new BloomServer({ journalled: false });
    for (const key of 'abc') server.call(`CMS.INITBYPROB ${key} 0.001 0.01`);
    inBatches(
      server,
      'CMS.INCRBY a',
      stream.slice(0, 9000).flatMap((item) => [item, '1']),
    );
    inBatches(
      server,
      'CMS.INCRBY b',
      stream.slice(9000).flatMap((item) => [item, '1']),
    );
    server.call('CMS.MERGE c 2 a b');
    const estimates = server.call('CMS.QUERY c', ...counts.keys()) as number[];
    const errors = [...counts.values()].map((count, i) => estimates[i] - count);
    expect(Math.min(...errors)).toBe(0);
    expect(errors.filter((error) => error > 0.001 * stream.length).length / errors.length).toBeLessThan(0.01);
  },
);

describe('a top-k sketch', () => {
  test.each([1, 2, 3])('finds the heavy hitters, and never overestimates (seed %i)', (seed) => {
    const { stream, counts } = zipfStream(seed, 40_000);
    const server = new BloomServer({ journalled: false });
    server.call('TOPK.RESERVE t 20 200 4 0.9');
    inBatches(server, 'TOPK.ADD t', stream);
    const heaviest = [...counts.keys()].slice(0, 15);
    expect(server.call('TOPK.LIST t')).toEqual(expect.arrayContaining(heaviest));
    const estimates = server.call('TOPK.COUNT t', ...counts.keys()) as number[];
    const shares = [...counts.values()].map((count, i) => estimates[i] / count);
    expect(Math.max(...shares)).toBeLessThanOrEqual(1);
    expect(Math.min(...shares.slice(0, 15))).toBeGreaterThan(0.95);
  });

  test('decays a bucket with probability decay^count, whether an item repeats or has an increment', () => {
    const server = new BloomServer({ journalled: false });
    for (const key of 'ab')
      for (const line of ['TOPK.RESERVE _ 1 1 1 0.9995', 'TOPK.INCRBY _ old 5000']) server.call(line.replace('_', key));
    server.call('TOPK.INCRBY a new 10000');
    for (let i = 0; i < 10_000; i++) server.call('TOPK.ADD b new');
    let expected = 5000;
    for (let i = 0; i < 10_000; i++) expected -= 0.9995 ** expected;
    expect(Math.abs((server.call('TOPK.COUNT a old') as number[])[0] - expected)).toBeLessThan(100);
    expect(server.dump('b')).toEqual(server.dump('a'));
  });
});

describe('a t-digest', () => {
  const SHAPES: Record<string, (u: number, i: number) => number> = {
    uniform: (u) => u,
    exponential: (u) => -Math.log(1 - u),
    rising: (_, i) => i,
    huge: (u) => (2 * u - 1) * Number.MAX_VALUE,
  };

  test.each(Object.keys(SHAPES))('has rank errors below the size of a centroid, also after a merge: %s', (shape) => {
    const random = new SeededChoice(1);
    const values = Array.from({ length: 40_000 }, (_, i) => SHAPES[shape](random.fraction(), i));
    const server = new BloomServer({ journalled: false });
    for (const key of 'ab') server.call(`TDIGEST.CREATE ${key}`);
    inBatches(server, 'TDIGEST.ADD a', values.slice(0, 15_000).map(String));
    inBatches(server, 'TDIGEST.ADD b', values.slice(15_000).map(String));
    server.call('TDIGEST.MERGE a 1 b');
    values.sort((a, b) => a - b);
    for (const q of [0.0001, 0.001, 0.01, 0.1, 0.3, 0.5, 0.7, 0.9, 0.99, 0.999]) {
      const bound = (q * (1 - q) * Math.PI * Math.log(values.length)) / 100 + 1 / values.length;
      const estimate = Number(server.call(`TDIGEST.QUANTILE a ${q}`));
      expect(Math.abs(values.findIndex((value) => value >= estimate) / values.length - q)).toBeLessThan(bound);
      expect(Math.abs(Number(server.call(`TDIGEST.CDF a ${values[q * values.length]}`)) - q)).toBeLessThan(bound);
    }
    expect((server.call('TDIGEST.QUANTILE a 0 1') as string[]).map(Number)).toEqual([values[0], values.at(-1)]);
    expect(Number.isFinite(Number(server.call('TDIGEST.TRIMMED_MEAN a 0 1')))).toBe(true);
  });

  test('with one observation gives exact answers', () => {
    const server = new BloomServer();
    for (const line of ['CREATE d', 'ADD d 2']) server.call(`TDIGEST.${line}`);
    const lines = ['QUANTILE d 0 0.5 1', 'CDF d 1 2 3', 'RANK d 1 2 3', 'REVRANK d 1 2 3', 'TRIMMED_MEAN d 0.1 0.9'];
    const replies = lines.map((line) => String(server.call(`TDIGEST.${line}`)));
    expect(replies).toEqual(['2,2,2', '0,0.5,1', '-1,0,1', '1,0,-1', '2']);
  });
});
