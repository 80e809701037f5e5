/**
 * The Raft algorithm without I/O or clock access: terms, elections, and the follower's side of log replication.
 * `Leadership` implements the leader's side. The driver passes in events, persists `vote` and the log, calls `flush`,
 * and sends the outbox, but only after `vote` is on stable storage.
 */
import { coreAssertions } from './core-assertions.ts';
import { Freshness } from './freshness.ts';
import { Leadership } from './leadership.ts';
import { hasMajority, isVoter, votersOf } from './members.ts';
import type { RaftLog } from './raft-log.ts';
import {
  type Append,
  type AppendResponse,
  type CoreOptions,
  type LogPosition,
  type Message,
  NOBODY,
  type NodeId,
  type Role,
  type SnapshotHead,
  type SnapshotOffer,
  type Space,
  type Vote,
  type VoteRequest,
  type VoteResponse,
} from './raft-types.ts';

/**
 * A node that has discarded its data campaigns only after it has rejected this many vote requests with less up-to-date
 * logs. It then wins only to replicate its longer log.
 */
const MIN_REJECTED_CANDIDATES = 3;

/**
 * One node's state in one Raft group. Events are method calls that carry the current time; outgoing messages are
 * appended to `outbox`.
 */
export class RaftCore {
  readonly id: NodeId;
  readonly log: RaftLog;
  readonly freshness: Freshness;
  /** The messages to send. The driver empties it. */
  readonly outbox: Message[] = [];
  role: Role = 'follower';
  leader = NOBODY;
  leadership: Leadership | null = null;
  /** The current term and vote. A change creates a new object. */
  vote: Vote;
  /**
   * False while the disk is not working. The node then accepts no log entries, acknowledges nothing and does not vote,
   * but still tracks the current leader.
   */
  canStore = true;
  /**
   * The disk space state reported in responses. With `none`, a node that cannot store log entries reports this to the
   * leader and still accepts a snapshot.
   */
  space: Space = 'ok';
  /** The driver sets this to false to prevent the node from campaigning. */
  mayCampaign = true;
  /**
   * True while the state machine is loading. The node could not serve commands, so it does not start an election on a
   * timeout.
   */
  isLoading = false;
  /**
   * The index of a committed log entry that the state machine cannot apply, or 0. The node keeps storing log entries
   * and voting while it waits for a snapshot that covers this index.
   */
  failedIndex = 0;
  private readonly options: CoreOptions;
  private readonly assertInvariants: (vote: Vote) => void;
  private readonly granted = new Set<NodeId>();
  private electionAtMs = 0;
  /** The node ignores vote requests, and does not campaign, before this time. */
  private promisedUntilMs: number;
  /** The length in ms of the most recent period for which the node promised to ignore vote requests. */
  private promiseMs: number;
  /** The index up to which the log is known to match the log of this term's leader. */
  private verified = 0;
  private seenNumber = 0;
  private owesAnswer = false;
  /**
   * The number of vote requests with a less up-to-date log received since the node last followed a leader or
   * campaigned.
   */
  private rejectedCandidates = 0;

  constructor(options: CoreOptions, vote: Vote, log: RaftLog, nowMs: number) {
    this.id = options.id;
    this.options = options;
    this.log = log;
    this.vote = vote.term >= log.lastTerm ? vote : { term: log.lastTerm, votedFor: NOBODY };
    this.assertInvariants = coreAssertions(log, this.vote);
    this.freshness = new Freshness(nowMs, options.random());
    this.promiseMs = options.timing.electionMs;
    // Ignore vote requests after a restart, because a leader's lease may depend on a response sent before the restart.
    this.promisedUntilMs = nowMs + options.timing.storedPromiseMs;
    this.resetElectionTimer(nowMs);
    if (hasMajority(log.members, (id) => id === this.id)) this.electionAtMs = nowMs;
  }

  get term(): number {
    return this.vote.term;
  }

  /**
   * Initializes a group that a split has just created. No lease depends on this node yet, so it may vote immediately.
   * With `goesFirst`, the node campaigns without waiting for a full election timeout.
   */
  beginNewGroup(goesFirst: boolean, nowMs: number): void {
    this.promisedUntilMs = -Infinity;
    if (goesFirst) this.electionAtMs = Math.min(this.electionAtMs, nowMs + 2 * this.options.timing.heartbeatMs);
  }

  tick(nowMs: number): void {
    const { leadership } = this;
    if (!leadership) {
      if (nowMs >= this.electionAtMs) this.onElectionTimeout(nowMs);
    } else if (leadership.isRemoved) {
      leadership.transferTo(leadership.bestSuccessor(nowMs));
      this.stepDown(nowMs);
    } else if (leadership.hasLostMajority(nowMs)) this.stepDown(nowMs);
    else if (this.failedIndex > 0) this.passOnLeadership(leadership, nowMs);
    else leadership.tick(nowMs);
  }

  /**
   * Ticks a leader that has discarded its data. Such a leader only replicates its log until it can transfer leadership
   * to a voter with intact data.
   */
  private passOnLeadership(leadership: Leadership, nowMs: number): void {
    const successor = leadership.bestSuccessor(nowMs);
    const hasNoSuccessor = successor === NOBODY && nowMs - leadership.electedAtMs > this.options.timing.electionMs;
    if (hasNoSuccessor || leadership.transferTo(successor)) this.stepDown(nowMs);
    else leadership.tick(nowMs);
  }

  receive(message: Message, nowMs: number): void {
    if (message.to !== this.id) return;
    if (message.kind === 'vote') return this.onVoteRequest(message, nowMs);
    if (message.kind === 'voted') return this.onVoteAnswer(message, nowMs);
    if (message.term < this.term) {
      // Respond so that a stale leader learns the new term.
      if (message.kind === 'append') this.answer(message.from, 0, 0, nowMs);
      return;
    }
    this.observeTerm(message.term, nowMs);
    switch (message.kind) {
      case 'append':
        return this.onAppend(message, nowMs);
      case 'appended':
        return this.leadership?.onAnswer(message, nowMs);
      case 'timeoutNow':
        if (this.failedIndex === 0 && this.isElectable()) this.campaign('candidate', true, nowMs);
        return;
      case 'transfer':
        if (this.leadership) this.leadership.transferRequester = message.from;
    }
  }

  /**
   * Records that the log up to `last` has reached stable storage. Ignored if those log entries were truncated in the
   * meantime.
   */
  stored(last: LogPosition): void {
    if (!this.log.has(last)) return;
    this.log.stored = Math.max(this.log.stored, last.index);
    if (this.leadership) this.leadership.advanceCommit();
    else this.owesAnswer = true;
  }

  /**
   * Handles InstallSnapshot, and returns true if the offered snapshot is needed. The driver must then replace its
   * snapshot and log, and call `installed`.
   */
  needsSnapshot({ from, to, term, head }: SnapshotOffer, nowMs: number): boolean {
    if (to !== this.id || term < this.term) return false;
    this.observeTerm(term, nowMs);
    this.follow(from, nowMs);
    this.owesAnswer = true;
    // If the log already contains the snapshot's last entry, only advance the commit index: later log entries may have
    // been acknowledged and must be kept.
    if (this.log.has(head)) this.log.commit(head.index);
    return (this.canStore || this.space === 'none') && head.index > this.log.committed;
  }

  installed(head: SnapshotHead): void {
    this.log.reset(head);
  }

  /**
   * Discards the log entries that are neither persisted nor committed, as a restart would. This node has not
   * acknowledged any of them.
   */
  dropUnstored(nowMs: number): void {
    const index = Math.max(this.log.stored, this.log.committed);
    if (index >= this.log.lastIndex) return;
    // Step down: a candidate has requested votes based on the longer log, so it must not win that election.
    this.stepDown(nowMs);
    this.log.dropAfter(index);
    this.verified = Math.min(this.verified, index);
  }

  askForTransfer(): void {
    if (this.role !== 'follower' || this.leader === NOBODY || this.failedIndex > 0 || !this.isElectable()) return;
    this.outbox.push({ kind: 'transfer', from: this.id, to: this.leader, term: this.term });
  }

  /** Appends all pending messages to the outbox. One response covers all events since the last call. */
  flush(nowMs: number): void {
    this.assertInvariants(this.vote);
    if (this.leadership) this.leadership.flush(nowMs);
    else if (this.owesAnswer && this.leader !== NOBODY) {
      const matching = Math.max(this.verified, this.log.committed);
      this.answer(this.leader, 0, Math.min(matching, this.log.stored), nowMs);
    }
    this.owesAnswer = false;
  }

  stepDown(nowMs: number): void {
    this.role = 'follower';
    this.leader = NOBODY;
    this.leadership = null;
    this.resetElectionTimer(nowMs);
  }

  private resetElectionTimer(nowMs: number): void {
    const { electionMs } = this.options.timing;
    this.electionAtMs = Math.max(nowMs + electionMs, this.promisedUntilMs) + electionMs * this.options.random();
  }

  private onElectionTimeout(nowMs: number): void {
    this.leader = NOBODY;
    // A node without data cannot serve commands, so it normally does not campaign. But if its longer log prevents every
    // node with data from winning, it must win in order to replicate that log.
    if (this.failedIndex > 0 ? this.rejectedCandidates < MIN_REJECTED_CANDIDATES : this.isLoading) {
      if (this.failedIndex > 0) this.role = 'follower';
      return;
    }
    this.rejectedCandidates = 0;
    this.stepDown(nowMs);
    if (this.isElectable()) this.campaign('precandidate', false, nowMs);
  }

  private observeTerm(term: number, nowMs: number): void {
    if (term > this.term) this.beginTerm(term, NOBODY, nowMs);
  }

  private beginTerm(term: number, votedFor: NodeId, nowMs: number): void {
    this.vote = { term, votedFor };
    this.verified = 0;
    this.seenNumber = 0;
    this.stepDown(nowMs);
  }

  /**
   * Returns true if this node may campaign. This includes a voter whose removal is not committed yet, because it may
   * have the only log that can win (dissertation, section 4.2.2).
   */
  private isElectable(): boolean {
    const { log, id } = this;
    if (!this.canStore || !this.mayCampaign) return false;
    if (isVoter(log.members, id)) return true;
    return log.membersIndex > log.committed && isVoter(log.membersAt(log.membersIndex - 1), id);
  }

  /**
   * Sends RequestVote to all other voters. A PreVote does not increment the term, so a node that cannot win does not
   * disrupt the group (dissertation, section 9.6).
   */
  private campaign(role: 'precandidate' | 'candidate', isTransfer: boolean, nowMs: number): void {
    const term = this.term + 1;
    const isPreVote = role === 'precandidate';
    if (!isPreVote) this.beginTerm(term, this.id, nowMs);
    this.role = role;
    const { lastIndex, lastTerm, members } = this.log;
    for (const to of votersOf(members).filter((id) => id !== this.id))
      this.outbox.push({ kind: 'vote', from: this.id, to, term, isPreVote, isTransfer, lastIndex, lastTerm });
    this.granted.clear();
    this.countVote(this.id, nowMs);
  }

  private countVote(from: NodeId, nowMs: number): void {
    this.granted.add(from);
    if (!hasMajority(this.log.members, (id) => this.granted.has(id))) return;
    if (this.role === 'precandidate') return this.campaign('candidate', false, nowMs);
    this.role = 'leader';
    this.leader = this.id;
    this.leadership = new Leadership(this.options, this.term, this.log, this.outbox, nowMs);
  }

  private onVoteRequest(request: VoteRequest, nowMs: number): void {
    const { from, isPreVote } = request;
    if (!this.canStore) return;
    if (this.backsLeader(nowMs) && !request.isTransfer) return;
    if (!isPreVote) this.observeTerm(request.term, nowMs);
    const isGranted = this.isFreeToVote(request) && this.isUpToDate(request);
    if (!this.isUpToDate(request)) this.rejectedCandidates++;
    if (isGranted && !isPreVote) {
      this.vote = { term: this.term, votedFor: from };
      this.stepDown(nowMs);
    }
    const term = isGranted ? request.term : this.term;
    this.outbox.push({ kind: 'voted', from: this.id, to: from, term, isPreVote, isGranted });
  }

  /**
   * Returns true while this node ignores vote requests because it is the leader or has recently received a message from
   * a leader. Leader leases depend on this promise.
   */
  private backsLeader(nowMs: number): boolean {
    return this.role === 'leader' || nowMs < this.promisedUntilMs;
  }

  private isFreeToVote({ from, term, isPreVote }: VoteRequest): boolean {
    if (isPreVote) return term > this.term;
    return term === this.term && (this.vote.votedFor === NOBODY || this.vote.votedFor === from);
  }

  private isUpToDate({ lastIndex, lastTerm }: VoteRequest): boolean {
    return lastTerm > this.log.lastTerm || (lastTerm === this.log.lastTerm && lastIndex >= this.log.lastIndex);
  }

  private onVoteAnswer({ from, term, isPreVote, isGranted }: VoteResponse, nowMs: number): void {
    if (!isGranted) return this.observeTerm(term, nowMs);
    const isAwaited = isPreVote
      ? this.role === 'precandidate' && term === this.term + 1
      : this.role === 'candidate' && term === this.term;
    if (isAwaited) this.countVote(from, nowMs);
  }

  private follow(leader: NodeId, nowMs: number): void {
    if (this.role === 'leader') throw new Error(`Nodes ${this.id} and ${leader} both lead in term ${this.term}`);
    this.stepDown(nowMs);
    this.leader = leader;
    this.promiseMs = this.options.timing.electionMs;
    this.promisedUntilMs = Math.max(this.promisedUntilMs, nowMs + this.promiseMs);
    this.rejectedCandidates = 0;
  }

  private onAppend(append: Append, nowMs: number): void {
    const { log } = this;
    const { from, previousIndex, entries } = append;
    this.follow(from, nowMs);
    if (!this.canStore) return this.answer(from, 0, 0, nowMs);
    this.seenNumber = Math.max(this.seenNumber, append.number);
    this.freshness.returned(append.timestamp, append.committed, nowMs);
    const fits = previousIndex <= log.committed || log.termAt(previousIndex) === append.previousTerm;
    if (!fits) return this.answer(from, previousIndex, Math.min(previousIndex - 1, log.lastIndex), nowMs);
    for (const entry of entries) {
      if (entry.index <= log.baseIndex || log.has(entry)) continue;
      if (entry.index <= log.lastIndex) log.dropAfter(entry.index - 1);
      log.append(entry);
    }
    this.verified = Math.max(this.verified, previousIndex + entries.length);
    log.commit(Math.min(append.committed, this.verified));
    this.owesAnswer = true;
  }

  private answer(to: NodeId, rejected: number, index: number, nowMs: number): void {
    const { id: from, term, seenNumber: number, failedIndex, space, promiseMs } = this;
    if (!this.canStore) {
      if (space === 'none')
        this.outbox.push({ kind: 'appended', from, to, term, rejected: 0, index: 0, number: 0, timestamp: 0, space });
      return;
    }
    const timestamp = this.freshness.timestamp(nowMs);
    let answer: AppendResponse = { kind: 'appended', from, to, term, rejected, index, number, timestamp };
    if (promiseMs !== this.options.timing.defaultPromiseMs) answer = { ...answer, promiseMs };
    if (space !== 'ok') answer = { ...answer, space: 'low' };
    this.outbox.push(failedIndex > 0 ? { ...answer, failedIndex } : answer);
  }
}
