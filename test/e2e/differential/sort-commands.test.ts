/**
 * Random SORTs must get the same replies from Redis and from the server under test. They run apart from the other
 * commands, because Redis 7.0 rejects a numeric SORT after a command whose number overflowed a double (errno of strtod
 * stays set).
 */
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { checkProperty } from '../../support/property-seed.ts';
import { STOCK, serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { fromRows } from './arbitrary-parts.ts';
import { SORTS } from './sort-arbitraries.ts';
import { Twins } from './twin-run.ts';

const RUNS = Number(process.env['DIFFERENTIAL_RUNS'] ?? 40);
const STEPS = 60;

describeWith(['redis-server'], 'random SORTs get the replies of Redis', () => {
  const servers = new ServerGroup();
  let oracle: ServerProcess;
  let tested: ServerProcess;
  beforeAll(async () => {
    const options = { 'enable-debug-command': 'yes' };
    oracle = await servers.start({ command: STOCK, options });
    tested = await servers.start({ command: serverUnderTest(), options, skeinOptions: { workers: 2, shards: 4 } });
  });
  afterAll(() => servers.removeAll());

  test.each([2, 3] as const)(
    'RESP%i',
    async (resp) => {
      const twins = await Twins.connect(oracle, tested, 1, resp);
      const step = fromRows(SORTS).map((words) => ({ kind: 'command' as const, client: 0, words }));
      const steps = fc.array(step, { minLength: 1, maxLength: STEPS, size: 'max' });
      const result = await checkProperty(
        fc.property(steps, (played) => twins.play(played)),
        { numRuns: RUNS },
      );
      twins.close();
      const words = result.counterexample?.[0].map((one) => one.words.join(' '));
      expect(result.failed ? [String(result.errorInstance), words] : []).toEqual([]);
    },
    300_000,
  );
});
