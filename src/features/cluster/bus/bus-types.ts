/** What goes into the core of the cluster bus, and what comes out. README.md has the duties of the driver. */
import type { SlotRange } from '../../../storage/shard/topology.ts';
import type { Address, Packet, Publication } from './packet.ts';

export interface BusSettings {
  nodeTimeoutMs: number;
  replicaValidityFactor: number;
  /** repl-ping-replica-period. */
  replicaPingMs: number;
  migrationBarrier: number;
  allowsReplicaMigration: boolean;
  requiresFullCoverage: boolean;
  /** cluster-replica-no-failover. */
  neverFailsOver: boolean;
  /** What this node announces. If `ip` is '', the others use the address of its sockets. */
  address: Address;
  hostname: string;
  /** cluster-announce-human-nodename. */
  humanName: string;
}

/** A node as a line of nodes.conf describes it. */
export interface NodeRecord extends Address {
  id: string;
  /** A master and its replicas have the same. Redis calls it the shard id. */
  groupId: string;
  hostname: string;
  humanName: string;
  /** Bits of FLAG. */
  flags: number;
  /** Null: it is a master, or its master is unknown. */
  master: string | null;
  /** A replica shows the epoch of its master. */
  epoch: number;
  /** Ascending, and never changed in place. */
  slots: SlotRange[];
  /** Unix milliseconds; 0: none. */
  pingSent: number;
  pongReceived: number;
  isConnected: boolean;
  /** Of its replication stream. The file does not have it. */
  offset: number;
}

/** A slot on its way, and the node at the other end. */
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
  /** cluster_state is ok. */
  isUp: boolean;
}

/** The core numbers the links that it dials from 1 upwards. The driver numbers accepted links from -1 downwards. */
export type LinkId = number;

/** What the core must know about the rest of the process. */
export interface LocalFacts {
  /** A master: the end of its stream. A replica: what it has applied of its present master's stream, 0 before the first sync. */
  offset: number;
  /** A replica: time since it last heard its master, or since the link broke. Infinity: the link was never up. */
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
  /** In the client's order, with its repetitions. */
  | { name: 'addslots' | 'delslots'; slots: SlotRange[] }
  | { name: 'flushslots'; hasKeys: boolean }
  | { name: 'setslot-migrating' | 'setslot-importing'; slot: number; node: string }
  | { name: 'setslot-stable'; slot: number }
  /** `hasKeys`: in this slot. */
  | { name: 'setslot-node'; slot: number; node: string; hasKeys: boolean }
  | { name: 'bumpepoch' | 'saveconfig' }
  | { name: 'set-config-epoch'; epoch: number }
  | { name: 'failover'; mode: 'default' | 'force' | 'takeover' }
  | { name: 'reset'; isHard: boolean; hasKeys: boolean }
  | { name: 'count-failure-reports'; node: string }
  /** The switch of an atomic migration: this node claims slots of `node`, or its own, with a new epoch in (`epoch`, `maxEpoch`]. */
  | { name: 'take-slots'; slots: SlotRange[]; node: string; epoch: number; maxEpoch?: number }
  /** After loading: these slots have keys here. A master takes those without an owner and marks those of others as importing. */
  | { name: 'adopt-slots'; slots: SlotRange[] };

/** An error begins with its code: `ERR …`. */
export type BusReply = { status: string } | { integer: number } | { error: string };

export type BusEvent =
  | { type: 'tick'; facts: LocalFacts }
  | { type: 'settings'; settings: BusSettings }
  /** A dial has succeeded, or a link was accepted. */
  | { type: 'link-up'; link: LinkId; remoteIp: string; localIp: string }
  /** Also after a failed dial. Events of links that the core has closed are ignored. */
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
  /** Only on links that are up. */
  | { type: 'send'; links: LinkId[]; packet: Packet }
  /** The next one comes only after `saved`. */
  | { type: 'save'; config: ClusterConfig }
  | { type: 'deliver'; publication: Publication }
  | { type: 'log'; level: 'verbose' | 'notice' | 'warning'; text: string }
  | LocalOutput;

/** The driver runs these in order. Only `pause` and `drop-keys` may end after the next one has begun. */
export type LocalOutput =
  | { type: 'view'; view: BusView }
  /** Replicate this master. It comes at the start, too, and when the master's address changes. */
  | { type: 'follow'; node: string; address: Address }
  /** Stop replicating. `dropsData`: then delete all keys (CLUSTER RESET of a replica). */
  | { type: 'promote'; dropsData: boolean }
  /** Another master has taken these slots: delete their keys. */
  | { type: 'drop-keys'; slots: SlotRange[] }
  /** Hold writes, expiry and the pings of the stream until `resume`, and answer with `paused`. It may come again before `resume`. */
  | { type: 'pause'; pause: number }
  | { type: 'resume' }
  | { type: 'reply'; request: number; reply: BusReply };
