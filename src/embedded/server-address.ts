/** Formats a server's address for `server.url` and `console.log`. */
import { inspect } from 'node:util';
import type { SettingsStore } from '../config/settings-store.ts';
import type { Users } from '../engine/acl/users.ts';
import { addressText } from '../env/addresses.ts';
import { noPortError } from './errors.ts';
import type { SkeinServer } from './program-api.ts';

/** Returns the `redis://` URL for clients. Throws SKEIN_INVALID_STATE if `port` is 0. Pass '' for no password. */
export function urlOf(host: string, port: number, password: string): string {
  if (port === 0) throw noPortError();
  const user = password === '' ? '' : `:${encodeURIComponent(password)}@`;
  return `redis://${user}${addressText(host, port)}`;
}

/** Returns the password with which clients of the port log in as the default user, or '' if they need none. */
export function urlPassword(settings: SettingsStore, users: Users): string {
  users.sync();
  // ACL rules may have replaced `requirepass`. In a URL it would override the credentials in a client's options.
  const bytes = Buffer.from(settings.text('requirepass'), 'latin1');
  return !users.isOpen && users.default.isOn && users.default.acceptsPassword(bytes) ? bytes.toString() : '';
}

/** Makes `console.log(server)` print one line with the address, instead of the server's internals and password. */
export function inspectBriefly(server: SkeinServer): void {
  const value = (): string => {
    const { host, port } = server;
    return `SkeinServer ${inspect(port === 0 ? { port: false } : { host, port })}`;
  };
  Object.defineProperty(server, inspect.custom, { value });
}
