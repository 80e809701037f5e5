/**
 * As in Redis, SCAN, HOTKEYS GET and SLOWLOG GET reply with key names regardless of the user's key patterns. The
 * dashboard runs them through this module, which removes the names that the user may not read.
 */

import type { CommandDirectory } from '../../../engine/api/spec/command-info.ts';
import { keysWithSpecs } from '../../../engine/api/spec/command-keys.ts';
import { Args } from '../../../resp/args.ts';
import type { Reply } from '../../../resp/reply-decoder.ts';
import type { HttpExchange } from '../http-exchange.ts';
import { commandsOf, lastReply, RefusedError, selecting, type Words } from './user-commands.ts';
import { ReadableKeys } from './user-rights.ts';

/** A RESP2 reply as JSON. Each character of a string is one byte. */
type Plain = string | number | null | Plain[];

/** Matches the word with which the slow log replaces the last arguments of a long command. */
const TRUNCATION = /^\.\.\. \(\d+ more arguments\)$/;

interface Reader {
  readonly readable: ReadableKeys;
  readonly db: number;
  readonly commands: CommandDirectory;
}

const REDACTIONS: ReadonlyMap<string, (reply: Plain[], reader: Reader) => Plain> = new Map([
  ['scan', redactScan],
  ['hotkeys|get', redactHotKeys],
  ['slowlog|get', redactSlowLog],
]);

/** Runs one of the commands of REDACTIONS in `db`, and returns its reply in the same shape. Throws RefusedError. */
export async function runRedacted(exchange: HttpExchange, words: Words, db: number): Promise<Plain> {
  const { session } = exchange.client;
  const { commands } = session.server;
  const redact = REDACTIONS.get(commands.lookup(Args.ofList(words))?.fullName ?? '');
  if (redact === undefined) throw new RefusedError('ERR the command must be SCAN, HOTKEYS GET or SLOWLOG GET');
  const reply = plainOf(await lastReply(commandsOf(exchange), [...selecting(db), words]));
  const readable = new ReadableKeys(session);
  return Array.isArray(reply) && !readable.hasAll ? redact(reply, { readable, db, commands }) : reply;
}

function plainOf({ kind, text, items }: Reply): Plain {
  if (kind === 'array') return items.map(plainOf);
  if (kind === 'nil') return null;
  return kind === 'integer' ? Number(text) : text;
}

function redactScan([cursor, names]: Plain[], { readable, db }: Reader): Plain {
  return [cursor, (names as string[]).filter((name) => readable.has(name, db))];
}

/** The rankings are the fields `by-…` of the report. Each is a flat list of names and sums, without databases. */
function redactHotKeys([report]: Plain[], { readable }: Reader): Plain {
  const redactRanking = (ranking: Plain[]): Plain[] =>
    ranking.filter((_, i) => readable.has(String(ranking[i - (i % 2)]), null));
  return [
    (report as Plain[]).map((value, i, fields) =>
      i % 2 === 1 && String(fields[i - 1]).startsWith('by-') ? redactRanking(value as Plain[]) : value,
    ),
  ];
}

/** The fourth element of an entry is the command. The slow log does not record its database. */
function redactSlowLog(entries: Plain[], reader: Reader): Plain {
  return (entries as Plain[][]).map((entry) => entry.with(3, redactCommand(entry[3] as string[], reader)));
}

/**
 * Keeps the arguments only if the command has keys, and all are readable. A command without keys, such as SCAN, the
 * text of a script and the patterns of SORT can mention any name. In a truncated command, such as a long XREAD, keys
 * can be mistaken for other arguments.
 */
function redactCommand(words: string[], { readable, commands }: Reader): string[] {
  const args = Args.ofList(words);
  const command = commands.lookup(args);
  const isTruncated = TRUNCATION.test(words[words.length - 1]);
  const hasUnknownKeys = command === null || isTruncated || !command.arityFits(args.count) || command.isScript;
  const keys = hasUnknownKeys || command.spec.readsUnnamedKeys?.(args) ? null : keysWithSpecs(command, args);
  if (keys?.every(({ at }) => readable.has(words[at], null))) return words;
  const name = words.slice(0, command?.parent ? 2 : 1);
  return name.length === words.length ? words : [...name, '(redacted)'];
}
