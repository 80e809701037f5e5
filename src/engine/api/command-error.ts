/** Errors that a handler throws for its client, from any depth of its code. */
import type { ReplyWriter } from '../../resp/reply-writer.ts';

/**
 * Its message is the whole error reply, one byte per character. It may be thrown only while the data is as the command
 * has found it.
 */
export class CommandError extends Error {
  /** Takes the place of the command's reply. */
  writeTo(reply: ReplyWriter): void {
    reply.error(this.message);
  }
}
