/** Generates db.md, the reference of `server.db`. The page is committed so that the package can include it. */
import { readFileSync } from 'node:fs';
import { anchorOf } from '../../docs/.vitepress/links.ts';
import { escaped, GROUP_TITLES, nameOf } from '../../docs/.vitepress/references.ts';
import type { Signature } from '../../src/embedded/db/signature.ts';
import { allSignatures } from '../../src/embedded/db/typed-methods.ts';
import { runsInTransaction } from '../../src/engine/api/session/open-transaction.ts';
import { alwaysBlocks, optionsType, overloadsOf } from './command-types.ts';

const INTRODUCTION = `# Methods of db

This page lists all methods of \`server.db\` and is generated from the server's command table. For an introduction, see [Redis as a library](../guide/library.md).

The type \`S\` is \`string\`, or \`Buffer\` for the methods of \`db.buffers\`. \`db.async\` provides the same methods returning promises, and \`db.multi()\` queues them for a transaction.
See also [the other members](#the-database-object) and [the types](#types-of-values).`;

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

/** Returns the whole text of docs/reference/db.md. */
export function dbReference(): string {
  const all = allSignatures().toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const sections = Object.entries(GROUP_TITLES).flatMap(([group, title]) => {
    const methods = all.filter(({ command }) => command.spec.group === group);
    const links = methods.map(({ name }) => `[${name}](#${anchorOf(name)})`);
    return methods.length === 0 ? [] : [`## ${title}`, links.join(' · '), ...methods.flatMap(methodEntry)];
  });
  const database = ['## The database object', declarations('db-api.ts', 'The data of a server')];
  const types = ['## Types of values', declarations('values/value-types.ts', 'A key, a value')];
  return `${[INTRODUCTION, ...sections, ...database, ...types].join('\n\n')}\n`;
}
