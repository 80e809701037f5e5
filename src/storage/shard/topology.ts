/**
 * The topology table: the nodes, their addresses and their slots. One thread replaces it as a whole, so readers never
 * see half a change.
 */
import { createGrowingMemory } from '../../../native-free-shm/growing-memory.ts';
import { SharedJson } from '../../../native-free-shm/sync/shared-json.ts';
import { NodeListCodec } from '../keyspace/slot-text.ts';

export type SlotRange = [first: number, last: number];

export interface TopologyNode {
  /** 40 hexadecimal digits. */
  id: string;
  /** The id that a master and its replicas share. Redis calls such a group a shard. */
  groupId: string;
  /** The address. '' means the one to which the client has connected or, in cluster mode, that it is unknown. */
  ip: string;
  /** The host name, or '' if there is none. */
  hostname: string;
  /** Its availability zone. It is '' or absent if that is unknown. */
  zone?: string;
  /** The ports; 0 means none. */
  port: number;
  tlsPort: number;
  /** The port for the other nodes. */
  busPort?: number;
  /** The id of its master, or null if it is a master. */
  master: string | null;
  health: 'online' | 'fail';
  /** The flags as CLUSTER NODES shows them, only in cluster mode. */
  flags?: string[];
  /** The epoch in which its slots last changed. */
  epoch: number;
  /** Its slots in ascending order. A replica has none. */
  slots: SlotRange[];
}

/**
 * Which keys a node reports, if several nodes share the keys of one process. Both lists are indexed by shard. See
 * README.md.
 */
export interface NodeShare {
  /** True if this node counts the shard. Exactly one node counts each shard, always the same. */
  counts: boolean[];
  /** True if the node has or had the shard's slots, so a client may look for its keys here. */
  hasOwned: boolean[];
}

/** The share of a new node whose port is open a moment before the table names it. */
export const NO_SHARE: NodeShare = { counts: [], hasOwned: [] };

export interface Topology {
  /** A counter that rises when slots move. */
  epoch: number;
  /** The nodes of this process come first, in the order of Session.nodePort. */
  nodes: TopologyNode[];
  /** The share of each node, indexed by Session.nodePort. */
  shares: NodeShare[];
  /** The worker that serves the connections of each node, indexed by Session.nodePort. */
  workers: number[];
  /**
   * The state of the cluster, and this node's open slots with the nodes at their other ends. It is set only in cluster
   * mode.
   */
  bus?: { isUp: boolean; migrating: [number, string][]; importing: [number, string][] };
}

/** The shared table. It has no value while the server is alone and has no ports of nodes. */
export type TopologyTable = SharedJson<Topology>;

/** The size of the table. 60 nodes with 256 shards and the longest names need a quarter of it. */
const TABLE_BYTES = 1 << 20;
/** The size if other servers have slots, enough for 16 384 nodes with the longest names. */
const LARGE_TABLE_BYTES = 1 << 24;

/** Returns one thread's view of the table in memory from `createTopologyMemory`. */
export function openTopology(memory: SharedArrayBuffer): TopologyTable {
  return new SharedJson<Topology>(memory, new NodeListCodec());
}

/** Creates the shared memory of an empty topology table. The system commits it as it is used. */
export function createTopologyMemory(splitsBySlot = false): SharedArrayBuffer {
  return createGrowingMemory(splitsBySlot ? LARGE_TABLE_BYTES : TABLE_BYTES);
}
