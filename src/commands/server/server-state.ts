/** TIME, LASTSAVE, BGSAVE, LOLWUT and SHUTDOWN. */

import { SHUTDOWN_WORDS } from '../../config/settings-process.ts';
import { ERR } from '../../engine/api/errors.ts';
import type { ShutdownRequest } from '../../engine/api/session/acceptor-requests.ts';
import type { Session } from '../../engine/api/session/session.ts';
import { SAVE } from '../../engine/stats/save-state.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { slowScriptError } from '../scripting/script-cache.ts';

const BGSAVE_OPTIONS = ['schedule', 'cancel'] as const;

/**
 * Returns the time of the running EXEC or script in Unix microseconds. As in Redis, it is frozen at the start, but
 * follows the clock once a script has run for `busy-reply-threshold`, so that a script that waits for it ends. Expiry
 * does not use this time. The start is derived from the elapsed time, so that the many scripts that never call TIME
 * need not read the wall clock.
 */
function executionMicros(session: Session): number {
  const { server } = session;
  const { store } = server.scripting;
  const elapsedMs = store.runsOn(server.thread) ? store.runsForMs(server.thread, server.uptimeMs()) : 0;
  if (elapsedMs >= (server.settings.number('busy-reply-threshold') || Number.POSITIVE_INFINITY))
    session.executionMicros = server.clockMicros();
  return (session.executionMicros ||= server.clockMicros() - Math.floor(elapsedMs * 1000));
}

export function time(session: Session, _args: Args, reply: ReplyWriter): void {
  const micros = session.isExecuting ? executionMicros(session) : session.server.clockMicros();
  const seconds = Math.floor(micros / 1_000_000);
  reply.array(2);
  reply.bulkText(String(seconds));
  reply.bulkText(String(micros - seconds * 1_000_000));
}

/** Runs LASTSAVE. Before the first snapshot it returns the start time of the process, as in Redis. */
export function lastsave(session: Session, _args: Args, reply: ReplyWriter): void {
  reply.integer(Math.floor(session.server.saves[SAVE.lastSaveMs] / 1000));
}

export function bgsave(session: Session, args: Args, reply: ReplyWriter): void {
  const how = args.count === 1 ? 'bgsave' : BGSAVE_OPTIONS.find((option) => args.equalsIgnoreCase(1, option));
  if (args.count > 2 || how === undefined) return reply.error(ERR.SYNTAX);
  session.server.control.ask(session, { kind: 'save', how });
}

/** Runs LOLWUT, which replies with only the version. Redis does the same for versions that have no artwork. */
export function lolwut({ server }: Session, _args: Args, reply: ReplyWriter): void {
  reply.verbatim(`Redis ver. ${server.settings.text('redis-version')}\n`, 'txt');
}

export function shutdown(session: Session, args: Args, reply: ReplyWriter): void {
  const request: ShutdownRequest = { save: null, now: false, force: false };
  let abort = false;
  let hasOptions = false;
  for (let i = 1; i < args.count; i++) {
    const word = SHUTDOWN_WORDS.find((one) => args.equalsIgnoreCase(i, one));
    hasOptions ||= word !== undefined;
    if (word === 'save' || word === 'nosave') {
      if (request.save === (word !== 'save')) return reply.error(ERR.SYNTAX);
      request.save = word === 'save';
    } else if (word !== undefined) request[word] = true;
    else if (args.equalsIgnoreCase(i, 'abort')) abort = true;
    else return reply.error(ERR.SYNTAX);
  }
  const control = session.server.control;
  const refusal = request.save === false ? null : slowScriptError(session);
  if (refusal !== null) return reply.error(refusal);
  if (!abort) return control.ask(session, { kind: 'shutdown', request });
  if (hasOptions) return reply.error(ERR.SYNTAX);
  control.ask(session, { kind: 'abort-shutdown' });
}
