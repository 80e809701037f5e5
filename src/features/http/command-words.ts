/**
 * Parses and validates commands sent as JSON: arrays of strings and numbers. `{"base64":"…"}` represents a binary
 * argument.
 */

import type { CommandDirectory, CommandInfo } from '../../engine/api/spec/command-info.ts';
import type { CommandArgument, CommandWords } from './command-frames.ts';

const NO_COMMAND = 'ERR a command must be a JSON array of strings and numbers, starting with the command name';
const NO_COMMANDS = 'ERR the body must be a JSON array of commands';
/**
 * Commands that are rejected over HTTP, because they do not send exactly one reply or they change the reply protocol.
 */
const REFUSED: ReadonlySet<string> = new Set([
  ...['subscribe', 'psubscribe', 'ssubscribe', 'unsubscribe', 'punsubscribe', 'sunsubscribe'],
  ...['monitor', 'hello', 'client|reply', 'psync', 'sync', 'replconf'],
]);
/** The size limit of the command name cache. Without a limit, clients could fill it with case variants of a name. */
const MAX_NAMES = 2000;

/**
 * Matches every number that might not survive a round trip through a double unchanged. It also matches some strings.
 */
const INEXACT_NUMBER = /[[,]\s*(-0|-?\d{16}|-?\d{1,15}[.eE])/;

/**
 * Parses a request body, or returns undefined if it is not valid JSON. A number in an array that might lose digits is
 * returned as a string with its source text.
 */
export function parseJson(body: Buffer): unknown {
  try {
    const text = body.toString();
    // A reviver makes parsing several times slower, and most requests need none.
    return INEXACT_NUMBER.test(text) ? JSON.parse(text, keepDigits) : JSON.parse(text);
  } catch {
    return undefined;
  }
}

function keepDigits(this: unknown, _name: string, value: unknown, context?: { source: string }): unknown {
  return typeof value === 'number' && Array.isArray(this) ? context!.source : value;
}

/** Validates the parsed body of a pipeline or transaction. Returns its commands, or an error message. */
export function readBatch(value: unknown, table: CommandDirectory): CommandWords[] | string {
  if (!Array.isArray(value) || value.length === 0) return NO_COMMANDS;
  for (const command of value) {
    const errorText = validateCommand(command) ?? checkAvailableOverHttp(command, table);
    if (errorText !== null) return errorText;
  }
  return value;
}

/**
 * Validates a parsed command, and converts each element to a CommandArgument in place. Returns an error message, or
 * null.
 */
export function validateCommand(words: unknown): string | null {
  if (!Array.isArray(words) || words.length === 0) return NO_COMMAND;
  for (let i = 0; i < words.length; i++) {
    const word: unknown = words[i];
    if (typeof word === 'string' || typeof word === 'number') continue;
    const bytes = typeof word === 'boolean' ? String(word) : readBytes(word);
    if (bytes === null) return NO_COMMAND;
    words[i] = bytes;
  }
  return null;
}

function readBytes(word: unknown): Buffer | null {
  if (typeof word !== 'object' || word === null || !('base64' in word)) return null;
  return typeof word.base64 === 'string' ? Buffer.from(word.base64, 'base64') : null;
}

const known = new Map<string, CommandInfo>();

/** Returns an error message if the command is not available over HTTP, otherwise null. */
export function checkAvailableOverHttp(words: readonly CommandArgument[], table: CommandDirectory): string | null {
  const name = String(words[0]);
  let command = known.get(name) ?? null;
  if (command === null) {
    command = table.byName(name);
    // An unknown command is passed on, so that the dispatcher replies with the usual error.
    if (command === null) return null;
    if (known.size < MAX_NAMES) known.set(name, command);
  }
  const fullName = command.subcommands === null ? command.fullName : `${command.fullName}|${words[1]}`.toLowerCase();
  return REFUSED.has(fullName) ? `ERR Command is not available: '${fullName.replace('|', ' ')}'` : null;
}
