/** The programs with known results give the same results in the reference Lua, compiled to WebAssembly. */
import { LuaWasmEngine } from 'lua-redis-wasm';
import { expect, test } from 'vitest';
import { PROGRAMS } from '../../unit/lua/compiler/programs.ts';

/** Makes a program return its results as text, because the engine drops fractions from replies, as Redis does. */
const described = (source: string): string => `
local function text(...)
  local found = {}
  for i = 1, select('#', ...) do found[i] = tostring((select(i, ...))) end
  return table.concat(found, ' ')
end
return text((function()
${source}
end)())`;

const textOf = (value: unknown): string => {
  if (value === undefined) return 'nil';
  return value === Number.POSITIVE_INFINITY ? 'inf' : String(value);
};

test('programs give the same results in lua-redis-wasm', async () => {
  const engine = await LuaWasmEngine.createStandalone({});
  for (const [name, source, expected] of PROGRAMS) {
    if (typeof expected === 'string') continue;
    expect(String(engine.eval(described(source))), name).toBe(expected.map(textOf).join(' '));
  }
});
