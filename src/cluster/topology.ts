/** The topology table: the nodes, their addresses and their slots. One thread replaces it as a whole, so readers never see half a change. */
import { sparseBytes } from '../../native-free-shm/shared-bytes.ts';
import type { SharedJson } from '../../native-free-shm/shared-json.ts';

export type SlotRange = [first: number, last: number];

export interface ClusterNode {
  /** 40 hexadecimal digits. */
  id: string;
  /** A master and its replicas have the same. Redis calls such a group a shard. */
  groupId: string;
  /** '': the address to which the client has connected. */
  ip: string;
  /** '': none. */
  hostname: string;
  /** Ports; 0: none. */
  port: number;
  tlsPort: number;
  /** For the other members of a Raft group. */
  busPort?: number;
  /** The id of its master. Null: it is a master. */
  master: string | null;
  health: 'online' | 'fail';
  /** The epoch in which its slots last changed. */
  epoch: number;
  /** Ascending. A replica has none. */
  slots: SlotRange[];
}

/** Which keys a node reports, if several nodes share the keys of one process. Both lists are by shard. See README.md. */
export interface NodeShare {
  /** Exactly one node counts each shard, always the same. */
  counts: boolean[];
  /** The node has or had its slots, so a client may look for its keys here. */
  hasOwned: boolean[];
}

/** Of a new node whose port is open a moment before the table names it. */
export const NO_SHARE: NodeShare = { counts: [], hasOwned: [] };

export interface Topology {
  /** Rises when slots move. */
  epoch: number;
  /** The nodes of this process come first, in the order of Session.nodePort. */
  nodes: ClusterNode[];
  /** By Session.nodePort. */
  shares: NodeShare[];
  /** By Session.nodePort: the worker that serves the connections of the node. */
  workers: number[];
}

/** Has no value while the server is no cluster. */
export type TopologyTable = SharedJson<Topology>;

/** 60 nodes with 256 shards and the longest names need a quarter of it. */
const TABLE_BYTES = 1 << 20;

export function createTopologyMemory(): SharedArrayBuffer {
  return sparseBytes(TABLE_BYTES);
}
