/** Logs a session in as a user. */
import { noteRefusal } from './refusals.ts';
import type { Session } from './session.ts';

export const WRONG_PASSWORD = 'WRONGPASS invalid username-password pair or user is disabled.';

/** Returns false if the name or password is wrong; the session then stays as it was. `object` is the command that ACL LOG shows for the failure. */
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
