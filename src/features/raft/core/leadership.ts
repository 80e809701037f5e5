/** One term as leader: replication, commit, confirmations and the lease. Nothing of it outlives the term. */
import Denque from 'denque';
import { FollowerProgress } from './follower-progress.ts';
import { encodeMembers, hasMajority, isVoter, memberOf } from './members.ts';
import { NO_BYTES, type RaftLog } from './raft-log.ts';
import {
  type AppendAnswer,
  type CoreOptions,
  type EntryKind,
  type LogEntry,
  type Members,
  type Message,
  NOBODY,
  type NodeId,
} from './raft-types.ts';

const NO_ENTRIES: readonly LogEntry[] = [];
/** A follower may have this many full messages unacknowledged. */
const WINDOW_MESSAGES = 8;
/** A follower with a shorter election timeout gets at least this many heartbeats within it. */
const MIN_HEARTBEATS = 4;
/** The max pause between two snapshots for one follower, in election timeouts. */
const MAX_SNAPSHOT_PAUSE = 16;
/** A follower without space has this many election timeouts to help itself before it gets a snapshot. */
const SELF_HELP_ELECTIONS = 3;

/**
 * The leader's side of Raft for one term. It proposes a no-op log entry when it is created, and puts its messages into
 * the core's outbox.
 */
export class Leadership {
  readonly term: number;
  readonly electedAtMs: number;
  followers: FollowerProgress[] = [];
  /** The newest broadcast that a majority has answered, and when it was sent. */
  confirmed = 0;
  confirmedAtMs = -Infinity;
  /** A follower that has asked to lead. The driver decides, and resets it. */
  applicant = NOBODY;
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
  /** The shortest promise among those who have answered the broadcast `confirmed`. */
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

  /** True after a commit in this term. Only that tells a leader what earlier leaders have committed. */
  get knowsCommit(): boolean {
    return this.log.committed >= this.noopIndex;
  }

  /**
   * The end of the lease. A majority refuses votes for `promiseMs` on its clocks, which may run fast while this one
   * runs slow.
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

  /** Returns true if some voter lacks disk space, and the reachable voters that have some are no majority. */
  isGroupFull(hasOwnSpace: boolean, nowMs: number): boolean {
    if (hasOwnSpace && !this.followers.some(isFullVoter)) return false;
    // A new leader has not heard all followers yet.
    const isNew = nowMs - this.electedAtMs < this.options.timing.electionMs;
    return !hasMajority(this.log.members, (id) =>
      id === this.options.id
        ? hasOwnSpace
        : this.follower(id)?.space === 'ok' && (isNew || this.isReachable(id, nowMs)),
    );
  }

  /**
   * Returns true if the follower has no space for the log that it lacks. A snapshot may still fit, because keys may
   * have been deleted since.
   */
  isOutOfSpace({ noSpaceSinceMs, noSpaceAtMs }: FollowerProgress, nowMs: number): boolean {
    const { electionMs } = this.options.timing;
    return nowMs - noSpaceSinceMs > SELF_HELP_ELECTIONS * electionMs && nowMs - noSpaceAtMs < electionMs;
  }

  /** Returns true if the node is a voter that is reachable and has its data. */
  canTakeOver(id: NodeId, nowMs: number): boolean {
    const follower = this.follower(id);
    return follower?.isVoter === true && follower.failedIndex === 0 && this.isReachable(id, nowMs);
  }

  /** Returns the highest log entry that a reachable member cannot apply, or 0. The next snapshot must cover it. */
  highestFailedIndex(nowMs: number): number {
    let highest = 0;
    for (const { id, failedIndex, removedAtMs } of this.followers)
      if (failedIndex > highest && removedAtMs === Infinity && this.isReachable(id, nowMs)) highest = failedIndex;
    return highest;
  }

  /**
   * Returns the voter with the longest log among those that can take over, or NOBODY. Voters with disk space come
   * first.
   */
  bestSuccessor(nowMs: number): NodeId {
    const able = this.followers.filter(({ id }) => this.canTakeOver(id, nowMs));
    able.sort((a, b) => +isFullVoter(a) - +isFullVoter(b) || b.match - a.match || b.heardAtMs - a.heardAtMs);
    return able[0]?.id ?? NOBODY;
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
   * Proposes new members, and returns the log entry's index. They must differ from the present ones in one node, so
   * that all majorities overlap.
   */
  changeMembers(members: Members, nowMs: number): number {
    if (!this.mayChangeMembers) throw new Error('The members cannot change yet');
    const index = this.propose('members', encodeMembers(members));
    this.trackMembers(nowMs);
    return index;
  }

  /** Requests a broadcast. Returns the number that `confirmed` must reach for the reads that have run by now. */
  confirmReads(): number {
    this.wantsBroadcast = true;
    return this.number + 1;
  }

  /** Tells a voter to take over. Returns false if it lacks its data or a part of the log. */
  transferTo(to: NodeId): boolean {
    const follower = this.follower(to);
    if (!follower?.isVoter || follower.failedIndex > 0 || follower.match < this.log.lastIndex) return false;
    this.hasLease = false; // for the rest of the term: the message may arrive at any later time
    this.outbox.push({ kind: 'timeoutNow', from: this.options.id, to, term: this.term });
    return true;
  }

  /**
   * Returns a follower that needs the snapshot at `snapshotIndex` now, or NOBODY. The driver sends it, and calls
   * `snapshotEnded`.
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
   * Notes the end of a transfer. The pause before the next one doubles, because a busy follower installs late and a
   * full disk fails again.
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
   * Requests a broadcast if one is due. A commit travels with the next log entry, and gets its own message only if none
   * has come by the tick.
   */
  tick(nowMs: number): void {
    if (nowMs >= this.heartbeatAtMs || this.announcedCommit < this.log.committed) this.wantsBroadcast = true;
    const sinceMs = nowMs - 2 * this.options.timing.electionMs;
    if (this.followers.some((follower) => follower.removedAtMs < sinceMs))
      this.followers = this.followers.filter((follower) => follower.removedAtMs >= sinceMs);
  }

  onAnswer(answer: AppendAnswer, nowMs: number): void {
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
    // A log entry of an older term can be overwritten even when a majority has it (figure 8 of the Raft paper).
    if (this.log.termAt(index) === this.term) this.log.commit(index);
  }

  /** Puts all that is due into the outbox. */
  flush(nowMs: number): void {
    if (this.wantsBroadcast) this.beginBroadcast(nowMs);
    const { messageBytes } = this.options;
    for (const follower of this.followers) {
      while (this.hasEntriesFor(follower) && follower.bytesInFlight < WINDOW_MESSAGES * messageBytes) {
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

  /**
   * Returns the time between heartbeats. A follower with a shorter election timeout than the leader's needs them more
   * often.
   */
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
    // A follower that waits for a snapshot gets heartbeats that fit every log.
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
   * Returns the highest value that a majority of the voters has reached. Groups are small, so counting beats sorting.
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
   * Updates the followers from the log's members. A removed node stays a follower for a short time, so that it learns
   * of its removal.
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
    // The last remaining voter would elect itself without waiting.
    if (!this.votes) this.hasLease = false;
  }
}

const isFullVoter = (follower: FollowerProgress): boolean => follower.isVoter && follower.space !== 'ok';
const matchOf = (follower: FollowerProgress): number => follower.match;
const numberOf = (follower: FollowerProgress): number => follower.number;
