import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { CommandValues } from '../../../../src/engine/scripting/command-values.ts';

const luaValueOf = (integer: bigint): unknown => new CommandValues().read(Buffer.from(`:${integer}\r\n`), 0);

test('an integer reply becomes the nearest double', async () => {
  for (let integer = 2n ** 53n - 100n; integer < 2n ** 53n + 100n; integer++)
    expect([luaValueOf(integer), luaValueOf(-integer)]).toEqual([Number(integer), Number(-integer)]);
  await fc.assert(
    fc.property(fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n), (integer) => luaValueOf(integer) === Number(integer)),
  );
});
