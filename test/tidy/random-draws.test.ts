/** The generators of the randomized tests must not reduce those tests to one fixed example. */
import { expect, test } from 'vitest';
import { dice } from '../e2e/checkers/concurrent-clients.ts';
import { seedsOfBlock, stratifiedChoice } from '../e2e/differential/seeded-choice.ts';

const SEEDS = Array.from({ length: 1000 }, (_, seed) => seed);

test('adjacent seeds of `dice` give different sequences, and a fair first draw', () => {
  expect(new Set(SEEDS.map((seed) => dice(seed)(2 ** 32))).size).toBe(SEEDS.length);
  const changes = SEEDS.filter((seed) => dice(seed)(2) !== dice(seed + 1)(2)).length;
  expect(Math.abs(changes - SEEDS.length / 2)).toBeLessThan(60);
});

test('each block of seeds covers the values of a choice, and many blocks cover the pairs of two choices', () => {
  const values = [1, 2, 4, 16];
  const draw = (seed: number, name: string): number => stratifiedChoice(seed, name, values);
  for (const block of SEEDS)
    expect(new Set(seedsOfBlock(block).map((seed) => draw(seed, 'a')))).toEqual(new Set(values));
  expect(new Set(SEEDS.map((seed) => `${draw(seed, 'a')} ${draw(seed, 'b')}`)).size).toBe(values.length ** 2);
});
