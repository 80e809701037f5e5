/** COMMAND and its subcommands COUNT, INFO, LIST, GETKEYS and GETKEYSANDFLAGS. */

import { CATEGORIES } from '../../engine/acl/categories.ts';
import { ERR } from '../../engine/api/errors.ts';
import type { Session } from '../../engine/api/session/session.ts';
import type { CommandDirectory, CommandInfo } from '../../engine/api/spec/command-info.ts';
import { keysWithSpecs } from '../../engine/api/spec/command-keys.ts';
import { FLAG, type FlagName, type KeyFlag, type KeySpec } from '../../engine/api/spec/spec.ts';
import { unknownSubcommandError } from '../../engine/api/spec/unknown-commands.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { globMatch } from '../../storage/keyspace/patterns/glob.ts';

/** The flags that COMMAND INFO shows, in the order of the reply. */
const SHOWN_FLAGS: readonly FlagName[] = [
  'write',
  'readonly',
  'denyoom',
  'module',
  'admin',
  'pubsub',
  'noscript',
  'blocking',
  'loading',
  'stale',
  'skip_monitor',
  'skip_slowlog',
  'asking',
  'fast',
  'no_auth',
  'no_mandatory_keys',
  'no_async_loading',
  'no_multi',
  'movablekeys',
  'allow_busy',
];

const KEY_FLAGS: readonly KeyFlag[] = [
  'RO',
  'RW',
  'OW',
  'RM',
  'access',
  'update',
  'insert',
  'delete',
  'not_key',
  'incomplete',
  'variable_flags',
];

function replyStatusSet(names: readonly string[], reply: ReplyWriter): void {
  reply.set(names.length);
  for (const name of names) reply.simple(name);
}

function replyKeyFlags(flags: readonly KeyFlag[], reply: ReplyWriter): void {
  replyStatusSet(
    KEY_FLAGS.filter((flag) => flags.includes(flag)),
    reply,
  );
}

type KeyFact = readonly [name: string, value: number | string];

function replyPairs(pairs: readonly KeyFact[], reply: ReplyWriter): void {
  reply.map(pairs.length);
  for (const [name, value] of pairs) {
    reply.bulkText(name);
    if (typeof value === 'string') reply.bulkText(value);
    else reply.integer(value);
  }
}

/** Writes the `begin_search` or `find_keys` part of a key spec: its type, and the fields of that type. */
function replyKeyStep(title: string, type: string, pairs: readonly KeyFact[], reply: ReplyWriter): void {
  reply.bulkText(title);
  reply.map(2);
  reply.bulkText('type');
  reply.bulkText(type);
  reply.bulkText('spec');
  replyPairs(pairs, reply);
}

function replyKeySpec(spec: KeySpec, reply: ReplyWriter): void {
  reply.map(spec.notes === undefined ? 3 : 4);
  if (spec.notes !== undefined) {
    reply.bulkText('notes');
    reply.bulkText(spec.notes);
  }
  reply.bulkText('flags');
  replyKeyFlags(spec.flags, reply);
  if (spec.find.kind === 'unknown') {
    replyKeyStep('begin_search', 'unknown', [], reply);
    replyKeyStep('find_keys', 'unknown', [], reply);
    return;
  }
  if (spec.keyword === undefined) replyKeyStep('begin_search', 'index', [['index', spec.begin]], reply);
  else
    replyKeyStep(
      'begin_search',
      'keyword',
      [
        ['keyword', spec.keyword],
        ['startfrom', spec.begin],
      ],
      reply,
    );
  const find = spec.find;
  const numbers: [string, number][] =
    find.kind === 'range'
      ? [
          ['lastkey', find.last],
          ['keystep', find.step],
          ['limit', find.limit],
        ]
      : [
          ['keynumidx', find.keynumIndex],
          ['firstkey', find.firstKey],
          ['keystep', find.step],
        ];
  replyKeyStep('find_keys', find.kind, numbers, reply);
}

/** Writes the ten elements of a command in COMMAND INFO. */
function replyCommandInfo(command: CommandInfo, reply: ReplyWriter): void {
  const { spec } = command;
  reply.array(10);
  reply.bulkText(command.fullName);
  reply.integer(command.arity);
  replyStatusSet(
    SHOWN_FLAGS.filter((flag) => (command.flagBits & FLAG[flag]) !== 0),
    reply,
  );
  reply.integer(command.firstKey);
  reply.integer(command.lastKey);
  reply.integer(command.keyStep);
  replyStatusSet(
    CATEGORIES.filter((_, bit) => (command.categoryBits & (1 << bit)) !== 0).map((name) => `@${name}`),
    reply,
  );
  const tips = spec.tips ?? [];
  reply.set(tips.length);
  for (const tip of tips) reply.bulkText(tip);
  reply.set(spec.keys.length);
  for (const key of spec.keys) replyKeySpec(key, reply);
  const subcommands = command.shownSubcommands();
  // Redis replies with an empty set if there are no subcommands, and otherwise with an array.
  if (subcommands.length === 0) reply.set(0);
  else reply.array(subcommands.length);
  for (const subcommand of subcommands) replyCommandInfo(subcommand, reply);
}

function replyAllInfo({ server }: Session, reply: ReplyWriter): void {
  const commands = server.commands.topLevel;
  reply.array(commands.length);
  for (const command of commands) replyCommandInfo(command, reply);
}

export function commandAll(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count > 1) reply.error(unknownSubcommandError(args));
  else replyAllInfo(session, reply);
}

export function commandCount(session: Session, _args: Args, reply: ReplyWriter): void {
  reply.integer(session.server.commands.topLevel.length);
}

export function commandInfo(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count === 2) return replyAllInfo(session, reply);
  reply.array(args.count - 2);
  for (let i = 2; i < args.count; i++) {
    const command = session.server.commands.byName(args.text(i));
    if (command === null) reply.null();
    else replyCommandInfo(command, reply);
  }
}

/** Returns the full names of all matching commands and subcommands. */
function listNames({ topLevel: commands }: CommandDirectory, fits: (command: CommandInfo) => boolean): string[] {
  const names: string[] = [];
  for (const command of commands) {
    if (fits(command)) names.push(command.fullName);
    for (const subcommand of command.shownSubcommands()) if (fits(subcommand)) names.push(subcommand.fullName);
  }
  return names;
}

/** Returns the full names of the commands in an ACL category, or an empty array if the category does not exist. */
export function namesInCategory(table: CommandDirectory, category: string): string[] {
  const bit = CATEGORIES.indexOf(category.toLowerCase());
  return bit < 0 ? [] : listNames(table, (command) => (command.categoryBits & (1 << bit)) !== 0);
}

/** Returns the filter of COMMAND LIST FILTERBY, or null if there is no such kind of filter. */
function listFilter(args: Args): ((command: CommandInfo) => boolean) | null {
  if (args.equalsIgnoreCase(3, 'module')) {
    const name = args.text(4).toLowerCase();
    return (command) => (command.parent ?? command).spec.module?.toLowerCase() === name;
  }
  if (args.equalsIgnoreCase(3, 'aclcat')) {
    const bit = CATEGORIES.indexOf(args.text(4).toLowerCase());
    return (command) => bit >= 0 && (command.categoryBits & (1 << bit)) !== 0;
  }
  if (!args.equalsIgnoreCase(3, 'pattern')) return null;
  return (command) => {
    const name = Buffer.from(command.fullName, 'latin1');
    return globMatch(args.buf, args.starts[4], args.ends[4], name, 0, name.length, true);
  };
}

export function commandList(session: Session, args: Args, reply: ReplyWriter): void {
  let fits: ((command: CommandInfo) => boolean) | null = () => true;
  if (args.count > 2) fits = args.count === 5 && args.equalsIgnoreCase(2, 'filterby') ? listFilter(args) : null;
  if (fits === null) return reply.error(ERR.SYNTAX);
  const names = listNames(session.server.commands, fits);
  reply.array(names.length);
  for (const name of names) reply.bulkText(name);
}

/**
 * Looks up the command passed to COMMAND GETKEYS, and checks that it has keys and a valid arity. Returns null after an
 * error reply.
 */
function innerCommand({ server }: Session, inner: Args, reply: ReplyWriter): CommandInfo | null {
  const command = server.commands.lookup(inner);
  if (command === null || command.isContainer) reply.error('ERR Invalid command specified');
  else if (command.spec.keys.length === 0 || command.namesNoKeys) reply.error('ERR The command has no key arguments');
  else if (!command.arityFits(inner.count)) reply.error('ERR Invalid number of arguments specified for command');
  else return command;
  return null;
}

const NO_KEYS_FOUND = 'ERR Invalid arguments specified for command';

/** Runs COMMAND GETKEYS, or GETKEYSANDFLAGS with `withFlags`, for the command that begins at argument 2. */
export function commandGetkeys(session: Session, args: Args, withFlags: boolean, reply: ReplyWriter): void {
  const inner = args.from(2);
  const command = innerCommand(session, inner, reply);
  if (command === null) return;
  const keys = keysWithSpecs(command, inner);
  if (keys === null) {
    if ((command.flagBits & FLAG.no_mandatory_keys) !== 0) reply.array(0);
    else reply.error(NO_KEYS_FOUND);
    return;
  }
  const use = command.spec.keyUse;
  reply.array(keys.length);
  for (const { at, spec } of keys) {
    if (withFlags) reply.array(2);
    reply.bulk(inner.buf, inner.starts[at], inner.ends[at]);
    if (withFlags) replyKeyFlags(use?.(inner) ?? spec.flags, reply);
  }
}

export const COMMAND_HELP = [
  '(no subcommand)',
  '    Return details about all commands.',
  'COUNT',
  '    Return the number of commands.',
  'DOCS [<command-name> [...]]',
  '    Return the documentation of the given commands (default: all).',
  'GETKEYS <full-command>',
  '    Return the keys in a full command.',
  'GETKEYSANDFLAGS <full-command>',
  '    Return the keys in a full command, with their access flags.',
  'INFO [<command-name> ...]',
  '    Return details about the given commands (default: all).',
  'LIST [FILTERBY (MODULE <module-name>|ACLCAT <category>|PATTERN <pattern>)]',
  '    List command names, optionally filtered.',
];
