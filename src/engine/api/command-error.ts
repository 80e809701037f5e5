/** Errors that a handler can throw, at any call depth, to send an error reply to its client. */
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';

/**
 * The message is the complete error reply, as a byte string (latin1). It may be thrown only before the command has
 * modified any data.
 */
export class CommandError extends Error {
  /** Writes the error in place of the command's reply. */
  writeTo(reply: ReplyWriter): void {
    reply.error(this.message);
  }
}

/** Returns the error for a number of arguments that is wrong although the command's arity allows it. */
export function arityErrorOf(args: Args): CommandError {
  return new CommandError(`ERR wrong number of arguments for '${args.textPrefix(0, 32).toLowerCase()}' command`);
}
