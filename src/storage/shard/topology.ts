/** The topology table: the nodes, their addresses and their slots. One thread replaces it as a whole, so readers never see half a change. */
import { sparseBytes } from '../../../native-free-shm/shared-bytes.ts';
import { SharedJson } from '../../../native-free-shm/shared-json.ts';
import { NodeListCodec } from '../keyspace/slot-text.ts';

export type SlotRange = [first: number, last: number];

export interface ClusterNode {
  /** 40 hexadecimal digits. */
  id: string;
  /** A master and its replicas have the same. Redis calls such a group a shard. */
  groupId: string;
  /** '': the address to which the client has connected. In cluster mode: unknown. */
  ip: string;
  /** '': none. */
  hostname: string;
  /** Ports; 0: none. */
  port: number;
  tlsPort: number;
  /** For the other nodes of a cluster or Raft group. */
  busPort?: number;
  /** The id of its master. Null: it is a master. */
  master: string | null;
  health: 'online' | 'fail';
  /** In cluster mode: as CLUSTER NODES shows them. */
  flags?: string[];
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
  /** In cluster mode: the state of the cluster, and this node's open slots with the nodes at their other ends. */
  bus?: { isUp: boolean; migrating: [number, string][]; importing: [number, string][] };
}

/** Has no value while the server is no cluster. */
export type TopologyTable = SharedJson<Topology>;

/** 60 nodes with 256 shards and the longest names need a quarter of it. */
const TABLE_BYTES = 1 << 20;
/** Enough for 16 384 nodes with the longest names. */
const CLUSTER_TABLE_BYTES = 1 << 24;

export function openTopology(memory: SharedArrayBuffer): TopologyTable {
  return new SharedJson<Topology>(memory, new NodeListCodec());
}

export function createTopologyMemory(isCluster = false): SharedArrayBuffer {
  return sparseBytes(isCluster ? CLUSTER_TABLE_BYTES : TABLE_BYTES);
}
