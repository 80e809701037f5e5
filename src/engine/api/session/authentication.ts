/** Logs a session in as a user. */
import type { User } from '../../acl/user.ts';
import { recordRefusal } from './refusals.ts';
import type { Session } from './session.ts';

export const WRONG_PASSWORD = 'WRONGPASS invalid username-password pair or user is disabled.';

/**
 * Authenticates the session as user `name`. Returns false and leaves the session unchanged if the user is unknown or
 * disabled, or the password is wrong. `object` is the command name that ACL LOG shows for the failure.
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

/** Marks the session as authenticated as `user`. The caller must already have verified the client's identity. */
export function logIn(session: Session, user: User): void {
  session.authenticated = true;
  session.user = user;
  session.server.clients.setUser(session.record, user.name, user.number);
}
