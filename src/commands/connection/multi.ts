/** MULTI, DISCARD, WATCH and UNWATCH. src/engine/dispatch/atomic/transactions.ts runs EXEC. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import type { Session } from '../../engine/api/session/session.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';

export function multi(session: Session, _args: Args, reply: ReplyWriter): void {
  if (!session.beginMulti()) return reply.error('ERR MULTI calls can not be nested');
  reply.ok();
}

/** Rejects an EXEC without MULTI. After MULTI the dispatcher runs the transaction instead of calling this. */
export function exec(_session: Session, _args: Args, reply: ReplyWriter): void {
  reply.error('ERR EXEC without MULTI');
}

export function discard(session: Session, _args: Args, reply: ReplyWriter): void {
  if (session.multi === null) return reply.error('ERR DISCARD without MULTI');
  session.endMulti();
  session.server.watches.end(session);
  reply.ok();
}

export function watch(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const session = ctx.session!;
  const { watches } = session.server;
  for (let i = 1; i < args.count; i++) {
    if (!watches.add(ctx, session, i)) return reply.error('OOM not enough memory for another watched key');
  }
  reply.ok();
}

export function unwatch(session: Session, _args: Args, reply: ReplyWriter): void {
  session.server.watches.end(session);
  reply.ok();
}
