/** Generates the references as Markdown, from the tables that the server itself uses. */

import { readFileSync } from 'node:fs';
import { alwaysBlocks, optionsType, overloadsOf } from '../../build/generate/command-types.ts';
import { marksOf } from '../../build/generate/settings-doc.ts';
import type { Setting } from '../../src/config/setting.ts';
import { SETTING_THEMES } from '../../src/config/settings-table.ts';
import { fromByteString } from '../../src/config/settings-words.ts';
import type { Signature } from '../../src/embedded/db/signature.ts';
import { allSignatures } from '../../src/embedded/db/typed-methods.ts';
import { CATEGORIES } from '../../src/engine/acl/categories.ts';
import type { Command } from '../../src/engine/api/command.ts';
import { runsInTransaction } from '../../src/engine/api/session/open-transaction.ts';
import type { CommandDocArgument, CommandGroup } from '../../src/engine/api/spec/spec.ts';
import { COMMANDS } from '../../src/features/list.ts';
import { type Argument, syntaxOf } from '../../src/tools/cli/command-syntax.ts';
import { infoReference } from './info-reference.ts';
import { anchorOf } from './links.ts';

/**
 * The section title of each command group. A title must not equal a command name, because their anchors would collide.
 */
const GROUP_TITLES: Readonly<Record<CommandGroup, string>> = {
  string: 'Strings',
  hash: 'Hashes',
  list: 'Lists',
  set: 'Sets',
  'sorted-set': 'Sorted sets',
  stream: 'Streams',
  bitmap: 'Bitmaps',
  hyperloglog: 'HyperLogLogs',
  geo: 'Places',
  json: 'JSON documents',
  search: 'Search',
  suggestion: 'Suggestions',
  timeseries: 'Time series',
  bf: 'Bloom filters',
  cf: 'Cuckoo filters',
  cms: 'Count-min sketches',
  topk: 'Top-k sketches',
  tdigest: 'T-digests',
  'vector-set': 'Vector sets',
  array: 'Arrays',
  generic: 'Keys of any type',
  transactions: 'Transactions',
  scripting: 'Scripts and functions',
  pubsub: 'Publish and subscribe',
  connection: 'Connections',
  server: 'The server',
  cluster: 'Clusters',
};

/**
 * Escapes characters that Markdown would interpret, such as the asterisk in `O(N*M)`. Code spans are left unchanged.
 */
function escaped(text: string): string {
  return text.replace(/`[^`]*`|[\\*_[\]<>~&{}]/g, (found) => (found.length === 1 ? `\\${found}` : found));
}

const nameOf = (command: Command): string => command.fullName.replace('|', ' ').toUpperCase();

function argumentOf(argument: CommandDocArgument): Argument {
  return {
    type: argument.type,
    name: argument.display ?? argument.name,
    token: argument.token === '' ? '""' : (argument.token ?? ''),
    isOptional: argument.optional === true,
    isMultiple: argument.multiple === true,
    repeatsToken: argument.multipleToken === true,
    parts: (argument.arguments ?? []).map(argumentOf),
  };
}

function commandEntry(command: Command): string[] {
  const { summary, since, complexity, replacedBy, deprecatedSince } = command.spec;
  const syntax = `${nameOf(command)} ${syntaxOf((command.spec.arguments ?? []).map(argumentOf))}`.trim();
  const categories = CATEGORIES.filter((_, bit) => (command.categoryBits & (1 << bit)) !== 0);
  const replacement = replacedBy === undefined ? '' : ` Use ${replacedBy}.`;
  const deprecation = deprecatedSince === undefined ? '' : ` **Deprecated.**${replacement}`;
  const facts = [`Since ${since}`, escaped(complexity), categories.map((name) => `@${name}`).join(' ')];
  return [
    `### ${nameOf(command)}`,
    `\`${syntax}\``,
    `${escaped(summary)}${deprecation}`,
    facts.filter((fact) => fact !== '').join(' · '),
  ];
}

function commandReference(): string {
  const all = COMMANDS.topLevel
    .flatMap((command) => [command, ...command.shownSubcommands()])
    .filter((command) => !command.isContainer || command.spec.hiddenSubcommands)
    .sort((a, b) => (nameOf(a) < nameOf(b) ? -1 : 1));
  const sections = Object.entries(GROUP_TITLES).flatMap(([group, title]) => {
    const commands = all.filter(({ spec }) => spec.group === group);
    const links = commands.map(nameOf).map((name) => `[${escaped(name)}](#${anchorOf(name)})`);
    return [`## ${title}`, links.join(' · '), ...commands.flatMap(commandEntry)];
  });
  return sections.join('\n\n');
}

function settingEntry(setting: Setting): string[] {
  const { name, codec, defaultValue, defaultWithoutFile } = setting;
  const shown = (text: string): string => (text === '' ? 'empty' : `\`${fromByteString(text)}\``);
  const withoutFile =
    defaultWithoutFile === undefined ? '' : `, without a configuration file ${shown(codec.format(defaultWithoutFile))}`;
  const facts = [`Default: ${shown(codec.format(defaultValue))}${withoutFile}`, ...marksOf(setting).map(escaped)];
  return [`### ${name}`, escaped(setting.text), facts.join(' · ')];
}

function settingReference(): string {
  const sections = [...SETTING_THEMES].flatMap(([title, all]) => {
    const settings = all.filter(({ isHidden }) => !isHidden);
    const links = settings.map(({ name }) => `[${escaped(name)}](#${anchorOf(name)})`);
    // The prefix keeps a title such as "Raft" from colliding with the anchor of a setting.
    return [`## Settings: ${title}`, links.join(' · '), ...settings.flatMap(settingEntry)];
  });
  return sections.join('\n\n');
}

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

function dbReference(): string {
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

/** Maps each name in a `<!-- reference: name -->` placeholder to the function that generates its content. */
export const REFERENCES: Readonly<Record<string, () => string>> = {
  commands: commandReference,
  settings: settingReference,
  db: dbReference,
  info: infoReference,
};
