/** The complete state of the cluster protocol. Only `step` (bus-core.ts) changes it. */
import type { SlotRange } from '../../../storage/shard/topology.ts';
import type { BusOutput, BusReply, BusSettings, BusView, LinkId, LocalFacts } from './bus-types.ts';
import { KnownNode, type Link, NEVER } from './known-node.ts';
import type { Address, Extensions, Header } from './packet.ts';

export const TICK_MS = 100;

/** The packet fields in which this node advertises its ID, role, epochs and slots. */
export type Claim = Pick<Header, 'sender' | 'flags' | 'master' | 'currentEpoch' | 'epoch' | 'slots'> &
  Pick<Extensions, 'groupId'>;

/**
 * The role and slots that this node may serve because they are saved in nodes.conf, minus whatever the node has lost
 * since that save began.
 */
export interface Grant {
  isMaster: boolean;
  slots: SlotRange[];
  /** The migrating slots, for whose missing keys the node may reply ASK. */
  migrating: number[];
}

/** An output that is deferred until nodes.conf has been saved. */
export type DeferredOutput =
  | { type: 'reply'; request: number; reply: BusReply }
  | { type: 'vote'; candidate: KnownNode; epoch: number }
  | { type: 'vote-request'; election: Election }
  | { type: 'announcement' };

export interface Election {
  startsAt: number;
  /** The replica rank: the number of replicas of the same master that have a higher replication offset. */
  rank: number;
  /** The epoch of the election, or 0 if it has not started. */
  epoch: number;
  readonly isForced: boolean;
  readonly votes: Set<KnownNode>;
}

/**
 * A new state is a master with a random ID, no slots and no peers. All times are milliseconds on the clock of `now`.
 */
export class BusState {
  settings: BusSettings;
  readonly random: () => number;
  facts: LocalFacts = { offset: 0, isSyncing: false, masterSilenceMs: Infinity, isStuck: false, hasApplyError: false };
  /** The outputs of the current step. */
  outputs: BusOutput[] = [];

  /** Monotonic time: the caller's wall clock plus `clockLead`. It never runs backwards. */
  now: number;
  clockLead = 0;
  readonly startedAt: number;
  tickedAt: number;
  extraPingAt = NEVER;

  readonly myself: KnownNode;
  /** All other nodes, by id. */
  readonly peers = new Map<string, KnownNode>();
  /**
   * The blacklist of CLUSTER FORGET: node IDs that gossip must not add again, with the time at which each entry
   * expires.
   */
  readonly forgotten = new Map<string, number>();
  readonly links = new Map<LinkId, Link>();
  lastLink = 0;

  currentEpoch = 0;
  lastVoteEpoch = 0;
  readonly migrating = new Map<number, KnownNode>();
  readonly importing = new Map<number, KnownNode>();
  isUp = false;
  inMinorityAt = NEVER;

  election: Election | null = null;
  staleDataLoggedAt = NEVER;
  /**
   * The manual failover in progress, on the replica. `offset` is the final replication offset of the paused master, or
   * null until it is known.
   */
  manualFailover: { endsAt: number; isForced: boolean; offset: number | null } | null = null;
  /** The manual failover in progress, on the master. */
  pause: { id: number; startedAt: number; replica: KnownNode; offset: number | null } | null = null;
  lastPause = 0;

  needsSave = true;
  /** The outputs that are deferred until the next save, which has not started yet. */
  held: DeferredOutput[] = [];
  saving: { claim: Claim; grant: Grant; held: DeferredOutput[] } | null = null;
  savedClaim: Claim;
  grant: Grant = { isMaster: true, slots: [], migrating: [] };

  /** This field and the following fields track which outputs the driver has received or still needs. */
  needsView = true;
  view: BusView | null = null;
  following: { node: KnownNode; address: Address } | null = null;
  isPaused = false;
  /** Slots lost to another master. Their keys are deleted after the next view is emitted. */
  lostSlots: SlotRange[] = [];

  constructor(settings: BusSettings, random: () => number, now: number) {
    this.settings = settings;
    this.random = random;
    this.now = this.startedAt = this.tickedAt = now;
    this.myself = new KnownNode(this.newId(), settings.address);
    this.myself.groupId = this.newId();
    this.savedClaim = this.claim();
  }

  /** Returns all nodes, with this node first. */
  nodes(): KnownNode[] {
    return [this.myself, ...this.peers.values()];
  }

  find(id: string): KnownNode | undefined {
    const node = id === this.myself.id ? this.myself : this.peers.get(id);
    return node?.handshake === null ? node : undefined;
  }

  replicasOf(master: KnownNode): KnownNode[] {
    return this.nodes().filter((node) => node.master === master);
  }

  voters(): KnownNode[] {
    return this.nodes().filter((node) => node.isVoter);
  }

  quorum(): number {
    return (this.voters().length >> 1) + 1;
  }

  claim(): Claim {
    const { id, flags, master, head } = this.myself;
    const { currentEpoch } = this;
    const { epoch, claimed: slots, groupId } = head;
    return { sender: id, flags, master: master?.id ?? null, currentEpoch, epoch, slots, groupId };
  }

  /** Requests a save and a new view. Call it after every change to state that is stored in nodes.conf. */
  changed(): void {
    this.needsSave = true;
    this.needsView = true;
  }

  afterSave(held: DeferredOutput): void {
    this.changed();
    this.held.push(held);
  }

  /**
   * Schedules a PONG broadcast after the next save, so that all nodes learn of a change to this node before the next
   * regular ping.
   */
  announce(): void {
    this.changed();
    if (!this.held.some(({ type }) => type === 'announcement')) this.held.push({ type: 'announcement' });
  }

  seeEpoch(epoch: number): void {
    if (epoch <= this.currentEpoch) return;
    this.currentEpoch = epoch;
    this.changed();
  }

  unixMs(time: number): number {
    return Math.max(0, Math.floor(time - this.clockLead));
  }

  newId(): string {
    return Array.from({ length: 40 }, () => Math.floor(16 * this.random()).toString(16)).join('');
  }

  log(level: 'verbose' | 'notice' | 'warning', text: string): void {
    this.outputs.push({ type: 'log', level, text });
  }
}
