/**
 * The inputs and outputs of the cluster protocol state machine (the core). README.md describes the duties of the
 * driver.
 */
import type { SlotRange } from '../../../storage/shard/topology.ts';
import type { Address, Packet, Publication } from './packet.ts';

export interface BusSettings {
  nodeTimeoutMs: number;
  /** The setting cluster-ping-interval: how long after a pong the next ping is due. 0 = half the node timeout. */
  pingIntervalMs: number;
  replicaValidityFactor: number;
  /** The setting repl-ping-replica-period. */
  replicaPingMs: number;
  migrationBarrier: number;
  allowsReplicaMigration: boolean;
  requiresFullCoverage: boolean;
  /** The setting cluster-replica-no-failover. */
  neverFailsOver: boolean;
  /**
   * The address that this node announces. If `ip` is '', other nodes use the source address of this node's connections.
   */
  address: Address;
  hostname: string;
  /** The setting cluster-announce-human-nodename. */
  humanName: string;
  /** The setting availability-zone. */
  zone: string;
}

/** A node as a line of nodes.conf describes it. */
export interface NodeRecord extends Address {
  id: string;
  /**
   * The ID that a master shares with its replicas. Redis calls it the shard ID; in Skein, "shard" means a partition
   * within one process.
   */
  groupId: string;
  hostname: string;
  humanName: string;
  zone: string;
  /** Bits of FLAG. */
  flags: number;
  /** The ID of the node's master, or null if the node is a master or its master is unknown. */
  master: string | null;
  /** The configEpoch. For a replica, this is the configEpoch of its master. */
  epoch: number;
  /** The slots that the node owns. The ranges are ascending, and never mutated. */
  slots: SlotRange[];
  /**
   * When the pending ping was sent and when the last pong was received, in Unix milliseconds, or 0 if there is none.
   */
  pingSent: number;
  pongReceived: number;
  isConnected: boolean;
  /** The node's replication offset. It is not stored in nodes.conf. */
  offset: number;
}

/** An open slot (one in the MIGRATING or IMPORTING state), and the ID of the other node of the migration. */
export type OpenSlot = [slot: number, node: string];

/** The content of nodes.conf. */
export interface ClusterConfig {
  currentEpoch: number;
  lastVoteEpoch: number;
  /** The first element is this node. */
  nodes: NodeRecord[];
  migrating: OpenSlot[];
  importing: OpenSlot[];
}

/**
 * The cluster state that is published to the workers. A slot or master role that this node gains appears here only
 * after nodes.conf is saved.
 */
export interface BusView extends ClusterConfig {
  /** True if cluster_state is ok. */
  isUp: boolean;
}

/** The core numbers outbound links from 1 upwards. The driver numbers inbound links from -1 downwards. */
export type LinkId = number;

/** The state of the rest of the process, which the driver passes to the core with each tick. */
export interface LocalFacts {
  /**
   * The replication offset. On a master, this is the end of its replication stream. On a replica, it is the offset
   * applied from its current master, or 0 before the first synchronization.
   */
  offset: number;
  /** True if this replica has applied writes that still wait for an fsync under the policy `always`. */
  isSyncing: boolean;
  /**
   * Milliseconds since this replica last received data from its master, or since the replication link went down.
   * Infinity if the link was never up.
   */
  masterSilenceMs: number;
  /** True if a thread of this process is stalled. The node then sends no packets, so that the other nodes fail over. */
  isStuck: boolean;
  /** True if this replica cannot apply its master's data. It must then not be promoted by any kind of failover. */
  hasApplyError: boolean;
}

/**
 * A parsed CLUSTER subcommand. The caller validates the syntax: numbers, addresses, slots within 0..16383. Node IDs are
 * passed unvalidated, as the client sent them.
 */
export type BusCommand =
  | { name: 'meet'; address: Address }
  | { name: 'forget'; node: string }
  | { name: 'replicate'; node: string; hasKeys: boolean }
  /** CLUSTER REPLICATE NO ONE. */
  | { name: 'detach' }
  /** SHUTDOWN FAILOVER: asks the replica `node` to replace this master. */
  | { name: 'hand-over'; node: string }
  /** The slots are in the order given by the client, and may contain duplicates. */
  | { name: 'addslots' | 'delslots'; slots: SlotRange[] }
  | { name: 'flushslots'; hasKeys: boolean }
  | { name: 'setslot-migrating' | 'setslot-importing'; slot: number; node: string }
  | { name: 'setslot-stable'; slot: number }
  /** `hasKeys` is true if this node stores keys in the slot. */
  | { name: 'setslot-node'; slot: number; node: string; hasKeys: boolean }
  | { name: 'bumpepoch' | 'saveconfig' }
  | { name: 'set-config-epoch'; epoch: number }
  | { name: 'failover'; mode: 'default' | 'force' | 'takeover' }
  | { name: 'reset'; isHard: boolean; hasKeys: boolean }
  | { name: 'count-failure-reports'; node: string }
  /**
   * The ownership switch of an atomic slot migration: this node claims slots of `node` (which may be this node itself)
   * with a new configEpoch in (`epoch`, `maxEpoch`].
   */
  | { name: 'take-slots'; slots: SlotRange[]; node: string; epoch: number; maxEpoch?: number }
  /**
   * Sent once after loading, with the slots in which this node stores keys. A master claims the unassigned slots among
   * them, and marks the slots of other nodes as importing.
   */
  | { name: 'adopt-slots'; slots: SlotRange[] };

/** An error begins with its code: `ERR …`. */
export type BusReply = { status: string } | { integer: number } | { error: string };

export type BusEvent =
  | { type: 'tick'; facts: LocalFacts }
  | { type: 'settings'; settings: BusSettings }
  /** An outbound connection was established, or an inbound connection was accepted. */
  | { type: 'link-up'; link: LinkId; remoteIp: string; localIp: string }
  /**
   * A link was disconnected, or a connection attempt failed. Events for links that the core has already closed are
   * ignored.
   */
  | { type: 'link-down'; link: LinkId }
  | { type: 'packet'; link: LinkId; packet: Packet }
  | { type: 'command'; request: number; command: BusCommand }
  /** The last `save` output is on stable storage. */
  | { type: 'saved' }
  /** The response to `pause`: no write is running any more, and the replication stream ends at `offset`. */
  | { type: 'paused'; pause: number; offset: number }
  | { type: 'publish'; publication: Publication };

export type BusOutput =
  | { type: 'dial'; link: LinkId; ip: string; port: number }
  | { type: 'close'; link: LinkId }
  /** Send the packet on each of these links, all of which are connected. */
  | { type: 'send'; links: LinkId[]; packet: Packet }
  /** Write nodes.conf. The core emits no further `save` until it receives the `saved` event. */
  | { type: 'save'; config: ClusterConfig }
  | { type: 'deliver'; publication: Publication }
  | { type: 'log'; level: 'verbose' | 'notice' | 'warning'; text: string }
  | LocalOutput;

/**
 * Outputs that affect the local server. The driver executes them in order. Only `pause` and `drop-keys` may still be
 * running when the next output starts.
 */
export type LocalOutput =
  | { type: 'view'; view: BusView }
  /** Replicate from this master. Also emitted at startup, and when the master's address changes. */
  | { type: 'follow'; node: string; address: Address }
  /** Stop replicating. If `dropsData` is set, then delete all keys (CLUSTER RESET of a replica). */
  | { type: 'promote'; dropsData: boolean }
  /** Another master now owns these slots: delete their keys. */
  | { type: 'drop-keys'; slots: SlotRange[] }
  /**
   * Pause writes, expiry and the replication PINGs until `resume`, and respond with the `paused` event. May be emitted
   * again before `resume`.
   */
  | { type: 'pause'; pause: number }
  | { type: 'resume' }
  | { type: 'reply'; request: number; reply: BusReply };
