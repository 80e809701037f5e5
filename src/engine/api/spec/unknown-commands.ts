/** The errors for a request that names no command, or has the wrong number of arguments. */
import type { Args } from '../../../resp/args.ts';
import { addAbsentCommands } from '../../acl/absent-commands.ts';
import type { CommandInfo } from './command-info.ts';

const QUOTED_BYTES = 128;

/**
 * Returns an argument, truncated to `maxBytes`, for quoting in an error reply. Line breaks, which would terminate the
 * reply, are replaced with spaces.
 */
function quotable(args: Args, index: number, maxBytes: number): string {
  const end = Math.min(args.ends[index], args.starts[index] + maxBytes);
  return args.buf.toString('latin1', args.starts[index], end).replace(/[\r\n]/g, ' ');
}

/**
 * A pattern for the lower-case names of unimplemented commands, and the explanation for a client that sends such a
 * command.
 */
export type MissingCommands = readonly [names: RegExp, reason: string];
const missingCommands: MissingCommands[] = [];

/**
 * Registers unimplemented commands for this thread. The "unknown command" error then includes their explanation, and
 * ACL rules may name them.
 */
export function addMissingCommands(missing: readonly MissingCommands[]): void {
  missingCommands.push(...missing);
  addAbsentCommands(missing.map(([names]) => names));
}

/** Returns the error text for an unknown command. It quotes the name and the first arguments, shortened as in Redis. */
export function unknownCommandError(args: Args): string {
  const name = quotable(args, 0, QUOTED_BYTES);
  const missing = missingCommands.find(([names]) => names.test(name.toLowerCase()));
  if (missing !== undefined) return `ERR unknown command '${name}': ${missing[1]}`;
  let shown = '';
  for (let i = 1; i < args.count && shown.length < QUOTED_BYTES; i++) {
    shown += `'${quotable(args, i, QUOTED_BYTES - shown.length)}' `;
  }
  return `ERR unknown command '${name}', with args beginning with: ${shown}`;
}

/** Returns the error message for the case that argument 1 is not a subcommand of the container. */
export function unknownSubcommandError(args: Args): string {
  const container = quotable(args, 0, QUOTED_BYTES).toUpperCase();
  return `ERR unknown subcommand '${quotable(args, 1, QUOTED_BYTES)}'. Try ${container} HELP.`;
}

/** Returns the error text for a wrong number of arguments. */
export function arityError(command: CommandInfo): string {
  return `ERR wrong number of arguments for '${command.fullName}' command`;
}
