import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { HalfSipHash } from '../../../../../native-free-shm/tables/half-siphash.ts';
import { ScoreCollector } from '../../../../../src/storage/types/sorted-sets/score-collector.ts';

const hasher = new HalfSipHash(1, 2);
const name = (i: number) => Buffer.from(`member:${i}`);

describe('members in a ScoreCollector', () => {
  it('are found, whether or not they were looked up before being added', () => {
    const collector = new ScoreCollector();
    const find = (i: number) => collector.find(hasher, name(i), 0, name(i).length);
    for (let round = 0; round < 2; round++) {
      collector.clear();
      for (let i = 0; i < 1000; i++) collector.append(name(i), 0, name(i).length, i);
      for (let i = 0; i < 1000; i++) expect(find(i)).toBe(i);
      for (let i = 1000; i < 2000; i++) {
        expect(find(i)).toBe(-1);
        collector.addMissing(name(i), 0, name(i).length, i);
      }
      for (let i = 2000; i < 3000; i++) collector.append(name(i), 0, name(i).length, i);
      for (let i = 0; i < 3000; i++) expect(find(i)).toBe(i);
      expect(find(3000)).toBe(-1);
      expect(collector.scores[2999]).toBe(2999);
    }
  });

  it('are sorted like a stable sort, up to any limit', async () => {
    const collector = new ScoreCollector();
    const scores = fc.array(fc.integer({ min: -9, max: 9 }), { maxLength: 150, size: 'max' });
    const compareTied = (a: number, b: number) => (a % 3) - (b % 3);
    await fc.assert(
      fc.property(scores, fc.constantFrom(1, -1), fc.nat(160), (keys, sign, limit) => {
        collector.clear();
        for (const key of keys) collector.append(name(0), 0, 1, key);
        collector.sortBy(compareTied, sign < 0, limit);
        const expected = [...keys.keys()].sort((a, b) => sign * (keys[a] - keys[b] || compareTied(a, b)));
        expect([...collector.order.subarray(0, collector.orderCount)]).toEqual(expected.slice(0, limit));
      }),
      { numRuns: 300 },
    );
  });
});

describe('the arrays of a huge result', () => {
  it('are reused by the next one, and released after a small one', () => {
    const collector = new ScoreCollector();
    for (let i = 0; i < 70_000; i++) collector.append(name(0), 0, 1, i);
    const { scores } = collector;
    collector.clear();
    expect(collector.scores === scores).toBe(true);
    collector.append(name(0), 0, 1, 0);
    collector.clear();
    expect(collector.scores.length).toBeLessThan(1000);
  });
});
