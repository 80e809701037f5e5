/** The persistent state and the messages of Raft. */
import type { ShardRange } from '../../../storage/shard/shard-range.ts';

/** Node ids begin at 1, and are never reused. */
export type NodeId = number;
export const NOBODY: NodeId = 0;

export type Role = 'follower' | 'precandidate' | 'candidate' | 'leader';

export interface NodeAddress {
  readonly host: string;
  /** The port for clients. */
  readonly port: number;
  readonly raftPort: number;
}

export interface Member extends NodeAddress {
  readonly id: NodeId;
  /** False for a learner, which receives the log but does not count towards any majority. */
  readonly isVoter: boolean;
}

/** ACL users as pairs of name and rules, in the format of ACL LIST. Both are byte strings, and passwords are hashed. */
export type UserLines = readonly (readonly [name: string, text: string])[];

export interface GroupUsers {
  /** Starts at 1 and increases with each change. */
  readonly revision: number;
  readonly lines: UserLines;
  /**
   * Digests of replaced rules and deleted users, each with the revision that removed it, oldest first
   * (../users/former-users.ts).
   */
  readonly former?: readonly (readonly [digest: string, revision: number])[];
}

/** The membership of a group, as JSON-serializable data. Immutable: a change creates a new object. */
export interface Members {
  readonly nodes: readonly Member[];
  /** The ACL users of the group (../users). Only the value in region 0 is used. */
  readonly users?: GroupUsers;
}

/** Files and messages encode an entry kind as its index in this array. */
export const ENTRY_KINDS = ['data', 'noop', 'members', 'split'] as const;
export type EntryKind = (typeof ENTRY_KINDS)[number];

export interface LogPosition {
  readonly index: number;
  readonly term: number;
}

/** One entry of the log. Indexes begin at 1. */
export interface LogEntry extends LogPosition {
  readonly kind: EntryKind;
  /** The payload. The driver retains it, so it must not be part of a reused buffer. */
  readonly bytes: Uint8Array;
}

export interface Vote {
  readonly term: number;
  readonly votedFor: NodeId;
}

/**
 * Snapshot metadata: the last included log index and term, and the membership and shards at that index.
 * JSON-serializable.
 */
export interface SnapshotHead extends LogPosition {
  readonly members: Members;
  readonly shards: ShardRange;
}

/** All numbers in messages are integers from 0 to 2^53. */
interface Envelope {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly term: number;
}

/** RequestVote. In a PreVote, `term` is the term that the sender would start. */
export interface VoteRequest extends Envelope {
  readonly kind: 'vote';
  readonly isPreVote: boolean;
  /** True if the election is part of a leadership transfer, for which the leader has given up its lease. */
  readonly isTransfer: boolean;
  readonly lastIndex: number;
  readonly lastTerm: number;
}

/** The response to RequestVote. */
export interface VoteResponse extends Envelope {
  readonly kind: 'voted';
  readonly isPreVote: boolean;
  readonly isGranted: boolean;
}

/** AppendEntries: replicates log entries to a follower. Without log entries it is a heartbeat. */
export interface Append extends Envelope {
  readonly kind: 'append';
  readonly previousIndex: number;
  readonly previousTerm: number;
  readonly entries: readonly LogEntry[];
  readonly committed: number;
  /** The sequence number of the leader's broadcast (round of AppendEntries) in this term, starting at 1. */
  readonly number: number;
  /**
   * An echoed timestamp of the receiver's clock, or 0. `committed` covers everything that was committed when the
   * receiver created the timestamp.
   */
  readonly timestamp: number;
}

/**
 * The disk space state of a node. With `low` it stores log entries in its reserve; with `none` it cannot store them.
 * Messages encode a value as its index in this array.
 */
export const SPACES = ['ok', 'low', 'none'] as const;
export type Space = (typeof SPACES)[number];

/** The response to AppendEntries. */
export interface AppendResponse extends Envelope {
  readonly kind: 'appended';
  /** The `previousIndex` that did not match, or 0. */
  readonly rejected: number;
  /**
   * The index up to which the sender's log matches the leader's and is on stable storage. In a rejection, the highest
   * index that could still match.
   */
  readonly index: number;
  /** The highest broadcast number that the sender has seen in this term. */
  readonly number: number;
  /** A timestamp of the sender's own clock. */
  readonly timestamp: number;
  /**
   * The index of a log entry that the sender cannot apply, so that it needs a snapshot covering this index. Absent
   * while the sender's data is intact.
   */
  readonly failedIndex?: number;
  /**
   * Absent while the sender has free disk space. With `none`, the other fields are meaningless and the response does
   * not count towards any majority.
   */
  readonly space?: Exclude<Space, 'ok'>;
  /**
   * The sender ignores vote requests for this many ms after receiving the broadcast `number`. Absent if the value
   * equals `Timing.defaultPromiseMs`.
   */
  readonly promiseMs?: number;
}

/** Tells the receiver to start an election immediately, for a leadership transfer (dissertation, section 3.10). */
export interface TimeoutNow extends Envelope {
  readonly kind: 'timeoutNow';
}

export type Message = VoteRequest | VoteResponse | Append | AppendResponse | TimeoutNow | TransferRequest | StoredMark;

/**
 * Sent by the leader to tell a follower up to which index `member` has persisted the committed log. Handled by the
 * driver (stale-members.ts) and never passed to the core.
 */
export interface StoredMark extends Envelope {
  readonly kind: 'stored';
  readonly member: NodeId;
  readonly index: number;
}

/** Sent by a follower to request that the leader transfer leadership to it. */
export interface TransferRequest extends Envelope {
  readonly kind: 'transfer';
}

/** The InstallSnapshot request, which accompanies a snapshot file. */
export interface SnapshotOffer extends Envelope {
  readonly head: SnapshotHead;
}

/** The timing parameters of one node. They may differ between nodes and may change at run time (../node-timing.ts). */
export interface Timing {
  readonly heartbeatMs: number;
  /**
   * The election timeout. A follower starts an election after a random period of one to two times this value without a
   * message from the leader.
   */
  readonly electionMs: number;
  /** The election timeout with which the group was founded. It is the same on all nodes. */
  readonly defaultPromiseMs: number;
  /**
   * An upper bound on every period for which this node has promised to ignore vote requests, including before a
   * restart. At least `electionMs`.
   */
  readonly storedPromiseMs: number;
  /** The maximum clock drift: no clock runs faster or slower than real time by more than this fraction. */
  readonly drift: number;
}

export interface CoreOptions {
  readonly id: NodeId;
  readonly timing: Timing;
  /** No further log entry is added to a message once it has reached this size. */
  readonly messageBytes: number;
  /** Returns a number in [0, 1). */
  random(): number;
}
