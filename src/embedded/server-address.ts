/** How a server shows where it listens. */
import { inspect } from 'node:util';
import { addressText } from '../env/addresses.ts';
import { noPortError } from './errors.ts';
import type { SkeinServer } from './program-api.ts';

/** Returns the URL for clients. Throws if `port` is 0. `password` is '' if there is none. */
export function urlOf(host: string, port: number, password: string): string {
  if (port === 0) throw noPortError();
  const user = password === '' ? '' : `:${encodeURIComponent(password)}@`;
  return `redis://${user}${addressText(host, port)}`;
}

/** Lets `console.log(server)` print one line, without the server's parts and without its password. */
export function inspectBriefly(server: SkeinServer): void {
  const value = (): string => {
    const { host, port } = server;
    return `SkeinServer ${inspect(port === 0 ? { port: false } : { host, port })}`;
  };
  Object.defineProperty(server, inspect.custom, { value });
}
