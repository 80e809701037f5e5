/** What the driver of a region needs from its surroundings. A callback may run before the call that got it returns. */

import type { ShardRange } from '../../storage/shard/shard-range.ts';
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

/** The error of `RegionData.save` while the process writes another snapshot, such as that of BGSAVE. */
export const SAVE_LATER = 'another snapshot is in progress';

/** Describes a committed log entry that the data cannot apply. It is plain data. */
export interface ApplyFailure {
  readonly index: number;
  /** The offset of the bad record in the bytes of the log entry. */
  readonly offset: number;
  /** Names the command and its error. */
  readonly message: string;
}

export interface StoredSnapshot {
  readonly head: SnapshotHead;
  readonly path: string;
}

/**
 * The files of a region. All that it shows when it opens is on stable storage. Methods without a callback are durable
 * when they return, or throw. An error with the code ENOSPC or EDQUOT means that nothing changed, and that the call may
 * be repeated. Any other error is final, so a failed fsync has these codes only if the store has undone the write.
 * While `append` runs, the driver calls only `read`, `saveVote`, `newSnapshotPath` and `discard`.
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
   * Returns stored log entries from `first` to at most `last`: at least one, and no further one once they have
   * `maxBytes`.
   */
  read(first: number, last: number, maxBytes: number): LogEntry[];
  /** Returns the file that has a stored log entry, and the offset of the log entry's bytes in it. */
  locate(index: number): { path: string; offset: number };
  dropAfter(index: number): void;
  /**
   * Drops all log entries; the next one will be `index + 1`. The driver repeats it at the start if the log does not fit
   * the snapshot.
   */
  resetLog(index: number): void;
  /** May drop log entries up to `index`, but keeps about `keepBytes` of them for slow followers. */
  compact(index: number, keepBytes: number): void;
  /** Returns a new name for a file that does not count yet. A start removes such files. */
  newSnapshotPath(): string;
  /** Makes a complete, synced file the snapshot, atomically with its head, and removes the one before. */
  adoptSnapshot(path: string, head: SnapshotHead): void;
  /** Removes a file that was not adopted, if it exists. Does not throw. */
  discard(path: string): void;
  /**
   * Creates the directory of a split-off region atomically, with this snapshot, this log up to `index`, and no vote.
   * Files that no longer change are linked, not copied.
   */
  fork(region: number, index: number): void;
}

/**
 * The other nodes of a region. Messages may be lost, repeated or late. A node must be able to answer a sender that is
 * not among its members.
 */
export interface Peers {
  send(message: Message): void;
  /**
   * Sends a snapshot, and opens its file before it returns. The other side checks and syncs it at a `newSnapshotPath`,
   * then calls `receiveSnapshot`. The transfer always ends. A damaged file gives a DamageError, and does not arrive.
   */
  sendSnapshot(offer: SnapshotOffer, path: string, done: Done): void;
  /** Announces new members. A removed node still gets a few messages, so that it learns of its removal. */
  setMembers(members: Members): void;
}

/**
 * The state machine: the shards of a region. It begins as a follower.
 * Of `load`, `apply`, `lead`, `pauseWrites`, `depose` and `save` (up to `begun`) only one runs at a time. `load` also
 * waits for the end of `save`.
 */
export interface RegionData {
  /**
   * Empties the region's shards and loads a snapshot. It skips keys of other shards: the file may be older than a
   * split.
   */
  load(path: string | null, done: Done): void;
  /**
   * Applies committed log entries of the kind `data`, each as one unit. It skips the parts for other shards. After a
   * failure no read has seen a part of that log entry, the region's shards are empty, and they serve nothing until the
   * next `load`.
   */
  apply(entries: readonly LogEntry[], done: (failure: ApplyFailure | null) => void): void;
  /** Lets commands run here from now on, with writes not paused. Memory must have all committed log entries. */
  lead(done: () => void): void;
  /** Returns all that the leader has published since the last cut, or null. It becomes the log entry at `index`. */
  cut(index: number): Uint8Array | null;
  /** Tells the leader's data that its cuts up to `index` are committed. */
  committed(index: number): void;
  /**
   * Pauses or resumes the leader's writes. After `done` of a pause nothing is published (no expiry either), so one more
   * cut takes the rest.
   */
  pauseWrites(isPaused: boolean, done: () => void): void;
  /**
   * Stops leading, ends a pause, and fails all held replies. `needsRebuild` is true if memory has changes that
   * `committed` has not covered.
   */
  depose(done: (needsRebuild: boolean) => void): void;
  /**
   * Writes and syncs a snapshot. It calls `begun` as soon as its moment is fixed; up to then the driver neither cuts
   * nor applies. On a leader the first `cut` after that must end exactly at that moment. It may fail without `begun`:
   * the driver tries again later. If it `isUrgent`, a snapshot that goes at the pace of a client is ended for that
   * attempt.
   */
  save(path: string, begun: () => void, done: Done, isUrgent: boolean): void;
  /**
   * Keeps only these shards after a split; the others keep their keys. The region does not lead at that time, and
   * nothing else runs.
   */
  narrow(shards: ShardRange): void;
  /**
   * Returns the newest ticket of the reads that wait for a majority's answer (`index`), or for a log entry (`log`).
   * Reads take tickets from these two rising counters after they have run.
   */
  readTicket(kind: 'index' | 'log'): number;
  /**
   * Publishes the status. The driver calls it after each turn, and before it sends what ends a lease. The object is
   * reused.
   */
  publish(status: RegionStatus): void;
}

export type DiskState = 'ok' | 'full' | 'failed';

/** The space that a node holds back for the time when its disk is full. All its regions share it. */
export interface DiskSpace {
  /** True while the disk is full apart from the reserve. The node still stores log entries and snapshots. */
  readonly isLow: boolean;
  readonly reservedBytes: number;
  /** The estimated size of the next snapshots, as of a moment ago. */
  readonly snapshotBytes: number;
  /**
   * The share of the reserve's part for log entries that `spend` has counted since space became low, or since `renew`.
   * It can pass 1.
   */
  readonly spentShare: number;
  spend(bytes: number): void;
  renew(): void;
  /** Notes that a write of `bytes` has found no space, and frees as much of the reserve if it can. */
  release(bytes: number, done: (hasFreed: boolean) => void): void;
  /**
   * Asks for the space of a snapshot, and returns true once it is free. The loan lasts while the driver calls this in
   * each turn.
   */
  lend(): boolean;
}

/** Times are those of the driver's clock; -Infinity means never. */
export interface RegionStatus {
  role: Role;
  term: number;
  leader: NodeId;
  /** It stays the same object until the members change. */
  members: Members;
  /** True if the data leads in this term. */
  serves: boolean;
  lastIndex: number;
  stored: number;
  committed: number;
  /** Memory has the committed log entries up to here; 0 while it loads. */
  applied: number;
  snapshotIndex: number;
  /** Reads with tickets up to these may leave, unless a `depose` came after they ran. */
  indexReadsConfirmed: number;
  logReadsConfirmed: number;
  /** No other node leads before this time. */
  leaseUntilMs: number;
  /** Memory has all that was committed anywhere before this time. */
  freshAtMs: number;
  /** It is `full` also while the node goes on with its reserve. */
  disk: DiskState | 'hanging';
  /** True if this node leads, and no majority has disk space. Commands that add data must be refused. */
  isGroupFull: boolean;
  /**
   * The log entry because of which the node has discarded its data and waits for a snapshot. It stays the same object
   * until it changes.
   */
  failure: ApplyFailure | null;
  /** How often it has discarded its data for such a reason since the start. */
  repairs: number;
  /** How far each other member has stored the log. Only a leader knows this. */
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

/** What all regions of a node share. */
export interface RegionHost {
  readonly id: NodeId;
  readonly shardCount: number;
  readonly timing: Timing;
  readonly limits: RegionLimits;
  readonly space: DiskSpace;
  /** Returns a time that never runs backwards, and goes on while the process is stopped. */
  nowMs(): number;
  random(): number;
  /** Runs `task` after the events that are ready now. */
  defer(task: () => void): void;
  log(text: string): void;
  warn(text: string): void;
  /** Reports that the node cannot go on. */
  fatal(error: Error): void;
  wantedRegions(): number;
  /** Returns true if the leader of region 0 should lead all regions. Otherwise the leaders spread over the nodes. */
  gathersLeaders(): boolean;
  /** Opens the directory of a region, or creates it durably. */
  open(region: number, shards: ShardRange): RegionPorts;
}
