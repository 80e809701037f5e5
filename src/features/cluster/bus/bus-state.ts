/** The whole state of the core. Only `step` (bus-core.ts) changes it. */
import type { SlotRange } from '../../../storage/shard/topology.ts';
import type { BusOutput, BusReply, BusSettings, BusView, LinkId, LocalFacts } from './bus-types.ts';
import { KnownNode, type Link, NEVER } from './known-node.ts';
import type { Address, Extensions, Header } from './packet.ts';

export const TICK_MS = 100;

/** The fields of a header in which this node describes itself. */
export type Claim = Pick<Header, 'sender' | 'flags' | 'master' | 'currentEpoch' | 'epoch' | 'slots'> &
  Pick<Extensions, 'groupId'>;

/** The role and slots that a save allows this node to serve, minus what the node has lost since that save began. */
export interface Grant {
  isMaster: boolean;
  slots: SlotRange[];
}

/** An output that waits for a save. */
export type Held =
  | { type: 'reply'; request: number; reply: BusReply }
  | { type: 'vote'; candidate: KnownNode; epoch: number }
  | { type: 'vote-request'; election: Election }
  | { type: 'announcement' };

export interface Election {
  startsAt: number;
  /** The number of replicas of the same master that have more data. */
  rank: number;
  /** The epoch of the election, or 0 if it has not started. */
  epoch: number;
  readonly isForced: boolean;
  readonly votes: Set<KnownNode>;
}

/** Begins as a master with a random id, no slots and no peers. Its times are in ms, on the clock of `now`. */
export class BusState {
  settings: BusSettings;
  readonly random: () => number;
  facts: LocalFacts = { offset: 0, masterSilenceMs: Infinity, isStuck: false, hasApplyError: false };
  /** The outputs of the current step. */
  outputs: BusOutput[] = [];

  /** The caller's clock plus `clockLead`. It never runs backwards. */
  now: number;
  clockLead = 0;
  readonly startedAt: number;
  tickedAt: number;
  extraPingAt = NEVER;

  readonly myself: KnownNode;
  /** All other nodes, by id. */
  readonly peers = new Map<string, KnownNode>();
  /** Ids that gossip must not bring back, and until when. */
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
  /** The running manual failover, on the replica. `offset` is where the stream of the paused master ends. */
  manualFailover: { endsAt: number; isForced: boolean; offset: number | null } | null = null;
  /** The running manual failover, on the master. */
  pause: { id: number; startedAt: number; replica: KnownNode; offset: number | null } | null = null;
  lastPause = 0;

  needsSave = true;
  /** The outputs that wait for a save that has not begun. */
  held: Held[] = [];
  saving: { claim: Claim; grant: Grant; held: Held[] } | null = null;
  savedClaim: Claim;
  grant: Grant = { isMaster: true, slots: [] };

  /** This field and those below track what the driver has been told. */
  needsView = true;
  view: BusView | null = null;
  following: { node: KnownNode; address: Address } | null = null;
  isPaused = false;
  /** The lost slots whose keys are dropped after the next view. */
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

  /** Requests a save and a new view. Call it after each change of what nodes.conf holds. */
  changed(): void {
    this.needsSave = true;
    this.needsView = true;
  }

  afterSave(held: Held): void {
    this.changed();
    this.held.push(held);
  }

  /** Tells all nodes about a change of this one, sooner than the pings would. */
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
