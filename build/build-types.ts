/**
 * Builds the package's type declarations in dist/types, for src/embedded/package-entry.ts, the subpath exports and
 * everything that they import. A non-public export that refers to the server's internal types must be tagged
 * `@internal`.
 */
import { globSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { isolatedDeclarationSync } from 'rolldown/experimental';
import { parseSync } from 'rolldown/utils';
import type { BuiltFile } from './build.ts';

const EMBEDDED = join(import.meta.dirname, '../src/embedded');

/**
 * Returns the declaration files, with names relative to dist/. There are two copies, because TypeScript needs separate
 * files for `import` and `require`. Throws if an export lacks an explicit type annotation, or if a declaration imports
 * a file outside src/embedded.
 */
export function declarations(): BuiltFile[] {
  const subpaths = globSync('*.d.ts', { cwd: join(EMBEDDED, 'exports') }).map((name) => `exports/${name}`);
  const sources = new Set(['package-entry.ts', ...subpaths.sort()]);
  const files: BuiltFile[] = [];
  for (const source of sources) {
    const name = source.endsWith('.d.ts') ? source : source.replace(/\.ts$/, '.d.ts');
    const text = declarationOf(source);
    files.push({ name, text: `/// <reference types="node" />\n${text}` });
    for (const statement of parseSync(name, text).program.body) {
      if (!('source' in statement) || !statement.source?.value.startsWith('.')) continue;
      const imported = posix.join(posix.dirname(source), statement.source.value);
      if (imported.startsWith('..'))
        throw new Error(`The public types of ${source} depend on ${imported}, outside src/embedded`);
      sources.add(imported);
    }
  }
  return ['module', 'commonjs'].flatMap((type) => [
    { name: `types/${type}/package.json`, text: `{ "type": "${type}" }\n` },
    ...files.map(({ name, text }) => ({ name: `types/${type}/${name}`, text })),
  ]);
}

function declarationOf(source: string): string {
  const text = readFileSync(join(EMBEDDED, source), 'utf8');
  if (source.endsWith('.d.ts')) return text;
  const { code, errors } = isolatedDeclarationSync(source, text, { stripInternal: true });
  if (errors.length > 0) throw new Error(`${source}: ${errors[0].message}\n${errors[0].codeframe}`);
  return code;
}
