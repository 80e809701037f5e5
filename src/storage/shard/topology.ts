/**
 * The topology table: the nodes, their addresses and their slots. One thread replaces the whole table atomically, so
 * readers never see a partial update.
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
  /**
   * The node's IP address. '' means the address to which the client connected or, in cluster mode, that the address is
   * unknown.
   */
  ip: string;
  /** The host name, or '' if there is none. */
  hostname: string;
  /** The node's availability zone, or '' or undefined if it is unknown. */
  zone?: string;
  /** The ports; 0 means none. */
  port: number;
  tlsPort: number;
  /** The port for node-to-node traffic. */
  busPort?: number;
  /** The id of the node's master, or null if the node is a master. */
  master: string | null;
  health: 'online' | 'fail';
  /** The flags as CLUSTER NODES shows them, only in cluster mode. */
  flags?: string[];
  /** The epoch in which the node's slots last changed. */
  epoch: number;
  /** The node's slots in ascending order. A replica has none. */
  slots: SlotRange[];
}

/**
 * Determines which keys a node reports if one process presents itself as several nodes. Both arrays are indexed by
 * shard.
 */
export interface NodeShare {
  /**
   * True if this node includes the shard in its key counts. Each shard is counted by exactly one node, which never
   * changes.
   */
  counts: boolean[];
  /** True if the node owns or has owned the shard's slots, so a client may look for the shard's keys on this node. */
  hasOwned: boolean[];
}

/** The empty share of a new node whose port is already open, but which is not yet listed in the table. */
export const NO_SHARE: NodeShare = { counts: [], hasOwned: [] };

export interface Topology {
  /** A counter that is incremented when slots move. */
  epoch: number;
  /** The nodes of this process come first, in the order of Session.nodePort. */
  nodes: TopologyNode[];
  /** The share of each node, indexed by Session.nodePort. */
  shares: NodeShare[];
  /** The worker that serves the connections of each node, indexed by Session.nodePort. */
  workers: number[];
  /**
   * The state of the cluster, and the slots that are leaving or entering this node, each with the id of the other node.
   * Set only in cluster mode.
   */
  bus?: { isUp: boolean; migrating: [number, string][]; importing: [number, string][] };
}

/** The topology table in shared memory. It is empty while the server is standalone and has no node ports. */
export type TopologyTable = SharedJson<Topology>;

/** The size of the table. 60 nodes with 256 shards and the longest names need a quarter of it. */
const TABLE_BYTES = 1 << 20;
/** The size of the table if other servers own slots. It is enough for 16 384 nodes with the longest names. */
const LARGE_TABLE_BYTES = 1 << 24;

/** Returns one thread's view of the table in memory from `createTopologyMemory`. */
export function openTopology(memory: SharedArrayBuffer): TopologyTable {
  return new SharedJson<Topology>(memory, new NodeListCodec());
}

/** Creates the shared memory of an empty topology table. The OS commits the memory on first use. */
export function createTopologyMemory(splitsBySlot = false): SharedArrayBuffer {
  return createGrowingMemory(splitsBySlot ? LARGE_TABLE_BYTES : TABLE_BYTES);
}
