/**
 * CLIENT ONCE and CLIENT SNAPSHOT. These handlers only set the session's mode; src/engine/dispatch/modes applies it to
 * the requests that follow.
 */
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { BAD_ONCE, type Session } from '../../engine/api/session/session.ts';
import type { Args } from '../../resp/args.ts';
import { parseInteger } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';

const MAX_NAME_BYTES = 256;
const BAD_NAME = `ERR The session name must be 1 to ${MAX_NAME_BYTES} bytes long`;
const BAD_NUMBER = 'ERR The request number must be a positive integer below 2^53';

export function clientOnce(session: Session, args: Args, reply: ReplyWriter): void {
  // Inside EXEC there is nothing to do: CLIENT ONCE already took effect when it was queued.
  if (session.isExecuting) return reply.ok();
  const number = parseInteger(args.buf, args.starts[3], args.ends[3]);
  // If the validation below fails, BAD_ONCE rejects the next request. A pipelining client has already sent that
  // request, and it must not run without the at-most-once guarantee.
  session.onceNumber = BAD_ONCE;
  if (args.length(2) === 0 || args.length(2) > MAX_NAME_BYTES) return reply.error(BAD_NAME);
  if (!(number >= 1 && Number.isSafeInteger(number))) return reply.error(BAD_NUMBER);
  session.onceName = args.text(2);
  session.onceNumber = number;
  if (session.multi === null) return reply.ok();
  const command = session.server.commands.byId[session.lastCommand];
  session.multi.queue(command, args, command.flagBits);
  reply.queued();
}

export function clientSnapshot(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const session = ctx.session!;
  if (args.count === 4 && args.equalsIgnoreCase(2, 'at')) return snapshotAt(ctx, session, args, reply);
  const isOn = args.equalsIgnoreCase(2, 'on');
  if (args.count !== 3 || !(isOn || args.equalsIgnoreCase(2, 'off'))) return reply.error(ERR.SYNTAX);
  const readView = isOn ? session.server.readViews.snapshot(ctx, session) : null;
  if (isOn && readView === null) return reply.error('OOM not enough memory for another snapshot');
  session.closeView();
  session.readView = readView;
  reply.ok();
}

function snapshotAt(ctx: CommandContext, session: Session, args: Args, reply: ReplyWriter): void {
  const atMs = parseInteger(args.buf, args.starts[3], args.ends[3]);
  if (!(atMs > 0)) return reply.error(ERR.NOT_INTEGER);
  if (atMs > session.server.nowMs()) return reply.error('ERR The time is in the future');
  const readView = session.server.readViews.history(ctx, session, atMs);
  session.closeView();
  session.readView = readView;
  reply.ok();
}
