/**
 * The interfaces that the driver of a region depends on. A callback may be invoked synchronously, before the method
 * that received it returns.
 */

import type { ShardRange } from '../../storage/shard/shard-range.ts';
import type { RaftLog } from './core/raft-log.ts';
import type {
  LogEntry,
  Members,
  Message,
  NodeId,
  Role,
  SnapshotHead,
  SnapshotOffer,
  Timing,
  Vote,
} from './core/raft-types.ts';

export type Done = (error: Error | null) => void;

/** The error message of `RegionData.save` while the process is writing another snapshot, for example for BGSAVE. */
export const SAVE_LATER = 'another snapshot is in progress';

/** Describes a committed log entry that the state machine cannot apply. Contains only serializable data. */
export interface ApplyFailure {
  readonly index: number;
  /** The offset of the bad record in the bytes of the log entry. */
  readonly offset: number;
  /** Names the command and its error. */
  readonly message: string;
  /** True if the log entry may be valid, and this node has lacked the memory for it. */
  readonly lacksMemory: boolean;
}

export interface StoredSnapshot {
  readonly head: SnapshotHead;
  readonly path: string;
}

/**
 * The persistent storage of a region: vote, log and snapshot. Everything visible after opening is on stable storage.
 * Methods without a callback are durable when they return, or throw. An error with the code ENOSPC or EDQUOT means that
 * nothing changed and the call may be retried. Any other error is permanent, so a failed fsync carries these codes only
 * if the store has undone the write. While `append` is in progress, the driver calls only `read`, `saveVote`,
 * `newSnapshotPath` and `discard`.
 */
export interface RegionStore {
  readonly vote: Vote;
  readonly snapshot: StoredSnapshot | null;
  /** An empty log has `firstIndex === lastIndex + 1`; a new one has 1 and 0. */
  readonly firstIndex: number;
  readonly lastIndex: number;
  saveVote(vote: Vote): void;
  /** Writes log entries after `lastIndex`, and syncs them. */
  append(entries: readonly LogEntry[], done: Done): void;
  /**
   * Returns stored log entries from `first` to at most `last`. Returns at least one log entry, and stops once their
   * total size reaches `maxBytes`.
   */
  read(first: number, last: number, maxBytes: number): LogEntry[];
  /** Returns the file that contains a stored log entry, and the offset of the log entry's payload in that file. */
  locate(index: number): { path: string; offset: number };
  dropAfter(index: number): void;
  /**
   * Discards all log entries; the next log entry will be `index + 1`. The driver repeats this call at startup if the
   * log does not match the snapshot.
   */
  resetLog(index: number): void;
  /**
   * Compacts the log: may discard log entries up to `index`, but keeps about `keepBytes` of them for slow followers.
   */
  compact(index: number, keepBytes: number): void;
  /** Returns a new temporary path for a snapshot that is not adopted yet. Such files are removed at startup. */
  newSnapshotPath(): string;
  /**
   * Makes a complete, synced file the current snapshot, atomically with its metadata (`head`), and removes the previous
   * snapshot.
   */
  adoptSnapshot(path: string, head: SnapshotHead): void;
  /** Removes a file that was not adopted, if it exists. Does not throw. */
  discard(path: string): void;
  /**
   * Atomically creates the directory of a split-off region, with this snapshot, this log up to `index`, and no vote.
   * Immutable files are hard-linked instead of copied.
   */
  fork(region: number, index: number): void;
}

/**
 * The transport to the other nodes of a region. Messages may be lost, duplicated or delayed. A node must be able to
 * respond to a sender that is not in its current membership.
 */
export interface Peers {
  send(message: Message): void;
  /**
   * Sends a snapshot (InstallSnapshot). Opens the file before returning. The receiver verifies and syncs the file at a
   * `newSnapshotPath`, then calls `receiveSnapshot`. `done` is always called eventually. A corrupt file fails with
   * DamageError and is not delivered.
   */
  sendSnapshot(offer: SnapshotOffer, path: string, done: Done): void;
  /**
   * Notifies the transport of a new membership. A removed node still receives a few messages, so that it learns of its
   * removal.
   */
  setMembers(members: Members): void;
}

/**
 * The replicated state machine: the shards of a region. It starts as a follower. Only one of `load`, `apply`, `lead`,
 * `pauseWrites`, `depose` and `save` (until `begun`) runs at a time. `load` also waits until `save` has finished.
 */
export interface RegionData {
  /**
   * Empties the region's shards and loads a snapshot. Skips the keys of other shards, because the file may predate a
   * split.
   */
  load(path: string | null, done: Done): void;
  /**
   * Applies committed `data` log entries, each atomically, and skips the parts for other shards. After a failure, no
   * read has seen any effect of the failed log entry, and the region's shards are empty and serve no commands until the
   * next `load`.
   */
  apply(entries: readonly LogEntry[], done: (failure: ApplyFailure | null) => void): void;
  /**
   * Starts executing commands on this node as leader, with writes enabled. All committed log entries must have been
   * applied.
   */
  lead(done: () => void): void;
  /**
   * Returns the records that the leader has published since the last cut, or null if there are none. They become the
   * log entry at `index`.
   */
  cut(index: number): Uint8Array | null;
  /** Notifies the leader's state machine that the log entries returned by `cut` are committed up to `index`. */
  committed(index: number): void;
  /**
   * Lets the state machine read newly committed log entries in any role, even while it has no data. The driver calls it
   * before it compacts the log or evicts log entries from memory.
   */
  observeLog?(log: RaftLog): void;
  /**
   * Pauses or resumes the leader's writes. After a pause has called `done`, no record is published, not even for an
   * expiry, so one more cut collects all remaining records.
   */
  pauseWrites(isPaused: boolean, done: () => void): void;
  /**
   * Stops acting as leader, cancels any pause, and fails all replies that await a commit. `needsRebuild` is true if
   * memory contains changes that `committed` has not covered.
   */
  depose(done: (needsRebuild: boolean) => void): void;
  /**
   * Writes and syncs a snapshot. Calls `begun` as soon as the snapshot point is fixed; until then the driver neither
   * cuts nor applies log entries. On a leader, the first `cut` after `begun` must end exactly at the snapshot point.
   * The call may fail without calling `begun`, and the driver then retries later. With `isUrgent`, a running snapshot
   * that is throttled by a client is aborted to make way for that retry.
   */
  save(path: string, begun: () => void, done: Done, isUrgent: boolean): void;
  /** Passes an error to `done` if the data does not allow a new region that begins at the shard `first`. */
  checkSplit?(first: number, done: Done): void;
  /**
   * Restricts the region to these shards after a split; the other shards keep their keys. Called only while the state
   * machine is not leading and no other operation is running.
   */
  narrow(shards: ShardRange): void;
  /**
   * Returns the newest ticket of the reads that wait for a heartbeat round (`index`) or for a committed log entry
   * (`log`). Reads take their tickets from these two increasing counters after they have executed.
   */
  readTicket(kind: 'index' | 'log'): number;
  /**
   * Publishes the status to the workers. The driver calls it after each turn, and before sending any message that ends
   * a lease. The `status` object is reused.
   */
  publish(status: RegionStatus): void;
}

export type DiskState = 'ok' | 'full' | 'failed';

/** The disk space that a node reserves for when its disk is full. All regions of the node share the reserve. */
export interface DiskSpace {
  /** True while the disk is full except for the reserve. The node still stores log entries and snapshots. */
  readonly isLow: boolean;
  readonly reservedBytes: number;
  /** The most recent estimate of the size of the next snapshots. */
  readonly snapshotBytes: number;
  /**
   * The fraction of the log's share of the reserve that `spend` has counted since space became low, or since `renew`.
   * May exceed 1.
   */
  readonly spentShare: number;
  spend(bytes: number): void;
  renew(): void;
  /** Records that a write of `bytes` failed for lack of space, and frees that much of the reserve if possible. */
  release(bytes: number, done: (hasFreed: boolean) => void): void;
  /**
   * Requests reserve space for a snapshot, and returns true once the space is available. The space stays available as
   * long as the driver calls this in each turn.
   */
  lend(): boolean;
}

/** The state of a region as published to the workers. Times use the driver's clock; -Infinity means never. */
export interface RegionStatus {
  role: Role;
  term: number;
  leader: NodeId;
  /** The object identity stays the same until the membership changes. */
  members: Members;
  /** True if the state machine executes commands as leader in this term. */
  serves: boolean;
  lastIndex: number;
  stored: number;
  committed: number;
  /** The applied index: memory reflects the committed log entries up to this index. 0 while the data is loading. */
  applied: number;
  snapshotIndex: number;
  /**
   * The newest confirmed read tickets. Replies of reads with tickets up to these may be sent, unless `depose` was
   * called after the reads ran.
   */
  indexReadsConfirmed: number;
  logReadsConfirmed: number;
  /** The end of the leader lease: no other node can be leader before this time. */
  leaseUntilMs: number;
  /** Memory reflects every log entry that was committed on any node before this time. */
  freshAtMs: number;
  /** The state is also `full` while the node keeps working from its reserve. */
  disk: DiskState | 'hanging';
  /** True if this node is leader and no majority has free disk space. Commands that add data must then be rejected. */
  isGroupFull: boolean;
  /**
   * The log entry that failed to apply, so that the node has discarded its data and waits for a snapshot. The object
   * identity stays the same until the failure changes.
   */
  failure: ApplyFailure | null;
  /** How many times since startup the node has discarded its data because a log entry failed to apply. */
  repairs: number;
  /** The match index of each other member. Empty unless this node is the leader. */
  followers: readonly { readonly id: NodeId; readonly match: number }[];
}

/** The driver reads these limits at each use, so they may change. */
export interface RegionLimits {
  /** A snapshot is due when the log has grown by this much since the last one. */
  readonly snapshotAfterBytes: number;
  readonly logKeepBytes: number;
  /** Log entries are sent and applied in batches of this size; 1 MiB by default. It is read only once. */
  readonly batchBytes?: number;
}

export interface RegionPorts {
  readonly store: RegionStore;
  readonly peers: Peers;
  readonly data: RegionData;
}

/** The node-level services that all regions of a node share. */
export interface RegionHost {
  readonly id: NodeId;
  readonly shardCount: number;
  readonly timing: Timing;
  readonly limits: RegionLimits;
  readonly space: DiskSpace;
  /** Returns a monotonic time in ms that keeps advancing while the process is suspended. */
  nowMs(): number;
  random(): number;
  /** Runs `task` after the currently pending events, like setImmediate. */
  defer(task: () => void): void;
  log(text: string): void;
  warn(text: string): void;
  /** Reports an unrecoverable error of the node. */
  fatal(error: Error): void;
  wantedRegions(): number;
  /**
   * Returns true if the leader of region 0 should lead all regions. Otherwise leadership is spread across the nodes.
   */
  gathersLeaders(): boolean;
  /** Opens the directory of a region, or creates it durably. */
  open(region: number, shards: ShardRange): RegionPorts;
}
