/**
 * Random calls of Lua's string library and conversions between numbers and strings give the results and errors of Redis
 * 7.2.
 *
 *   PROPERTY_SEED=random LUA_RUNS=10000 npx vitest run test/e2e/differential/lua-strings.test.ts       a million calls
 */
import * as fc from 'fast-check';
import { afterAll, describe, expect, test } from 'vitest';
import { referenceServer } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { type Call, resultOf, scriptOf, someCall } from './lua-string-calls.ts';

const RUNS = Number(process.env['LUA_RUNS'] ?? 60);
const CALLS = 100;
/** Errors of Redis start with the position in the script. Our calls run without a script. */
const PLACE = /^- 'user_script:\d+: /;

/**
 * Returns true for known differences. If two shortest representations are equally close, Redis picks either and Skein
 * picks the even one. Also, glibc drops the zeros of %#g when rounding adds a digit.
 */
function isForgiven({ name, args }: Call, ours: string, theirs: string): boolean {
  if (name === 'format') return /#.*g/i.test(String(args[0])) && /1\.e\+/i.test(theirs);
  const value = (text: string) => Number(text.slice(3, -1));
  return name === 'argument' && ours.length === theirs.length && value(ours) === value(theirs);
}

const reference = referenceServer('redis-7.2');
const servers = new ServerGroup();
afterAll(() => servers.removeAll());

describe.skipIf(reference === null)('the string library', () => {
  test('gives the same results as in Redis', async () => {
    const client = await (await servers.start({ command: reference! })).connect();
    const property = fc.property(fc.array(someCall, { minLength: 1, maxLength: CALLS, size: 'max' }), async (calls) => {
      const theirs = (await client.call('EVAL', Buffer.from(scriptOf(calls), 'latin1'), '0')) as unknown as Buffer[];
      const expected = theirs.map((result) => result.toString('latin1').replace(PLACE, "- '"));
      const ours = calls.map((call, i) =>
        isForgiven(call, resultOf(call), expected[i]!) ? expected[i] : resultOf(call),
      );
      expect(ours).toEqual(expected);
    });
    await fc.assert(property, { numRuns: RUNS });
  }, 3_600_000);
});
