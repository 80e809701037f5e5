/**
 * Formats the error for a record of a journal or a durability provider's log that cannot be applied. Startup, followers
 * and `skein check` all use this format.
 */

import { isError } from '../../env/thrown.ts';
import type { Args } from '../../resp/args.ts';
import { MINUS } from '../../resp/ascii.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { Command } from '../api/command.ts';
import { withoutArguments } from '../stats/user-data.ts';
import type { Executor } from './executor.ts';

/** Names and errors can contain client-supplied bytes, so they are truncated to this length and escaped for the log. */
const MAX_SHOWN_BYTES = 200;
const MAX_SHOWN_KEYS = 3;

/** The error for a record that runs in, or refers to, a database beyond the setting `databases`. */
export const NO_SUCH_DATABASE = 'DB index is out of range';

/**
 * Thrown when a record fails after its first change. Its latches remain held, and the data in memory is unusable
 * (rule "half a change ends the process").
 */
export class HalfAppliedError extends Error {}

/**
 * The `fail` callback of an executor that applies records. Throws HalfAppliedError instead of terminating the process,
 * so that the caller can report which record failed.
 */
export function failHalfApplied(cause: unknown): never {
  const error = new HalfAppliedError(`internal error: ${isError(cause) ? cause.message : String(cause)}`);
  // Keep the original stack trace, so that the crash report shows where the bug is.
  throw isError(cause) ? Object.assign(error, { stack: cause.stack }) : error;
}

/** Returns the error message if the record's reply is an error, otherwise null. Clears `reply`. */
export function takeReplyError(reply: ReplyWriter): string | null {
  const error = reply.pos > 0 && reply.buf[0] === MINUS ? printable(reply.buf, 1, reply.pos - 2) : null;
  reply.rewind(0);
  return error;
}

/**
 * Returns one line such as `LSET "list" in database 1: ERR no such key`. Values are left out, because they may be
 * secret. So are keys, if user data is hidden.
 */
export function describeFailedRecord(
  { router, hidesUserData }: Executor,
  command: Command | null,
  args: Args,
  db: number,
  error: string,
): string {
  const text = (arg: number): string => printable(args.buf, args.starts[arg], args.ends[arg]);
  const hasKeys = command !== null && command.spec.keys.length > 0 && command.arityFits(args.count);
  const keyCount = hasKeys ? Math.max(0, router.keysOf(command, args)) : 0;
  const words = [command?.fullName.replace('|', ' ').toUpperCase() ?? (args.count > 0 ? text(0) : 'an empty record')];
  if (hidesUserData()) return `${words[0]} in database ${db}: ${withoutArguments(error)}`;
  for (let i = 0; i < Math.min(keyCount, MAX_SHOWN_KEYS); i++) words.push(`"${text(router.keyArgs[i])}"`);
  if (keyCount > MAX_SHOWN_KEYS) words.push(`and ${keyCount - MAX_SHOWN_KEYS} more keys`);
  return `${words.join(' ')} in database ${db}: ${error}`;
}

function printable(bytes: Buffer, start: number, end: number): string {
  const text = bytes.toString('latin1', start, Math.min(end, start + MAX_SHOWN_BYTES));
  const escaped = text.replace(/[^ -~]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, '0')}`);
  return end - start > MAX_SHOWN_BYTES ? `${escaped}...` : escaped;
}
