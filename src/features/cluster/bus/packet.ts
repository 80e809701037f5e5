/** The decoded form of cluster bus packets. packet-codec.ts defines their binary encoding. */
import type { SlotRange } from '../../../storage/shard/topology.ts';

/** The packet types, indexed by their number on the wire, with the names that CLUSTER INFO uses. */
export const PACKET_TYPES = [
  'ping',
  'pong',
  'meet',
  'fail',
  'publish',
  'auth-req',
  'auth-ack',
  'update',
  'mfstart',
  'module',
  'publishshard',
] as const;

/** The flags of a node, as on the wire. */
export const FLAG = {
  master: 1,
  replica: 2,
  /** PFAIL: this node gets no response from the flagged node. */
  suspected: 4,
  /** FAIL: a majority of the masters gets no response from the flagged node. */
  failed: 8,
  myself: 16,
  handshake: 32,
  noAddress: 64,
  noFailover: 512,
  /**
   * In a header: the sender supports the ping extensions of Redis 7.2. They are sent only to such nodes, because Redis
   * 7.0 logs a warning for each one.
   */
  extensions: 1024,
} as const;

export const isNodeId = (text: string): boolean => /^[0-9a-z]{40}$/.test(text);

/** Returns true if an address or a name contains only characters that are safe in a line of nodes.conf. */
export const isPlainName = (text: string): boolean => /^[!-~]{0,255}$/.test(text) && !/[,="'\\@]/.test(text);

export interface Address {
  /** The IP address, or '' if it is unknown. */
  ip: string;
  /** The client ports (`port` and `tlsPort`). 0 means that the node has no such port. */
  port: number;
  tlsPort: number;
  busPort: number;
}

/** The header of every packet, which describes the sender. */
export interface Header {
  sender: string;
  address: Address;
  flags: number;
  master: string | null;
  currentEpoch: number;
  /** The sender's configEpoch. A replica sends the configEpoch and the slots of its master. */
  epoch: number;
  slots: SlotRange[];
  offset: number;
  isUp: boolean;
  /** True if the sender is a master that is paused for a manual failover. `offset` is then final. */
  isPaused: boolean;
}

/** A gossip entry: the sender's view of another node. */
export interface Gossip {
  id: string;
  address: Address;
  flags: number;
  /** Both times are in Unix seconds. */
  pingSent: number;
  pongReceived: number;
}

export interface Extensions {
  /** This string and the next three are '' if the extension was not sent. */
  hostname: string;
  humanName: string;
  zone: string;
  groupId: string;
  forgotten: { id: string; seconds: number }[];
}

export interface Publication {
  isSharded: boolean;
  channel: Uint8Array;
  message: Uint8Array;
}

export interface Heartbeat {
  type: 'ping' | 'pong' | 'meet';
  header: Header;
  gossip: Gossip[];
  extensions: Extensions;
}

export type Packet =
  | Heartbeat
  | { type: 'fail'; header: Header; node: string }
  | { type: 'publish' | 'publishshard'; header: Header; channel: Uint8Array; message: Uint8Array }
  /** `isForced` marks a manual failover: the masters vote even though the candidate's master is not flagged FAIL. */
  | { type: 'auth-req'; header: Header; isForced: boolean }
  | { type: 'update'; header: Header; node: string; epoch: number; slots: SlotRange[] }
  | { type: 'auth-ack' | 'mfstart' | 'module'; header: Header };
