/** The inputs and outputs of the core of the cluster bus. README.md has the duties of the driver. */
import type { SlotRange } from '../../../storage/shard/topology.ts';
import type { Address, Packet, Publication } from './packet.ts';

export interface BusSettings {
  nodeTimeoutMs: number;
  replicaValidityFactor: number;
  /** The setting repl-ping-replica-period. */
  replicaPingMs: number;
  migrationBarrier: number;
  allowsReplicaMigration: boolean;
  requiresFullCoverage: boolean;
  /** The setting cluster-replica-no-failover. */
  neverFailsOver: boolean;
  /** The address that this node announces. If `ip` is '', the others use the address of its sockets. */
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
  /** The id that a master shares with its replicas. Redis calls it the shard id. */
  groupId: string;
  hostname: string;
  humanName: string;
  zone: string;
  /** Bits of FLAG. */
  flags: number;
  /** The id of its master, or null if it is a master or its master is unknown. */
  master: string | null;
  /** A replica shows the epoch of its master. */
  epoch: number;
  /** Its slots. The ranges are ascending, and never changed in place. */
  slots: SlotRange[];
  /** The times of the awaited ping and of the last pong in Unix milliseconds, or 0 if there is none. */
  pingSent: number;
  pongReceived: number;
  isConnected: boolean;
  /** The offset of its replication stream. The file does not have it. */
  offset: number;
}

/** A slot that is being moved, and the node at the other end of the move. */
export type OpenSlot = [slot: number, node: string];

/** The content of nodes.conf. */
export interface ClusterConfig {
  currentEpoch: number;
  lastVoteEpoch: number;
  /** This node comes first. */
  nodes: NodeRecord[];
  migrating: OpenSlot[];
  importing: OpenSlot[];
}

/** The cluster as the workers must see it. This node gains a slot or the role of master here only after the save. */
export interface BusView extends ClusterConfig {
  /** True if cluster_state is ok. */
  isUp: boolean;
}

/** The core numbers the links that it dials from 1 upwards. The driver numbers accepted links from -1 downwards. */
export type LinkId = number;

/** What the core must know about the rest of the process. */
export interface LocalFacts {
  /**
   * The end of a master's stream. For a replica it is what it has applied of its current master's stream, or 0 before
   * the first sync.
   */
  offset: number;
  /**
   * The time since a replica last heard its master, or since the link broke. It is Infinity if the link was never up.
   */
  masterSilenceMs: number;
  /** A worker is stuck. The node then sends nothing, so the others replace it. */
  isStuck: boolean;
  /** The replica cannot apply its master's data. It must not replace that master, however the failover is asked for. */
  hasApplyError: boolean;
}

/** The caller checks the syntax: numbers, addresses, slots within 0..16383. Node ids are as the client wrote them. */
export type BusCommand =
  | { name: 'meet'; address: Address }
  | { name: 'forget'; node: string }
  | { name: 'replicate'; node: string; hasKeys: boolean }
  /** The slots are in the client's order, with its repetitions. */
  | { name: 'addslots' | 'delslots'; slots: SlotRange[] }
  | { name: 'flushslots'; hasKeys: boolean }
  | { name: 'setslot-migrating' | 'setslot-importing'; slot: number; node: string }
  | { name: 'setslot-stable'; slot: number }
  /** `hasKeys` tells whether this slot has keys. */
  | { name: 'setslot-node'; slot: number; node: string; hasKeys: boolean }
  | { name: 'bumpepoch' | 'saveconfig' }
  | { name: 'set-config-epoch'; epoch: number }
  | { name: 'failover'; mode: 'default' | 'force' | 'takeover' }
  | { name: 'reset'; isHard: boolean; hasKeys: boolean }
  | { name: 'count-failure-reports'; node: string }
  /**
   * The switch of an atomic migration: this node claims slots of `node`, or its own, with a new epoch in (`epoch`,
   * `maxEpoch`].
   */
  | { name: 'take-slots'; slots: SlotRange[]; node: string; epoch: number; maxEpoch?: number }
  /**
   * This comes after loading, with the slots that have keys here. A master takes those without an owner and marks those
   * of others as importing.
   */
  | { name: 'adopt-slots'; slots: SlotRange[] };

/** An error begins with its code: `ERR …`. */
export type BusReply = { status: string } | { integer: number } | { error: string };

export type BusEvent =
  | { type: 'tick'; facts: LocalFacts }
  | { type: 'settings'; settings: BusSettings }
  /** A dial has succeeded, or a link was accepted. */
  | { type: 'link-up'; link: LinkId; remoteIp: string; localIp: string }
  /** A link has broken, or a dial has failed. Events of links that the core has closed are ignored. */
  | { type: 'link-down'; link: LinkId }
  | { type: 'packet'; link: LinkId; packet: Packet }
  | { type: 'command'; request: number; command: BusCommand }
  /** The last `save` is on stable storage. */
  | { type: 'saved' }
  /** Answers `pause`: no write runs any more, and the stream ends at `offset`. */
  | { type: 'paused'; pause: number; offset: number }
  | { type: 'publish'; publication: Publication };

export type BusOutput =
  | { type: 'dial'; link: LinkId; ip: string; port: number }
  | { type: 'close'; link: LinkId }
  /** Send the packet. All these links are up. */
  | { type: 'send'; links: LinkId[]; packet: Packet }
  /** Write nodes.conf. The next `save` comes only after `saved`. */
  | { type: 'save'; config: ClusterConfig }
  | { type: 'deliver'; publication: Publication }
  | { type: 'log'; level: 'verbose' | 'notice' | 'warning'; text: string }
  | LocalOutput;

/** The driver runs these in order. Only `pause` and `drop-keys` may end after the next one has begun. */
export type LocalOutput =
  | { type: 'view'; view: BusView }
  /** Replicate this master. It comes at the start, too, and when the master's address changes. */
  | { type: 'follow'; node: string; address: Address }
  /** Stop replicating. If `dropsData` is set, then delete all keys (CLUSTER RESET of a replica). */
  | { type: 'promote'; dropsData: boolean }
  /** Another master has taken these slots: delete their keys. */
  | { type: 'drop-keys'; slots: SlotRange[] }
  /**
   * Hold writes, expiry and the pings of the stream until `resume`, and answer with `paused`. It may come again before
   * `resume`.
   */
  | { type: 'pause'; pause: number }
  | { type: 'resume' }
  | { type: 'reply'; request: number; reply: BusReply };
