/**
 * What all threads know of the regions. It exists only with Raft on.
 *
 *   layout         Int32: the number of regions, then the region of each shard
 *   words          for each region: the status as Float64; then its MODE, and its TICKET counters, each on a cache line
 *                  of its own; the followers' ids
 *   descriptions   JSON for each region
 *
 * Invariant 1: a mode changes under all latches, together with the generation of the state word
 *              (rule "decide under the latch"). Only a log entry that fails sets the mode `loading` under fewer
 *              latches, namely those of the shards that it has changed.
 * Invariant 2: only the Raft thread writes the status. It stores `committed` before it moves a durable position.
 */
import { createGrowingMemory } from '../../../native-free-shm/growing-memory.ts';
import { SharedJson } from '../../../native-free-shm/sync/shared-json.ts';
import type { ShardRange } from '../../storage/shard/shard-range.ts';
import { PROCESS, type SharedMemory, STATE } from '../../storage/shard/shared-memory.ts';
import type { Members, NodeId, Role } from './core/raft-types.ts';
import type { ApplyFailure, RegionStatus } from './region-ports.ts';

/** What commands may do with the shards of a region. */
export const MODE = {
  /** Memory is empty or incomplete. */
  loading: 0,
  /** Memory has committed log entries only. */
  following: 1,
  /** The node has stopped leading. Workers fail the replies that they hold. */
  deposed: 2,
  /** The node leads, but commands wait for a transfer or a split. */
  paused: 3,
  leading: 4,
} as const;

/**
 * How a connection reads (CLIENT CONSISTENCY). Up to `lease`, a lower number waits for more. `standard`: the setting
 * raft-reads decides.
 */
export const READ_MODE = { standard: 0, log: 1, index: 2, lease: 3, stale: 4, after: 5 } as const;

/** What a read can wait for: a committed log entry, or the answer of a majority. */
export const TICKET = { log: 0, index: 1 } as const;

/** Float64 words of a region. RegionStatus describes them. */
export const STATUS = {
  term: 0,
  leader: 1,
  lastIndex: 2,
  stored: 3,
  committed: 4,
  applied: 5,
  snapshotIndex: 6,
  /** These two are times of Clock.uptimeMs. */
  leaseUntilMs: 7,
  freshAtMs: 8,
} as const;
/** The first of the words with the confirmed tickets, indexed by TICKET. */
const CONFIRMED = 9;
/** This word is 1 if WAIT has counted copies, and must be woken when there are more. */
const COPIES_ASKED = 11;
/** The number of followers, then the last stored log entry of each. WAIT counts at most MAX_FOLLOWERS. */
const FOLLOWERS = 12;
const MAX_FOLLOWERS = 35;
const MODE_WORD = 48;
const REPAIRING_WORD = 49;
const GROUP_FULL_WORD = 50;
const TICKETS_AT = 448;
/** The byte offset of the followers' ids, which are Float64 in the order of their log entries. */
const FOLLOWER_IDS_AT = 512;
const REGION_BYTES = 832;
const DESCRIPTION_BYTES = 32 * 1024;

/** The part of the status that seldom changes. */
export interface RegionDescription {
  readonly role: Role;
  readonly disk: RegionStatus['disk'];
  readonly members: Members;
  readonly failure: ApplyFailure | null;
  readonly repairs: number;
}

/** The facts about this node. The Raft thread writes them. */
export interface NodeFacts {
  readonly id: NodeId;
  /** The id of the group, in hexadecimal. */
  readonly groupId: string;
  readonly secret: string;
  /** The members to which this node has no working link. */
  readonly unreachable: readonly NodeId[];
  /** How often this node has found, as leader, that the disk of a member is an old copy. */
  readonly staleDisks?: number;
  /** The members that have announced an earlier version than this node's on an open link. */
  readonly olderMembers?: readonly NodeId[];
  /** True while this node knows no address at which the other members reach it. */
  readonly lacksAddress?: boolean;
  /** The revision of the group's users that is in force here, or 0. */
  readonly usersRevision?: number;
  /** The election timeout that is in force here. */
  readonly electionMs?: number;
}

export interface RaftMemory {
  node: SharedArrayBuffer;
  layout: SharedArrayBuffer;
  words: SharedArrayBuffer;
  descriptions: SharedArrayBuffer[];
}

/** Creates the shared memory, with capacity for one region per shard. Region 0 has all shards at first. */
export function createRaftMemory(shards: number): RaftMemory {
  const layout = new SharedArrayBuffer((1 + shards) * 4);
  new Int32Array(layout)[0] = 1;
  const descriptions = Array.from({ length: shards }, () => createGrowingMemory(DESCRIPTION_BYTES));
  const node = createGrowingMemory(DESCRIPTION_BYTES);
  const memory = { node, layout, words: new SharedArrayBuffer(shards * REGION_BYTES), descriptions };
  for (const region of new RaftWords(memory).regions) region.forgetData();
  return memory;
}

/**
 * Creates the memory for the shards of `shared`, and makes all commands pass the region gate, because this node leads
 * nothing yet.
 */
export function closedRaftMemory(shared: SharedMemory): RaftMemory {
  new Int32Array(shared.process)[PROCESS.state] |= STATE.asksPlacement;
  return createRaftMemory(shared.shards.length);
}

/** A thread's view of the shared state of one region: its mode, status, read tickets and description. */
export class RegionWords {
  readonly number: number;
  /** The status words, indexed by STATUS. */
  readonly status: Float64Array;
  /** It reads as null until the Raft thread has opened the region. */
  readonly description: SharedJson<RegionDescription>;
  private readonly tickets: BigInt64Array;
  private readonly followerIds: Float64Array;

  constructor(memory: RaftMemory, number: number) {
    this.number = number;
    this.status = new Float64Array(memory.words, number * REGION_BYTES, TICKETS_AT / 8);
    this.tickets = new BigInt64Array(memory.words, number * REGION_BYTES + TICKETS_AT, 2);
    this.followerIds = new Float64Array(memory.words, number * REGION_BYTES + FOLLOWER_IDS_AT, MAX_FOLLOWERS);
    this.description = new SharedJson(memory.descriptions[number]);
  }

  get mode(): number {
    return this.status[MODE_WORD];
  }

  set mode(mode: number) {
    this.status[MODE_WORD] = mode;
  }

  /**
   * True if the region has discarded its data because it cannot apply a log entry, and has not loaded a snapshot yet.
   */
  get isRepairing(): boolean {
    return this.status[REPAIRING_WORD] !== 0;
  }

  set isRepairing(isRepairing: boolean) {
    this.status[REPAIRING_WORD] = +isRepairing;
  }

  /** True if this node leads the region, and no majority has disk space. It changes like the mode (invariant 1). */
  get isGroupFull(): boolean {
    return this.status[GROUP_FULL_WORD] !== 0;
  }

  set isGroupFull(isFull: boolean) {
    this.status[GROUP_FULL_WORD] = +isFull;
  }

  /** True if memory has reached a commit index that a leader named, since the last load. */
  get hasCaughtUp(): boolean {
    const { status } = this;
    const hasAll =
      status[STATUS.applied] >= status[STATUS.committed] && status[STATUS.applied] > status[STATUS.snapshotIndex];
    return hasAll || status[STATUS.freshAtMs] > Number.NEGATIVE_INFINITY;
  }

  /** Returns a new ticket. A worker takes one after reads have run. `kind` is a TICKET number. */
  takeTicket(kind: number): number {
    return Number(Atomics.add(this.tickets, kind, 1n)) + 1;
  }

  newestTicket(kind: number): number {
    return Number(Atomics.load(this.tickets, kind));
  }

  confirmedTicket(kind: number): number {
    return this.status[CONFIRMED + kind];
  }

  /**
   * Returns the number of followers that have stored the log entry at `index`, and asks to be woken on news. Only a
   * leader knows this.
   */
  followersWith(index: number): number {
    const { status } = this;
    status[COPIES_ASKED] = 1;
    return status.subarray(FOLLOWERS + 1, FOLLOWERS + 1 + status[FOLLOWERS]).filter((match) => match >= index).length;
  }

  /**
   * Returns how many log entries each follower lacks. Only a leader knows this, and only of followers that have
   * confirmed a log entry to it.
   */
  followerLags(): [id: NodeId, entries: number][] {
    const { status } = this;
    const matches = Array.from(status.subarray(FOLLOWERS + 1, FOLLOWERS + 1 + status[FOLLOWERS]));
    return matches.flatMap((match, i) =>
      match === 0 ? [] : [[this.followerIds[i], Math.max(0, status[STATUS.lastIndex] - match)]],
    );
  }

  /** Returns true if `followersWith` has been called since the last call. */
  takeCopiesAsked(): boolean {
    if (this.status[COPIES_ASKED] === 0) return false;
    this.status[COPIES_ASKED] = 0;
    return true;
  }

  /**
   * Resets the applied index, lease and freshness, so that no read relies on the region's memory until the next
   * `store`.
   */
  forgetData(): void {
    this.status[STATUS.applied] = 0;
    this.status[STATUS.leaseUntilMs] = this.status[STATUS.freshAtMs] = Number.NEGATIVE_INFINITY;
  }

  store(from: RegionStatus): void {
    const { status } = this;
    status[STATUS.leaseUntilMs] = from.leaseUntilMs;
    status[STATUS.term] = from.term;
    status[STATUS.leader] = from.leader;
    status[STATUS.lastIndex] = from.lastIndex;
    status[STATUS.stored] = from.stored;
    status[STATUS.committed] = from.committed;
    status[STATUS.applied] = from.applied;
    status[STATUS.snapshotIndex] = from.snapshotIndex;
    status[STATUS.freshAtMs] = from.freshAtMs;
    status[CONFIRMED + TICKET.log] = from.logReadsConfirmed;
    status[CONFIRMED + TICKET.index] = from.indexReadsConfirmed;
    const followers = Math.min(from.followers.length, MAX_FOLLOWERS);
    for (let i = 0; i < followers; i++) {
      status[FOLLOWERS + 1 + i] = from.followers[i].match;
      this.followerIds[i] = from.followers[i].id;
    }
    status[FOLLOWERS] = followers;
  }
}

/** A thread's view of RaftMemory: the regions, the region of each shard, and the facts about this node. */
export class RaftWords {
  /** All regions by number, including those that do not exist yet. */
  readonly regions: readonly RegionWords[];
  readonly regionOfShard: Int32Array;
  readonly node: SharedJson<NodeFacts>;
  private readonly layout: Int32Array;

  constructor(memory: RaftMemory) {
    this.regions = memory.descriptions.map((_, number) => new RegionWords(memory, number));
    this.node = new SharedJson(memory.node);
    this.layout = new Int32Array(memory.layout);
    this.regionOfShard = this.layout.subarray(1);
  }

  /** The highest number of a region, plus 1. */
  get count(): number {
    return this.layout[0];
  }

  regionOf(shard: number): RegionWords {
    return this.regions[this.regionOfShard[shard]];
  }

  /**
   * Returns true if this node may change the shard by its own decision. The answer is exact under the shard's latch.
   */
  leads(shard: number): boolean {
    return this.regionOf(shard).mode === MODE.leading;
  }

  /** True if memory lacks committed keys of some shard, or has keys that will be dropped. */
  get isIncomplete(): boolean {
    const { regions } = this;
    return this.regionOfShard.some((n) => regions[n].mode === MODE.loading || regions[n].mode === MODE.deposed);
  }

  /** True if memory is incomplete, or if a region has loaded its snapshot but may lack much of the log after it. */
  get isBehind(): boolean {
    return this.isIncomplete || this.regionOfShard.some((number) => !this.regions[number].hasCaughtUp);
  }

  /**
   * True if some region has discarded its data because it cannot apply a log entry, and has not loaded a snapshot yet.
   */
  get isRepairing(): boolean {
    return this.regions.some((region) => region.isRepairing);
  }

  /** True if the disk of this node is full. */
  get isDiskFull(): boolean {
    return this.regions.some(({ description }) => description.read()?.disk === 'full');
  }

  get leadsAny(): boolean {
    return this.regions.some(({ mode }) => mode >= MODE.paused);
  }

  /** Gives shards to a region. The caller must hold all latches. */
  assign(region: number, shards: ShardRange): void {
    this.regionOfShard.fill(region, shards.first, shards.end);
    this.layout[0] = Math.max(this.count, region + 1);
  }
}
