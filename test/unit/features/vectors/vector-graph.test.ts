/** Compares HNSW searches over row tables with a brute-force search. */
import { afterEach, describe, expect, test } from 'vitest';
import { FEATURE_THRESHOLDS } from '../../../../src/features/thresholds.ts';
import { distance, METRICS, type Metric } from '../../../../src/features/vectors/distances.ts';
import { defaultLevelOf, GRAPH, rowInLayer } from '../../../../src/features/vectors/graph-layout.ts';
import { HnswBuilder } from '../../../../src/features/vectors/hnsw-builder.ts';
import { Kernel, SLOT, threadKernel } from '../../../../src/features/vectors/kernel.ts';
import { RowDistances } from '../../../../src/features/vectors/row-distances.ts';
import { CENTRE_SAMPLES } from '../../../../src/features/vectors/row-layout.ts';
import { TimeSlice } from '../../../../src/features/vectors/time-slice.ts';
import { EXACT } from '../../../../src/features/vectors/vector-search.ts';
import { checkGraphs, clustered, linkAll, randomNumbers } from './graph-checks.ts';
import { arena, below, COUNT, DIMENSIONS, type Request, random, rows, Table, tables } from './test-table.ts';

afterEach(() => {
  expect(tables.reduce((sum, { root }) => sum + rows.bytes(root), 0)).toBe(arena.liveBytes());
  for (const { root } of tables.splice(0)) while (rows.releaseStep(root, 5));
  expect([arena.liveBytes(), arena.anchor]).toEqual([0, 0]);
});

test('each graph layer contains a sixteenth of the rows of the layer below', () => {
  const levels = Array.from({ length: 65_536 }, (_, row) => defaultLevelOf(row));
  for (const layer of [1, 2, 3, 4]) {
    const expected = Array.from({ length: 65_536 / 16 ** layer }, (_, index) => rowInLayer(layer, index));
    expect([...levels.keys()].filter((row) => levels[row] >= layer)).toEqual(expected);
  }
  expect(new Set(Array.from({ length: 200 }, (_, index) => rowInLayer(1, index) % 16)).size).toBe(16);
});

test.each(METRICS)(
  'quantized %s distances are close to the exact ones, with both kernels and for both kinds of rows',
  (metric) => {
    for (const dimensions of [5, 32, 70]) {
      let count = 0;
      const next = () =>
        Float64Array.from({ length: dimensions }, () => random() + (count++ < 40 * dimensions ? 2 : 0));
      const { root, vectors } = new Table(metric, next, 60);
      for (const kernel of [threadKernel(), new Kernel(undefined)]) {
        const space = new RowDistances(kernel, rows, root);
        space.open(root);
        for (let i = 0; i < 100; i++) {
          const [a, b] = [below(60), below(60)];
          space.load(SLOT.origin, a);
          space.load(SLOT.other, b);
          const exact = distance(metric, vectors.get(a)!, vectors.get(b)!);
          const expected = { L2: exact, COSINE: 2 * exact, IP: exact - 1 }[metric];
          expect(Math.abs(space.between(SLOT.origin, SLOT.other) - expected)).toBeLessThan(
            metric === 'COSINE' ? 0.02 : 0.03 * dimensions,
          );
        }
      }
    }
  },
);

describe('a graph', () => {
  test.each([...METRICS.map((metric) => [metric, 0] as const), ['COSINE', 3], ['L2', 1000]] as const)(
    'has over 95% recall by %s with the data offset %i, in less than half the steps of a scan',
    (metric, offset) => {
      const table = new Table(metric, clustered(random, DIMENSIONS, offset), 2 * COUNT);
      expect(table.recall()).toBe(1);
      linkAll(arena);
      const [{ linked, reached }] = checkGraphs(arena);
      expect(table.graph.backlog).toBe(0);
      // The first rows are quantized without the centre, so a large offset makes them indistinguishable.
      expect(linked).toBeGreaterThanOrEqual(2 * COUNT - (offset === 1000 ? CENTRE_SAMPLES : 0));
      expect(reached).toBeGreaterThan(metric === 'IP' ? 0.9 : 0.999);
      expect(table.recall()).toBeGreaterThan(0.95);
      expect(table.recall({ ef: EXACT })).toBe(1);
      expect(table.stepsOf({ ef: 32 })).toBeLessThan(table.stepsOf({ ef: EXACT }) / 2);
    },
  );

  test('keeps over 98% of the rows reachable when all vectors share a common centre', () => {
    const random = randomNumbers(3);
    const [centre, ...topics] = Array.from({ length: 1001 }, () => Float64Array.from({ length: 256 }, random));
    const next = (): Float64Array => {
      const [topic, share] = [topics[Math.floor((random() + 1) * 500)], Math.abs(random())];
      return centre.map((number, i) => number + share * topic[i] + random() / 2);
    };
    new Table('COSINE', next, 1200, { m: 16, efConstruction: 100 });
    linkAll(arena);
    expect(checkGraphs(arena)[0].reached).toBeGreaterThan(0.98);
  });

  test('has a higher recall with greater M, efConstruction and ef', () => {
    const recalls = [
      { m: 4, efConstruction: 4 },
      { m: 4, efConstruction: 100 },
      { m: 16, efConstruction: 100 },
    ].map((options) => {
      const random = randomNumbers(7);
      const table = new Table('L2', () => Float64Array.from({ length: 32 }, random), COUNT, options);
      linkAll(arena);
      const queries = Array.from({ length: 40 }, table.next);
      return [16, 100].map((ef) => table.recall({ ef }, queries));
    });
    for (const [narrow, wide] of recalls) expect(wide).toBeGreaterThan(narrow + 0.03);
    for (const i of [1, 2]) expect(recalls[i][1]).toBeGreaterThan(recalls[i - 1][1] + 0.03);
  });

  test('allocates about growthBytes at most, even for high row numbers, and nothing while it links', () => {
    const table = new Table('L2', undefined, FEATURE_THRESHOLDS.minGraphRows);
    expect(rows.openGraph(table.root)).toBeNull();
    for (const row of [100_000, FEATURE_THRESHOLDS.minGraphRows, 199_999, 200_500, 5]) {
      const [before, growth] = [arena.liveBytes(), rows.growthBytes(table.root, DIMENSIONS, 12, row)];
      table.put(row);
      expect(arena.liveBytes() - before).toBeLessThanOrEqual(growth * 1.25);
    }
    const [bytes, { mutations }] = [arena.liveBytes(), arena];
    linkAll(arena);
    expect([arena.liveBytes(), arena.mutations]).toEqual([bytes, mutations]);
    expect(checkGraphs(arena)).toMatchObject([{ linked: FEATURE_THRESHOLDS.minGraphRows + 4, reached: 1 }]);
    for (const row of [...table.vectors.keys()]) table.delete(row);
    expect(arena.liveBlocks()).toBe(4);
  });

  test('has over 95% recall for counts, filters and ranges, and is exact for selective filters', () => {
    const table = new Table('L2');
    linkAll(arena);
    const requests: Request[] = [
      { count: 60, ef: 1 },
      { matches: (row) => row % 3 === 0 },
      { count: COUNT, radius: 5 },
    ];
    for (const request of requests) expect(table.recall(request)).toBeGreaterThan(0.95);
    for (const request of [{ count: COUNT }, { matches: (row: number) => row % 300 === 0 }, { matches: () => false }]) {
      const query = table.next();
      expect(table.search(query, request)).toEqual(table.truth(query, request));
    }
  });

  const HARD: Record<string, [Metric, () => Float64Array]> = {
    'few different vectors': ['L2', () => Float64Array.from({ length: 4 }, () => Math.round(random()))],
    'points closer than the rounding': [
      'L2',
      () => Float64Array.of(1000 * below(4) + random(), 1000 * below(4) + random()),
    ],
    'a circle': ['COSINE', () => Float64Array.of(random(), random())],
    'many zero vectors': ['COSINE', () => new Float64Array(8).map(below(3) === 0 ? () => 0 : random)],
    'vectors that are too long to be rounded': [
      'IP',
      () => new Float64Array(8).map(random).map((x) => x * (below(500) === 0 ? 1e40 : 1)),
    ],
  };

  test.each(Object.keys(HARD))('has over 99% recall with %s', (name) => {
    const table = new Table(...HARD[name]);
    linkAll(arena);
    checkGraphs(arena);
    expect(table.graph.backlog).toBe(0);
    expect(table.recall()).toBeGreaterThan(0.99);
  });
});

describe('changes', () => {
  test('a row that is written with the same vector keeps its links', () => {
    const table = new Table('COSINE', undefined, 1100);
    linkAll(arena);
    table.put(500, table.vectors.get(500));
    expect(table.graph.backlog).toBe(0);
    table.put(500);
    expect(table.graph.backlog).toBe(1);
  });

  test.each([
    ['replaced slowly', 0.5, 50, true],
    ['replaced at once', 0.45, COUNT, true],
    ['replaced three times over', 3, 200, true],
    ['removed slowly', 0.6, 50, false],
    ['removed at once', 0.6, COUNT, false],
  ])('the recall stays when rows are %s', (_name, share, pause, isReplaced) => {
    const table = new Table('L2');
    linkAll(arena);
    const queries = Array.from({ length: 100 }, table.next);
    const request = { ef: 16 };
    const before = table.recall(request, queries);
    for (let i = 1; i <= share * COUNT; i++) {
      const row = (i * 1777) % COUNT;
      if (isReplaced) table.put(row);
      else table.delete(row);
      if (i % pause === 0) linkAll(arena);
    }
    expect(table.recall(request, queries)).toBeGreaterThan(before - 0.1);
    linkAll(arena);
    expect(table.recall(request, queries)).toBeGreaterThan(before - 0.02);
    expect(checkGraphs(arena)[0].reached).toBeGreaterThan(0.995);
    expect(table.graph.get(GRAPH.restarts)).toBe(+(pause === COUNT && !isReplaced));
  });

  test('a search falls back to an exact scan if the graph is rebuilt meanwhile', () => {
    const table = new Table('L2', () => Float64Array.from({ length: 32 }, random), COUNT, { m: 4, efConstruction: 8 });
    linkAll(arena);
    const query = table.next();
    const between = (): void => {
      if (table.vectors.size < COUNT) return;
      for (let row = 0; row < 0.6 * COUNT; row++) table.delete(row);
      linkAll(arena);
    };
    expect(table.search(query, { between, ef: 16 })).toEqual(table.truth(query));
    expect(table.search(query, { ef: 16 })).not.toEqual(table.truth(query));
  });

  test('builders, searches and writes can interleave anywhere, in several graphs', () => {
    const [table, other] = [new Table('COSINE', undefined, 2500), new Table('L2', undefined, 1200)];
    const builders = [new HnswBuilder(rows), new HnswBuilder(rows), new HnswBuilder(rows)];
    const link = (): boolean => builders.filter((builder) => builder.step(new TimeSlice(below(60)))).length > 0;
    // Rows from 2000 on never change.
    const between = (): void => {
      link();
      if (below(8) === 0) table.put(below(2000));
      if (below(16) === 0) table.delete(below(2000));
      if (below(20) === 0) other.search(other.next());
    };
    const found: boolean[] = [];
    for (let round = 0; round < 150; round++) {
      for (let i = 0; i < 20; i++) link();
      const row = 2000 + below(500);
      found.push(table.search(table.vectors.get(row)!, { between }).includes(row));
      if (round % 30 === 0) checkGraphs(arena);
    }
    expect(table.graph.linked).toBeGreaterThan(FEATURE_THRESHOLDS.minGraphRows);
    expect(found.filter((isFound) => !isFound).length).toBeLessThan(2);
    while (link());
    expect([table.graph.backlog, other.graph.backlog]).toEqual([0, 0]);
    for (const { reached } of checkGraphs(arena)) expect(reached).toBeGreaterThan(0.995);
    expect(table.recall()).toBeGreaterThan(0.95);
  });

  test('a builder abandons its job on a deleted graph, even if another graph reuses the handle', () => {
    const builder = new HnswBuilder(rows);
    const { root } = new Table('L2', undefined, 1100);
    for (let i = 0; i < 500 || !builder.isBusy; i++) builder.step(new TimeSlice(3));
    while (rows.releaseStep(root, 5)) expect(builder.step(new TimeSlice(3))).toBe(false);
    tables.pop();
    new Table('IP', clustered(random, 7), 1100);
    while (builder.step(new TimeSlice(50)));
    expect(checkGraphs(arena)).toMatchObject([{ linked: 1100 }]);
  });
});
