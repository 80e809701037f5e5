/**
 * The type declarations of the package, in dist/types: those of src/embedded/package-entry.ts and of the subpaths, and
 * of all that they import. An export that is not meant for users has the tag `@internal`, if it names the server's
 * types.
 */
import { globSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { isolatedDeclarationSync } from 'rolldown/experimental';
import { parseSync } from 'rolldown/utils';
import type { BuiltFile } from './build.ts';

const EMBEDDED = join(import.meta.dirname, '../src/embedded');

/**
 * Returns the files, with names from dist/. Throws if an export has no written type, or if the declarations would lead
 * out of src/embedded. TypeScript wants a set of files for `import`, and another one for `require`.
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
      if (imported.startsWith('..')) throw new Error(`The public types of ${source} need ${imported}`);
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
