import fc from 'fast-check';
import { expect, test } from 'vitest';
import { BalancePolicy, ROUNDS } from '../../../../src/storage/shard/balance-policy.ts';
import { dice } from '../../../e2e/checkers/concurrent-clients.ts';

/** The owners after each decision. */
function decisions(first: number[], workers: number, rounds: number, loads: (round: number) => number[]): number[][] {
  const policy = new BalancePolicy();
  const all: number[][] = [];
  for (let round = 0; round < rounds; round++) {
    const owners = policy.decide(loads(round), all.at(-1) ?? first, workers);
    if (owners !== null) all.push(owners);
  }
  return all;
}

const inTurn = (shards: number, workers: number) => Array.from({ length: shards }, (_, shard) => shard % workers);
const counts = (owners: number[], workers: number) =>
  Array.from({ length: workers }, (_, worker) => owners.filter((owner) => owner === worker).length);

test('a hot shard stays on its worker, and the other shards move away', () => {
  expect(decisions(inTurn(4, 2), 2, 50, () => [0.8, 0.02, 0.01, 0])).toEqual([[0, 1, 1, 1]]);
});

test('two busy shards on one worker are separated', () => {
  expect(decisions(inTurn(4, 2), 2, 50, () => [0.3, 0, 0.3, 0])).toEqual([[1, 1, 0, 1]]);
});

test('many small shards are spread', () => {
  const [owners] = decisions(inTurn(256, 1), 4, ROUNDS, () => Array(256).fill(0.003));
  expect(Math.max(...counts(owners, 4))).toBeLessThan(64 * 1.4);
});

test('bursts, noise and a small load move nothing', () => {
  const roll = dice(1);
  expect(decisions(inTurn(4, 2), 2, 50, (round) => [round % ROUNDS < 2 ? 5 : 0.1, 0.1, 0.1, 0.1])).toEqual([]);
  expect(decisions(inTurn(7, 3), 3, 1000, () => inTurn(7, 1).map(() => 0.09 + roll(20) / 1000))).toEqual([]);
  expect(decisions(inTurn(4, 2), 2, 50, () => [0.004, 0, 0.004, 0])).toEqual([]);
});

test('under any constant load, shards stop moving', () => {
  const loads = fc.array(
    fc.nat(100).map((n) => (n / 100) ** 4),
    { minLength: 1, maxLength: 24 },
  );
  fc.assert(
    fc.property(loads, fc.integer({ min: 1, max: 8 }), (steady, workers) => {
      expect(decisions(inTurn(steady.length, workers), workers, 10 * ROUNDS, () => steady).length).toBeLessThan(4);
    }),
  );
});

test('idle shards are spread evenly over any new number of workers', () => {
  const count = fc.integer({ min: 1, max: 12 });
  fc.assert(
    fc.property(fc.integer({ min: 1, max: 64 }), count, count, (shards, before, after) => {
      const owners = new BalancePolicy().resize(inTurn(shards, before), after);
      expect(Math.max(...owners)).toBeLessThan(after);
      expect(Math.max(...counts(owners, after)) - Math.min(...counts(owners, after))).toBeLessThanOrEqual(1);
    }),
  );
});
