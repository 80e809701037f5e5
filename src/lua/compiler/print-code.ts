/** Prints the JavaScript of a Lua chunk: node src/lua/compiler/print-code.ts 'return 1 + ...' */
import { LuaTable } from '../runtime/table.ts';
import { STANDARD_RESULTS } from './bindings.ts';
import { withLines } from './code-context.ts';
import { generate } from './compile.ts';

const [source = ''] = process.argv.slice(2);
const library = { globals: new LuaTable(), changing: new Set<string>(), results: STANDARD_RESULTS };
process.stdout.write(
  `${withLines(generate(Buffer.from(source).toString('latin1'), 'chunk', library, null).code, 'chunk')}\n`,
);
