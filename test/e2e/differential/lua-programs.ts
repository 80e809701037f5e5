/**
 * Generates Lua 5.1 programs for EVAL from a seed. They terminate, and never output addresses, times or the order of
 * `pairs`.
 */
import { Block, type Code } from './lua-code.ts';
import { RESULTS } from './lua-grammar.ts';
import { LuaStatements } from './lua-statements.ts';

/**
 * `show` logs values, and tables in key order. `cut` limits the length of strings, and `tick` stops endless recursion.
 */
const PRELUDE = `local LOG, shown, ticks, call = KEYS[1], 0, 0, redis.call
local cut
function cut(value, depth)
  if type(value) == 'string' and #value > 100 then return value:sub(1, 100) end
  if type(value) ~= 'table' or depth == 4 then return value end
  for key, field in next, value do
    local short = cut(field, (depth or 0) + 1)
    if short ~= field then rawset(value, key, short) end
  end
  return value
end
local function describe(value, depth)
  local kind = type(value)
  if kind == 'string' then return '"' .. value .. '"' end
  if kind == 'number' or kind == 'boolean' or kind == 'nil' then return tostring(value) end
  if kind ~= 'table' then return kind end
  if depth == 0 then return '{...}' end
  local fields = {}
  for key, field in next, value do
    fields[#fields + 1] = describe(key, 0) .. '=' .. describe(field, depth - 1)
  end
  table.sort(fields)
  return '{' .. table.concat(fields, ' ', 1, math.min(#fields, 20)) .. '}'
end
local function show(label, ...)
  shown = shown + 1
  if shown > 200 then return end
  local line = label .. ':'
  for i = 1, select('#', ...) do line = line .. ' ' .. describe((select(i, ...)), 3):sub(1, 1000) end
  call('RPUSH', LOG, line)
end
local function tick()
  ticks = ticks + 1
  if ticks > 300 then error('out of ticks', 0) end
end
`;

export class LuaProgram extends LuaStatements {
  readonly code: Code;
  /** The protocol version of the client. */
  readonly resp: 2 | 3;

  constructor(seed: number) {
    super(seed);
    this.resp = this.choice.chance(0.2) ? 3 : 2;
    const statements = Array.from({ length: this.choice.between(4, 14) }, () => this.part());
    // An error in this block ends the program.
    const last = this.choice.chance(0.3) ? [['do', this.atRisk(0.3, () => this.block(3)), 'end']] : [];
    const result = this.atRisk(0.02, () => ['return ', this.filled(this.choice.one(RESULTS))]);
    this.code = [PRELUDE, new Block([...statements, ...last, result])];
  }

  /** Generates one part of the program. Half of the parts are prone to errors and run under pcall. */
  private part(): Code {
    if (this.choice.chance(0.5)) return this.statement();
    const body = this.atRisk(0.06, () => this.functionBody([]));
    return this.show('pcall(function(...)', body, "end, 1, 'two')");
  }
}
