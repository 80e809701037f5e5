/**
 * Applies suite-edits.ts to a copy of Redis's suites: `node test/compat/edit-suite.ts DIRECTORY skein|stock
 * [OPTIONAL-EDITS…]`. DIRECTORY is the copy of `tests`.
 */
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { EDITS, OPTIONAL_EDITS, type SuiteEdit } from './suite-edits.ts';

const MARK = ' adapted;';

/**
 * Returns the text of a file after an edit, or null if nothing in it matches. Throws if a test to be marked as adapted
 * is not found.
 */
export function edited(text: string, { after, find, replace, adapts }: Omit<SuiteEdit, 'files'>): string | null {
  const from = after === undefined ? 0 : text.search(overLines(after, ''));
  if (from === -1) return null;
  const pattern = overLines(find, after === undefined ? 'g' : '');
  const matches = [...text.slice(from).matchAll(overLines(find, 'g'))].slice(0, after === undefined ? undefined : 1);
  if (matches.length === 0) return null;
  const changed = text.slice(0, from) + text.slice(from).replace(pattern, replace);
  if (adapts === undefined || adapts === 'itself') return changed;
  const firstLines =
    adapts === true
      ? matches.map(({ index }) => enclosingTest(text, from + index))
      : (text.match(overLines(adapts, 'g')) ?? []);
  if (firstLines.length === 0) throw new Error(`no test matches ${adapts}`);
  return [...new Set(firstLines)].reduce(marked, changed);
}

function overLines(pattern: string | RegExp, flags: string): RegExp {
  if (typeof pattern === 'string') return new RegExp(RegExp.escape(pattern), flags);
  return new RegExp(pattern, `${pattern.flags}m${flags}`);
}

/** Returns the first line of the Tcl test whose body or expected result contains `offset`. Throws if there is none. */
function enclosingTest(text: string, offset: number): string {
  const lines = text.slice(0, text.lastIndexOf('\n', offset)).split('\n');
  const count = (line: string, brace: string): number => line.split(brace).length - 1;
  let depth = 0;
  let outermost = 0;
  for (const line of lines.reverse()) {
    depth += count(line, '}') - count(line, '{');
    if (depth >= outermost) continue;
    outermost = depth;
    if (/^\s*test /.test(line)) return line;
  }
  throw new Error(`no test is around: ${text.slice(offset, offset + 80)}`);
}

/** Inserts a call to the Tcl procedure `adapted` at the start of the test that begins with `firstLine`. */
function marked(text: string, firstLine: string): string {
  if (firstLine.endsWith(MARK)) return text;
  if (!/\{\s*$/.test(firstLine)) throw new Error(`the code of this test begins on another line: ${firstLine}`);
  return text.replaceAll(`\n${firstLine}\n`, () => `\n${firstLine}${MARK}\n`);
}

/**
 * Applies one edit to all files that match its glob. Throws if the edit matches nothing, because the suite would then
 * not test what suite-edits.ts describes.
 */
function apply(directory: string, edit: SuiteEdit): void {
  let hasMatched = false;
  for (const name of globSync(edit.files, { cwd: directory })) {
    const path = join(directory, name);
    const text = edited(readFileSync(path, 'latin1'), edit);
    if (text === null) continue;
    writeFileSync(path, text, 'latin1');
    hasMatched = true;
  }
  if (!hasMatched) throw new Error(`nothing in ${edit.files} matches ${edit.find}`);
}

if (import.meta.main) {
  const [directory, server, ...optional] = process.argv.slice(2);
  const edits = [...EDITS, ...optional.flatMap((name) => OPTIONAL_EDITS[name])];
  for (const edit of edits) if (server === 'skein' || edit.adapts === undefined) apply(directory, edit);
}
