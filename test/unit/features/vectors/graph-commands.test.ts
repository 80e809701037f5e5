/** Tests the HNSW graphs of vector sets and indexes through commands. */
import { describe, expect, test } from 'vitest';
import { MAX_SMALL_BYTES } from '../../../../native-free-shm/memory/size-classes.ts';
import { GRAPH } from '../../../../src/features/vectors/graph-layout.ts';
import { OpenGraph } from '../../../../src/features/vectors/open-graph.ts';
import { DefragPass } from '../../../../src/storage/keyspace/defrag-pass.ts';
import type { Word } from '../json/json-server.ts';
import { blobOf, SearchServer } from '../search/search-server.ts';
import { checkGraphs, linkAll, randomNumbers, recallOf } from './graph-checks.ts';

const COUNT = 3000;
const DIMENSIONS = 32;
const random = randomNumbers();
/** Uniformly distributed vectors are hard for HNSW, so a small ef measurably lowers the recall. */
const nextBlob = (): Buffer => blobOf(Array.from({ length: DIMENSIONS }, random));
const queries = Array.from({ length: 30 }, nextBlob);

function pairsOf(reply: unknown): Record<string, unknown> {
  const words = reply as unknown[];
  return Object.fromEntries(words.flatMap((word, i) => (i % 2 === 0 ? [[word, words[i + 1]]] : [])));
}

describe('a vector set', () => {
  function filled(count = COUNT, ...options: Word[]) {
    const server = new SearchServer();
    const [ks] = server.access.spaces;
    const add = (from: number, to: number, key = 'v'): void => {
      for (let i = from; i < to; i++)
        server.call('VADD', key, 'FP32', nextBlob(), `e${i}`, 'SETATTR', `{"n":${i}}`, 'M', 6, ...options);
    };
    const hits = (...more: Word[]) =>
      queries.map((query) => server.call('VSIM', 'v', 'FP32', query, ...more) as string[]);
    const liveBytes = (): number => {
      while (ks.freeDropped(100));
      return ks.arena.liveBytes();
    };
    server.call('SET', 'other', 1);
    const empty = liveBytes();
    add(0, count);
    return {
      server,
      ks,
      add,
      hits,
      usedBytes: () => liveBytes() - empty,
      info: () => pairsOf(server.call('VINFO', 'v')),
    };
  }

  test('is searched exhaustively until its HNSW graph is built, and then with the given EF', () => {
    const { server, ks, add, hits, info } = filled();
    const truth = hits('TRUTH');
    expect(hits('EF', 16)).toEqual(truth);
    expect(info()).toMatchObject({ 'max-level': 0, 'hnsw-linked': 0, 'hnsw-backlog': COUNT });
    linkAll(ks.arena);
    expect(info()).toMatchObject({
      'max-level': expect.toSatisfy((level) => level >= 2),
      'hnsw-linked': COUNT,
      'hnsw-backlog': 0,
    });
    const [narrow, wide] = [16, 90].map((ef) => recallOf(hits('EF', ef), truth));
    expect(wide).toBeGreaterThan(Math.max(0.85, narrow + 0.1));
    expect(hits('EF', 16, 'TRUTH')).toEqual(truth);
    expect(hits('EF', 16, 'FILTER', '.n % 200 == 0')).toEqual(hits('TRUTH', 'FILTER', '.n % 200 == 0'));
    add(COUNT, COUNT + 50);
    for (let i = COUNT; i < COUNT + 50; i++)
      expect(server.call('VSIM', 'v', 'ELE', `e${i}`, 'EF', 16, 'COUNT', 1)).toEqual([`e${i}`]);
  });

  test('finds the only vector that was added to a complete graph, or replaced in it', () => {
    const { server, ks, info } = filled(1100, 'EF', 30);
    for (const [i, name] of ['new', 'e0', 'e1099'].entries()) {
      linkAll(ks.arena);
      expect(info()).toMatchObject({ 'hnsw-backlog': 0 });
      server.call('VADD', 'v', 'FP32', queries[i], name, 'M', 6);
      expect(server.call('VSIM', 'v', 'FP32', queries[i], 'EF', 16, 'COUNT', 1)).toEqual([name]);
      expect(info()).toMatchObject({ 'hnsw-backlog': 1 });
    }
  });

  test('reports the graph links of an element per layer in VLINKS', () => {
    const { server, ks, info } = filled(1100, 'EF', 30);
    linkAll(ks.arena);
    const graph = new OpenGraph(ks.arena, ks.arena.anchor);
    expect([graph.m, graph.get(GRAPH.efConstruction)]).toEqual([6, 30]);
    const all = Array.from({ length: 1100 }, (_, i) => server.call('VLINKS', 'v', `e${i}`) as string[][]);
    expect(Math.max(...all.map(({ length }) => length)) - 1).toBe(info()['max-level']);
    expect(all.reduce((sum, layers) => sum + layers.at(-1)!.length, 0) / 1100).toBe(checkGraphs(ks.arena)[0].degree);
    const scores = pairsOf(server.call('VSIM', 'v', 'ELE', 'e7', 'WITHSCORES', 'COUNT', 1100));
    const links = pairsOf((server.call('VLINKS', 'v', 'e7', 'WITHSCORES') as string[][]).at(-1));
    expect(Object.keys(links)).toEqual(all[7].at(-1));
    for (const [name, score] of Object.entries(links)) expect(Number(score)).toBeCloseTo(Number(scores[name]), 2);
    server.call('VREM', 'v', all[7].at(-1)![0]);
    expect((server.call('VLINKS', 'v', 'e7') as string[][]).at(-1)).toEqual(all[7].at(-1)!.slice(1));
  });

  test('runs VLINKS in steps only for an element that is not linked', () => {
    const { server, ks, add } = filled(1100, 'EF', 30);
    linkAll(ks.arena);
    add(1100, 1101);
    const acquisitions = (element: string): number => {
      const before = server.server.counters.sum('latchHolds');
      expect((server.call('VLINKS', 'v', element) as string[][]).at(-1)!.length).toBeGreaterThan(0);
      return server.server.counters.sum('latchHolds') - before;
    };
    expect(acquisitions('e7')).toBe(1);
    expect(acquisitions('e1100')).toBeGreaterThan(2);
    server.call('PEXPIRE', 'v', 10);
    server.nowMs += 11;
    expect([server.call('VLINKS', 'v', 'e7'), server.call('DBSIZE')]).toEqual([null, 1]);
  });

  test('counts its graph as its own memory, and releases it', () => {
    const { server, ks, usedBytes } = filled(1024);
    const before = usedBytes();
    server.call('VADD', 'v', 'FP32', nextBlob(), 'last', 'M', 6);
    expect(usedBytes() - before).toBeGreaterThan(1024 * 12 * 4);
    expect(Math.abs(Number(server.call('MEMORY', 'USAGE', 'v')) - usedBytes())).toBeLessThan(100);
    server.call('COPY', 'v', 'w');
    server.call('COPY', 'v', 'x');
    linkAll(ks.arena);
    for (const [i, key] of ['w', 'x', 'v'].entries()) {
      server.call('DEL', key);
      usedBytes();
      expect(checkGraphs(ks.arena)).toHaveLength(2 - i);
    }
    expect(usedBytes()).toBe(0);
  });

  test('is removed from the graph builder as soon as its incremental freeing begins', () => {
    const { server, ks } = filled();
    server.call('UNLINK', 'v');
    expect(ks.freeDropped(10)).toBe(true);
    expect(ks.arena.anchor).toBe(0);
  });

  test('has its previous search results, graph and memory usage after a rollback', () => {
    const { server, ks, add, hits, usedBytes } = filled(2000);
    linkAll(ks.arena);
    const state = () => [hits('EF', 16), checkGraphs(ks.arena), usedBytes(), server.call('VINFO', 'v')];
    const before = state();
    const changes = [
      () => add(1900, 5000),
      () => add(0, 1100, 'new'),
      () => server.call('FLUSHALL', 'SYNC'),
      () => Array.from({ length: 1500 }, (_, i) => server.call('VREM', 'v', `e${i}`)),
    ];
    for (const change of changes) {
      const undo = server.beginUndoable();
      change();
      undo();
      expect(state()).toEqual(before);
    }
  });

  test('has its graph built during a snapshot without copy-on-write of the links', () => {
    const { server, ks } = filled(2000);
    const [snapshot] = server.access.snapshots;
    snapshot.begin();
    const kept = snapshot.keptBytes();
    linkAll(ks.arena);
    expect(snapshot.keptBytes()).toBe(kept);
    snapshot.end();
    while (snapshot.clear(100));
    expect(checkGraphs(ks.arena)).toMatchObject([{ linked: 2000 }]);
  });

  test('keeps its graph when defragmentation moves all its blocks', () => {
    const { ks, add, hits } = filled(2000);
    linkAll(ks.arena);
    const before = [hits('EF', 16), checkGraphs(ks.arena)];
    ks.arena.isInSparseSlab = (handle) => ks.arena.blockBytes(handle) <= MAX_SMALL_BYTES;
    for (const pass = new DefragPass(ks); pass.step(20);) linkAll(ks.arena);
    expect([hits('EF', 16), checkGraphs(ks.arena)]).toEqual(before);
    add(2000, 2100);
    linkAll(ks.arena);
    expect(checkGraphs(ks.arena)).toMatchObject([{ linked: 2100 }]);
  });
});

describe('an index', () => {
  const server = new SearchServer({ shards: 2 });
  const arenas = server.access.spaces.map((ks) => ks.index!.arena);
  const options = `TYPE FLOAT32 DIM ${DIMENSIONS} DISTANCE_METRIC L2`;
  const create = (name: string, algorithm: string, tuning = '') => {
    const words = `${options} ${tuning}`.trim();
    return server.line(`FT.CREATE ${name} SCHEMA n NUMERIC v VECTOR ${algorithm} ${words.split(' ').length} ${words}`);
  };
  const hits = (index: string, query: string) =>
    queries.map((blob) =>
      (
        server.call(
          'FT.SEARCH',
          index,
          query,
          'NOCONTENT',
          'LIMIT',
          0,
          999,
          'PARAMS',
          2,
          'b',
          blob,
          'DIALECT',
          2,
        ) as string[]
      ).slice(1),
    );
  const recall = (index: string, query: string): number => recallOf(hits(index, query), hits('flat', query));
  const info = (index: string) => pairsOf(server.call('FT.INFO', index));
  const settle = (): number => {
    const bytes = server.indexBytes();
    arenas.forEach(linkAll);
    return bytes;
  };
  const KNN = '*=>[KNN 10 @v $b]';

  test('is searched exhaustively until its HNSW graph is built, and has no graph with FLAT', () => {
    for (let i = 0; i < 2 * COUNT; i++) server.call('HSET', `d${i}`, 'v', nextBlob(), 'n', i);
    create('flat', 'FLAT');
    create('i', 'HNSW', 'M 6 EF_CONSTRUCTION 50');
    expect(recall('i', KNN)).toBe(1);
    expect(info('i')).toMatchObject({ hnsw_linked: 0, hnsw_backlog: 2 * COUNT });
    settle();
    expect(info('i')).toMatchObject({ hnsw_linked: 2 * COUNT, hnsw_backlog: 0 });
    expect(info('flat')).toMatchObject({ hnsw_linked: 0, hnsw_backlog: 0 });
    expect(pairsOf((info('i')['attributes'] as unknown[])[1])).toMatchObject({
      M: 6,
      ef_construction: 50,
      ef_runtime: 10,
    });
    expect(info('i')['vector_index_sz_mb']).toSatisfy(
      (mb) => Number(mb) > 1.5 * Number(info('flat')['vector_index_sz_mb']),
    );
    for (const arena of arenas) expect(new OpenGraph(arena, arena.anchor).get(GRAPH.efConstruction)).toBe(50);
  });

  test('uses the EF_RUNTIME of the query or of the field', () => {
    const wide = recall('i', '*=>[KNN 10 @v $b EF_RUNTIME 80]');
    expect(wide).toBeGreaterThan(Math.max(0.85, recall('i', KNN) + 0.1));
    expect(recall('i', `${KNN}=>{$EF_RUNTIME: 80}`)).toBe(wide);
    expect(recall('i', '*=>[KNN 10 @v $b BATCH_SIZE 1]')).toBe(recall('i', KNN));
    create('wide', 'HNSW', 'M 6 EF_CONSTRUCTION 50 EF_RUNTIME 80');
    settle();
    expect(recall('wide', KNN)).toBeCloseTo(wide, 1);
    server.line('FT.DROPINDEX wide');
    for (const option of ['EF_RUNTIME 0', 'EF_RUNTIME x', 'HYBRID_POLICY other'])
      expect(server.keys(`*=>[KNN 1 @v $b ${option}]`, 'PARAMS', 2, 'b', queries[0], 'DIALECT', 2)).toMatch(
        /^-Error parsing .*Invalid value/,
      );
  });

  test('is exact with a selective filter or ADHOC_BF, and returns K hits with a broad filter', () => {
    expect(recall('i', '@n:[0 200]=>[KNN 10 @v $b]')).toBe(1);
    expect(recall('i', '@n:[0 4000]=>[KNN 10 @v $b HYBRID_POLICY ADHOC_BF]')).toBe(1);
    for (const keys of hits('i', '@n:[0 2000]=>[KNN 10 @v $b]'))
      expect(keys.filter((key) => Number(key.slice(1)) <= 2000)).toHaveLength(10);
  });

  test('has a higher range query recall with a greater EPSILON, and returns each document once', () => {
    const range = (epsilon: number): string => `@v:[VECTOR_RANGE 10.5 $b]=>{$EPSILON: ${epsilon}}`;
    expect(recall('i', range(0.01))).toBeLessThan(1);
    expect(recall('i', range(2))).toBe(1);
    for (const keys of hits('i', range(0.2))) expect(new Set(keys).size).toBe(keys.length);
  });

  test('finds the only vector that was added to a complete graph, or replaced in it', () => {
    for (const i of [0, 1]) {
      settle();
      expect(info('i')).toMatchObject({ hnsw_backlog: 0 });
      server.call('HSET', 'new', 'v', queries[i]);
      expect(hits('i', KNN)[i][0]).toBe('new');
      expect(info('i')).toMatchObject({ hnsw_backlog: 1 });
    }
    server.call('DEL', 'new');
  });

  test('sees each write at once, keeps the links of a vector that stays, and releases its memory', () => {
    for (let i = 100; i < 200; i++) server.call('HSET', `d${i}`, 'n', -i);
    const linked = Number(info('i')['hnsw_linked']);
    for (const [i, blob] of queries.entries()) server.call('HSET', `d${i + 200}`, 'v', blob);
    expect(hits('i', KNN).map(([first]) => first)).toEqual(queries.map((_, i) => `d${i + 200}`));
    // The first rows of a shard were quantized without the centre, so rewriting them changes their bytes once.
    expect(linked).toBeGreaterThan(2 * COUNT - 10);
    expect(info('i')['hnsw_linked']).toBe(linked - queries.length);
    for (const name of ['i', 'flat']) server.call('FT.DROPINDEX', name);
    expect([settle(), ...arenas.map(({ anchor }) => anchor)]).toEqual([0, 0, 0]);
  });
});
