/**
 * Handles members whose disk was restored from an old copy. The leader demotes such a voter to learner, replicates the
 * missing log, and promotes it again like a new node. The member can keep its id: once the demotion is committed, no
 * election can be won with a vote that the member has forgotten.
 *
 * The core detects a member that reports missing log entries that it acknowledged in the current term. So that a later
 * leader can also detect this, each leader sends its followers a *mark* for every member: the index up to which that
 * member has persisted committed log entries. A healthy disk never loses those entries. Marks are kept only in memory.
 */
import type { Leadership } from '../core/leadership.ts';
import { hasMajority, isVoter, memberOf, votersOf, withoutMember } from '../core/members.ts';
import { type Message, NOBODY, type NodeId } from '../core/raft-types.ts';
import type { DriverContext } from './driver-context.ts';

/**
 * A demotion leaves at least this many voters, so that no write is acknowledged from a single disk. With two voters an
 * election needs both votes, so a forgotten vote is harmless.
 */
const MIN_VOTERS = 2;

/**
 * Detects stale members of one region; runs on followers as well. `next` only selects the voter to demote; the caller
 * performs the demotion.
 */
export class StaleMembers {
  /** The members that wait for their demotion. */
  readonly ids = new Set<NodeId>();
  /** How many stale members this node has detected since startup. */
  count = 0;
  private readonly region: DriverContext;
  private readonly marks = new Map<NodeId, number>();
  private sendAtMs = -Infinity;

  constructor(region: DriverContext) {
    this.region = region;
  }

  /** Inspects an incoming message before the core receives it. */
  observe(message: Message): void {
    const { id, term, leadership, log } = this.region.core;
    if (message.to !== id || message.term !== term) return;
    if (message.kind === 'stored' && memberOf(log.members, message.member))
      this.marks.set(message.member, message.index);
    if (message.kind !== 'appended' || message.rejected === 0) return;
    const follower = leadership?.follower(message.from);
    // With a match index of 0, the mark comes from an earlier term and so predates this response. A response below the
    // mark therefore proves lost log entries.
    if (follower?.match === 0 && message.index < (this.marks.get(follower.id) ?? 0))
      follower.forgetMatch(log.lastIndex);
  }

  /**
   * Collects the stale followers that Leadership has detected, sends marks when due, and removes members that are no
   * longer voters from `ids`.
   */
  step(nowMs: number): void {
    const { log, leadership, leader } = this.region.core;
    for (const follower of leadership?.followers ?? []) {
      if (!follower.hasLostEntries) continue;
      follower.hasLostEntries = false;
      this.marks.delete(follower.id);
      this.count++;
      this.ids.add(follower.id);
      this.region.warn(
        `node ${follower.id} lacks log entries that it has acknowledged: its disk is an old copy. It becomes a learner until it has caught up`,
      );
    }
    if (leadership && nowMs >= this.sendAtMs) this.sendMarks(leadership, nowMs);
    if (log.membersIndex > log.committed) return;
    for (const id of this.ids) if (id === leader || !isVoter(log.members, id)) this.ids.delete(id);
  }

  /** Sends all marks, including unchanged ones, because a follower may have restarted. */
  private sendMarks({ followers, term }: Leadership, nowMs: number): void {
    const { marks, region } = this;
    const { id: from, log, outbox } = region.core;
    this.sendAtMs = nowMs + region.host.timing.electionMs;
    for (const { id, match } of [...followers, { id: from, match: log.stored }])
      if (match > 0) marks.set(id, Math.min(match, log.committed));
    for (const id of marks.keys()) if (!memberOf(log.members, id)) marks.delete(id);
    for (const { id: to, removedAtMs } of followers)
      for (const [member, index] of marks)
        if (member !== to && removedAtMs === Infinity) outbox.push({ kind: 'stored', from, to, term, member, index });
  }

  /** Returns a voter to demote, or NOBODY. A majority of the remaining voters must be reachable. */
  next(leadership: Leadership, nowMs: number): NodeId {
    const { members } = this.region.core.log;
    if (this.ids.size === 0 || votersOf(members).length <= MIN_VOTERS) return NOBODY;
    for (const id of this.ids)
      if (hasMajority(withoutMember(members, id), (voter) => leadership.isReachable(voter, nowMs))) return id;
    return NOBODY;
  }
}
