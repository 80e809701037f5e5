/** Parses `redis://user:password@host:port/db`, as redis-cli reads it. `rediss` means TLS. */
import { toByteString } from '../../config/settings-words.ts';
import { leadingInteger, UsageError } from './option-values.ts';

/** The components of a URI; omitted components are absent. The user and the password are byte strings. */
export interface ServerUri {
  readonly isTls: boolean;
  readonly user?: string;
  readonly password?: string;
  readonly host?: string;
  readonly port?: number;
  readonly db?: number;
}

const URI = /^redis(s?):\/\/(?:(?:([^@/]*?):)?([^@]*)@)?(?:\[([^\]]*)\]|([^:/]*))(?::([^/]*))?(?:\/(.*))?$/i;

/** Parses a URI. Throws UsageError. */
export function parseServerUri(uri: string): ServerUri {
  const parts = URI.exec(uri);
  if (parts === null) throw new UsageError('Invalid URI scheme');
  const [, s, user, password, address, name, port, db] = parts;
  const host = address ?? name;
  return {
    isTls: s !== '',
    ...(user ? { user: decoded(user) } : {}),
    ...(password === undefined ? {} : { password: decoded(password) }),
    ...(host ? { host } : {}),
    ...(port ? { port: leadingInteger(port) } : {}),
    ...(db ? { db: leadingInteger(db) } : {}),
  };
}

function decoded(text: string): string {
  if (/%(?![0-9a-f]{2})/i.test(text)) throw new UsageError('Illegal character in URI encoding');
  return toByteString(text).replace(/%(..)/g, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16)));
}
