/**
 * Random array commands get the replies and keyspace events of Redis 8.8, and each server restores the other's arrays.
 *
 *   PROPERTY_SEED=random DIFFERENTIAL_RUNS=3000 npx vitest run test/e2e/differential/arrays.test.ts     a longer run
 */
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { PROPERTY_SEED } from '../../support/property-seed.ts';
import { decodeReply } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { referenceServer, serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import type { Words } from './arbitrary-parts.ts';
import { ARRAY_KEYS, arrayCommand, LAST_INDEX, regexSearch } from './array-arbitraries.ts';
import { repliesAgree } from './reply-agreement.ts';
import { SeededChoice } from './seeded-choice.ts';
import { Twins } from './twin-run.ts';

const RUNS = Number(process.env['DIFFERENTIAL_RUNS'] ?? 100);
const ORACLE = referenceServer('redis-8.8');
const LONG_RUN = { timeout: 3_600_000 };

const looksAt = (key: string): Words[] => [
  ['ARSCAN', key, '0', LAST_INDEX],
  ['ARNEXT', key],
];

/** Replies must be the same bytes, apart from the numbers with which ARINFO describes the layout. */
function agree(words: Words, expected: Buffer, actual: Buffer): boolean {
  const [name] = words;
  if (name === 'KEYS') return repliesAgree(words, expected, actual);
  if (name !== 'ARINFO') return expected.equals(actual);
  const withoutLayout = (reply: Buffer): string =>
    reply.toString().replace(/(?<=\nslices\r\n).*/s, (layout) => layout.replace(/[\d.]+/g, '0'));
  return withoutLayout(expected) === withoutLayout(actual);
}

/** Restores the arrays of `from` at `to`. Redis's own payload must come out of a round trip unchanged. */
async function expectRestored(from: RespClient, to: RespClient, redis: RespClient): Promise<void> {
  for (const key of ARRAY_KEYS) {
    if ((await from.must('TYPE', key)) !== 'array') continue;
    await to.must('RESTORE', 'restored', 0, (await from.must('DUMP', key)) as string, 'REPLACE');
    const read = async (client: RespClient, name: string) =>
      (await client.pipelineRaw(looksAt(name))).flatMap((reply) => reply.toString('latin1').split('\r\n'));
    const [expected, actual] = [await read(from, key), await read(to, 'restored')];
    expect([actual.length, expected.filter((line, i) => line !== actual[i])]).toEqual([expected.length, []]);
    if (to === redis) expect(await redis.must('DUMP', 'restored')).toBe(await redis.must('DUMP', key));
  }
}

describeWith([ORACLE?.program ?? 'redis-8.8'], 'arrays behave as in Redis 8.8', () => {
  const servers = new ServerGroup();
  let oracle: ServerProcess;
  let tested: ServerProcess;
  beforeAll(async () => {
    oracle = await servers.start({ command: ORACLE! });
    tested = await servers.start({ command: serverUnderTest(), skeinOptions: { workers: 2, shards: 3 } });
  });
  afterAll(() => servers.removeAll());

  async function compare(runs: fc.Arbitrary<Words[]>, resp: 2 | 3): Promise<void> {
    const twins = await Twins.connect(oracle, tested, 1, resp, 'plain', { agree, sharesPayloads: false });
    const [redis, skein] = [await oracle.connect(), await tested.connect()];
    await fc.assert(
      fc.property(runs, async (commands) => {
        const all = [...commands, ...ARRAY_KEYS.flatMap(looksAt)];
        await twins.play(all.map((words) => ({ kind: 'command', client: 0, words })));
        await expectRestored(redis, skein, redis);
        await expectRestored(skein, redis, redis);
      }),
      { numRuns: RUNS },
    );
    twins.close();
  }

  test.each([2, 3] as const)('random commands in RESP%i', LONG_RUN, (resp) =>
    compare(fc.array(arrayCommand, { minLength: 1, maxLength: 80, size: 'max' }), resp),
  );

  test('random regular expressions', LONG_RUN, () => compare(regexSearch, 2));

  test('decimal numbers that Redis keeps as doubles are restored with the same text', async () => {
    const [redis, skein] = [await oracle.connect(), await tested.connect()];
    const choice = new SeededChoice(PROPERTY_SEED);
    const numbers = Array.from({ length: 100 * RUNS }, () => 10 ** (choice.fraction() * 23 - 7));
    await redis.must('DEL', ...ARRAY_KEYS);
    await redis.pipeline(numbers.map((x) => ['ARINSERT', 'a', x, x.toPrecision(17), -x.toPrecision(6)]));
    await expectRestored(redis, skein, redis);
  });

  test('the event class `a` selects the events of arrays, but not the deletion of the key', async () => {
    for (const server of [oracle, tested]) {
      const [client, listener] = [await server.connect(), await server.connect()];
      await client.must('CONFIG', 'SET', 'notify-keyspace-events', 'Ka');
      await listener.must('SUBSCRIBE', '__keyspace@0__:e');
      const messages = [listener.nextReply(), listener.nextReply(), listener.nextReply()];
      await client.pipeline(['ARSET e 0 x', 'ARDEL e 0', 'ARINSERT e x'].map((line) => line.split(' ')));
      const events = (await Promise.all(messages)).map((message) => (decodeReply(message) as string[])[2]);
      expect(events).toEqual(['arset', 'ardel', 'arinsert']);
    }
  });
});
