/**
 * Handles exceptions thrown outside the handlers of data commands (the executor catches those). If no data has changed,
 * the client receives an error and the server keeps running (rule "half a change ends the process").
 */

import { ServerEndedError } from '../../../env/host.ts';
import { type Args, ArgumentTooLongError } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { Command } from '../../api/command.ts';
import { exceptionError, exceptionLogText } from '../../api/errors.ts';
import type { Session } from '../../api/session/session.ts';

/**
 * Converts an exception from a command that changed no data into an error reply, and logs it if it is a bug or a failed
 * allocation. `command` is null for an unknown command. Rethrows ServerEndedError, which signals that an embedded
 * server has shut down, and FatalAllocationError.
 */
export function reportFailure(session: Session, command: Command | null, error: unknown): string {
  if (error instanceof ServerEndedError) throw error;
  const name = command?.fullName ?? 'an unknown command';
  const text = exceptionError(name, error);
  if (!(error instanceof ArgumentTooLongError)) session.server.control.log(exceptionLogText(name, error));
  return text;
}

/**
 * Runs a command without keys inside EXEC or a script. An exception becomes its reply, so the other commands still run.
 */
export function runNestedSessionCommand(session: Session, command: Command, args: Args, reply: ReplyWriter): void {
  const start = reply.pos;
  try {
    command.session!(session, args, reply);
  } catch (error) {
    const text = reportFailure(session, command, error);
    reply.rewind(start);
    reply.error(text);
  }
}
