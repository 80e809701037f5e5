/** Random calls of Lua's data libraries must give the same results and errors as in Redis. */
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { bitLibrary } from '../../../src/lua/library/bit-library.ts';
import { jsonLibrary } from '../../../src/lua/library/json/json-library.ts';
import { msgpackLibrary } from '../../../src/lua/library/msgpack/msgpack-library.ts';
import { structLibrary } from '../../../src/lua/library/struct-library.ts';
import type { LuaFunction } from '../../../src/lua/runtime/lua-values.ts';
import type { LuaTable } from '../../../src/lua/runtime/table.ts';
import { describeWith } from '../../support/describe-with.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { referenceServer, STOCK } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { DATA_CALLS } from './lua-data-arbitraries.ts';
import { answerOf, CALLS_SCRIPT, type Call, chunkOf } from './lua-data-calls.ts';

const RUNS = Number(process.env['DIFFERENTIAL_RUNS'] ?? 40);
const MAX_CALLS = 100;

const stock = referenceServer('redis-7.2') ?? STOCK;

describeWith([stock.program], "Lua's data libraries give the same results as in Redis", () => {
  const servers = new ServerGroup();
  let client: RespClient;
  beforeAll(async () => {
    // The C locale makes Redis sort table entries bytewise.
    const server = await servers.start({ command: stock, env: { LC_ALL: 'C' } });
    client = await server.connect();
  });
  afterAll(() => servers.removeAll());

  async function compare(calls: readonly Call[]): Promise<void> {
    const answers = (await client.must('EVAL', CALLS_SCRIPT, 0, ...calls.map(chunkOf))) as string[];
    const cjson = (jsonLibrary.get('new') as LuaFunction)() as LuaTable;
    const libraries = { cjson, cmsgpack: msgpackLibrary, struct: structLibrary, bit: bitLibrary };
    for (const [i, call] of calls.entries()) {
      const pair = [answerOf(libraries, call), answers[i]!];
      const [ours, theirs] = call.isUnordered ? pair.map((answer) => [...answer].sort().join('')) : pair;
      expect({ call: chunkOf(call), answer: ours }).toEqual({ call: chunkOf(call), answer: theirs });
    }
  }

  test.each(Object.entries(DATA_CALLS))(
    '%s',
    async (_, call) => {
      const calls = fc.array(call, { minLength: 1, maxLength: MAX_CALLS, size: 'max' });
      await fc.assert(fc.property(calls, compare), { numRuns: RUNS });
    },
    3_600_000,
  );

  test('cmsgpack.unpack of a list that contains nil gives a table of the same length', async () => {
    const list = fc.array(fc.constantFrom('\x01', '\xc0'), { minLength: 1, maxLength: 13, size: 'max' });
    const lists = fc.array(list, { minLength: 1, maxLength: MAX_CALLS, size: 'max' });
    const script = 'local n = {} for i, list in ipairs(ARGV) do n[i] = #cmsgpack.unpack(list) end return n';
    const unpack = msgpackLibrary.get('unpack') as LuaFunction;
    await fc.assert(
      fc.property(lists, async (values) => {
        const packed = values.map((one) => String.fromCharCode(0x90 | one.length) + one.join(''));
        const lengths = packed.map((one) => (unpack(one) as LuaTable).length());
        expect(lengths).toEqual(await client.must('EVAL', script, 0, ...packed));
      }),
      { numRuns: RUNS },
    );
  });
});
