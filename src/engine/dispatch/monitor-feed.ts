/** Sends the commands of all clients to clients in MONITOR, except administrative ones. */

import type { Args } from '../../resp/args.ts';
import type { Command } from '../api/command.ts';
import type { Session } from '../api/session/session.ts';
import { isSecretArgument } from '../api/spec/secret-arguments.ts';
import { FLAG } from '../api/spec/spec.ts';
import type { EventLog } from '../pubsub/event-log.ts';
import { appendMonitorLine } from '../pubsub/monitor-lines.ts';

const HIDDEN = FLAG.skip_monitor | FLAG.admin;

/**
 * Shows a command to MONITOR. `byScript` is true if a script calls it. As in Redis, EVAL itself is shown before its
 * calls, although it has the flag skip_monitor.
 */
export function feedMonitors(log: EventLog, session: Session, command: Command, args: Args, byScript = false): void {
  if (((command.flagBits & HIDDEN) !== 0 && !command.isScript) || session.server.loading) return;
  const address = session.isUnixSocket ? `unix:${session.addr.replace(/:0$/, '')}` : session.addr;
  const origin = byScript ? 'lua' : address;
  const isSecret = (arg: number): boolean => isSecretArgument(command, args, arg);
  appendMonitorLine(log, session.server.clockMicros(), session.db, origin, args, isSecret);
}
