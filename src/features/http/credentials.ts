/** Names and passwords in HTTP requests. */
import { DEFAULT_USER } from '../../engine/acl/users.ts';

/** Both in latin1, as they came. */
export interface Credentials {
  name: string;
  password: string;
}

/**
 * `authorization`: the header. A Bearer token is `name:password`, or the password of the default user. A token whose part before the colon
 * is no user (`isUser`) is a password as a whole. Null: the header is not valid.
 */
export function readCredentials(authorization: string, isUser: (name: string) => boolean): Credentials | null {
  const blank = authorization.indexOf(' ');
  const scheme = authorization.slice(0, blank).toLowerCase();
  const value = authorization.slice(blank + 1).trim();
  if (scheme === 'bearer') return readToken(value, isUser);
  if (scheme !== 'basic') return null;
  const text = Buffer.from(value, 'base64').toString('latin1');
  const colon = text.indexOf(':');
  return colon < 0 ? null : { name: text.slice(0, colon) || DEFAULT_USER, password: text.slice(colon + 1) };
}

export function readToken(token: string, isUser: (name: string) => boolean): Credentials {
  const colon = token.indexOf(':');
  const name = token.slice(0, Math.max(colon, 0));
  return colon > 0 && isUser(name)
    ? { name, password: token.slice(colon + 1) }
    : { name: DEFAULT_USER, password: token };
}
