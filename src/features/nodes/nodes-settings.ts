/**
 * Settings for the address that a server announces to clients and other nodes. Raft, cluster mode and `cluster-ports`
 * all use them.
 */
import { integer, type NamesOf, text } from '../../config/setting.ts';
import type { SettingsStore } from '../../config/settings-store.ts';

function checkHostname(value: string): string | null {
  if (value.length >= 256) return 'Hostnames must be less than 256 characters';
  return /^[A-Za-z0-9.-]*$/.test(value) ? null : 'Hostnames may only contain alphanumeric characters, hyphens or dots';
}

/**
 * These settings use `opensSockets` because the acceptor republishes the node addresses after it has checked its
 * sockets.
 */
const ANNOUNCED = { opensSockets: true, implemented: true };

export const NODES_SETTINGS = [
  text(
    'cluster-announce-ip',
    '',
    'Address announced to clients and other nodes. Not set = the address to which they connected.',
    ANNOUNCED,
  ),
  text('cluster-announce-hostname', '', 'Host name reported for the nodes in CLUSTER replies.', {
    ...ANNOUNCED,
    check: checkHostname,
  }),
  integer(
    'cluster-announce-port',
    0,
    0,
    65535,
    'Port announced to clients in place of `port`. With cluster-ports, the following ports are announced as well. 0 = the real port.',
    ANNOUNCED,
  ),
  integer('cluster-announce-tls-port', 0, 0, 65535, 'As cluster-announce-port, for tls-port.', ANNOUNCED),
  integer(
    'cluster-announce-bus-port',
    0,
    0,
    65535,
    'Port announced to other nodes in place of cluster-port or raft-port. 0 = the real port.',
    ANNOUNCED,
  ),
] as const;

declare module '../../config/settings-table.ts' {
  interface FeatureSettings extends NamesOf<typeof NODES_SETTINGS> {}
}

/** Returns the name of the setting for the client port to which other nodes connect. */
export function clientPortSetting(settings: SettingsStore): 'port' | 'tls-port' {
  return settings.flag('tls-cluster') ? 'tls-port' : 'port';
}

/**
 * Returns an error message if the port chosen by `clientPortSetting` is disabled, or null. `mode` names the feature in
 * the message, such as "Raft".
 */
export function missingPortError(settings: SettingsStore, mode: string): string | null {
  return settings.number(clientPortSetting(settings)) === 0
    ? `${mode} needs port, or tls-port with tls-cluster yes`
    : null;
}
