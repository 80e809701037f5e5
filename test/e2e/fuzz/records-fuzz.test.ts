/**
 * A server's records must match what it executed: after random commands, a restart, a replica and Raft followers must
 * have its data.
 *
 *   FUZZ_SECONDS=1200 npm run test:long -- fuzz -t restart        or replica, or raft
 */
import { expect, test } from 'vitest';
import { seedOf } from '../../support/property-seed.ts';
import { BLOCK_SEEDS, seedsOfBlock } from '../differential/seeded-choice.ts';
import { fuzz } from './fuzz-run.ts';
import { ORACLES, type OracleName } from './oracles.ts';
import { AT_START } from './random-settings.ts';

/** With 0, one block of seeds runs. Otherwise the next blocks follow until the time is over. */
const SECONDS = Number(process.env['FUZZ_SECONDS'] ?? 0);
const ROUNDS = Number(process.env['FUZZ_ROUNDS'] ?? (SECONDS > 0 ? 100 : 6));
const SEED = seedOf('FUZZ_SEED');
/** A failure is repeated with its seed alone. */
const IS_REPLAY = process.env['FUZZ_SEED'] !== undefined && SECONDS === 0;

/** Runs the seeds of a block, checks that they have covered the settings, and returns the number of commands. */
async function fuzzBlock(oracle: OracleName, block: number): Promise<number> {
  const runs = [];
  for (const seed of seedsOfBlock(block)) runs.push(await fuzz({ oracle, seed, rounds: ROUNDS }));
  for (const [name, values] of Object.entries(AT_START))
    if (values.length <= BLOCK_SEEDS)
      expect(new Set(runs.map(({ settings }) => settings[name])), name).toEqual(new Set(values));
  return runs.reduce((sum, { commands }) => sum + commands, 0);
}

test.each(Object.keys(ORACLES) as OracleName[])(
  'random commands leave the same data: %s',
  async (oracle) => {
    if (IS_REPLAY) return void (await fuzz({ oracle, seed: SEED, rounds: ROUNDS }));
    const endMs = performance.now() + SECONDS * 1000;
    const first = Math.floor(SEED / BLOCK_SEEDS);
    let commands = 0;
    let block = first;
    do commands += await fuzzBlock(oracle, block++);
    while (performance.now() < endMs);
    const seeds = `seeds ${first * BLOCK_SEEDS} to ${block * BLOCK_SEEDS - 1}`;
    if (SECONDS > 0) console.log(`${oracle}: ${commands} commands, ${seeds}, no difference`);
    expect(commands).toBeGreaterThan(100 * ROUNDS * BLOCK_SEEDS);
  },
  (SECONDS + 600) * 1000,
);
