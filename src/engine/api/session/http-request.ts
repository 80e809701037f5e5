/**
 * Protects against cross-protocol scripting, in which a web page makes a browser send an HTTP request with commands in
 * its body to a local port. The connection is closed on the first lines of the request, before any command in the body
 * runs.
 */

import type { Args } from '../../../resp/args.ts';
import { REPLY_MODE } from './reply-mode.ts';
import type { ServerContext, Session } from './session.ts';

/** Browsers send a line `Host:` before the body, with every method. */
export const HTTP_WORDS: readonly string[] = ['post', 'host:'];
const LOG_PAUSE_MS = 60_000;

/** For each worker, the time until which it logs no further warning. */
const quietUntilMs = new WeakMap<ServerContext, number>();

/** Returns true if this "command" is a line of an HTTP request. */
export function isHttpRequest(args: Args): boolean {
  return HTTP_WORDS.some((word) => args.equalsIgnoreCase(0, word));
}

/**
 * Closes the connection without a reply and without running its remaining commands. Logs a security warning, at most
 * once a minute.
 */
export function closeAsAttack(session: Session): void {
  session.closeAfterReply = true;
  session.replyMode = REPLY_MODE.off;
  if (session.nowMs < (quietUntilMs.get(session.server) ?? 0)) return;
  quietUntilMs.set(session.server, session.nowMs + LOG_PAUSE_MS);
  session.server.control.log(
    `Possible SECURITY ATTACK detected: a client sent POST or Host:, as web browsers do. A web page may be trying to run commands here. ` +
      `The connection from ${session.addr} was closed.`,
  );
}
