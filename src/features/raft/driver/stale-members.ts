/**
 * Members whose disk is an old copy. The leader makes such a voter a learner, fills its log, and promotes it again like
 * a new node. Its id may stay: once the demotion is committed, no election can be won with a vote that it has
 * forgotten.
 *
 * The core notices a member that denies what it has acknowledged in the present term. So that a later leader notices
 * it, too, each leader tells its followers a *mark* for every member: how far it has stored committed log entries. A
 * sound disk never loses those. Marks are only in memory.
 */
import type { Leadership } from '../core/leadership.ts';
import { hasMajority, isVoter, memberOf, votersOf, withoutMember } from '../core/members.ts';
import { type Message, NOBODY, type NodeId } from '../core/raft-types.ts';
import type { DriverContext } from './driver-context.ts';

/** The version of the group from which the leader may send marks. */
const MARKS_VERSION = 2;
/**
 * A demotion leaves at least this many voters, so that no write is acknowledged from one disk. Two voters elect only
 * together, so a forgotten vote does no harm there.
 */
const MIN_VOTERS = 2;

/** Serves one region, also on a follower. It only names the voter to demote (`next`); the caller demotes it. */
export class StaleMembers {
  /** The members that wait for their demotion. */
  readonly ids = new Set<NodeId>();
  /** How many this node has found since its start. */
  count = 0;
  private readonly region: DriverContext;
  private readonly marks = new Map<NodeId, number>();
  private sendAtMs = -Infinity;

  constructor(region: DriverContext) {
    this.region = region;
  }

  /** Sees each message before the core does. */
  hear(message: Message): void {
    const { id, term, leadership, log } = this.region.core;
    if (message.to !== id || message.term !== term) return;
    if (message.kind === 'stored' && memberOf(log.members, message.member))
      this.marks.set(message.member, message.index);
    if (message.kind !== 'appended' || message.rejected === 0) return;
    const follower = leadership?.follower(message.from);
    // Without a match the mark is from an earlier term, so it is older than this answer.
    if (follower?.match === 0 && message.index < (this.marks.get(follower.id) ?? 0))
      follower.forgetMatch(log.lastIndex);
  }

  /** Collects the findings of the leadership, and forgets the members that are no longer voters. */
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

  /** Sends all marks, also the unchanged ones, because a follower may have restarted. */
  private sendMarks({ followers, term }: Leadership, nowMs: number): void {
    const { marks, region } = this;
    const { id: from, log, outbox } = region.core;
    this.sendAtMs = nowMs + region.host.timing.electionMs;
    for (const { id, match } of [...followers, { id: from, match: log.stored }])
      if (match > 0) marks.set(id, Math.min(match, log.committed));
    for (const id of marks.keys()) if (!memberOf(log.members, id)) marks.delete(id);
    if (!region.allUnderstand(MARKS_VERSION)) return;
    for (const { id: to, removedAtMs } of followers)
      for (const [member, index] of marks)
        if (member !== to && removedAtMs === Infinity) outbox.push({ kind: 'stored', from, to, term, member, index });
  }

  /** Returns a voter to demote, or NOBODY. The other voters must be able to go on without it. */
  next(leadership: Leadership, nowMs: number): NodeId {
    const { members } = this.region.core.log;
    if (this.ids.size === 0 || votersOf(members).length <= MIN_VOTERS) return NOBODY;
    for (const id of this.ids)
      if (hasMajority(withoutMember(members, id), (voter) => leadership.isReachable(voter, nowMs))) return id;
    return NOBODY;
  }
}
