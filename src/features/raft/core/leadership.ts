/**
 * The leader's state for one term: log replication, commit index, read confirmation and the lease. All of it is
 * discarded when the term ends. A *broadcast* is a numbered round of AppendEntries to all followers.
 */
import Denque from 'denque';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import { FollowerProgress } from './follower-progress.ts';
import { encodeMembers, hasMajority, isVoter, memberOf } from './members.ts';
import { NO_BYTES, type RaftLog } from './raft-log.ts';
import {
  type AppendResponse,
  type CoreOptions,
  type EntryKind,
  type LogEntry,
  type Members,
  type Message,
  NOBODY,
  type NodeId,
} from './raft-types.ts';

const NO_ENTRIES: readonly LogEntry[] = [];
/**
 * A follower whose election timeout is shorter than the leader's receives at least this many heartbeats per timeout.
 */
const MIN_HEARTBEATS = 4;
/** The maximum backoff between two snapshot transfers to one follower, in election timeouts. */
const MAX_SNAPSHOT_PAUSE = 16;
/**
 * A follower without disk space gets this many election timeouts to free space itself before the leader sends it a
 * snapshot.
 */
const NO_SPACE_GRACE_ELECTIONS = 3;

/**
 * The leader's side of Raft for one term. Proposes a no-op log entry on construction, and appends its messages to the
 * core's outbox.
 */
export class Leadership {
  readonly term: number;
  readonly electedAtMs: number;
  followers: FollowerProgress[] = [];
  /** The number of the newest broadcast that a majority has acknowledged, and the time at which it was sent. */
  confirmed = 0;
  confirmedAtMs = -Infinity;
  /**
   * A follower that has requested a leadership transfer, or NOBODY. The driver decides on the request and resets this
   * field.
   */
  transferRequester = NOBODY;
  private readonly options: CoreOptions;
  private readonly log: RaftLog;
  private readonly outbox: Message[];
  private readonly noopIndex: number;
  private number = 0;
  /** The times at which the broadcasts after `confirmed` were sent. */
  private readonly sentAtMs = new Denque<number>();
  private wantsBroadcast = false;
  private heartbeatAtMs = 0;
  private announcedCommit = 0;
  /**
   * The shortest vote-refusal period (`promiseMs`) among the voters that have acknowledged the broadcast `confirmed`.
   */
  private promiseMs = 0;
  private hasLease = true;
  private votes = false;
  private majority = 1;

  constructor(options: CoreOptions, term: number, log: RaftLog, outbox: Message[], nowMs: number) {
    this.options = options;
    this.term = term;
    this.log = log;
    this.outbox = outbox;
    this.electedAtMs = nowMs;
    this.trackMembers(nowMs);
    this.noopIndex = this.propose('noop', NO_BYTES);
  }

  /**
   * True once a log entry of this term is committed. Only then does the leader's commit index cover everything that
   * earlier leaders committed (Raft paper, section 8).
   */
  get knowsCommit(): boolean {
    return this.log.committed >= this.noopIndex;
  }

  /**
   * The time at which the leader lease expires. A majority ignores vote requests for `promiseMs` by its own clocks; the
   * lease is shortened because those clocks may run fast while this node's clock runs slow.
   */
  get leaseUntilMs(): number {
    if (!this.hasLease || !this.knowsCommit) return -Infinity;
    const { drift } = this.options.timing;
    return this.confirmedAtMs + (this.promiseMs * (1 - drift)) / (1 + drift);
  }

  get mayChangeMembers(): boolean {
    return this.knowsCommit && this.log.membersIndex <= this.log.committed;
  }

  get isRemoved(): boolean {
    return !this.votes && this.mayChangeMembers;
  }

  follower(id: NodeId): FollowerProgress | undefined {
    for (const follower of this.followers) if (follower.id === id) return follower;
    return undefined;
  }

  isReachable(id: NodeId, nowMs: number): boolean {
    if (id === this.options.id) return true;
    return nowMs - (this.follower(id)?.heardAtMs ?? -Infinity) < this.options.timing.electionMs;
  }

  hasLostMajority(nowMs: number): boolean {
    const sinceMs = nowMs - 2 * this.options.timing.electionMs;
    if (this.electedAtMs > sinceMs || this.confirmedAtMs > sinceMs) return false;
    return !hasMajority(this.log.members, (id) => (this.follower(id)?.heardAtMs ?? nowMs) > sinceMs);
  }

  /** Returns true if some voter lacks disk space and the reachable voters with free space do not form a majority. */
  isGroupFull(hasOwnSpace: boolean, nowMs: number): boolean {
    if (hasOwnSpace && !this.followers.some(isFullVoter)) return false;
    // A new leader has not received a response from every follower yet, so it assumes that they are reachable.
    const isNew = nowMs - this.electedAtMs < this.options.timing.electionMs;
    return !hasMajority(this.log.members, (id) =>
      id === this.options.id
        ? hasOwnSpace
        : this.follower(id)?.space === 'ok' && (isNew || this.isReachable(id, nowMs)),
    );
  }

  /**
   * Returns true if the follower has no disk space for its missing log entries. A snapshot may still fit, because keys
   * may have been deleted since.
   */
  isOutOfSpace({ noSpaceSinceMs, noSpaceAtMs }: FollowerProgress, nowMs: number): boolean {
    const { electionMs } = this.options.timing;
    return nowMs - noSpaceSinceMs > NO_SPACE_GRACE_ELECTIONS * electionMs && nowMs - noSpaceAtMs < electionMs;
  }

  /** Returns true if the node is a reachable voter whose data is intact. */
  canTakeOver(id: NodeId, nowMs: number): boolean {
    const follower = this.follower(id);
    return follower?.isVoter === true && follower.failedIndex === 0 && this.isReachable(id, nowMs);
  }

  /**
   * Returns the highest index of a log entry that a reachable member cannot apply, or 0. The next snapshot must cover
   * that index.
   */
  highestFailedIndex(nowMs: number): number {
    let highest = 0;
    for (const { id, failedIndex, removedAtMs } of this.followers)
      if (failedIndex > highest && removedAtMs === Infinity && this.isReachable(id, nowMs)) highest = failedIndex;
    return highest;
  }

  /**
   * Returns the best target for a leadership transfer, or NOBODY. Prefers voters with free disk space, and among them
   * the highest match index.
   */
  bestSuccessor(nowMs: number): NodeId {
    const able = this.followers.filter(({ id }) => this.canTakeOver(id, nowMs));
    able.sort((a, b) => +isFullVoter(a) - +isFullVoter(b) || b.match - a.match || b.heardAtMs - a.heardAtMs);
    return able[0]?.id ?? NOBODY;
  }

  /** Returns true if the node has all committed log entries, or keeps up as closely as a learner that is promoted. */
  hasCaughtUp(id: NodeId, nowMs: number): boolean {
    const follower = this.follower(id);
    if (follower === undefined) return id === this.options.id;
    return follower.match >= this.log.committed || follower.caughtUpAtMs >= nowMs - this.options.timing.heartbeatMs;
  }

  caughtUpLearner(nowMs: number): NodeId {
    const sinceMs = nowMs - this.options.timing.heartbeatMs;
    for (const { id, isVoter, removedAtMs, caughtUpAtMs } of this.followers)
      if (!isVoter && removedAtMs === Infinity && caughtUpAtMs >= sinceMs) return id;
    return NOBODY;
  }

  /** Appends a log entry to the log, and returns its index. */
  propose(kind: EntryKind, bytes: Uint8Array): number {
    this.log.append({ index: this.log.lastIndex + 1, term: this.term, kind, bytes });
    this.wantsBroadcast = true;
    return this.log.lastIndex;
  }

  /**
   * Proposes a new membership, and returns the log entry's index. It may differ from the current membership in only one
   * node, so that all majorities overlap (single-server change, dissertation, section 4.1).
   */
  changeMembers(members: Members, nowMs: number): number {
    if (!this.mayChangeMembers) throw new Error('The members cannot change yet');
    const index = this.propose('members', encodeMembers(members));
    this.trackMembers(nowMs);
    return index;
  }

  /**
   * Requests a broadcast to confirm leadership, as in ReadIndex. Returns the broadcast number that `confirmed` must
   * reach to confirm the reads executed so far.
   */
  confirmReads(): number {
    this.wantsBroadcast = true;
    return this.number + 1;
  }

  /**
   * Sends TimeoutNow to transfer leadership to a voter. Returns false if the target is not a voter, has discarded its
   * data, or lacks part of the log.
   */
  transferTo(to: NodeId): boolean {
    const follower = this.follower(to);
    if (!follower?.isVoter || follower.failedIndex > 0 || follower.match < this.log.lastIndex) return false;
    this.hasLease = false; // for the rest of the term, because TimeoutNow may arrive at any later time
    this.outbox.push({ kind: 'timeoutNow', from: this.options.id, to, term: this.term });
    return true;
  }

  /**
   * Returns a follower that needs the snapshot at `snapshotIndex` now, or NOBODY. The driver must send the snapshot and
   * then call `snapshotEnded`.
   */
  takeSnapshotReceiver(snapshotIndex: number, nowMs: number): NodeId {
    for (const follower of this.followers) {
      const repairs = follower.failedIndex > 0 && follower.failedIndex <= snapshotIndex;
      const frees =
        this.isOutOfSpace(follower, nowMs) && snapshotIndex > Math.max(follower.match, follower.snapshotIndex);
      if ((follower.next > this.log.baseIndex && !repairs && !frees) || nowMs < follower.snapshotAtMs) continue;
      if (follower.removedAtMs !== Infinity || !(frees || this.isReachable(follower.id, nowMs))) continue;
      follower.snapshotIndex = snapshotIndex;
      follower.snapshotAtMs = Infinity;
      return follower.id;
    }
    return NOBODY;
  }

  /**
   * Records the end of a snapshot transfer. The delay before the next transfer doubles each time, because a busy
   * follower installs the snapshot late and a full disk would fail again.
   */
  snapshotEnded(to: NodeId, hasArrived: boolean, nowMs: number): void {
    const follower = this.follower(to);
    if (!follower) return;
    if (hasArrived) follower.failedTransfers = 0;
    else follower.snapshotIndex = 0;
    const doublings = hasArrived ? ++follower.unusedSnapshots : follower.failedTransfers++;
    follower.snapshotAtMs = nowMs + Math.min(2 ** doublings, MAX_SNAPSHOT_PAUSE) * this.options.timing.electionMs;
  }

  /**
   * Requests a broadcast if a heartbeat is due or the commit index has advanced. A new commit index is piggybacked on
   * the next log entry, and gets its own message only if no log entry was sent before this tick.
   */
  tick(nowMs: number): void {
    if (nowMs >= this.heartbeatAtMs || this.announcedCommit < this.log.committed) this.wantsBroadcast = true;
    const sinceMs = nowMs - 2 * this.options.timing.electionMs;
    if (this.followers.some((follower) => follower.removedAtMs < sinceMs))
      this.followers = this.followers.filter((follower) => follower.removedAtMs >= sinceMs);
  }

  onAnswer(answer: AppendResponse, nowMs: number): void {
    const follower = this.follower(answer.from);
    if (!follower) return;
    follower.recordSpace(answer.space ?? 'ok', nowMs);
    if (answer.space === 'none') return;
    follower.heardAtMs = nowMs;
    if (answer.number >= follower.number) follower.promiseMs = answer.promiseMs ?? this.options.timing.defaultPromiseMs;
    follower.number = Math.max(follower.number, answer.number);
    follower.newestTimestamp = answer.timestamp;
    follower.failedIndex = answer.failedIndex ?? 0;
    if (answer.rejected === 0 && answer.index > follower.match) follower.matchNumber = this.number;
    if (answer.rejected > 0 && answer.index < follower.match && answer.number > follower.matchNumber)
      follower.forgetMatch(this.log.lastIndex);
    if (answer.rejected > 0) follower.rejected(answer.rejected, answer.index, this.log.baseIndex);
    else follower.acknowledged(answer.index);
    follower.measureLag(this.log.lastIndex, nowMs, this.options.timing.electionMs);
    this.advanceCommit();
    this.advanceConfirmed();
  }

  advanceCommit(): void {
    const index = this.reachedByMajority(this.log.stored, matchOf);
    // Commit only a log entry of the current term: an entry of an older term can be overwritten even after a majority
    // has stored it (Raft paper, figure 8).
    if (this.log.termAt(index) === this.term) this.log.commit(index);
  }

  /** Appends all pending AppendEntries messages to the outbox. */
  flush(nowMs: number): void {
    if (this.wantsBroadcast) this.beginBroadcast(nowMs);
    const { messageBytes } = this.options;
    for (const follower of this.followers) {
      while (
        this.hasEntriesFor(follower) &&
        follower.bytesInFlight < FEATURE_THRESHOLDS.raftWindowMessages * messageBytes
      ) {
        const entries = this.log.read(follower.next, this.log.lastIndex, messageBytes);
        this.sendAppend(follower, entries);
        follower.sent(entries);
      }
      if (follower.needsMessage) this.sendAppend(follower, NO_ENTRIES);
    }
  }

  private hasEntriesFor(follower: FollowerProgress): boolean {
    return !follower.isProbing && follower.next > this.log.baseIndex && follower.next <= this.log.lastIndex;
  }

  /** Returns the heartbeat interval. It is shortened if a follower has a shorter election timeout than the leader. */
  private heartbeatMs(): number {
    const { electionMs, heartbeatMs } = this.options.timing;
    let ms = heartbeatMs;
    for (const { promiseMs } of this.followers)
      if (promiseMs < electionMs) ms = Math.min(ms, promiseMs / MIN_HEARTBEATS);
    return ms;
  }

  private beginBroadcast(nowMs: number): void {
    this.wantsBroadcast = false;
    this.heartbeatAtMs = nowMs + this.heartbeatMs();
    this.announcedCommit = this.log.committed;
    this.number++;
    this.sentAtMs.push(nowMs);
    for (const follower of this.followers) {
      follower.needsMessage = true;
      follower.advanceTimestamps(this.number, this.confirmed);
    }
    if (this.majority === 1) this.advanceConfirmed();
  }

  private sendAppend(follower: FollowerProgress, entries: readonly LogEntry[]): void {
    // A follower that is waiting for a snapshot gets heartbeats with previous index 0, which match any log.
    const previousIndex = follower.next > this.log.baseIndex ? follower.next - 1 : 0;
    follower.needsMessage = false;
    this.outbox.push({
      kind: 'append',
      from: this.options.id,
      to: follower.id,
      term: this.term,
      previousIndex,
      previousTerm: previousIndex === 0 ? 0 : this.log.termAt(previousIndex),
      entries,
      committed: this.log.committed,
      number: this.number,
      timestamp: this.knowsCommit ? follower.confirmedTimestamp : 0,
    });
  }

  private advanceConfirmed(): void {
    const number = Math.min(this.number, this.reachedByMajority(this.number, numberOf));
    if (number <= this.confirmed) return;
    this.promiseMs = this.options.timing.electionMs;
    for (const follower of this.followers)
      if (follower.isVoter && follower.number >= number) this.promiseMs = Math.min(this.promiseMs, follower.promiseMs);
    for (; this.confirmed < number; this.confirmed++) this.confirmedAtMs = this.sentAtMs.shift()!;
  }

  /**
   * Returns the highest value that a majority of the voters has reached. Groups are small, so counting is faster than
   * sorting.
   */
  private reachedByMajority(own: number, read: (follower: FollowerProgress) => number): number {
    let best = 0;
    for (let i = 0; i <= this.followers.length; i++) {
      const value = i < this.followers.length ? read(this.followers[i]) : own;
      if (value <= best) continue;
      let count = this.votes && own >= value ? 1 : 0;
      for (const follower of this.followers) if (follower.isVoter && read(follower) >= value) count++;
      if (count >= this.majority) best = value;
    }
    return best;
  }

  /**
   * Updates the follower list from the log's membership. A removed node remains a follower for a short time, so that it
   * learns of its removal.
   */
  private trackMembers(nowMs: number): void {
    const { members, lastIndex } = this.log;
    for (const { id } of members.nodes)
      if (id !== this.options.id && !this.follower(id)) this.followers.push(new FollowerProgress(id, lastIndex + 1));
    for (const follower of this.followers) {
      follower.isVoter = isVoter(members, follower.id);
      follower.removedAtMs = memberOf(members, follower.id) ? Infinity : Math.min(follower.removedAtMs, nowMs);
    }
    this.majority = (members.nodes.filter((node) => node.isVoter).length >> 1) + 1;
    this.votes = isVoter(members, this.options.id);
    // A leader that is no longer a voter gives up its lease: a single remaining voter would elect itself without
    // waiting.
    if (!this.votes) this.hasLease = false;
  }
}

const isFullVoter = (follower: FollowerProgress): boolean => follower.isVoter && follower.space !== 'ok';
const matchOf = (follower: FollowerProgress): number => follower.match;
const numberOf = (follower: FollowerProgress): number => follower.number;
