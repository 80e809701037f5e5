import { expect, test } from 'vitest';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { Postings } from '../../../../src/features/search/index/postings.ts';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { seedOf } from '../../../support/property-seed.ts';
import { SearchServer } from './search-server.ts';

test.each([
  [3000, 2500],
  [100_000, 300],
  [8_000_000, 2500],
])('postings below %i match a Set of up to %i numbers, and allocate at most growthBytes', (end, size) => {
  const random = new SeededChoice(seedOf('SEARCH_SEED'));
  const { arena } = new SearchServer({ shards: 1 }).access.spaces[0].index!;
  const postings = new Postings(arena);
  const model = new Set<number>();
  let set: Handle = 0;
  const check = (): void => {
    const [from, to] = random.chance(1 / 2) ? [0, end] : [random.between(0, end / 2), random.between(end / 2, end)];
    const found: number[] = [];
    postings.collect(set, from, to, found);
    const wanted = Int32Array.from(model).filter((number) => number >= from && number < to);
    expect([postings.count(set), found.join()]).toEqual([model.size, wanted.sort().join()]);
  };
  while (model.size < size) {
    // The first 100 numbers fit in 16 bits, so that the postings list must be widened later.
    const number = random.between(0, Math.min(end, model.size < 100 ? 2 ** 16 : end) - 1);
    const maxBytes = arena.liveBytes() + postings.growthBytes(set, end);
    if (model.has(number)) continue;
    model.add(number);
    set = postings.add(set, number);
    if (arena.liveBytes() > maxBytes) expect.fail(`adding ${number} has allocated too much`);
    if (random.chance(1 / 100)) check();
  }
  for (const number of model) {
    model.delete(number);
    set = postings.remove(set, number);
    if (random.chance(1 / 100)) check();
  }
  expect([set, arena.liveBytes()]).toEqual([0, 0]);
});
