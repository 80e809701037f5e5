/** Row tables in one arena, whose graph searches the tests compare with a brute-force search. */
import { expect } from 'vitest';
import { Arena, createArenaMemory } from '../../../../native-free-shm/memory/arena.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { distance, type Metric } from '../../../../src/features/vectors/distances.ts';
import type { GraphOptions } from '../../../../src/features/vectors/graph-layout.ts';
import { Nearest } from '../../../../src/features/vectors/nearest.ts';
import { TimeSlice } from '../../../../src/features/vectors/time-slice.ts';
import { VectorRows } from '../../../../src/features/vectors/vector-rows.ts';
import { VectorSearch } from '../../../../src/features/vectors/vector-search.ts';
import { budgetWith } from '../../../support/budgets.ts';
import { clustered, randomNumbers, recallOf } from './graph-checks.ts';

export const COUNT = 4000;
export const DIMENSIONS = 20;
export const arena = new Arena(createArenaMemory(1 << 26));
export const rows = new VectorRows(arena);
export const random = randomNumbers();
export const below = (end: number): number => Math.floor(((random() + 1) / 2) * end);
export const tables: Table[] = [];

export interface Request {
  readonly ef?: number;
  readonly count?: number;
  readonly radius?: number;
  readonly matches?: (row: number) => boolean;
  /** Called between the steps of the search, which are very short. */
  readonly between?: () => void;
}

/** A row table with its exact vectors. */
export class Table {
  readonly root: Handle;
  readonly vectors = new Map<number, Float64Array>();
  readonly next: () => Float64Array;
  /** The estimated work of all searches, in steps of 5 µs. */
  steps = 0;
  private readonly metric: Metric;

  constructor(
    metric: Metric,
    next = clustered(random, DIMENSIONS),
    count = COUNT,
    options: GraphOptions = { m: 12, efConstruction: 60 },
  ) {
    this.metric = metric;
    this.next = next;
    this.root = rows.create(next().length, metric, options);
    tables.push(this);
    for (let row = 0; row < count; row++) this.put(row);
  }

  get graph() {
    return rows.openGraph(this.root)!;
  }

  put(row: number, vector = this.next()): void {
    this.vectors.set(row, vector);
    rows.set(this.root, row, vector);
  }

  delete(row: number): void {
    expect(rows.delete(this.root, row)).toBe(this.vectors.delete(row));
  }

  search(query: Float64Array, { ef = 32, count = 10, radius, matches, between }: Request = {}): number[] {
    const budget = budgetWith();
    const search = new VectorSearch(this.metric, query, { ef, budget });
    const best = new Nearest<{ distance: number; row: number }>(count, (a, b) => a.row - b.row, radius);
    const visited = new Set<number>();
    const visitor = {
      get limit() {
        return best.limit;
      },
      visit: (row: number) => {
        if (visited.size === visited.add(row).size) expect.fail(`row ${row} is visited twice`);
        if (matches?.(row) !== false) best.add({ row, distance: distance(this.metric, query, this.vectors.get(row)!) });
        return 0;
      },
    };
    for (; !search.step(rows, this.root, new TimeSlice(5), visitor); this.steps++) between?.();
    expect(budget.heapBytes).toBe(0);
    return Array.from({ length: best.size }, () => best.takeFarthest()!.row).reverse();
  }

  truth(query: Float64Array, { count = 10, radius = Number.POSITIVE_INFINITY, matches }: Request = {}): number[] {
    return [...this.vectors]
      .map(([row, vector]) => ({ row, distance: distance(this.metric, query, vector) }))
      .filter((hit) => hit.distance <= radius && matches?.(hit.row) !== false)
      .sort((a, b) => (a.distance === b.distance ? a.row - b.row : a.distance - b.distance))
      .slice(0, count)
      .map(({ row }) => row);
  }

  recall(request: Request = {}, queries = Array.from({ length: 40 }, this.next)): number {
    return recallOf(
      queries.map((query) => this.search(query, request)),
      queries.map((query) => this.truth(query, request)),
    );
  }

  stepsOf(request: Request): number {
    this.steps = 0;
    for (let i = 0; i < 10; i++) this.search(this.next(), request);
    return this.steps;
  }
}
