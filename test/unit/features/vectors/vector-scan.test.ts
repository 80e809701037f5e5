import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import loadWabt from 'wabt';
import { Arena, createArenaMemory } from '../../../../native-free-shm/memory/arena.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import {
  distance,
  MAX_DIMENSIONS,
  METRICS,
  type Metric,
  readVector,
} from '../../../../src/features/vectors/distances.ts';
import { KERNEL_BASE64, Kernel, threadKernel, type WebAssemblyApi } from '../../../../src/features/vectors/kernel.ts';
import { Nearest } from '../../../../src/features/vectors/nearest.ts';
import { TimeSlice } from '../../../../src/features/vectors/time-slice.ts';
import { VectorRows } from '../../../../src/features/vectors/vector-rows.ts';
import { EXACT, VectorSearch } from '../../../../src/features/vectors/vector-search.ts';
import { budgetWith } from '../../../support/budgets.ts';
import { randomNumbers } from './graph-checks.ts';

const arena = new Arena(createArenaMemory(1 << 26));
const rows = new VectorRows(arena);
const withoutAddressSpace = new Kernel({
  Memory: class {
    constructor() {
      throw new RangeError('could not allocate memory');
    }
  },
} as unknown as WebAssemblyApi);

const random = randomNumbers();
const pick = <T>(list: readonly T[]): T => list[Math.floor(((random() + 1) / 2) * list.length)];
const vectorOf = (dimensions: number, number: (i: number) => number) =>
  Float64Array.from({ length: dimensions }, (_, i) => number(i));

const MAGNITUDES = [0, 5e-324, 1e-300, 1e-160, 1e-44, 1e-38, 1e-20, 1, 1e15, 1e29, 3e38, 1e160, 1.7e308];
const SHAPES: Record<string, (dimensions: number) => Float64Array> = {
  even: (dimensions) => vectorOf(dimensions, random),
  'a common part': (dimensions) => vectorOf(dimensions, (i) => (i % 3) * 1000 + random()),
  'many ties': (dimensions) => vectorOf(dimensions, () => Math.round(random())),
  'one large number': (dimensions) => vectorOf(dimensions, (i) => random() * (i === 0 ? 300 : 1)),
  tiny: (dimensions) => vectorOf(dimensions, () => random() * 1e-41),
  'vectors of all sizes': (dimensions) => {
    const magnitude = pick(MAGNITUDES);
    return vectorOf(dimensions, () => random() * magnitude);
  },
  'numbers of all sizes': (dimensions) => vectorOf(dimensions, () => random() * pick(MAGNITUDES)),
};

interface Table {
  readonly root: Handle;
  readonly metric: Metric;
  readonly vectors: Map<number, Float64Array>;
}

function fill(metric: Metric, dimensions: number, count: number, next: (dimensions: number) => Float64Array): Table {
  const table = { root: rows.create(dimensions, metric), metric, vectors: new Map<number, Float64Array>() };
  for (let row = 0; row < count; row++) put(table, row, next(dimensions));
  return table;
}

function put({ root, vectors }: Table, row: number, vector: Float64Array): void {
  vectors.set(row, vector);
  rows.set(root, row, vector);
}

function release({ root }: Table): void {
  while (rows.releaseStep(root, 2));
  expect(arena.liveBytes()).toBe(0);
}

function search(table: Table, query: Float64Array, count: number, kernel: Kernel) {
  const scan = new VectorSearch(table.metric, query, { ef: EXACT, budget: budgetWith(), kernel });
  const best = new Nearest<{ distance: number; row: number }>(count, (a, b) => b.row - a.row);
  let visits = 0;
  const visitor = {
    get limit() {
      return best.limit;
    },
    visit(row: number) {
      visits++;
      best.add({ row, distance: distance(table.metric, query, table.vectors.get(row) as Float64Array) });
      return 0;
    },
  };
  while (!scan.step(rows, table.root, new TimeSlice(pick([0, 5, 500])), visitor));
  return { hits: Array.from({ length: best.size }, () => best.takeFarthest()!).reverse(), visits };
}

function plainSearch({ metric, vectors }: Table, query: Float64Array, count: number) {
  return [...vectors]
    .map(([row, vector]) => ({ row, distance: distance(metric, query, vector) }))
    .sort((a, b) => (a.distance === b.distance ? b.row - a.row : a.distance - b.distance))
    .slice(0, count);
}

describe.each([
  ['WebAssembly', threadKernel()],
  ['JavaScript', withoutAddressSpace],
])('a scan with %s', (_name, kernel) => {
  it.each(METRICS)('finds what a plain loop finds, by %s', (metric) => {
    for (const [shape, next] of Object.entries(SHAPES)) {
      for (const dimensions of [1, 2, 7, 33, 129]) {
        const table = fill(metric, dimensions, 150, next);
        for (let i = 0; i < 40; i++) {
          const row = Math.floor((random() + 1) * (i % 8 === 0 ? 2000 : 75));
          if (i % 2 === 0) put(table, row, next(dimensions));
          else expect(rows.delete(table.root, row)).toBe(table.vectors.delete(row));
        }
        expect(rows.count(table.root)).toBe(table.vectors.size);
        expect(rows.bytes(table.root)).toBe(arena.liveBytes());
        const queries = [
          next(dimensions),
          next(dimensions),
          pick([...table.vectors.values()]),
          new Float64Array(dimensions),
        ];
        for (const query of queries) {
          const count = pick([1, 3, 10, 1000]);
          const { hits } = search(table, query, count, kernel);
          expect(hits, `${shape}, ${dimensions}`).toEqual(plainSearch(table, query, count));
        }
        release(table);
      }
    }
  });

  it.each([2064, 2065, 16_400, MAX_DIMENSIONS])('does not overflow with %i equal components', (dimensions) => {
    const table = fill('IP', dimensions, 0, SHAPES.even);
    for (const [row, number] of [0, -1, 0.5, 1].entries()) put(table, row, new Float64Array(dimensions).fill(number));
    expect(search(table, new Float64Array(dimensions).fill(1), 1, kernel).hits).toEqual([
      { row: 3, distance: 1 - dimensions },
    ]);
    release(table);
  });

  it.each(METRICS)('computes few exact distances by %s, even if the vectors share a large component', (metric) => {
    const next = (dimensions: number) => vectorOf(dimensions, (i) => (i === 0 ? 30 : 0) + random());
    const table = fill(metric, 64, 2000, next);
    expect(search(table, next(64), 10, kernel).visits).toBeLessThan(200);
    release(table);
  });
});

describe('the kernel', () => {
  it('uses WebAssembly, and reports the reason when it has to fall back', () => {
    expect(threadKernel().fallbackReason).toBeNull();
    expect(withoutAddressSpace.fallbackReason).toContain('could not allocate memory');
    expect(new Kernel(undefined).fallbackReason).toContain('no WebAssembly');
  });

  it('embedded as KERNEL_BASE64 equals the compiled kernel.wat', async () => {
    const text = readFileSync(new URL('../../../../src/features/vectors/kernel.wat', import.meta.url), 'utf8');
    const { buffer } = (await loadWabt()).parseWat('kernel.wat', text).toBinary({});
    expect(KERNEL_BASE64).toBe(Buffer.from(buffer).toString('base64'));
  });
});

describe('rows', () => {
  it('allocate about growthBytes at most, and empty blocks are freed', () => {
    const table = fill('L2', 100, 0, SHAPES.even);
    const numbers = [0, 1, 5, 127, 128, 100_000, 700];
    for (const row of numbers) {
      const [before, growth] = [arena.liveBytes(), rows.growthBytes(table.root, 100, 0, row)];
      put(table, row, SHAPES.even(100));
      expect(arena.liveBytes() - before).toBeLessThanOrEqual(growth * 1.25);
    }
    for (const row of numbers) rows.delete(table.root, row);
    expect(arena.liveBlocks()).toBe(2);
    release(table);
  });
});

describe('distances', () => {
  it('match the definition of each metric, even for zero, huge and tiny components', () => {
    const between = (metric: Metric, a: number[], b: number[]) =>
      distance(metric, Float64Array.from(a), Float64Array.from(b));
    expect(METRICS.map((metric) => between(metric, [3, 4], [4, 3]))).toEqual([1 - 24 / 25, -23, 2]);
    expect(between('COSINE', [3e300, 4e300], [4e-300, 3e-300])).toBeCloseTo(0.04, 12);
    expect(between('COSINE', [0, 0], [1, 2])).toBe(1);
    expect(between('IP', [1e300, 1e300], [1e300, -1e300])).toBe(Number.POSITIVE_INFINITY);
  });

  it('readVector reads unaligned FLOAT32 and FLOAT64 values, and rejects NaN and infinity', () => {
    const vector = new Float64Array(2);
    const bytes = (numbers: Float32Array | Float64Array) =>
      Buffer.concat([Buffer.of(9), new Uint8Array(numbers.buffer)]);
    expect(readVector(bytes(Float32Array.of(0.1, -2)), 1, 'FLOAT32', vector)).toBe(true);
    expect([...vector]).toEqual([Math.fround(0.1), -2]);
    expect(readVector(bytes(Float64Array.of(0.1, 1e300)), 1, 'FLOAT64', vector)).toBe(true);
    expect([...vector]).toEqual([0.1, 1e300]);
    expect(readVector(bytes(Float32Array.of(1, Number.NaN)), 1, 'FLOAT32', vector)).toBe(false);
    expect(readVector(bytes(Float64Array.of(-1 / 0, 1)), 1, 'FLOAT64', vector)).toBe(false);
  });
});
