/** Parses user names and passwords from HTTP requests. */
import { DEFAULT_USER } from '../../engine/acl/users.ts';

/** A user name and a password as received, in latin1 (one character per byte). */
export interface Credentials {
  name: string;
  password: string;
}

/**
 * Parses a Basic or Bearer Authorization header. Returns null if the header is invalid. A Bearer token is
 * `name:password`, or the password of the default user; see `readToken`.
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

/**
 * Splits the token as `name:password` if `isUser(name)` is true. Otherwise the whole token is the password of the
 * default user.
 */
export function readToken(token: string, isUser: (name: string) => boolean): Credentials {
  const colon = token.indexOf(':');
  const name = token.slice(0, Math.max(colon, 0));
  return colon > 0 && isUser(name)
    ? { name, password: token.slice(colon + 1) }
    : { name: DEFAULT_USER, password: token };
}
