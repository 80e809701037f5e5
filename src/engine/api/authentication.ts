/** Makes a session that of a user. */
import { noteRefusal } from './refusals.ts';
import type { Session } from './session.ts';

export const WRONG_PASSWORD = 'WRONGPASS invalid username-password pair or user is disabled.';

/** False: name or password is wrong, and nothing has changed. `object`: what ACL LOG says that the client has called. */
export function authenticate(session: Session, name: string, password: Uint8Array, object: string): boolean {
  const { users, clients } = session.server;
  const user = users.find(name);
  if (user === null || !user.isOn || !user.acceptsPassword(password)) {
    noteRefusal(session, 'auth', object, false, name);
    return false;
  }
  session.authenticated = true;
  session.user = user;
  clients.setUser(session.record, user.name, user.number);
  return true;
}
