/**
 * CLIENT PAUSE and UNPAUSE. The handlers pass the request to the acceptor, which replies once the change has taken
 * effect on all threads (src/server/main/pause-switch.ts).
 */

import { wrongFormError } from '../../engine/api/errors.ts';
import type { Session } from '../../engine/api/session/session.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { msArgument } from '../blocking/blocking.ts';

export function clientPause(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count > 4) return reply.error(wrongFormError(args, 'CLIENT'));
  const all = args.count === 3 || args.equalsIgnoreCase(3, 'all');
  if (!all && !args.equalsIgnoreCase(3, 'write')) return reply.error('ERR CLIENT PAUSE mode must be WRITE or ALL');
  const { control, monotonicMs } = session.server;
  const timeoutMs = msArgument(args, 2, monotonicMs(), reply);
  if (Number.isNaN(timeoutMs)) return;
  if (timeoutMs === 0) return reply.ok();
  control.ask(session, { kind: 'pause', endMs: monotonicMs() + timeoutMs, all });
}

export function clientUnpause(session: Session, _args: Args, _reply: ReplyWriter): void {
  session.server.control.ask(session, { kind: 'pause', endMs: 0, all: false });
}
