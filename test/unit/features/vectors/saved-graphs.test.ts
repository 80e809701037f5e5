/** A graph is saved, and restored into a table that has the same or similar vectors in other rows. */

import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { afterAll, afterEach, expect, test } from 'vitest';
import { processHost } from '../../../../src/env/process-host.ts';
import { CacheDirectory, type SavedGraph } from '../../../../src/features/vectors/cache/cache-directory.ts';
import { type GraphAccess, InterruptedError } from '../../../../src/features/vectors/cache/graph-access.ts';
import { DamagedGraphError, HEADER_WORDS } from '../../../../src/features/vectors/cache/graph-file.ts';
import { GraphRestorer } from '../../../../src/features/vectors/cache/restore-graph.ts';
import { saveGraph } from '../../../../src/features/vectors/cache/save-graph.ts';
import { METRICS, type Metric } from '../../../../src/features/vectors/distances.ts';
import { rowOfLink } from '../../../../src/features/vectors/graph-layout.ts';
import { checkGraphs, clustered, linkAll } from './graph-checks.ts';
import { arena, below, DIMENSIONS, random, rows, Table, tables } from './test-table.ts';

const COUNT = 3000;
const parent = mkdtempSync(join(tmpdir(), 'skein-graphs-'));
const directory = new CacheDirectory(processHost, join(parent, 'cache'), parent);

afterEach(() => {
  for (const { root } of tables.splice(0)) while (rows.releaseStep(root, 5));
  expect([arena.liveBytes(), arena.anchor]).toEqual([0, 0]);
});
afterAll(() => rmSync(parent, { recursive: true }));

/** `between` runs before each step, as the commands of other clients would. */
function accessTo(table: Table, between = (): void => {}): GraphAccess {
  const step: GraphAccess['shared'] = async (run) => {
    between();
    return run(table.graph);
  };
  return { rows, shared: step, exclusive: step };
}

function linkedTable(metric: Metric = 'L2', next = clustered(random, DIMENSIONS), count = COUNT): Table {
  const table = new Table(metric, next, count);
  linkAll(arena);
  return table;
}

/** Returns an unlinked table with `vectors` in random order. */
function shuffledTable(metric: Metric, next: () => Float64Array, vectors: Float64Array[]): Table {
  const table = new Table(metric, next, 0);
  for (let row = 0; vectors.length > 0; row++) table.put(row, vectors.splice(below(vectors.length), 1)[0]);
  return table;
}

const copyOf = (table: Table): Table => shuffledTable('L2', table.next, [...table.vectors.values()]);

const save = (table: Table, between?: () => void): Promise<SavedGraph> =>
  directory.create(0, (file) => saveGraph(accessTo(table, between), file));

async function restore(table: Table, { path }: SavedGraph, between?: () => void): Promise<number> {
  const restorer = await GraphRestorer.prepare(processHost, accessTo(table, between));
  return directory.read(path, async (file, { header }) =>
    restorer.estimate(header) === 0 ? 0 : restorer.restore(file, header),
  );
}

/** Returns the neighbors of each vector in each layer, independently of the row numbers. */
function topologyOf({ graph, vectors }: Table): Record<string, number[][]> {
  const nameOf = (row: number): number => vectors.get(row)![0] + vectors.get(row)![1] / 3;
  const layersOf = (row: number): number[][] =>
    Array.from({ length: graph.levelOf(row) + 1 }, (_, layer) => graph.linksOf(row, layer).map(rowOfLink).map(nameOf));
  return Object.fromEntries(vectors.keys().map((row) => [nameOf(row), layersOf(row)]));
}

function expectHealthy(table: Table): void {
  linkAll(arena);
  // The newest graph is the first in the list of the arena.
  const [{ linked, reached }] = checkGraphs(arena);
  expect(linked).toBe(table.vectors.size);
  expect(reached).toBeGreaterThan(0.99);
  expect(table.recall()).toBeGreaterThan(0.97);
}

test.each(METRICS)('a graph by %s is restored link for link, also from a graph that was restored', async (metric) => {
  // The offset makes the rows relative to a centre, which differs between the tables.
  let table = linkedTable(metric, clustered(random, DIMENSIONS, 1));
  const expected = JSON.stringify(Object.entries(topologyOf(table)).sort());
  const topLayer = table.graph.topLayer();
  for (let round = 0; round < 2; round++) {
    const saved = await save(table);
    table = shuffledTable(metric, table.next, [...table.vectors.values()]);
    expect(await restore(table, saved)).toBe(COUNT);
    expect([table.graph.backlog, table.graph.topLayer()]).toEqual([0, topLayer]);
    expect(JSON.stringify(Object.entries(topologyOf(table)).sort()) === expected).toBe(true);
  }
  checkGraphs(arena);
});

test('a stale graph file restores the links of unchanged vectors, and new vectors are linked afterwards', async () => {
  const first = linkedTable();
  const kept = [...first.vectors.values()].filter((_, i) => i % 3 !== 0);
  const table = shuffledTable('L2', first.next, [...kept, ...Array.from({ length: 1500 }, first.next)]);
  expect(await restore(table, await save(first))).toBe(kept.length);
  expect(table.graph.backlog).toBeGreaterThan(1500);
  expect(table.recall()).toBeGreaterThan(0.95);
  expectHealthy(table);
});

test('a file of other vectors, or of mostly deleted ones, restores nothing', async () => {
  const first = linkedTable();
  const saved = await save(first);
  for (const kept of [0, COUNT / 3]) {
    const vectors = [...[...first.vectors.values()].slice(0, kept), ...Array.from({ length: COUNT }, first.next)];
    expect(await restore(shuffledTable('L2', first.next, vectors), saved)).toBe(0);
  }
});

test('all nodes are restored when the table contains duplicate vectors', async () => {
  const next = clustered(random, DIMENSIONS);
  const vectors = Array.from({ length: COUNT / 2 }, next);
  const first = shuffledTable('L2', next, [...vectors, ...vectors]);
  linkAll(arena);
  expect(await restore(copyOf(first), await save(first))).toBe(COUNT);
  checkGraphs(arena);
});

test('writes and searches go on between the steps of a save and of a restore', async () => {
  const churn = (table: Table) => (): void => {
    for (let i = 0; i < 10; i++) table.put(below(COUNT + 500));
    // This frees whole groups.
    for (let row = below(COUNT), end = row + 40; row < end; row++) table.delete(row);
    expect(table.search(table.next())).toHaveLength(10);
  };
  const first = linkedTable();
  const saved = await save(first, churn(first));
  const table = copyOf(first);
  expect(await restore(table, saved, churn(table))).toBeGreaterThan(0.7 * COUNT);
  expectHealthy(table);
});

test('a restored graph keeps its recall while all its rows are replaced and others are added', async () => {
  const first = linkedTable();
  const table = copyOf(first);
  await restore(table, await save(first));
  for (const part of [0, 1, 2, 3]) {
    for (let row = part; row < 1.2 * COUNT; row += 4) table.put(row);
    expectHealthy(table);
  }
});

test('a truncated or altered file is refused, and the graph is then built as usual', async () => {
  const first = linkedTable();
  const saved = await save(first);
  const good = readFileSync(saved.path);
  let table = first;
  for (const at of [0, 30, 4 * HEADER_WORDS + 40, good.length >> 1, good.length - 1]) {
    for (const damaged of [good.subarray(0, at), good.map((byte, i) => (i === at ? byte ^ 4 : byte))]) {
      writeFileSync(saved.path, damaged);
      table = copyOf(first);
      await expect(restore(table, saved)).rejects.toThrow(DamagedGraphError);
      expect(table.graph.linked).toBe(0);
      if (at < good.length - 1) while (rows.releaseStep(tables.pop()!.root, 1e6));
    }
  }
  expectHealthy(table);
});

test('invalid levels and links are refused even with right checksums', async () => {
  // With so few nodes the file has one frame of nodes and one of lists.
  const count = 1100;
  const first = linkedTable('L2', undefined, count);
  const saved = await save(first);
  const good = Int32Array.from(new Int32Array(new Uint8Array(readFileSync(saved.path)).buffer));
  const nodesAt = HEADER_WORDS + 1;
  const listsAt = nodesAt + 3 * count + 1;
  const levels = Array.from({ length: count }, (_, node) => good[nodesAt + 3 * node + 2]);
  const upperListAt = listsAt + (levels.findIndex((level) => level > 0) + 1) * 2 * first.graph.m;
  const cases = [
    [nodesAt + 2, 7, 'a level'],
    [nodesAt + 2, -1, 'a level'],
    [listsAt, count + 1, 'a link'],
    [listsAt, -2, 'a link'],
    [listsAt, 1, 'a link'],
    [upperListAt, levels.indexOf(0) + 1, 'a link'],
  ] as const;
  for (const [at, value, what] of cases) {
    const words = good.with(at, value);
    let [start, checksum] = [0, 0];
    for (const end of [nodesAt - 1, listsAt - 1, words.length - 1]) {
      words[end] = checksum = crc32(words.subarray(start, end), checksum);
      start = end + 1;
    }
    writeFileSync(saved.path, words);
    await expect(restore(copyOf(first), saved)).rejects.toThrow(`${what} is invalid`);
  }
});

test('a save that is interrupted leaves no file', async () => {
  const table = linkedTable('L2', undefined, 1100);
  await save(table);
  const before = readdirSync(directory.path);
  let steps = 0;
  const interrupt = (): void => {
    if (++steps === 4) throw new InterruptedError();
  };
  await expect(save(table, interrupt)).rejects.toThrow(InterruptedError);
  expect(readdirSync(directory.path)).toEqual(before);
});
