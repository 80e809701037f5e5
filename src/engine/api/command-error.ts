/** Errors that a handler can throw, at any call depth, to send an error reply to its client. */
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
