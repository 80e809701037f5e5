/**
 * A server's records must match what it executed: after random commands, a restart, a replica and Raft followers must
 * have its data.
 *
 *   FUZZ_SECONDS=1200 npm run test:long -- fuzz -t restart        or replica, or raft
 */
import { expect, test } from 'vitest';
import { seedOf } from '../../support/property-seed.ts';
import { fuzz } from './fuzz-run.ts';
import { ORACLES, type OracleName } from './oracles.ts';

/** With 0 there is one run. Otherwise runs with the next seeds follow until the time is over. */
const SECONDS = Number(process.env['FUZZ_SECONDS'] ?? 0);
const ROUNDS = Number(process.env['FUZZ_ROUNDS'] ?? (SECONDS > 0 ? 100 : 12));
const SEED = seedOf('FUZZ_SEED');

test.each(Object.keys(ORACLES) as OracleName[])(
  'random commands leave the same data: %s',
  async (oracle) => {
    const endMs = performance.now() + SECONDS * 1000;
    let commands = 0;
    let seed = SEED;
    do commands += await fuzz({ oracle, seed: seed++, rounds: ROUNDS });
    while (performance.now() < endMs);
    if (SECONDS > 0) console.log(`${oracle}: ${commands} commands, seeds ${SEED} to ${seed - 1}, no difference`);
    expect(commands).toBeGreaterThan(100 * ROUNDS);
  },
  (SECONDS + 600) * 1000,
);
