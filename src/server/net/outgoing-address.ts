import { isIP } from 'node:net';
import type { SettingsStore } from '../../config/settings-store.ts';

/** Options for a connection to another server. The other side takes the source for this server's address, unless one is announced. */
export function outgoingAddress(settings: SettingsStore, host: string, port: number) {
  const source = settings.text('bind-source-addr');
  const family = isIP(source);
  // the setting takes any text, and `connect` would throw
  const fits = family !== 0 && (isIP(host) || family) === family;
  return fits ? { host, port, localAddress: source, family } : { host, port };
}
