/**
 * Random stream commands get the replies of Redis 8.8, and leave the same streams.
 *
 *   PROPERTY_SEED=random DIFFERENTIAL_RUNS=3000 npx vitest run test/e2e/differential/newer-streams.test.ts     longer, with other commands
 */
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, test } from 'vitest';
import { referenceServer, serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { fromRows, type Row } from './arbitrary-parts.ts';
import type { Step } from './command-arbitraries.ts';
import { newerRepliesAgree } from './newer-stream-agreement.ts';
import { NEWER_STREAMS, PRODUCERS } from './newer-stream-arbitraries.ts';
import { Twins } from './twin-run.ts';

const RUNS = Number(process.env['DIFFERENTIAL_RUNS'] ?? 60);
const MAX_STEPS = 60;
const ORACLE = referenceServer('redis-8.8');
const WITH_DEBUG = { 'enable-debug-command': 'yes' };

const step = (...words: string[]): Step => ({ kind: 'command', client: 0, words });
/** These steps read the final state of the streams. */
const LOOKS = ['s:1', 's:2', '{t}s', '{t}future'].map((key) => step('XINFO', 'STREAM', key, 'FULL', 'COUNT', '0'));
/** These steps create streams with entries, and a group that has read some of them. */
const FILLED = ['s:1', '{t}s'].flatMap((key) => [
  ...Array.from({ length: 8 }, (_, i) => step('XADD', key, `${i + 1}-0`, 'f', 'v')),
  step('XGROUP', 'CREATE', key, 'g', '0'),
  step('XREADGROUP', 'GROUP', 'g', 'alice', 'COUNT', '5', 'STREAMS', key, '>'),
  step('XADD', '{t}future', '99999999999999-*', 'f', 'v'),
]);
const someOf = (rows: readonly Row[]) =>
  fc.array(
    fromRows(rows).map((words) => step(...words)),
    { minLength: 1, maxLength: MAX_STEPS, size: 'max' },
  );
const random = fc.oneof({ weight: 3, arbitrary: someOf(NEWER_STREAMS) }, { weight: 1, arbitrary: someOf(PRODUCERS) });
const steps = fc.tuple(fc.boolean(), random).map(([isFilled, found]) => [...(isFilled ? FILLED : []), ...found]);

describe.skipIf(ORACLE === null)('random stream commands get the replies of Redis 8.8', () => {
  const servers = new ServerGroup();
  let oracle: ServerProcess;
  let tested: ServerProcess;
  beforeAll(async () => {
    oracle = await servers.start({ command: ORACLE!, options: WITH_DEBUG });
    tested = await servers.start({
      command: serverUnderTest(),
      options: WITH_DEBUG,
      skeinOptions: { workers: 2, shards: 3 },
    });
  });
  afterAll(() => servers.removeAll());

  test.each([2, 3] as const)('RESP%i', { timeout: 3_600_000 }, async (resp) => {
    const twins = await Twins.connect(oracle, tested, 1, resp, 'plain', {
      agree: newerRepliesAgree,
      sharesPayloads: true,
    });
    await fc.assert(
      fc.property(steps, (found) => twins.play([...found, ...LOOKS])),
      { numRuns: RUNS },
    );
    twins.close();
  });
});
