/** The settings and addresses of the bus. */

import { isIP, SocketAddress } from 'node:net';
import type { SettingsStore } from '../../../config/settings-store.ts';
import { isLoopback } from '../../../env/addresses.ts';
import { clientPortSetting } from '../../nodes/nodes-settings.ts';
import type { BusSettings } from '../bus/bus-types.ts';
import type { Address } from '../bus/packet.ts';
import { isPlainName } from '../bus/packet.ts';
import { BUS_PORT_OFFSET } from '../bus-requests.ts';

const MAX_PORT = 65535;
/**
 * Matches the prefix of cluster-announce-ip that fits into a packet and a line of nodes.conf. The setting itself
 * accepts any string.
 */
const ANNOUNCED_IP = /^[\w.:%-]{0,45}/;

/**
 * Returns cluster-port or, if that is 0, the client port plus BUS_PORT_OFFSET. The sum may exceed the valid port range.
 */
export function busPort(settings: SettingsStore): number {
  return settings.number('cluster-port') || settings.number(clientPortSetting(settings)) + BUS_PORT_OFFSET;
}

/** Returns an error message if the settings are incompatible with cluster mode, or null. */
export function clusterConflict(settings: SettingsStore): string | null {
  if (settings.text('replicaof') !== '')
    return 'replicaof directive not allowed in cluster mode: use CLUSTER REPLICATE';
  if (settings.flag('cluster-ports')) return 'The settings cluster-enabled and cluster-ports cannot be used together';
  return isPort(busPort(settings))
    ? null
    : 'The port is too high for the default cluster bus port (port + 10000). Set cluster-port.';
}

/**
 * Returns a warning if untrusted hosts or users can connect to the unauthenticated cluster bus, or null. `addresses`
 * are the IP addresses on which the bus listens.
 */
export function openBusWarning(settings: SettingsStore, addresses: readonly string[]): string | null {
  if (settings.flag('tls-cluster')) return null;
  const isLocal = addresses.every(isLoopback);
  // Warn even on loopback if passwords are configured: the operator then does not trust other users of this machine
  // either.
  const hasPasswords = (['requirepass', 'user', 'aclfile'] as const).some((name) => settings.text(name) !== '');
  if (isLocal && !hasPasswords) return null;
  return (
    `WARNING: The cluster bus (port ${busPort(settings)} of ${addresses.join(', ')}) has no authentication, and passwords do not protect it: ` +
    'whoever can connect to it can join the cluster and take its slots. Keep that port in a private network, or set tls-cluster yes.'
  );
}

/**
 * Returns the settings for the protocol core. `openPort` is the port on which the bus listens, which does not change
 * when CONFIG SET changes `port`.
 */
export function busSettings(settings: SettingsStore, openPort: number): BusSettings {
  return {
    nodeTimeoutMs: settings.number('cluster-node-timeout'),
    pingIntervalMs: settings.number('cluster-ping-interval'),
    replicaValidityFactor: settings.number('cluster-replica-validity-factor'),
    replicaPingMs: settings.number('repl-ping-replica-period') * 1000,
    migrationBarrier: settings.number('cluster-migration-barrier'),
    allowsReplicaMigration: settings.flag('cluster-allow-replica-migration'),
    requiresFullCoverage: settings.flag('cluster-require-full-coverage'),
    neverFailsOver: settings.flag('cluster-replica-no-failover'),
    address: {
      ip: ANNOUNCED_IP.exec(settings.text('cluster-announce-ip'))![0],
      port: settings.number('cluster-announce-port') || settings.number('port'),
      tlsPort: settings.number('cluster-announce-tls-port') || settings.number('tls-port'),
      busPort: settings.number('cluster-announce-bus-port') || openPort,
    },
    hostname: settings.text('cluster-announce-hostname'),
    humanName: settings.text('cluster-announce-human-nodename'),
    zone: zoneOf(settings),
  };
}

/** Returns a master's address in the form of the setting replicaof. */
export function replicationAddress(settings: SettingsStore, { ip, port, tlsPort }: Address): string {
  return `${ip || '?'} ${settings.flag('tls-replication') ? tlsPort || port : port || tlsPort}`;
}

/** Returns true for 1 to 65535. Returns false for 0, which means "no port". */
export function isPort(number: number): boolean {
  return number > 0 && number <= MAX_PORT;
}

/**
 * Validates the address of CLUSTER MEET, and normalizes its IP address to the form that sockets report. Returns null if
 * the address is invalid.
 */
export function checkedAddress(address: Address): Address | null {
  const version = isIP(address.ip);
  if (version === 0 || address.ip.includes('%')) return null;
  if (!isPort(address.port || address.tlsPort) || !isPort(address.busPort)) return null;
  const family = version === 4 ? 'ipv4' : 'ipv6';
  return { ...address, ip: new SocketAddress({ address: address.ip, family }).address };
}

/**
 * Returns the availability zone that CLUSTER replies show, or '' if the name contains characters that other nodes would
 * reject in a packet.
 */
export function zoneOf(settings: SettingsStore): string {
  const zone = settings.text('availability-zone');
  return isPlainName(zone) ? zone : '';
}
