/** Help for commands, hints and completion, all from the server's COMMAND DOCS. */

import type { Reply } from '../../resp/reply-decoder.ts';
import type { ClientSession } from './client-session.ts';
import { type Argument, argumentsOf, fieldsOf, missingArguments, syntaxOf } from './command-syntax.ts';
import { LinkError } from './server-link.ts';

interface Entry {
  /** The name in capitals, such as `CLIENT KILL`. */
  readonly name: string;
  readonly summary: string;
  readonly since: string;
  readonly group: string;
  readonly arguments: readonly Argument[];
}

const OVERVIEW = `help <command>    what a command does, and its arguments
help @<group>     the commands of a group
help <tab>        all topics
5 <command>       run a command five times
connect <host> <port>
:set hints        show arguments while you type (:set nohints)
quit
`;

function entriesOf(docs: Reply): Entry[] {
  const entries: Entry[] = [];
  for (const [name, doc] of fieldsOf(docs)) {
    const fields = fieldsOf(doc);
    const text = (field: string): string => fields.get(field)?.text ?? '';
    entries.push({
      name: name.replace('|', ' ').toUpperCase(),
      summary: text('summary'),
      since: text('since'),
      group: text('group'),
      arguments: argumentsOf(fields.get('arguments')),
    });
    const subcommands = fields.get('subcommands');
    if (subcommands !== undefined) entries.push(...entriesOf(subcommands));
  }
  return entries.sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** An immutable index of one reply to COMMAND DOCS. Create it with `load`. */
export class CommandHelp {
  private readonly entries: readonly Entry[];

  constructor(docs: Reply) {
    this.entries = entriesOf(docs);
  }

  /** Asks the server for its commands. If the server does not know COMMAND DOCS, there is no help. */
  static async load(session: ClientSession): Promise<CommandHelp> {
    try {
      return new CommandHelp(await session.ask(['COMMAND', 'DOCS']));
    } catch (error) {
      if (!(error instanceof LinkError)) throw error;
      return NO_HELP;
    }
  }

  get isEmpty(): boolean {
    return this.entries.length === 0;
  }

  /** Returns the text for `help …`. */
  text(topic: readonly string[]): string {
    if (topic.length === 0) return OVERVIEW;
    const isGroup = topic[0].startsWith('@');
    const wanted = topic.join(' ').toUpperCase();
    const found = this.entries.filter(({ name, group }) =>
      isGroup ? `@${group}`.toUpperCase() === wanted : name === wanted || name.startsWith(`${wanted} `),
    );
    if (found.length === 0) return `There is no help for '${topic.join(' ')}'.\n`;
    return found.map((entry) => entryText(entry, !isGroup)).join('\n');
  }

  /** Returns the syntax that can follow the typed words, or ''. */
  hint(words: readonly string[]): string {
    const upper = words.map((word) => word.toUpperCase());
    const longest = [2, 1].find((count) => this.entry(upper.slice(0, count)) !== undefined && upper.length >= count);
    if (longest === undefined) return '';
    return syntaxOf(missingArguments(this.entry(upper.slice(0, longest))!.arguments, words.slice(longest)));
  }

  /** Returns the lines that the typed one can be completed to. */
  completions(line: string): string[] {
    const [, help, typed] = /^(help +)?(.*)$/is.exec(line) as string[];
    const groups = help === undefined ? [] : [...new Set(this.entries.map(({ group }) => `@${group}`))];
    const names = ['HELP', ...this.entries.map(({ name }) => name)];
    const isLower = typed === typed.toLowerCase();
    return [...groups, ...names.map((name) => (isLower ? name.toLowerCase() : name))]
      .filter((name) => name.toUpperCase().startsWith(typed.toUpperCase()))
      .map((name) => `${help ?? ''}${name}`);
  }

  private entry(words: readonly string[]): Entry | undefined {
    const wanted = words.join(' ');
    return this.entries.find(({ name }) => name === wanted);
  }
}

export const NO_HELP = new CommandHelp({ kind: 'nil', text: '', items: [] });

function entryText({ name, summary, since, group, arguments: list }: Entry, withGroup: boolean): string {
  const syntax = [name, syntaxOf(list)].filter((part) => part !== '').join(' ');
  const lines = [
    `  ${syntax}`,
    `  summary: ${summary}`,
    `  since: ${since}`,
    ...(withGroup ? [`  group: ${group}`] : []),
  ];
  return `${lines.join('\n')}\n`;
}
