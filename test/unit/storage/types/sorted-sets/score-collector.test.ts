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
});
