/** COMMAND DOCS, generated from the command specs. */

import type { Session } from '../../engine/api/session/session.ts';
import type { CommandInfo } from '../../engine/api/spec/command-info.ts';
import type { CommandDocArgument } from '../../engine/api/spec/spec.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';

/**
 * Callbacks that each write one entry of a map reply. They are collected first, because the map header needs their
 * count.
 */
type Entries = (() => void)[];

function replyEntries(entries: Entries, reply: ReplyWriter): void {
  reply.map(entries.length);
  for (const write of entries) write();
}

class DocsWriter {
  private readonly reply: ReplyWriter;

  constructor(reply: ReplyWriter) {
    this.reply = reply;
  }

  private text(entries: Entries, name: string, value: string | undefined): void {
    if (value === undefined) return;
    entries.push(() => {
      this.reply.bulkText(name);
      this.reply.bulkText(value);
    });
  }

  private statusSet(entries: Entries, name: string, values: readonly string[] | undefined): void {
    if (values === undefined || values.length === 0) return;
    entries.push(() => {
      this.reply.bulkText(name);
      this.reply.set(values.length);
      for (const value of values) this.reply.simple(value);
    });
  }

  private argument(argument: CommandDocArgument): void {
    const entries: Entries = [];
    const isGroup = argument.type === 'oneof' || argument.type === 'block';
    this.text(entries, 'name', argument.name);
    this.text(entries, 'type', argument.type);
    if (!isGroup && argument.type !== 'pure-token') {
      this.text(entries, 'display_text', argument.display ?? argument.name);
    }
    if (argument.keySpecIndex !== undefined) {
      const index = argument.keySpecIndex;
      entries.push(() => {
        this.reply.bulkText('key_spec_index');
        this.reply.integer(index);
      });
    }
    this.text(entries, 'token', argument.token);
    this.text(entries, 'since', argument.since);
    this.text(entries, 'deprecated_since', argument.deprecatedSince);
    const flags: string[] = [];
    if (argument.optional) flags.push('optional');
    if (argument.multiple) flags.push('multiple');
    if (argument.multipleToken) flags.push('multiple_token');
    this.statusSet(entries, 'flags', flags);
    if (isGroup) this.arguments(entries, argument.arguments ?? []);
    replyEntries(entries, this.reply);
  }

  private arguments(entries: Entries, list: readonly CommandDocArgument[]): void {
    entries.push(() => {
      this.reply.bulkText('arguments');
      this.reply.array(list.length);
      for (const argument of list) this.argument(argument);
    });
  }

  private history(entries: Entries, history: readonly [string, string][] | undefined): void {
    if (history === undefined) return;
    entries.push(() => {
      this.reply.bulkText('history');
      this.reply.set(history.length);
      for (const [version, change] of history) {
        this.reply.array(2);
        this.reply.bulkText(version);
        this.reply.bulkText(change);
      }
    });
  }

  command(command: CommandInfo): void {
    const { spec } = command;
    const entries: Entries = [];
    this.text(entries, 'summary', spec.summary);
    this.text(entries, 'since', spec.since);
    this.text(entries, 'group', spec.group);
    this.text(entries, 'complexity', spec.complexity);
    this.statusSet(entries, 'doc_flags', spec.docFlags);
    this.text(entries, 'module', spec.module);
    this.text(entries, 'deprecated_since', spec.deprecatedSince);
    this.text(entries, 'replaced_by', spec.replacedBy);
    this.history(entries, spec.history);
    if (spec.arguments !== undefined) this.arguments(entries, spec.arguments);
    const subcommands = command.shownSubcommands();
    if (subcommands.length > 0) {
      entries.push(() => {
        this.reply.bulkText('subcommands');
        this.all(subcommands);
      });
    }
    replyEntries(entries, this.reply);
  }

  all(commands: readonly CommandInfo[]): void {
    this.reply.map(commands.length);
    for (const command of commands) {
      this.reply.bulkText(command.fullName);
      this.command(command);
    }
  }
}

/** Describes the named commands, or all if none is named. Unknown names are left out. */
export function commandDocs({ server }: Session, args: Args, reply: ReplyWriter): void {
  const writer = new DocsWriter(reply);
  if (args.count === 2) return writer.all(server.commands.topLevel);
  const commands: CommandInfo[] = [];
  for (let i = 2; i < args.count; i++) {
    const command = server.commands.byName(args.text(i));
    if (command !== null) commands.push(command);
  }
  writer.all(commands);
}
