/** The generators of the randomized tests must not reduce those tests to one fixed example. */
import { expect, test } from 'vitest';
import { dice } from '../e2e/checkers/concurrent-clients.ts';

const SEEDS = Array.from({ length: 1000 }, (_, seed) => seed);

test('adjacent seeds of `dice` give different sequences, and a fair first draw', () => {
  expect(new Set(SEEDS.map((seed) => dice(seed)(2 ** 32))).size).toBe(SEEDS.length);
  const changes = SEEDS.filter((seed) => dice(seed)(2) !== dice(seed + 1)(2)).length;
  expect(Math.abs(changes - SEEDS.length / 2)).toBeLessThan(60);
});
