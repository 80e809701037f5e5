/**
 * Random list commands get the replies of Redis 8.8 while both servers compress their lists, and change the depth.
 * `DIFFERENTIAL_RUNS` sets the number of runs.
 */
import * as fc from 'fast-check';
import { afterAll, expect, test } from 'vitest';
import { checkProperty } from '../../support/property-seed.ts';
import { referenceServer, serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { fromRows, oneOf, type Row, type Words, word } from './arbitrary-parts.ts';
import { LISTS } from './list-arbitraries.ts';
import { repliesAgree } from './reply-agreement.ts';
import { Twins } from './twin-run.ts';

const RUNS = Number(process.env['DIFFERENTIAL_RUNS'] ?? 15);
const STEPS = 80;

const listKey = oneOf('l:1', 'l:2', '{t}l');
/** Few distinct jobs, so that searches find them in many nodes. */
const jobOf = (n: number): string =>
  `{"class":"Mailer","args":[${n % 13}],"queue":"${'default'.repeat(1 + (n % 13))}"}`;
const job = fc.nat(12).map(jobOf);
const jobs = fc.nat(300).map((count): Words => Array.from({ length: count + 1 }, (_, n) => jobOf(n)));

const ROWS: readonly Row[] = [
  ...LISTS,
  ...['RPUSH', 'LPUSH', 'RPUSH', 'LPUSH'].map((name): Row => [name, listKey, jobs]),
  ['LREM', listKey, oneOf('0', '1', '-1', '5', '-5'), job],
  ['LINSERT', listKey, oneOf('BEFORE', 'AFTER'), job, job],
  ['LSET', listKey, fc.nat(200).map(String), job],
  ['LPOS', listKey, job, word('RANK'), oneOf('3', '-3'), word('COUNT'), word('0')],
  ['SORT', listKey, word('ALPHA'), word('STORE'), listKey],
  ['COPY', listKey, listKey, word('REPLACE')],
  ['RENAME', listKey, listKey],
  ['CONFIG', word('SET'), word('list-compress-depth'), oneOf('0', '1', '1', '2', '5')],
];

/** Ignores OBJECT ENCODING, which is compared with Redis 7, because newer servers have other encodings. */
function agree(words: Words, expected: Buffer, actual: Buffer): boolean {
  return words[0] === 'OBJECT' || repliesAgree(words, expected, actual);
}

const redis = referenceServer('redis-8.8');
const servers = new ServerGroup();
afterAll(() => servers.removeAll());

test.skipIf(redis === null).each([-2, 3])(
  'compressed lists reply as on Redis 8.8, list-max-listpack-size %i',
  async (size) => {
    const options = { 'enable-debug-command': 'yes', 'list-compress-depth': 1, 'list-max-listpack-size': size };
    const oracle = await servers.start({ command: redis!, options });
    const tested = await servers.start({
      command: serverUnderTest(),
      options,
      skeinOptions: { workers: 2, shards: 4 },
    });
    const twins = await Twins.connect(oracle, tested, 1, 2, 'plain', { agree, sharesPayloads: false });
    const step = fromRows(ROWS).map((words) => ({ kind: 'command' as const, client: 0, words }));
    const steps = fc.array(step, { minLength: 1, maxLength: STEPS, size: 'max' });
    const result = await checkProperty(
      fc.property(steps, (played) => twins.play(played)),
      { numRuns: RUNS },
    );
    twins.close();
    const words = result.counterexample?.[0].map((one) => one.words.join(' ').slice(0, 100));
    expect(result.failed ? [String(result.errorInstance), words] : []).toEqual([]);
  },
  300_000,
);
