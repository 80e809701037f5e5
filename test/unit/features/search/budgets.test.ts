/** Tests the limits on the time and memory that indexes and queries may use in a shard. */
import { expect, test } from 'vitest';
import { FREE_WORK, TOO_MUCH_WORK } from '../../../../src/engine/api/budget.ts';
import { runToCompletion } from '../../../../src/engine/api/command-steps.ts';
import { ArgumentCursor } from '../../../../src/features/search/argument-cursor.ts';
import { ftSearch } from '../../../../src/features/search/commands/ft-search.ts';
import { catalogOf } from '../../../../src/features/search/definitions/catalog.ts';
import { PrefixTable } from '../../../../src/features/search/definitions/prefix-table.ts';
import { indexesOf, ShardIndexes } from '../../../../src/features/search/index/shard-indexes.ts';
import { SearchCall } from '../../../../src/features/search/search-call.ts';
import { countByRules } from '../../../../src/server/persistence/memory-rule-switch.ts';
import { THRESHOLDS } from '../../../../src/thresholds.ts';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { seedOf } from '../../../support/property-seed.ts';
import type { Reply } from '../../../support/reply-reader.ts';
import { blobOf, SearchServer } from './search-server.ts';

const MIB = 2 ** 20;
const NESTED = `${'['.repeat(60)}1${']'.repeat(60)}`;
const DEEP_PATH = '$..*..*..*.x';
const INCOMPLETE = /^-OOM the index is incomplete/;
const numbers = (count: number): number[] => Array.from({ length: count }, (_, i) => i);
const wordsFrom = (first: number, count: number): string =>
  numbers(count)
    .map((i) => `w${first + i}`)
    .join(' ');

function setRules(server: SearchServer, text: string): void {
  server.call('CONFIG', 'SET', 'memory-rule', text);
  countByRules(server.access, text);
}

function setUp(shards = 1) {
  const server = new SearchServer({ shards, journalled: false });
  const { ctx, memory } = server.parts().executor;
  const indexes = indexesOf(ctx, 0);
  /** Runs one index maintenance step with a frozen clock, so that only the work budget can end the step. */
  const step = (thread = indexes): boolean => {
    ctx.beginBackgroundStep();
    return thread.maintain(server.nowMs, () => 1);
  };
  const info = (index: string, name: string): Reply => {
    const reply = server.call('FT.INFO', index) as Reply[];
    return reply[reply.indexOf(name) + 1];
  };
  return { server, ctx, memory, indexes, step, info };
}

test('all fields of an index share one work budget per document, and a step ends when an index exhausts it', () => {
  const { server, ctx, step, info } = setUp();
  const fields = numbers(1000).flatMap((i) => [DEEP_PATH, 'AS', `f${i}`, 'TAG']);
  for (const i of numbers(4)) server.call('FT.CREATE', `i${i}`, 'ON', 'JSON', 'SCHEMA', ...fields);
  server.indexBytes();
  server.call('JSON.SET', 'k', '$', NESTED);
  const works: number[] = [];
  for (let hasMore = true; hasMore; works.push(ctx.budget.work)) hasMore = step();
  expect(works.filter((work) => work > FREE_WORK)).toHaveLength(4);
  expect(Math.max(...works)).toBeLessThan(FREE_WORK + 4 * THRESHOLDS.workPerStep);
  expect(info('i3', 'Index Errors')).toContain(TOO_MUCH_WORK);
});

test('a key that changes while it is indexed in steps is updated in all indexes, even across threads', () => {
  const { server, ctx, indexes, step } = setUp();
  for (const i of numbers(200)) server.line(`FT.CREATE i${i} SCHEMA t TAG`);
  server.indexBytes();
  server.line('HSET k t old');
  step();
  expect(indexes.keys.pending).toBe(1);
  server.line('HSET k t new');
  const other = new ShardIndexes(ctx, 0);
  for (let steps = 0; step(steps % 2 === 0 ? other : indexes);) steps++;
  for (const i of numbers(200)) expect(server.line(`FT.SEARCH i${i} @t:{new} NOCONTENT`)).toEqual([1, 'k']);
});

test('the RETURN fields of a query share its work budget, and its timeout can interrupt a single hit', () => {
  const { server } = setUp();
  server.line('FT.CREATE i ON JSON SCHEMA $.t TAG');
  server.call('JSON.SET', 'k', '$', NESTED);
  const search = (...options: (string | number)[]) =>
    server.call('FT.SEARCH', 'i', '*', 'RETURN', 1000, ...Array(1000).fill(DEEP_PATH), ...options);
  expect(search()).toBe(`-${TOO_MUCH_WORK}`);
  let readings = 0;
  server.uptimeMs = () => ++readings;
  expect(search('TIMEOUT', 100)).toBe('-Timeout limit was reached');
  expect(readings).toBeLessThan(150);
});

test('a query that exceeds the work limit on one document fails instead of omitting the document', () => {
  const { server } = setUp();
  server.line('FT.CREATE i SCHEMA t TEXT');
  server.call('HSET', 'k', 't', wordsFrom(0, 50_000));
  expect(server.keys('"w1 w0"|"w0 w1"')).toEqual(['k']);
  expect(server.keys(`${'"w1 w0"|'.repeat(500)}"w0 w1"`)).toBe(`-${TOO_MUCH_WORK}`);
});

test('many infix patterns exceed the work limit even if the index has few terms', () => {
  const { server } = setUp();
  server.line('FT.CREATE i SCHEMA t TAG');
  for (const i of numbers(40)) server.call('HSET', `k${i}`, 't', 'a'.repeat(100_000) + i);
  const query = (patterns: number): string =>
    numbers(patterns)
      .map((i) => `@t:{*a${i + 39}*}`)
      .join('|');
  expect(server.keys(query(2), 'DIALECT', 2)).toEqual(['k39']);
  expect(server.keys(query(128), 'DIALECT', 2)).toBe(`-${TOO_MUCH_WORK}`);
});

test('a wildcard is charged for each position where a match may start, and its length is limited', () => {
  const { server } = setUp();
  server.line('FT.CREATE i SCHEMA t TAG');
  server.call('HSET', 'k', 't', `${'a'.repeat(2 ** 20)}b`);
  const search = (letters: number): Reply => server.keys(`@t:{w'*${'a'.repeat(letters)}b'}`, 'DIALECT', 2);
  expect([search(5), search(1000)]).toEqual([['k'], `-${TOO_MUCH_WORK}`]);
  expect(search(2000)).toMatch(/at most 1024 bytes/);
});

test('the filters of FT.SEARCH count as parts of its query', () => {
  const { server } = setUp();
  server.line('FT.CREATE i SCHEMA n NUMERIC');
  expect(server.keys('*', ...numbers(5000).flatMap(() => ['FILTER', 'n', 0, 1]))).toMatch(/at most 4096 parts/);
});

test('a query fails as incomplete if a changed match cannot be reindexed for lack of memory', () => {
  const { server, ctx } = setUp();
  server.line('FT.CREATE i SCHEMA t TEXT');
  for (const key of ['a', 'b']) server.call('HSET', key, 't', 'word');
  server.indexBytes();
  const { index, id } = catalogOf(ctx.scripting!.store).entries.get('i')!;
  let clock = 0;
  const call = new SearchCall(ctx, new ArgumentCursor(['word', 'LIMIT', '0', '0']), index, id, () => ++clock);
  const steps = ftSearch(call);
  while (call.spentMs === 0) steps.next();
  for (const key of ['a', 'b']) server.call('HSET', key, 't', 'word other');
  server.line('CONFIG SET maxmemory 1');
  server.line('PING');
  expect(() => runToCompletion(ctx, steps)).toThrow('incomplete');
});

test.each([
  ['short', 100],
  ['long', 50_000],
])('indexing %s documents stops near maxmemory, reports that, and resumes when the limit is raised', (_, words) => {
  const { server, memory, indexes } = setUp(2);
  for (const i of numbers(150_000 / words)) server.call('HSET', `k${i}`, 't', wordsFrom(i * words, words));
  server.line('CONFIG SET maxmemory 4mb');
  server.line('FT.CREATE i SCHEMA t TEXT');
  let peakBytes = 0;
  server.indexBytes(() => (peakBytes = Math.max(peakBytes, memory.usedBytes())));
  expect(peakBytes).toBeGreaterThan(4 * MIB);
  expect(peakBytes).toBeLessThan(4.5 * MIB);
  expect([...indexes.tools.stopped]).toEqual(['i']);
  expect(server.keys('w7')).toMatch(INCOMPLETE);
  expect(server.line('FT.INFO i')).toMatch(INCOMPLETE);
  server.line('CONFIG SET maxmemory 40mb');
  expect(server.keys('w7')).toEqual(['k0']);
});

test('with an eviction policy a build waits for the evictions', () => {
  const { server, memory } = setUp(2);
  for (const i of numbers(1500)) server.call('HSET', `k${i}`, 't', wordsFrom(i * 100, 100));
  server.line('CONFIG SET maxmemory 4mb maxmemory-policy allkeys-random');
  server.line('FT.CREATE i SCHEMA t TEXT');
  server.indexBytes();
  expect(memory.usedBytes()).toBeLessThan(4.5 * MIB);
  // A query inside a transaction cannot wait for evictions, so it fails.
  for (const line of ['MULTI', 'FT.SEARCH i * NOCONTENT']) server.line(line);
  expect(JSON.stringify(server.line('EXEC'))).toMatch('incomplete');
  expect(memory.usedBytes()).toBeLessThan(8.5 * MIB);
  // Finish the evictions first: a query waits for them for at most a second, which may not suffice on a busy machine.
  while (memory.usedBytes() > 4 * MIB) server.line('SET other x');
  server.keys('*');
  expect(memory.usedBytes()).toBeLessThan(4.5 * MIB);
  expect((server.keys('*') as string[]).length).toBeGreaterThan(100);
});

/**
 * Makes writes run index maintenance steps, as a worker's maintenance does. Each step advances the simulated clock by
 * 50 ms. Returns a live count of the steps.
 */
function helpSlowly({ server, indexes }: ReturnType<typeof setUp>): { steps: number } {
  const { ctx } = server.parts().executor;
  const helped = { steps: 0 };
  server.uptimeMs = () => helped.steps * 50;
  server.evictor.indexSome = () => {
    helped.steps++;
    ctx.beginBackgroundStep();
    indexes.maintain(server.nowMs, () => 1);
    return true;
  };
  return helped;
}

test('all keys written up to maxmemory are indexed, even if the thread that indexes them is descheduled', () => {
  const all = setUp();
  const { server } = all;
  server.line('CONFIG SET maxmemory 4mb');
  server.line('FT.CREATE i SCHEMA t TEXT');
  server.indexBytes();
  helpSlowly(all);
  let keys = 0;
  while (server.call('HSET', `k${keys}`, 't', wordsFrom(keys * 20, 20)) === 1) keys++;
  expect(keys).toBeGreaterThan(500);
  expect(server.keys('*')).toHaveLength(keys);
});

test('after an expensive document, the next writes do no indexing work', () => {
  const all = setUp();
  const { server } = all;
  const fields = numbers(100).flatMap((i) => [DEEP_PATH, 'AS', `f${i}`, 'TEXT']);
  server.line('FT.CREATE i ON JSON SCHEMA', ...fields);
  server.indexBytes();
  for (const i of numbers(100)) server.call('JSON.SET', `k${i}`, '$', NESTED);
  server.line('CONFIG SET maxmemory 4mb');
  const helped = helpSlowly(all);
  for (const i of numbers(5)) server.call('SET', `other${i}`, 'x');
  expect(helped.steps).toBe(1);
});

test('a full server still answers queries after its keys have shrunk or got an expiry time', () => {
  const { server } = setUp();
  server.line('FT.CREATE i SCHEMA t TEXT n NUMERIC');
  server.line('HSET k t word n 1');
  server.indexBytes();
  server.line('CONFIG SET maxmemory 1');
  server.line('HDEL k n');
  server.line('EXPIRE k 100');
  expect(server.keys('word')).toEqual(['k']);
});

test('index memory is charged to the memory rules of its keys until the keys or the index are deleted', () => {
  const { server, ctx } = setUp();
  const charged = (): number[] => [0, 1].map((rule) => ctx.spaces[0].index!.bytesOf(rule));
  setRules(server, 'a:* 0 noeviction b:* 0 noeviction');
  server.line('FT.CREATE i SCHEMA t TEXT n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 64 DISTANCE_METRIC L2');
  const vector = blobOf(numbers(64));
  for (const i of numbers(3000)) server.call('HSET', `a:${i}`, 't', wordsFrom(i * 5, 20), 'n', i, 'v', vector);
  const bytes = server.indexBytes();
  expect(Math.abs(charged()[0] / bytes - 1)).toBeLessThan(0.2);
  // These keys reuse terms that the earlier keys added to the index, so the terms outlive those keys.
  for (const i of numbers(100)) server.call('HSET', `b:${i}`, 't', wordsFrom(i * 5, 2000));
  for (const [rule, prefix] of ['a', 'b'].entries()) {
    server.indexBytes();
    server.call('DEL', ...(server.line(`KEYS ${prefix}:*`) as string[]));
    server.indexBytes();
    expect(charged()[rule]).toBe(0);
  }
  server.line('HSET a:1 t word');
  server.indexBytes();
  const [one] = charged();
  setRules(server, 'b:* 0 noeviction a:* 0 noeviction');
  server.indexBytes();
  expect(charged()).toEqual([0, one]);
  server.line('FT.CREATE other PREFIX 1 c SCHEMA t TEXT');
  server.line('FT.DROPINDEX i');
  server.indexBytes();
  expect(charged()).toEqual([0, 0]);
});

test('a build stops at the limit of a memory rule, and writes of other keys go on', () => {
  const { server } = setUp();
  setRules(server, `a:* ${2 * MIB} noeviction`);
  for (const i of numbers(1000)) server.call('HSET', `a:${i}`, 't', wordsFrom(i * 100, 100));
  server.line('FT.CREATE i SCHEMA t TEXT');
  expect(server.indexBytes()).toBeLessThan(2 * MIB);
  expect(server.keys('w7')).toMatch(INCOMPLETE);
  expect(server.line('HSET a:new t word')).toMatch(/^-OOM .*memory-rule/);
  expect(server.line('HSET b t word')).toBe(1);
});

test('many indexes share one scan of the keys, and an idle step looks at none of them', () => {
  const { server, ctx, indexes, step, info } = setUp();
  for (const i of numbers(3000)) server.call('HSET', `p${i % 300}:${i}`, 't', 'word');
  for (const i of numbers(300)) server.line(`FT.CREATE i${i} PREFIX 1 p${i}: SCHEMA t TEXT`);
  const [ks] = ctx.spaces;
  const [scan, word] = [ks.scan.bind(ks), indexes.tools.word.bind(indexes.tools)];
  let [buckets, reads] = [0, 0];
  ks.scan = (...args) => {
    buckets++;
    return scan(...args);
  };
  while (step());
  expect(buckets).toBeLessThan(2 * 3000);
  indexes.tools.word = (...args) => {
    reads++;
    return word(...args);
  };
  step();
  expect(reads).toBeLessThan(10);
  expect(info('i299', 'num_docs')).toBe(10);
});

test('PrefixTable finds the same owners as a linear search, and only keys with an owner are queued', () => {
  const choice = new SeededChoice(seedOf('SEARCH_SEED'));
  const text = (min: number): string =>
    numbers(choice.between(min, 4))
      .map(() => choice.one(['a', 'b', '\xff']))
      .join('');
  const { ctx } = setUp();
  const keys = ctx.spaces[0].index!;
  for (const round of numbers(300)) {
    const owners = numbers(choice.between(1, 8)).map(() => numbers(choice.between(1, 3)).map(() => text(round % 3)));
    const table = new PrefixTable(owners.keys(), (owner) => owners[owner]);
    keys.follow(1, table.shortest);
    for (const key of numbers(20).map(() => text(0))) {
      const expected = [...owners.keys()].filter((owner) => owners[owner].some((prefix) => key.startsWith(prefix)));
      const buf = Buffer.from(`-${key}a`, 'latin1');
      expect(table.ownersOf(buf, 1, buf.length - 1).sort()).toEqual(expected);
      keys.record(0, buf, 1, buf.length - 1, 0);
      expect(keys.pending).toBe(Math.min(expected.length, 1));
      if (keys.pending > 0) keys.takeSome(() => null);
    }
  }
});
