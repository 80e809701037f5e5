/**
 * The region state shared by all threads. It is allocated only if Raft is enabled.
 *
 *   layout         Int32: the number of regions, then the region of each shard
 *   words          for each region: the status as Float64; then its MODE, and its TICKET counters, each on a cache line
 *                  of its own; the followers' ids
 *   descriptions   JSON for each region
 *   receiptLinks   Int32: the number of this node's relay links that expect receipts
 *   runningTags    for each thread, on a cache line of its own: the connection tag of its running request, as Float64
 *
 * Invariant 1: a region's mode changes under all latches, together with the generation of the state word
 *              (rule "decide under the latch"). The only exception is a log entry that fails to apply: it sets the mode
 *              `loading` under the latches of the shards that it has modified.
 *
 * Invariant 2: only the Raft thread writes the status. It stores `committed` before it advances a durable position.
 */
import { createGrowingMemory } from '../../../native-free-shm/growing-memory.ts';
import { MAX_THREAD } from '../../../native-free-shm/sync/latch.ts';
import { SharedJson } from '../../../native-free-shm/sync/shared-json.ts';
import type { ShardRange } from '../../storage/shard/shard-range.ts';
import { PROCESS, type SharedMemory, STATE } from '../../storage/shard/shared-memory.ts';
import type { Members, NodeId, Role } from './core/raft-types.ts';
import type { ApplyFailure, RegionStatus } from './region-ports.ts';

/** The mode of a region, which determines what commands may do with its shards. */
export const MODE = {
  /** The in-memory data is empty or incomplete. */
  loading: 0,
  /** The in-memory data reflects only committed log entries. */
  following: 1,
  /** The node has lost leadership. Workers stop waiting for the commit of their replies. */
  deposed: 2,
  /** The node is leader, but commands wait for a leadership transfer or a split to finish. */
  paused: 3,
  leading: 4,
} as const;

/**
 * The read consistency of a connection (CLIENT CONSISTENCY). From `log` to `lease`, a lower number is stricter.
 * `standard` uses the setting raft-reads.
 */
export const READ_MODE = { standard: 0, log: 1, index: 2, lease: 3, stale: 4, after: 5 } as const;

/**
 * The confirmation that a read can wait for: a committed log entry (`log`), or a heartbeat round acknowledged by a
 * majority (`index`, as in ReadIndex).
 */
export const TICKET = { log: 0, index: 1 } as const;

/** Indexes of a region's Float64 status words. RegionStatus documents the fields. */
export const STATUS = {
  term: 0,
  leader: 1,
  lastIndex: 2,
  stored: 3,
  committed: 4,
  applied: 5,
  snapshotIndex: 6,
  /** This word and the next are timestamps of Clock.uptimeMs. */
  leaseUntilMs: 7,
  freshAtMs: 8,
} as const;
/** The index of the first of the words that store the newest confirmed ticket of each TICKET kind. */
const CONFIRMED = 9;
/** This word is 1 if a WAIT command has counted follower acknowledgements and must be woken when more arrive. */
const ACKS_REQUESTED = 11;
/** The number of followers, followed by the match index of each follower. WAIT counts at most MAX_FOLLOWERS. */
const FOLLOWERS = 12;
const MAX_FOLLOWERS = 35;
const MODE_WORD = 48;
const REPAIRING_WORD = 49;
const GROUP_FULL_WORD = 50;
const TICKETS_AT = 448;
/** The byte offset of the followers' ids, stored as Float64 in the same order as their match indexes. */
const FOLLOWER_IDS_AT = 512;
const CACHE_LINE_BYTES = 64;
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

/** Information about this node that the Raft thread publishes to the other threads. */
export interface RaftNodeInfo {
  readonly id: NodeId;
  /** The id of the group, in hexadecimal. */
  readonly groupId: string;
  readonly secret: string;
  /** The members to which this node has no working link. */
  readonly unreachable: readonly NodeId[];
  /** A random id of the current process of this node, and of each member to which this node has a link. */
  readonly incarnations?: Readonly<Record<NodeId, string>>;
  /** How many times this node, as leader, has detected a member whose disk was restored from an old copy. */
  readonly staleDisks?: number;
  /** True while this node has not found an address at which the other members can reach it. */
  readonly lacksAddress?: boolean;
  /** The revision of the group's ACL users that is active on this node, or 0. */
  readonly usersRevision?: number;
  /** The election timeout currently used by this node. */
  readonly electionMs?: number;
  /** Increases when this node loses its leader or majority and when that outage ends, so it is odd during an outage. */
  readonly outageCounter?: number;
  /** The connections in whose requests a member was recently stuck or has failed (failover/fatal-requests.ts). */
  readonly fatalTags?: readonly number[];
}

export interface RaftMemory {
  node: SharedArrayBuffer;
  layout: SharedArrayBuffer;
  words: SharedArrayBuffer;
  descriptions: SharedArrayBuffer[];
  receiptLinks: SharedArrayBuffer;
  runningTags: SharedArrayBuffer;
}

/** Creates the shared memory, with capacity for one region per shard. Region 0 has all shards at first. */
export function createRaftMemory(shards: number): RaftMemory {
  const layout = new SharedArrayBuffer((1 + shards) * 4);
  new Int32Array(layout)[0] = 1;
  const descriptions = Array.from({ length: shards }, () => createGrowingMemory(DESCRIPTION_BYTES));
  const node = createGrowingMemory(DESCRIPTION_BYTES);
  const words = new SharedArrayBuffer(shards * REGION_BYTES);
  const runningTags = new SharedArrayBuffer((MAX_THREAD + 1) * CACHE_LINE_BYTES);
  const memory = { node, layout, words, descriptions, runningTags, receiptLinks: new SharedArrayBuffer(4) };
  for (const region of new SharedRaftState(memory).regions) region.forgetData();
  return memory;
}

/**
 * Creates the Raft memory for the shards of `shared`, and sets STATE.asksPlacement so that the region gate checks every
 * command, because this node leads no region yet.
 */
export function createGatedRaftMemory(shared: SharedMemory): RaftMemory {
  new Int32Array(shared.process)[PROCESS.state] |= STATE.asksPlacement;
  return createRaftMemory(shared.shards.length);
}

/** A thread's view of the shared state of one region: its mode, status, read tickets and description. */
export class SharedRegionState {
  readonly number: number;
  /** The status words, indexed by STATUS. */
  readonly status: Float64Array;
  /** Reads as null until the Raft thread has opened the region. */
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

  /**
   * True if this node leads the region and no majority has free disk space. Changes under all latches, like the mode
   * (invariant 1).
   */
  get isGroupFull(): boolean {
    return this.status[GROUP_FULL_WORD] !== 0;
  }

  set isGroupFull(isFull: boolean) {
    this.status[GROUP_FULL_WORD] = +isFull;
  }

  /** True if, since the last load, the applied index has reached a commit index reported by a leader. */
  get hasCaughtUp(): boolean {
    const { status } = this;
    const hasAll =
      status[STATUS.applied] >= status[STATUS.committed] && status[STATUS.applied] > status[STATUS.snapshotIndex];
    return hasAll || status[STATUS.freshAtMs] > Number.NEGATIVE_INFINITY;
  }

  /**
   * Returns a new read ticket: a sequence number that the Raft thread later confirms. A worker takes a ticket after its
   * reads have run. `kind` is a TICKET value.
   */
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
   * Returns the number of followers that have persisted the log entry at `index`, and requests a wake-up on the next
   * status update. Meaningful only on the leader.
   */
  followersWith(index: number): number {
    const { status } = this;
    status[ACKS_REQUESTED] = 1;
    return status.subarray(FOLLOWERS + 1, FOLLOWERS + 1 + status[FOLLOWERS]).filter((match) => match >= index).length;
  }

  /**
   * Returns how many log entries each follower is behind. Available only on the leader, and only for followers that
   * have acknowledged a log entry.
   */
  followerLags(): [id: NodeId, entries: number][] {
    const { status } = this;
    const matches = Array.from(status.subarray(FOLLOWERS + 1, FOLLOWERS + 1 + status[FOLLOWERS]));
    return matches.flatMap((match, i) =>
      match === 0 ? [] : [[this.followerIds[i], Math.max(0, status[STATUS.lastIndex] - match)]],
    );
  }

  /** Returns true if `followersWith` has been called since the last call of this method. */
  takeAcksRequested(): boolean {
    if (this.status[ACKS_REQUESTED] === 0) return false;
    this.status[ACKS_REQUESTED] = 0;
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

/** A thread's view of RaftMemory: the regions, the region of each shard, and the information about this node. */
export class SharedRaftState {
  /** All regions by number, including those that do not exist yet. */
  readonly regions: readonly SharedRegionState[];
  readonly regionOfShard: Int32Array;
  readonly node: SharedJson<RaftNodeInfo>;
  readonly receiptLinks: Int32Array;
  private readonly layout: Int32Array;
  private readonly runningTags: SharedArrayBuffer;

  constructor(memory: RaftMemory) {
    this.regions = memory.descriptions.map((_, number) => new SharedRegionState(memory, number));
    this.node = new SharedJson(memory.node);
    this.receiptLinks = new Int32Array(memory.receiptLinks);
    this.runningTags = memory.runningTags;
    this.layout = new Int32Array(memory.layout);
    this.regionOfShard = this.layout.subarray(1);
  }

  /** Returns a view of one word: the connection tag of the request that a thread is executing. */
  runningTag(thread: number): Float64Array {
    return new Float64Array(this.runningTags, thread * CACHE_LINE_BYTES, 1);
  }

  /** Returns the numbers of the threads that are executing a request. */
  runningThreads(): number[] {
    return Array.from({ length: MAX_THREAD + 1 }, (_, thread) => thread).filter((one) => this.runningTag(one)[0] !== 0);
  }

  /** The highest region number plus 1. */
  get count(): number {
    return this.layout[0];
  }

  /** A number that grows with each split, because a new region has a higher number than its parent. */
  get layoutVersion(): number {
    let sum = 0;
    if (this.count > 1) for (const region of this.regionOfShard) sum += region;
    return sum;
  }

  regionOf(shard: number): SharedRegionState {
    return this.regions[this.regionOfShard[shard]];
  }

  /**
   * Returns true if this node is the active leader for the shard and may therefore modify it. The result is exact while
   * the shard's latch is held.
   */
  leads(shard: number): boolean {
    return this.regionOf(shard).mode === MODE.leading;
  }

  /** True if some shard lacks committed keys in memory, or contains keys that will be discarded. */
  get isIncomplete(): boolean {
    const { regions } = this;
    return this.regionOfShard.some((n) => regions[n].mode === MODE.loading || regions[n].mode === MODE.deposed);
  }

  /**
   * True if the in-memory data is incomplete, or if a region has loaded its snapshot but may not have applied much of
   * the log after it.
   */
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

  /** Assigns shards to a region. The caller must hold all latches. */
  assign(region: number, shards: ShardRange): void {
    this.regionOfShard.fill(region, shards.first, shards.end);
    this.layout[0] = Math.max(this.count, region + 1);
  }
}
