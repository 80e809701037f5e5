/** Configures the internal clients through which an application accesses its own server. */
import type { Session } from '../../engine/api/session/session.ts';
import { CLIENT_FLAG } from '../../engine/stats/client-records.ts';

/**
 * Grants a session all permissions regardless of passwords and ACL rules, because the application owns the server. Also
 * selects the protocol version `resp`, and exempts the client from eviction. `name` is the client name in CLIENT LIST.
 */
export function makeOwnClient(session: Session, name = '', resp: 2 | 3 = 3): void {
  const { users, clients } = session.server;
  session.user = users.server;
  session.authenticated = true;
  session.noEvict = true;
  session.resp = resp;
  session.name = name;
  if (name !== '') clients.describe(session.record, { name });
  clients.setUser(session.record, users.server.name, users.server.number);
  clients.setResp(session.record, resp);
  clients.setFlag(session.record, CLIENT_FLAG.noEvict, true);
}
