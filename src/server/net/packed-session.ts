/** Serializes a neutral session (`Session.isNeutral`) for a move to another worker, and restores it there. */
import { type ServerContext, Session } from '../../engine/api/session/session.ts';
import type { PackedSession } from '../threads/routing-messages.ts';

/**
 * Serializes a session. All primitive fields are copied generically, so a new field needs no change here. Object fields
 * are skipped: they belong to one thread, and a neutral session needs none.
 */
export function packSession(session: Session): PackedSession {
  const states = Object.entries(session.states).map(([name, state]) => [name, plainFields(state)]);
  return {
    id: session.id,
    userNumber: session.user.number,
    certifiedNumber: session.certifiedUser?.number ?? null,
    home: session.traffic.home,
    fields: plainFields(session),
    states: Object.fromEntries(states),
  };
}

function plainFields(object: object): Record<string, unknown> {
  return Object.fromEntries(Object.entries(object).filter(([, value]) => typeof value !== 'object'));
}

/**
 * Rebuilds a session on its new worker. If its user was deleted meanwhile, the session is not authenticated and must be
 * closed.
 */
export function unpackSession(server: ServerContext, packed: PackedSession): Session {
  const { id, userNumber, certifiedNumber, fields } = packed;
  server.users.sync();
  const session = Object.assign(new Session(server, id), fields);
  session.traffic.home = packed.home;
  if (certifiedNumber !== null) session.certifiedUser = server.users.withNumber(certifiedNumber);
  const user = server.users.withNumber(userNumber);
  if (user !== null) session.user = user;
  else {
    session.authenticated = false;
    session.closeAfterReply = true;
  }
  return session;
}
