/** The hook through which a feature synchronizes ACL users across several servers. */
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { Session } from './session.ts';

/**
 * A change requested by ACL SETUSER, ACL DELUSER, ACL LOAD or CONFIG SET requirepass. Names and rules are byte strings.
 */
export type UserChange =
  | { readonly kind: 'set'; readonly name: string; readonly rules: readonly string[] }
  | { readonly kind: 'delete'; readonly names: readonly string[] }
  | { readonly kind: 'load' };

/**
 * Applies changes to ACL users on behalf of commands. While a server has a UserKeeper, commands do not modify users
 * directly.
 */
export interface UserKeeper {
  /**
   * Applies a change outside MULTI, closes the connections whose access the change revokes, and replies to the session
   * asynchronously. `onError` runs before an error reply is sent.
   */
  change(session: Session, change: UserChange, onError?: () => void): void;
  /** Called after the current users have been written to the file from which they are loaded at the next startup. */
  recordSaved(): void;
}

export const NOT_IN_TRANSACTION = 'ERR Users that several servers share cannot be changed in a transaction';

/**
 * Delegates a change to the server's UserKeeper. Returns false if there is none. If it returns true, the reply has been
 * written or will be sent later.
 */
export function passToKeeper(session: Session, change: UserChange, reply: ReplyWriter): boolean {
  const { userKeeper } = session.server;
  if (userKeeper === undefined) return false;
  if (session.isExecuting) reply.error(NOT_IN_TRANSACTION);
  else userKeeper.change(session, change);
  return true;
}
