/** Generates the references as Markdown, from the tables that the server itself uses. */

import { marksOf } from '../../build/generate/settings-doc.ts';
import type { Setting } from '../../src/config/setting.ts';
import { SETTING_THEMES } from '../../src/config/settings-table.ts';
import { fromByteString } from '../../src/config/settings-words.ts';
import { CATEGORIES } from '../../src/engine/acl/categories.ts';
import type { Command } from '../../src/engine/api/command.ts';
import type { CommandDocArgument } from '../../src/engine/api/spec/spec.ts';
import { COMMANDS } from '../../src/features/list.ts';
import { type Argument, syntaxOf } from '../../src/tools/cli/command-syntax.ts';
import { dbReference } from './db-reference.ts';
import { anchorOf } from './links.ts';
import { escaped, GROUP_TITLES, nameOf } from './reference-text.ts';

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

/** Maps each name in a `<!-- reference: name -->` placeholder to the function that generates its content. */
export const REFERENCES: Readonly<Record<string, () => string>> = {
  commands: commandReference,
  settings: settingReference,
  db: dbReference,
};
