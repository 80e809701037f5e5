import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { ServerContext } from '../api/session/session.ts';
import type { CommandInfo } from '../api/spec/command-info.ts';

const MINUS = 45;

/**
 * Counts a call for INFO commandstats and errorstats. Its reply begins at `start`. `isErrorCounted` is true if a script
 * returned the error of one of its commands, which is counted already.
 */
export function countCall(
  { commandStats, errorStats }: ServerContext,
  command: CommandInfo,
  reply: ReplyWriter,
  start: number,
  isErrorCounted: boolean,
): void {
  const failed = reply.pos > start && reply.buf[start] === MINUS;
  commandStats.called(command.id, 0, failed);
  if (failed && !isErrorCounted) errorStats.count(reply.buf, start + 1, reply.pos);
}
