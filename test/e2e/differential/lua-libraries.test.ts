/**
 * Random calls of Lua's basic functions, `table` and `math` give the same results and errors as in Redis 7.2.
 *
 *   PROPERTY_SEED=random LUA_RUNS=10000 npx vitest run test/e2e/differential/lua-libraries.test.ts       a million calls
 */
import * as fc from 'fast-check';
import { afterAll, describe, expect, test } from 'vitest';
import { type Library, STANDARD_RESULTS } from '../../../src/lua/compiler/bindings.ts';
import { compile } from '../../../src/lua/compiler/compile.ts';
import { baseFunctions } from '../../../src/lua/library/base-library.ts';
import { mathLibrary } from '../../../src/lua/library/math-library.ts';
import { stringLibrary } from '../../../src/lua/library/string-library.ts';
import { tableLibrary } from '../../../src/lua/library/table-library.ts';
import { resetLimits } from '../../../src/lua/runtime/limits.ts';
import { setStringMethods } from '../../../src/lua/runtime/operators.ts';
import { LuaTable } from '../../../src/lua/runtime/table.ts';
import { referenceServer } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { programOf, someStatement } from './lua-library-calls.ts';

const RUNS = Number(process.env['LUA_RUNS'] ?? 40);
const CALLS = 100;

const libraries = { string: stringLibrary, table: tableLibrary, math: mathLibrary, redis: new LuaTable() };
const globals = LuaTable.of({ ...baseFunctions, ...libraries });
for (const table of [globals, ...Object.values(libraries)]) table.isReadonly = true;
setStringMethods(stringLibrary);
const library: Library = { globals, changing: new Set(), results: STANDARD_RESULTS };

function run(program: string): string[] {
  resetLimits();
  return String(compile(program, 'user_script', library)()).split('\n');
}

const reference = referenceServer('redis-7.2');
const servers = new ServerGroup();
afterAll(() => servers.removeAll());

describe.skipIf(reference === null)('the basic functions, table and math', () => {
  test('behave as in Redis', async () => {
    const client = await (await servers.start({ command: reference! })).connect();
    const statements = fc.array(someStatement, { minLength: 1, maxLength: CALLS, size: 'max' });
    const property = fc.property(statements, async (chosen) => {
      const program = programOf(chosen);
      const theirs = (await client.call('EVAL', Buffer.from(program, 'latin1'), '0')) as unknown as Buffer;
      expect(run(program)).toEqual(theirs.toString('latin1').split('\n'));
    });
    await fc.assert(property, { numRuns: RUNS });
  }, 3_600_000);
});
