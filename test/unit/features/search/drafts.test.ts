/** Tests the incremental indexing of long documents, with arbitrary commands running between the steps. */
import { expect, test, vi } from 'vitest';
import { ArgumentCursor } from '../../../../src/features/search/argument-cursor.ts';
import { ftSearch } from '../../../../src/features/search/commands/ft-search.ts';
import { catalogOf } from '../../../../src/features/search/definitions/catalog.ts';
import { PHASE } from '../../../../src/features/search/index/draft.ts';
import { PART } from '../../../../src/features/search/index/part-layout.ts';
import { indexesOf, ShardIndexes } from '../../../../src/features/search/index/shard-indexes.ts';
import { SearchCall } from '../../../../src/features/search/search-call.ts';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { seedOf } from '../../../support/property-seed.ts';
import type { Reply } from '../../../support/reply-reader.ts';
import { blobOf, SearchServer } from './search-server.ts';

const SEED = seedOf('SEARCH_SEED');
const ROUNDS = Number(process.env['SEARCH_ROUNDS'] ?? 150) / 5;
const SCHEMA = 'SCHEMA t TEXT NOSTEM g TAG n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2';

/** Returns a server with one shard and the index `i`, and helpers that run the shard's indexing one step at a time. */
function setUp() {
  const server = new SearchServer({ shards: 1, journalled: false });
  server.line(`FT.CREATE i ${SCHEMA}`);
  const [ks] = server.access.spaces;
  const { store } = server.session.server.scripting;
  const { ctx } = server.parts().executor;
  const own = indexesOf(ctx, 0);
  let clock = 0;
  // This clock advances by 1 ms on every read, so each step exhausts its time slice at the first check.
  const uptimeMs = () => ++clock;
  const entry = () => catalogOf(store).entries.get('i')!;
  const step = (thread = own) => {
    ctx.beginBackgroundStep();
    return thread.maintain(server.nowMs, uptimeMs);
  };
  const part = () => {
    own.syncWithCatalog();
    return own.part(entry().id)!;
  };
  return { server, ks, own, other: new ShardIndexes(ctx, 0), uptimeMs, entry, step, part };
}

const wordsFrom = (first: number, count: number) => Array.from({ length: count }, (_, i) => `word${first + i}`);

function countsOf(server: SearchServer, index: string): Reply[] {
  const info = server.call('FT.INFO', index) as Reply[];
  return ['num_docs', 'num_terms', 'num_records', 'hash_indexing_failures'].map((name) => info[info.indexOf(name) + 1]);
}

test('a step adds or removes only few terms of a long document', () => {
  const { server, step, part } = setUp();
  const terms = () => part().tools.dictionary.count(part().get(PART.dictionary));
  const changesOfSteps = (...command: string[]): number[] => {
    server.call(...command);
    const changes: number[] = [];
    for (let hasMore = true, before = terms(); hasMore; before = terms()) {
      hasMore = step();
      changes.push(Math.abs(terms() - before));
    }
    return changes;
  };
  const write = (first: number) => [
    'HSET',
    'k',
    't',
    wordsFrom(first, 2000).join(' '),
    'g',
    wordsFrom(first, 1000).join(),
  ];
  for (const [command, left] of [
    [write(0), 3000],
    [write(5000), 3000],
    [['DEL', 'k'], 0],
  ] as const) {
    expect(Math.max(...changesOfSteps(...command))).toBeLessThan(200);
    expect(terms()).toBe(left);
  }
  expect(countsOf(server, 'i')).toEqual([0, 0, 0, 0]);
});

test('a running query does not return a document that was rewritten and no longer matches', () => {
  const { server, uptimeMs, entry, step, part } = setUp();
  for (const key of ['a', 'b', 'c']) server.call('HSET', key, 't', 'old');
  server.indexBytes();
  const { ctx } = server.parts().executor;
  const call = new SearchCall(
    ctx,
    new ArgumentCursor(['@n:[0 1] | old', 'DIALECT', '2']),
    entry().index,
    entry().id,
    uptimeMs,
  );
  const steps = ftSearch(call);
  while (call.spentMs === 0) steps.next();
  const last = part().tools.docs.keyText(part().documentAt(2));
  server.call('HSET', last, 't', wordsFrom(0, 2000).join(' '));
  for (let i = 0; i < 5; i++) step();
  expect(part().draft.phase).toBe(PHASE.splitting);
  while (steps.next().done !== true);
  expect(call.reply.buf.toString('latin1', 0, call.reply.pos)).toMatch(/^\*5\r\n:2\r\n(?!.*word)/s);
  expect(server.keys('word1999')).toEqual([last]);
});

test('queries match a brute-force scan despite two indexing threads, concurrent writes and low memory', () => {
  const random = new SeededChoice(SEED);
  const { server, ks, own, other, step, part } = setUp();
  server.line(`FT.CREATE second ${SCHEMA}`);
  const model = new Map<string, { words: string[]; tags: string[]; n: number }>();
  const someWords = () => wordsFrom(random.between(0, 1500), random.one([0, 3, 1100, 1300]));
  const change = (): void => {
    const key = random.one(['a', 'b', 'c']);
    const next = { words: someWords(), tags: random.chance(1 / 4) ? someWords() : [], n: random.between(0, 1e6) };
    if (random.chance(1 / 4)) Object.assign(next, model.get(key), { n: next.n });
    server.call('HSET', key, 't', next.words.join(', '), 'g', next.tags.join(), 'n', next.n, 'v', blobOf([next.n]));
    model.set(key, next);
    if (random.chance(3 / 4)) return;
    server.call(
      ...random.one([
        ['DEL', key],
        ['HSET', key, 'n', 'unfit'],
      ]),
    );
    model.delete(key);
  };
  const refresh = (): void => {
    const doc = part().documentAt(random.between(0, 2));
    if (doc !== 0) part().refresh(doc, server.nowMs);
  };
  const stepWithoutMemory = (): void => {
    const reserve = vi.spyOn(ks.index!.arena, 'reserve').mockReturnValue(false);
    step();
    reserve.mockRestore();
  };
  for (let round = 0; round < ROUNDS; round++) {
    change();
    for (let i = random.between(0, 120); i > 0; i--) {
      step(random.one([own, own, other]));
      if (random.chance(1 / 30)) random.one([change, change, refresh, stepWithoutMemory])();
    }
    if (random.chance(1 / 3)) continue;
    const keysWith = (has: (document: { words: string[]; tags: string[] }) => boolean) =>
      [...model.keys()].filter((key) => has(model.get(key)!)).sort();
    const sorted = (query: string, ...options: (string | number | Buffer)[]) =>
      (server.keys(query, ...options) as string[]).sort();
    const [word, where] = [`word${random.between(0, 2800)}`, `seed ${SEED}, round ${round}`];
    expect(sorted(word), where).toEqual(keysWith(({ words }) => words.includes(word)));
    expect(sorted(`-@g:{${word}}`), where).toEqual(keysWith(({ tags }) => !tags.includes(word)));
    for (const [key, { n }] of model)
      expect(sorted('@v:[VECTOR_RANGE 0.1 $v]', 'PARAMS', 2, 'v', blobOf([n]), 'DIALECT', 2), where).toContain(key);
    const terms = [...model.values()].flatMap(({ words, tags }) => [...words, ...tags.map((tag) => `{${tag}`)]);
    const counts = [model.size, new Set(terms).size, terms.length, Number(server.call('DBSIZE')) - model.size];
    expect([countsOf(server, 'i'), countsOf(server, 'second')], where).toEqual([counts, counts]);
  }
  // Dropping an index while a document is partly indexed must also free the draft of that document.
  server.indexBytes();
  server.call('HSET', 'last', 't', wordsFrom(0, 2000).join(' '));
  for (let i = 0; i < 5; i++) step();
  expect(part().draft.phase).toBe(PHASE.splitting);
  for (const index of ['i', 'second']) server.call('FT.DROPINDEX', index);
  expect(server.indexBytes()).toBe(0);
});
