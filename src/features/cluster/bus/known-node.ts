/** What this node knows about a node of the cluster, itself included. Times are those of BusState.now. */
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

/** Two nodes have two links. Each sends on the one that it has dialled, and answers on the other. */
export interface Link {
  readonly id: LinkId;
  readonly createdAt: number;
  /** The peer, or null if the link was accepted and no known node has sent on it yet. */
  node: KnownNode | null;
  isUp: boolean;
  remoteIp: string;
  localIp: string;
  /** The times at which the unanswered pings left, oldest first. */
  readonly pings: number[];
  /** A ping came while this node was stuck. */
  owesPong: boolean;
  hasGossiped: boolean;
}

/** Begins as a healthy master without slots or links. A time of NEVER means that the event has not happened. */
export class KnownNode {
  id: string;
  /** The id of its group. Redis 7.0 announces none; the node's id then stands in. */
  groupId: string;
  address: Address;
  hostname = '';
  humanName = '';
  zone = '';
  knowsExtensions = false;
  /** The running handshake. While it is set, `id` is made up. `greeting` is the packet that opens its link. */
  handshake: { greeting: 'meet' | 'ping'; startedAt: number } | null = null;

  isMaster = true;
  master: KnownNode | null = null;
  /** The highest epoch that it had as a master. */
  epoch = 0;
  slots: SlotRange[] = [];
  /**
   * The part of `slots` that it no longer claims. Clients go there until another master claims them, with any epoch.
   */
  released: SlotRange[] = [];
  /** The time at which its role or epoch last changed here. */
  changedAt = NEVER;
  offset = 0;
  neverFailsOver = false;

  dialled: Link | null = null;
  accepted: Link | null = null;
  /** The time since which this node has waited for a pong, over all links that it has tried. */
  awaitedSince = NEVER;
  pongAt = NEVER;
  packetAt = NEVER;
  /** It is known from nodes.conf, and has not answered since the start. */
  isUnconfirmed = false;
  health: 'ok' | 'suspected' | 'failed' = 'ok';
  failedAt = NEVER;
  /** The masters that cannot reach it, and when they last said so. */
  readonly reports = new Map<KnownNode, number>();

  /** The time at which this node last voted for one of its replicas. */
  votedAt = NEVER;
  /** Spare replicas move only to masters that are meant to have one. */
  wantsReplica = false;
  orphanedAt = NEVER;

  constructor(id: string, address: Address) {
    this.id = id;
    this.groupId = id;
    this.address = address;
  }

  /** The master of its group. */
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
