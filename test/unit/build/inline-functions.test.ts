/** The build plugin that inlines arithmetic functions: the code that it produces, and the code that it refuses. */
import { mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { runInNewContext } from 'node:vm';
import { rolldown } from 'rolldown';
import { expect, onTestFinished, test } from 'vitest';
import { inlineFunctions } from '../../../build/inline-functions.ts';

const FUNCTIONS = `
  export type Small = number;
  export const MASK = 0xff;
  export const low = (x: number): Small => ((x & MASK) << 2) as Small;
  export const next = (x: number): number => x + 1;`;
const IMPORT = "import { low, next, type Small } from './functions.ts';";

async function bundled(main: string, functions = FUNCTIONS): Promise<string> {
  const directory = realpathSync(mkdtempSync(join(tmpdir(), 'skein-inline-')));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'functions.ts'), functions);
  writeFileSync(join(directory, 'main.ts'), main);
  const plugins = [inlineFunctions(join(directory, 'functions.ts'))];
  await using build = await rolldown({ input: join(directory, 'main.ts'), plugins });
  return (await build.generate({ format: 'cjs' })).output[0].code;
}

test.each([
  ['a call', 'return low(n);', 4],
  ['a call inside an operator of higher precedence', 'return next(n) * 2;', 516],
  ['an argument with an operator of lower precedence', 'return low(n | 512);', 4],
  ['an argument in parentheses, and a trailing comma', 'return low((n++, n),);', 8],
  ['nested calls', 'return low(next(low(n)));', 20],
  ['an argument with a side effect', 'return low(n++) + n;', 262],
  ['a call next to a variable that is named like a constant', 'const MASK = n; return low(n) + MASK;', 261],
  ['a call after characters outside ASCII', "return 'é😀'.length + low(n);", 7],
  ['a call next to a property of the same name', 'return { low: low(n) }.low;', 4],
])('inlines %s', async (_, statements, result) => {
  const code = await bundled(`${IMPORT} export function run(n: number): Small { ${statements} }`);
  expect(code).not.toMatch(/\b(low|next)\(/);
  expect(runInNewContext(`${code}; run(257)`, { exports: {} })).toBe(result);
});

test('inlines a function that is imported under another name', async () => {
  const code = await bundled("import { next as after } from './functions.ts'; export const run = (n) => after(n);");
  expect(code).toContain('n + 1');
});

test.each([
  [`${IMPORT} [1].map(low);`, 'used as a value'],
  [`${IMPORT} console.log({ low });`, 'used as a value'],
  [`${IMPORT} export { low };`, 'used as a value'],
  [`${IMPORT} export const run = (low) => low(1);`, 'shadowed'],
  [`${IMPORT} export function run(from) { const { low } = from; return low(1); }`, 'shadowed'],
  [`${IMPORT} low();`, 'exactly one argument'],
  [`${IMPORT} low(1, 2);`, 'exactly one argument'],
  [`${IMPORT} low(...[1]);`, 'exactly one argument'],
  ["import { MASK } from './functions.ts';", 'not a function'],
  ["import * as all from './functions.ts';", 'imported by name'],
  ["export { low } from './functions.ts';", 'imported by name'],
  ["import('./functions.ts');", 'imported by name'],
])('fails the build of %s', async (main, reason) => {
  await expect(bundled(main)).rejects.toThrow(reason);
});

test.each([
  ['export const f = (x) => x * x;', 'exactly once'],
  ['export const f = (x) => 1;', 'exactly once'],
  ['export const f = (x, y) => x + y;', 'one plain parameter'],
  ['export const f = (x = 1) => x + 1;', 'one plain parameter'],
  ['export const f = async (x) => x + 1;', 'synchronous'],
  ['export const f = (x) => Math.abs(x);', 'not arithmetic'],
  ['export const f = (x) => 0 && x;', 'not arithmetic'],
  ['let shift = 1; export const f = (x) => x << shift;', 'not a constant'],
])('refuses to inline %s', async (functions, reason) => {
  await expect(bundled('', functions)).rejects.toThrow(reason);
});
