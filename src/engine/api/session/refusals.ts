/** Counts ACL denials and records them in ACL LOG. */
import type { RefusalContext, RefusalReason } from '../../acl/acl-log.ts';
import { COUNTER, type CounterName } from '../../stats/server-counters.ts';
import { clientLine } from './client-line.ts';
import type { Session } from './session.ts';

const COUNTERS: Readonly<Record<RefusalReason, CounterName>> = {
  command: 'deniedCommands',
  key: 'deniedKeys',
  auth: 'deniedAuthentications',
  channel: 'deniedChannels',
  database: 'deniedDatabases',
  'tls-cert': 'deniedCertificates',
};

/**
 * Counts a denial and adds it to ACL LOG. `object` is the command, key, channel or database, as a latin1 string. `user`
 * defaults to the session's user; for a failed authentication, pass the name that the client tried.
 */
export function recordRefusal(
  session: Session,
  reason: RefusalReason,
  object: string,
  inScript = false,
  user = session.user.name,
): void {
  const { ownCounters, clients, commands, aclLog, settings } = session.server;
  ownCounters[COUNTER[COUNTERS[reason]]]++;
  const info = clients.read(session.record);
  const context: RefusalContext = inScript ? 'lua' : session.multi === null ? 'toplevel' : 'multi';
  // The client's record is updated only between quanta, so its command and database may be out of date.
  const current = { commandId: session.lastCommand, db: session.db, lastMs: session.nowMs };
  const client = info === null ? '' : clientLine({ ...info, ...current }, commands, session.nowMs);
  aclLog.add({ reason, context, object, user, client }, session.server.nowMs(), settings.number('acllog-max-len'));
}
