/** Logs a session in as a user. */
import type { User } from '../../acl/user.ts';
import { recordRefusal } from './refusals.ts';
import type { Session } from './session.ts';

export const WRONG_PASSWORD = 'WRONGPASS invalid username-password pair or user is disabled.';

/**
 * Returns false if the name or password is wrong; the session then stays as it was. `object` is the command that ACL
 * LOG shows for the failure.
 */
export function authenticate(session: Session, name: string, password: Uint8Array, object: string): boolean {
  const user = session.server.users.find(name);
  if (user === null || !user.isOn || !user.acceptsPassword(password)) {
    recordRefusal(session, 'auth', object, false, name);
    return false;
  }
  logIn(session, user);
  return true;
}

/** Makes the session that of a user whose identity the caller has checked. */
export function logIn(session: Session, user: User): void {
  session.authenticated = true;
  session.user = user;
  session.server.clients.setUser(session.record, user.name, user.number);
}
