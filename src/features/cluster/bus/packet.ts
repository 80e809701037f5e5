/** The packets of the cluster bus as values. packet-codec.ts has their bytes. */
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
  /** This node gets no answer from it (PFAIL). */
  suspected: 4,
  /** A majority of the masters gets no answer from it (FAIL). */
  failed: 8,
  myself: 16,
  handshake: 32,
  noAddress: 64,
  noFailover: 512,
  /**
   * This flag of a header means that the sender knows the extensions of Redis 7.2. Redis 7.0 logs a warning for each of
   * them.
   */
  extensions: 1024,
} as const;

export const isNodeId = (text: string): boolean => /^[0-9a-z]{40}$/.test(text);

/** Returns true if an address or a name can stand in a line of nodes.conf. */
export const isPlainName = (text: string): boolean => /^[!-~]{0,255}$/.test(text) && !/[,="'\\@]/.test(text);

export interface Address {
  /** The IP address, or '' if it is unknown. */
  ip: string;
  /** The ports for clients, or 0 where there is none. */
  port: number;
  tlsPort: number;
  busPort: number;
}

/** What each packet says about its sender. */
export interface Header {
  sender: string;
  address: Address;
  flags: number;
  master: string | null;
  currentEpoch: number;
  /** A replica sends the epoch and the slots of its master. */
  epoch: number;
  slots: SlotRange[];
  offset: number;
  isUp: boolean;
  /** True if the sender is a master that is paused for a manual failover. `offset` is then final. */
  isPaused: boolean;
}

/** What the sender knows about another node. */
export interface Gossip {
  id: string;
  address: Address;
  flags: number;
  /** Both times are in Unix seconds. */
  pingSent: number;
  pongReceived: number;
}

export interface Extensions {
  /** Each of these texts is '' if it was not sent. */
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
  /** `isForced` marks a manual failover, so the master need not have failed. */
  | { type: 'auth-req'; header: Header; isForced: boolean }
  | { type: 'update'; header: Header; node: string; epoch: number; slots: SlotRange[] }
  | { type: 'auth-ack' | 'mfstart' | 'module'; header: Header };
