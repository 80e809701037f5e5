/** The clients through which a program uses its own server. */
import type { Session } from '../../engine/api/session/session.ts';
import { CLIENT_FLAG } from '../../engine/stats/client-records.ts';

/**
 * Gives a session all rights, whatever the passwords and ACL rules are: the program owns the server. CLIENT LIST shows
 * `name`.
 */
export function makeOwnClient(session: Session, name = ''): void {
  const { users, clients } = session.server;
  session.user = users.server;
  session.authenticated = true;
  session.noEvict = true;
  session.resp = 3;
  session.name = name;
  if (name !== '') clients.describe(session.record, { name });
  clients.setUser(session.record, users.server.name, users.server.number);
  clients.setResp(session.record, 3);
  clients.setFlag(session.record, CLIENT_FLAG.noEvict, true);
}
