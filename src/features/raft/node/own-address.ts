/** The address on which a node listens for other members, and the address that it announces to them. */

import { mainPort } from '../../../config/listeners.ts';
import type { SettingsStore } from '../../../config/settings-store.ts';
import type { ListenOptions } from '../../../server/net/listener.ts';
import { clientPortSetting } from '../../nodes/nodes-settings.ts';
import type { NodeAddress } from '../core/raft-types.ts';
import { splitPeers } from '../raft-settings.ts';

const PORT_DISTANCE = 10_000;
const ANY_ADDRESS = ['*', '::*', '0.0.0.0', '::'];

/** Returns the port to listen on: raft-port or, if that is 0, the main port plus 10 000. */
export function raftPort(settings: SettingsStore): number {
  return settings.number('raft-port') || mainPort(settings) + PORT_DISTANCE;
}

/** Returns the options to listen on `port` at the addresses of the setting `bind`. */
export function listenOptions(settings: SettingsStore, port: number): ListenOptions {
  return { bind: settings.text('bind').split(' '), port, backlog: settings.number('tcp-backlog') };
}

/**
 * Returns the address to announce. `seen` is this node's local address on a connection to a member; it is used unless
 * the settings override it.
 */
export function ownAddress(settings: SettingsStore, seen = '127.0.0.1'): NodeAddress {
  const bound = settings
    .text('bind')
    .split(' ')
    .map((address) => address.replace(/^-/, ''));
  const listensThere = bound.some((address) => address === seen || ANY_ADDRESS.includes(address));
  const portSetting = clientPortSetting(settings);
  return {
    host: settings.text('cluster-announce-ip') || (listensThere ? seen : bound[0]),
    port: settings.number(`cluster-announce-${portSetting}`) || settings.number(portSetting),
    raftPort: settings.number('cluster-announce-bus-port') || raftPort(settings),
  };
}

/** Returns the entries of `raft-peers`. */
export function listedPeers(settings: SettingsStore): { host: string; port: number }[] {
  return splitPeers(settings.text('raft-peers'), ownAddress(settings).port).filter((peer) => peer !== null);
}

/**
 * Returns the address to announce, given the `entry` of `raft-peers` that refers to this node. A host name is not
 * resolved, so it stays valid when the IP address changes.
 */
export function addressAsPeer(settings: SettingsStore, entry: { host: string; port: number }): NodeAddress {
  return { ...ownAddress(settings), host: settings.text('cluster-announce-ip') || entry.host, port: entry.port };
}
