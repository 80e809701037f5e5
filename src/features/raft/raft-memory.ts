/**
 * What all threads know of the regions. It exists only with Raft on.
 *
 *   layout         Int32: the number of regions, then the region of each shard
 *   words          for each region: the status as Float64; then its MODE, and its TICKET counters, each on a cache line of its own
 *   descriptions   JSON for each region
 *
 * Invariant 1: a mode changes under all latches, together with the generation of the state word (rule "decide under the latch").
 *              Only a round that fails sets the mode `loading` under fewer latches, namely those of the shards that it has changed.
 * Invariant 2: only the Raft thread writes the status. It stores `committed` before it moves a durable position.
 */
import { sparseBytes } from '../../../native-free-shm/shared-bytes.ts';
import { SharedJson } from '../../../native-free-shm/shared-json.ts';
import type { ShardRange } from '../../storage/shard/shard-range.ts';
import { PROCESS, type SharedMemory, STATE } from '../../storage/shard/shared-memory.ts';
import type { Members, NodeId, Role } from './core/raft-types.ts';
import type { ApplyFailure, DiskState, RegionStatus } from './region-ports.ts';

/** What commands may do with the shards of a region. */
export const MODE = {
  /** Memory is empty or incomplete. */
  loading: 0,
  /** Memory has committed rounds only. */
  following: 1,
  /** The node has stopped leading. Workers fail the replies that they hold. */
  deposed: 2,
  /** The node leads, but commands wait for a transfer or a split. */
  paused: 3,
  leading: 4,
} as const;

/** How a connection reads (CLIENT CONSISTENCY). Up to `lease`, a lower number waits for more. `standard`: the setting raft-reads decides. */
export const READ_MODE = { standard: 0, log: 1, index: 2, lease: 3, stale: 4, after: 5 } as const;

/** What a read can wait for: a committed round, or the answer of a majority. */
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
  /** Both by Clock.uptimeMs. */
  leaseUntilMs: 7,
  freshAtMs: 8,
} as const;
/** By TICKET. */
const CONFIRMED = 9;
/** 1: WAIT has counted copies, and needs a ring when there are more. */
const COPIES_ASKED = 11;
/** Their number, then the last stored round of each. WAIT counts no further ones. */
const FOLLOWERS = 12;
const MAX_FOLLOWERS = 35;
const MODE_WORD = 48;
const REPAIRING_WORD = 49;
const TICKETS_AT = 448;
const REGION_BYTES = 512;
const DESCRIPTION_BYTES = 32 * 1024;

/** The part of the status that seldom changes. */
export interface RegionDescription {
  readonly role: Role;
  readonly disk: DiskState;
  readonly members: Members;
  readonly failure: ApplyFailure | null;
  readonly repairs: number;
}

/** This node. The Raft thread writes it. */
export interface NodeFacts {
  readonly id: NodeId;
  /** Hexadecimal. */
  readonly groupId: string;
  readonly secret: string;
  /** Members to which it has no working link. */
  readonly unreachable: readonly NodeId[];
}

export interface RaftMemory {
  node: SharedArrayBuffer;
  layout: SharedArrayBuffer;
  words: SharedArrayBuffer;
  descriptions: SharedArrayBuffer[];
}

/** There is room for a region per shard. Region 0 has all shards at first. */
export function createRaftMemory(shards: number): RaftMemory {
  const layout = new SharedArrayBuffer((1 + shards) * 4);
  new Int32Array(layout)[0] = 1;
  const descriptions = Array.from({ length: shards }, () => sparseBytes(DESCRIPTION_BYTES));
  const node = sparseBytes(DESCRIPTION_BYTES);
  const memory = { node, layout, words: new SharedArrayBuffer(shards * REGION_BYTES), descriptions };
  for (const region of new RaftWords(memory).regions) region.forgetData();
  return memory;
}

/** Creates the memory for the shards of `shared`, and makes all commands pass the region gate, because this node leads nothing yet. */
export function closedRaftMemory(shared: SharedMemory): RaftMemory {
  new Int32Array(shared.process)[PROCESS.state] |= STATE.raft;
  return createRaftMemory(shared.shards.length);
}

export class RegionWords {
  readonly number: number;
  /** By STATUS. */
  readonly status: Float64Array;
  /** Null until the Raft thread has opened the region. */
  readonly description: SharedJson<RegionDescription>;
  private readonly tickets: BigInt64Array;

  constructor(memory: RaftMemory, number: number) {
    this.number = number;
    this.status = new Float64Array(memory.words, number * REGION_BYTES, TICKETS_AT / 8);
    this.tickets = new BigInt64Array(memory.words, number * REGION_BYTES + TICKETS_AT, 2);
    this.description = new SharedJson(memory.descriptions[number]);
  }

  get mode(): number {
    return this.status[MODE_WORD];
  }

  set mode(mode: number) {
    this.status[MODE_WORD] = mode;
  }

  /** It has discarded its data because it cannot apply a round, and has not loaded a snapshot yet. */
  get isRepairing(): boolean {
    return this.status[REPAIRING_WORD] !== 0;
  }

  set isRepairing(isRepairing: boolean) {
    this.status[REPAIRING_WORD] = +isRepairing;
  }

  /** Since its last load, memory has reached a commit index that a leader named. */
  get hasCaughtUp(): boolean {
    const { status } = this;
    const hasAll =
      status[STATUS.applied] >= status[STATUS.committed] && status[STATUS.applied] > status[STATUS.snapshotIndex];
    return hasAll || status[STATUS.freshAtMs] > Number.NEGATIVE_INFINITY;
  }

  /** A worker takes one after reads have run. `kind`: a TICKET number. */
  takeTicket(kind: number): number {
    return Number(Atomics.add(this.tickets, kind, 1n)) + 1;
  }

  newestTicket(kind: number): number {
    return Number(Atomics.load(this.tickets, kind));
  }

  confirmedTicket(kind: number): number {
    return this.status[CONFIRMED + kind];
  }

  /** Leader: the number of followers that have stored this round. */
  followersWith(index: number): number {
    const { status } = this;
    status[COPIES_ASKED] = 1;
    return status.subarray(FOLLOWERS + 1, FOLLOWERS + 1 + status[FOLLOWERS]).filter((match) => match >= index).length;
  }

  /** True once after `followersWith`. */
  takeCopiesAsked(): boolean {
    if (this.status[COPIES_ASKED] === 0) return false;
    this.status[COPIES_ASKED] = 0;
    return true;
  }

  /** Until the next `store`, no read may rely on the memory of the region. */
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
    for (let i = 0; i < followers; i++) status[FOLLOWERS + 1 + i] = from.followers[i].match;
    status[FOLLOWERS] = followers;
  }
}

export class RaftWords {
  /** By number, also those that do not exist yet. */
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

  /** May this node change the shard by its own decision? Exact under the shard's latch. */
  leads(shard: number): boolean {
    return this.regionOf(shard).mode === MODE.leading;
  }

  /** Memory lacks committed keys of some shard, or has keys that will be dropped. */
  get isIncomplete(): boolean {
    const { regions } = this;
    return this.regionOfShard.some((n) => regions[n].mode === MODE.loading || regions[n].mode === MODE.deposed);
  }

  /** Also: a region has loaded its snapshot, but may lack much of the log behind it. */
  get isBehind(): boolean {
    return this.isIncomplete || this.regionOfShard.some((number) => !this.regions[number].hasCaughtUp);
  }

  /** Some region has discarded its data because it cannot apply a round, and has not loaded a snapshot yet. */
  get isRepairing(): boolean {
    return this.regions.some((region) => region.isRepairing);
  }

  get leadsAny(): boolean {
    return this.regions.some(({ mode }) => mode >= MODE.paused);
  }

  /** Gives shards to a region. The caller has all latches. */
  assign(region: number, shards: ShardRange): void {
    this.regionOfShard.fill(region, shards.first, shards.end);
    this.layout[0] = Math.max(this.count, region + 1);
  }
}
