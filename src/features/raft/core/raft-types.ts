/** What nodes store, and what they send to each other. */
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
  /** A learner gets the log, but counts for no majority. */
  readonly isVoter: boolean;
}

/** Users, each with its name and its rules as in ACL LIST. Both are byte strings, and passwords are hashed. */
export type UserLines = readonly (readonly [name: string, text: string])[];

export interface GroupUsers {
  /** Counts the changes, from 1. */
  readonly revision: number;
  readonly lines: UserLines;
  /** The rules and users that revisions have ended, the oldest first (../users/former-users.ts). */
  readonly former?: readonly (readonly [digest: string, revision: number])[];
}

/** The members of a group, as plain data that JSON keeps. A change creates a new object. */
export interface Members {
  readonly nodes: readonly Member[];
  /** What all members understand (../group-version.ts). It counts in region 0 only. */
  readonly version?: number;
  /** The users of the group (../users). They count in region 0 only. */
  readonly users?: GroupUsers;
}

/** Files and messages name a kind by its position here. */
export const ENTRY_KINDS = ['data', 'noop', 'members', 'split'] as const;
export type EntryKind = (typeof ENTRY_KINDS)[number];

export interface LogPosition {
  readonly index: number;
  readonly term: number;
}

/** One entry of the log. Indexes begin at 1. */
export interface LogEntry extends LogPosition {
  readonly kind: EntryKind;
  /** The driver keeps these bytes, so they must not lie in a buffer that is reused. */
  readonly bytes: Uint8Array;
}

export interface Vote {
  readonly term: number;
  readonly votedFor: NodeId;
}

/** Describes the data after the log entry at `index`. It is plain data that JSON keeps. */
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

/** A pre-vote names the term that its sender would begin. */
export interface VoteRequest extends Envelope {
  readonly kind: 'vote';
  readonly isPreVote: boolean;
  /** True if the leader asked for this election, and gave up its lease. */
  readonly isTransfer: boolean;
  readonly lastIndex: number;
  readonly lastTerm: number;
}

export interface VoteAnswer extends Envelope {
  readonly kind: 'voted';
  readonly isPreVote: boolean;
  readonly isGranted: boolean;
}

/** Carries log entries to a follower. Without log entries it is a heartbeat. */
export interface Append extends Envelope {
  readonly kind: 'append';
  readonly previousIndex: number;
  readonly previousTerm: number;
  readonly entries: readonly LogEntry[];
  readonly committed: number;
  /** Counts the leader's broadcasts in this term. */
  readonly number: number;
  /** A timestamp of the addressee, or 0. `committed` covers all that was committed when the addressee made it. */
  readonly timestamp: number;
}

/**
 * The disk space of a node. With `low` it stores log entries in its reserve, and with `none` it cannot. Messages name a
 * value by its position here.
 */
export const SPACES = ['ok', 'low', 'none'] as const;
export type Space = (typeof SPACES)[number];

export interface AppendAnswer extends Envelope {
  readonly kind: 'appended';
  /** The `previousIndex` that did not match, or 0. */
  readonly rejected: number;
  /**
   * The index up to which the log is the leader's and on stable storage. With `rejected`, it is the last index that can
   * match.
   */
  readonly index: number;
  /** The highest broadcast number that the sender has seen in this term. */
  readonly number: number;
  /** A timestamp of the sender's own clock. */
  readonly timestamp: number;
  /**
   * The index of a log entry that the sender cannot apply, so it needs a snapshot that covers it. It is absent while
   * the data is sound.
   */
  readonly failedIndex?: number;
  /** It is absent while the sender has space. With `none` the answer says nothing else, and counts for no majority. */
  readonly space?: Exclude<Space, 'ok'>;
  /**
   * The sender refuses votes for this many ms after it has received the broadcast `number`. The field is absent if that
   * is `Timing.defaultPromiseMs`.
   */
  readonly promiseMs?: number;
}

/** Asks the addressee to start an election at once. */
export interface TimeoutNow extends Envelope {
  readonly kind: 'timeoutNow';
}

export type Message = VoteRequest | VoteAnswer | Append | AppendAnswer | TimeoutNow | TransferRequest | StoredMark;

/**
 * The leader tells a follower how far a member has stored the committed log. It is for the driver, and the core never
 * gets it.
 */
export interface StoredMark extends Envelope {
  readonly kind: 'stored';
  readonly member: NodeId;
  readonly index: number;
}

/** A follower asks the leader to hand over to it. */
export interface TransferRequest extends Envelope {
  readonly kind: 'transfer';
}

/** Travels with a snapshot file. */
export interface SnapshotOffer extends Envelope {
  readonly head: SnapshotHead;
}

/** The times of one node. They may differ between nodes, and may change (../node-timing.ts). */
export interface Timing {
  readonly heartbeatMs: number;
  /** A follower starts an election after one to two times this silence. */
  readonly electionMs: number;
  /** The election timeout with which the group was founded. It is the same on all nodes. */
  readonly defaultPromiseMs: number;
  /** No promise that this node has made, also before its start, is longer. It is at least `electionMs`. */
  readonly storedPromiseMs: number;
  /** No clock runs faster or slower than true time by more than this share. */
  readonly drift: number;
}

export interface CoreOptions {
  readonly id: NodeId;
  readonly timing: Timing;
  /** A message takes no further log entry once it has this size. */
  readonly messageBytes: number;
  /** Returns a number in [0, 1). */
  random(): number;
}
