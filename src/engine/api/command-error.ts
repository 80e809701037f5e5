/** Errors that a handler throws for its client, from any depth of its code. */
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { DataHandler } from './spec.ts';

/** Its message is the whole error reply, one byte per character. It may be thrown only while the data is as the command has found it. */
export class CommandError extends Error {
  /** Takes the place of the command's reply. */
  writeTo(reply: ReplyWriter): void {
    reply.error(this.message);
  }
}

/** Returns a handler that replies with a CommandError. Unlike the executor it trusts the thrower, who may have allocated and freed blocks. */
export function replyingErrors(run: DataHandler): DataHandler {
  return (ctx, args, reply) => {
    const start = reply.pos;
    try {
      run(ctx, args, reply);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      reply.rewind(start);
      error.writeTo(reply);
    }
  };
}
