/** Generates the reference of `server.db`, which the site inserts into docs/reference/db.md. */
import { readFileSync } from 'node:fs';
import type { Signature } from '../../src/embedded/db/signature.ts';
import { allSignatures } from '../../src/embedded/db/typed-methods.ts';
import { runsInTransaction } from '../../src/engine/api/session/open-transaction.ts';
import { alwaysBlocks, optionsType, overloadsOf } from '../../build/generate/command-types.ts';
import { anchorOf } from './links.ts';
import { escaped, GROUP_TITLES, nameOf } from './reference-text.ts';

const code = (lines: readonly string[]): string => ['```ts', ...lines, '```'].join('\n');

function methodEntry(signature: Signature): string[] {
  const { name, command } = signature;
  const { summary, replacedBy } = command.spec;
  const overloads = overloadsOf(signature).exact.map(({ head, result }) => `${name}${head}: ${result}`);
  const notes = [
    replacedBy === undefined ? '' : `**Deprecated.** Use ${replacedBy}.`,
    alwaysBlocks(signature) ? 'Only in `db.async`.' : '',
    !alwaysBlocks(signature) && !runsInTransaction(command) ? 'Not in `db.transaction()`.' : '',
  ];
  return [
    `### ${name}`,
    [`\`${nameOf(command)}\`: ${escaped(summary)}`, ...notes].filter((text) => text !== '').join(' '),
    code([...overloads, optionsType(signature)].filter((line) => line !== '')),
  ];
}

/**
 * Returns the source of a file in src/embedded/db as a Markdown code block, starting at the multi-line doc comment that
 * begins with `first`. Throws if there is no such comment.
 */
function declarations(file: string, first: string): string {
  const text = readFileSync(new URL(`../../src/embedded/db/${file}`, import.meta.url), 'utf8');
  const start = text.indexOf(`/**\n * ${first}`);
  if (start < 0) throw new Error(`${file} has no comment that begins with "${first}"`);
  return code([
    text
      .slice(start)
      .replaceAll(/^export /gm, '')
      .trimEnd(),
  ]);
}

/** Returns the reference as Markdown. */
export function dbReference(): string {
  const all = allSignatures().toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const sections = Object.entries(GROUP_TITLES).flatMap(([group, title]) => {
    const methods = all.filter(({ command }) => command.spec.group === group);
    const links = methods.map(({ name }) => `[${name}](#${anchorOf(name)})`);
    return methods.length === 0 ? [] : [`## ${title}`, links.join(' · '), ...methods.flatMap(methodEntry)];
  });
  const database = ['## The database object', declarations('db-api.ts', 'The data of a server')];
  const types = ['## Types of values', declarations('values/value-types.ts', 'A key, a value')];
  return [...sections, ...database, ...types].join('\n\n');
}
