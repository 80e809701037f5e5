/**
 * This node's record of a cluster node, which may be this node itself (clusterNode in Redis). Times are on the clock of
 * `BusState.now`.
 */
import type { SlotRange } from '../../../storage/shard/topology.ts';
import type { LinkId } from './bus-types.ts';
import { type Address, FLAG } from './packet.ts';
import { subtract } from './slot-ranges.ts';

export const NEVER = -Infinity;
export const NO_ADDRESS: Address = { ip: '', port: 0, tlsPort: 0, busPort: 0 };

/** Returns true if the IP address, as text, and all three ports are equal. */
export function sameAddress(a: Address, b: Address): boolean {
  return a.ip === b.ip && a.port === b.port && a.tlsPort === b.tlsPort && a.busPort === b.busPort;
}

/**
 * A cluster bus connection. Each pair of nodes has two links: a node sends requests on its outbound (`dialled`) link,
 * and replies on its inbound (`accepted`) link.
 */
export interface Link {
  readonly id: LinkId;
  readonly createdAt: number;
  /** The peer, or null for an inbound link on which no known node has sent a packet yet. */
  node: KnownNode | null;
  isUp: boolean;
  remoteIp: string;
  localIp: string;
  /** The send times of the unanswered pings, oldest first. */
  readonly pings: number[];
  /** True if a PING arrived while this node was stalled, so the PONG has not been sent yet. */
  owesPong: boolean;
  hasGossiped: boolean;
}

/** A new node is a healthy master without slots or links. A time of NEVER means that the event has not occurred. */
export class KnownNode {
  id: string;
  /**
   * The ID that a master shares with its replicas (the shard ID in Redis). Redis 7.0 announces none, so the node ID is
   * used instead.
   */
  groupId: string;
  address: Address;
  hostname = '';
  humanName = '';
  zone = '';
  knowsExtensions = false;
  /**
   * The handshake in progress, or null. During the handshake, `id` is a random placeholder. `greeting` is the type of
   * the first packet on the link.
   */
  handshake: { greeting: 'meet' | 'ping'; startedAt: number } | null = null;

  isMaster = true;
  master: KnownNode | null = null;
  /** The node's configEpoch: the highest epoch that it had as a master. */
  epoch = 0;
  slots: SlotRange[] = [];
  /**
   * The subset of `slots` that the node no longer claims. Clients are still redirected to the node until another master
   * claims these slots, with any configEpoch.
   */
  released: SlotRange[] = [];
  /** When this node last recorded a change of the node's role or configEpoch. */
  changedAt = NEVER;
  offset = 0;
  neverFailsOver = false;

  dialled: Link | null = null;
  accepted: Link | null = null;
  /** When this node began to wait for a pong from the node. Reconnecting does not reset the time. */
  awaitedSince = NEVER;
  pongAt = NEVER;
  packetAt = NEVER;
  /** True if the node was loaded from nodes.conf and has not responded since startup. */
  isUnconfirmed = false;
  health: 'ok' | 'suspected' | 'failed' = 'ok';
  failedAt = NEVER;
  /** Failure reports: the masters that cannot reach the node, with the time of each master's latest report. */
  readonly reports = new Map<KnownNode, number>();

  /** When this node last voted for one of the node's replicas. */
  votedAt = NEVER;
  /** True if this master is a valid target of replica migration, because it is expected to have a replica. */
  wantsReplica = false;
  orphanedAt = NEVER;

  constructor(id: string, address: Address) {
    this.id = id;
    this.groupId = id;
    this.address = address;
  }

  /** The node's master, or the node itself if it is a master or its master is unknown. */
  get head(): KnownNode {
    return this.master ?? this;
  }

  get claimed(): SlotRange[] {
    return subtract(this.slots, this.released);
  }

  get isVoter(): boolean {
    return this.isMaster && this.slots.length > 0;
  }

  get hasAddress(): boolean {
    return this.address.ip !== '' && this.address.busPort !== 0;
  }

  get flags(): number {
    if (this.handshake !== null) return FLAG.handshake;
    return (
      (this.isMaster ? FLAG.master : FLAG.replica) |
      (this.health === 'ok' ? 0 : FLAG[this.health]) |
      (this.address === NO_ADDRESS ? FLAG.noAddress : 0) |
      (this.neverFailsOver ? FLAG.noFailover : 0)
    );
  }
}
