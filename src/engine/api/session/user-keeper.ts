/** Lets a feature keep the users of several servers the same. */
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { Session } from './session.ts';

/** What ACL SETUSER, ACL DELUSER, ACL LOAD and CONFIG SET requirepass ask for. Names and rules are byte strings. */
export type UserChange =
  | { readonly kind: 'set'; readonly name: string; readonly rules: readonly string[] }
  | { readonly kind: 'delete'; readonly names: readonly string[] }
  | { readonly kind: 'load' };

/** While a server has a keeper, commands change no user themselves. */
export interface UserKeeper {
  /**
   * Carries out a change outside MULTI, closes the connections that it revokes, and answers the session later.
   * `onError` runs before an error reply.
   */
  change(session: Session, change: UserChange, onError?: () => void): void;
  /** Called when the present users have been written to the file from which the next start reads them. */
  recordSaved(): void;
}

export const NOT_IN_TRANSACTION = 'ERR Users that several servers share cannot be changed in a transaction';

/** Returns true if the server has a keeper. The command is then answered, now or later. */
export function passToKeeper(session: Session, change: UserChange, reply: ReplyWriter): boolean {
  const { userKeeper } = session.server;
  if (userKeeper === undefined) return false;
  if (session.isExecuting) reply.error(NOT_IN_TRANSACTION);
  else userKeeper.change(session, change);
  return true;
}
