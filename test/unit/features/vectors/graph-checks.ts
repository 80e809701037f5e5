/** Helpers for HNSW tests: clustered data, synchronous graph building, and invariant checks. */
import { expect } from 'vitest';
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { GRAPH, GROUP_ROWS, rowOfLink } from '../../../../src/features/vectors/graph-layout.ts';
import { HnswBuilder } from '../../../../src/features/vectors/hnsw-builder.ts';
import { TimeSlice } from '../../../../src/features/vectors/time-slice.ts';
import { VectorRows } from '../../../../src/features/vectors/vector-rows.ts';

/** Returns a deterministic generator of pseudo-random numbers in [-1, 1). */
export function randomNumbers(state = 1): () => number {
  return () => (state = (Math.imul(state, 1664525) + 1013904223) | 0) / 2 ** 31;
}

/** Returns a generator of float32 vectors that are clustered around 50 centres. `offset` is added to each component. */
export function clustered(random: () => number, dimensions: number, offset = 0): () => Float64Array {
  const topics = Array.from({ length: 50 }, () => Float64Array.from({ length: dimensions }, random));
  return () => topics[Math.floor((random() + 1) * 25)].map((number) => Math.fround(offset + number + 0.7 * random()));
}

/** Returns the recall: the share of the exact hits of all queries that were found. */
export function recallOf(found: readonly unknown[][], truth: readonly unknown[][]): number {
  return truth.flatMap((hits, i) => hits.filter((hit) => found[i].includes(hit))).length / truth.flat().length;
}

/** Inserts all pending rows and completes all repairs, as the workers do between commands. */
export function linkAll(arena: Arena): void {
  const builder = new HnswBuilder(new VectorRows(arena));
  while (builder.step(new TimeSlice(200)));
}

/**
 * Checks the invariants of all graphs of an arena. Returns, for each graph, the number of linked rows, their mean
 * degree in layer 0, and the share of them that is reachable from the entry point of layer 0.
 */
export function checkGraphs(arena: Arena): { linked: number; degree: number; reached: number }[] {
  const rows = new VectorRows(arena);
  const results = [];
  for (
    let graph = arena.anchor, previous: Handle = 0;
    graph !== 0;
    graph = rows.graphs.arena.word((previous = graph), GRAPH.next)
  ) {
    expect(rows.graphs.arena.word(graph, GRAPH.previous)).toBe(previous);
    results.push(checkGraph(rows, rows.graphs.arena.word(graph, GRAPH.table)));
  }
  return results;
}

function checkGraph(rows: VectorRows, root: Handle) {
  const graph = rows.openGraph(root)!;
  const all = Array.from({ length: graph.groups * GROUP_ROWS }, (_, row) => row);
  expect(all.filter((row) => rows.has(root, row) !== (graph.linkTo(row) !== 0))).toEqual([]);
  const linked = all.filter((row) => graph.isLinked(row));
  const pending = all.filter((row) => graph.nextRow(row, row + 1, true) === row);
  expect([graph.get(GRAPH.rows), graph.linked, graph.get(GRAPH.pending)]).toEqual([
    rows.count(root),
    linked.length,
    pending.length,
  ]);
  expect(linked.length + pending.length).toBe(rows.count(root));
  let links = 0;
  for (const row of linked) {
    for (let layer = 0; layer <= graph.levelOf(row); layer++) {
      const others = graph.linksOf(row, layer).map(rowOfLink);
      if (layer === 0) links += others.length;
      if (others.some((other) => other === row || graph.levelOf(other) < layer) || new Set(others).size < others.length)
        expect.fail(`row ${row} links to ${others} in layer ${layer}`);
    }
  }
  const reached = new Set(linked.slice(0, 1));
  for (const row of reached) for (const link of graph.linksOf(row, 0)) reached.add(rowOfLink(link));
  return { linked: linked.length, degree: links / linked.length, reached: reached.size / linked.length };
}
