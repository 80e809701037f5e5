import { expect, test } from 'vitest';
import { seedOf } from '../../support/property-seed.ts';
import { BusCoverage, runBusSeed } from './bus-run.ts';

const FIRST_SEED = seedOf('BUS_SEED');
const SEEDS = 200;

test(`the invariants hold for ${SEEDS} seeds of 60 seconds`, { timeout: 600_000 }, async () => {
  const coverage = new BusCoverage();
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    runBusSeed(seed, coverage);
    await new Promise(setImmediate);
  }
  for (const [name, count] of Object.entries(coverage)) expect(count, name).toBeGreaterThanOrEqual(SEEDS);
});

test('the same seed gives the same run', () => {
  const traces: string[][] = [[], []];
  for (const trace of traces) runBusSeed(FIRST_SEED, new BusCoverage(), (line) => trace.push(line));
  expect(traces[0].length).toBeGreaterThan(10);
  expect(traces[1]).toEqual(traces[0]);
});
