/**
 * Checks that the fuzzer (test/e2e/fuzz) finds planted faults in journal records without any hint about the command or
 * rule involved. Each fault takes thousands of commands to find, so these tests run only on request:
 *
 *   npm run test:long -- plants
 */
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { type Plant, planted } from '../../support/planted-server.ts';
import { seedOf } from '../../support/property-seed.ts';
import { fuzz } from '../fuzz/fuzz-run.ts';

const SEED = seedOf('FUZZ_SEED');
const MAX_RUNS = 40;
const ROUNDS = 60;

const FAULTS: [string, Plant[], RegExp][] = [
  [
    'an expiry time of RESTORE that its record cannot hold',
    [
      {
        file: 'src/commands/generic/dump.ts',
        text: 'ctx.nowMs + ttl, MAX_EXPIRY_MS)',
        replacement: 'ctx.nowMs + ttl, Infinity)',
      },
      {
        file: 'src/engine/api/integer-arguments.ts',
        text: '!ctx.isRecord || args.length(index) !== 19',
        replacement: 'true',
      },
    ],
    /RESTORE.*not an integer/,
  ],
  [
    'a COPY to another database that is not journalled',
    [
      {
        file: 'src/engine/api/records/durability-filter.ts',
        text: 'if (otherDatabase !== undefined) {',
        replacement: 'if (ctx.rules!.hasDatabases && otherDatabase !== undefined) {',
      },
    ],
    /the data differs:\n'(\S+)' in database.*"COPY","[^"]*cache:[^"]*","\1",("REPLACE",)?"DB"/s,
  ],
];

describe('the fuzzer finds', () => {
  test.each(FAULTS)(
    '%s',
    async (_, plants, symptom) => {
      const search = async (): Promise<void> => {
        for (let seed = SEED; seed < SEED + MAX_RUNS; seed++)
          await fuzz({ oracle: 'restart', seed, rounds: ROUNDS, program: planted(plants) });
      };
      const report = await search().then(
        () => 'nothing was found',
        (error: Error) => error.message,
      );
      console.log(report);
      // The report shows only the last commands on a key, which may not include the cause.
      const file = /^All commands: (.*)/m.exec(report)?.[1];
      expect(symptom.test(report + (file === undefined ? '' : readFileSync(file, 'utf8'))), report).toBe(true);
    },
    3_600_000,
  );
});
