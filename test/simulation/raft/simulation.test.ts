import { describe, expect, test } from 'vitest';
import { seedOf } from '../../support/property-seed.ts';
import { STORIES, type StoryName, tellStory } from './driver-stories.ts';
import { MODEL_PARTS } from './model-database.ts';
import { REAL_PARTS } from './real-database.ts';
import { Coverage, runSeed } from './simulation-run.ts';

const FIRST_SEED = seedOf('RAFT_SEED');
const MAX_SEEDS_FACTOR = 3;

describe.each([
  { name: 'models of store and data', parts: MODEL_PARTS, seeds: 200 },
  { name: 'the real store and data', parts: REAL_PARTS, seeds: 15 },
])('the driver over $name', ({ parts, seeds }) => {
  test.each(Object.keys(STORIES) as StoryName[])('%s', (name) => tellStory(name, parts));

  test(`the invariants hold for ${seeds} seeds with faults`, async () => {
    const coverage = new Coverage();
    const enough = seeds / 5;
    const isCovered = () => Object.values(coverage).every((count) => count > enough);
    // Run extra seeds if coverage is too low. Any change to the driver changes what each seed does, so a small sample
    // may contain too few of a rare event.
    while (coverage.seeds < seeds || (!isCovered() && coverage.seeds < MAX_SEEDS_FACTOR * seeds)) {
      runSeed(FIRST_SEED + coverage.seeds, parts, coverage);
      await new Promise(setImmediate);
    }
    expect(coverage.answers).toBeGreaterThan(100 * coverage.seeds);
    for (const [name, count] of Object.entries(coverage)) expect(count, name).toBeGreaterThan(enough);
  });

  test('the same seed gives the same run', () => {
    const traces: string[][] = [[], []];
    for (const trace of traces) runSeed(FIRST_SEED, parts, new Coverage(), (line) => trace.push(line));
    expect(traces[1]).toEqual(traces[0]);
  });
});
