/**
 * Derives from the members' disk states which node should lead a region, and whether the group may accept more data.
 */
import type { Leadership } from '../core/leadership.ts';
import { votersOf } from '../core/members.ts';
import type { NodeId, Space } from '../core/raft-types.ts';
import type { RegionStatus } from '../region-ports.ts';
import type { DriverContext } from './driver-context.ts';
import type { LogWriter } from './log-writer.ts';

/** A leadership transfer pauses writes, so a failed transfer is retried only after this many election timeouts. */
const RETRY_ELECTIONS = 6;

/**
 * Monitors the disks for one region, on the Raft thread. `isGroupFull` and the hang detection are updated by `tick`.
 */
export class DiskWatch {
  /** True if this node is leader and no majority has free disk space. */
  isGroupFull = false;
  private readonly region: DriverContext;
  private readonly writer: LogWriter;
  private hangs = false;
  private handOverAtMs = -Infinity;

  constructor(region: DriverContext, writer: LogWriter) {
    this.region = region;
    this.writer = writer;
  }

  get shownState(): RegionStatus['disk'] {
    if (this.writer.disk !== 'ok') return this.writer.disk;
    if (this.hangs) return 'hanging';
    return this.region.host.space.isLow ? 'full' : 'ok';
  }

  private get space(): Space {
    if (this.writer.disk === 'full') return 'none';
    return this.region.host.space.isLow ? 'low' : 'ok';
  }

  /** Marks the disk as failed for a reason that writes do not detect, such as a removed directory. */
  fail(reason: string): void {
    this.writer.markFailed(reason);
  }

  tick(nowMs: number): void {
    const { region, space } = this;
    const { core } = region;
    core.space = space;
    const hangs = this.writer.hangs(nowMs);
    if (hangs && !this.hangs) region.warn('the disk hangs: a write to the Raft log has not completed');
    this.hangs = hangs;
    if (this.isBlockedAlone) core.stepDown(nowMs);
    const isGroupFull = core.leadership?.isGroupFull(space === 'ok', nowMs) === true;
    if (isGroupFull && !this.isGroupFull)
      region.warn('no majority has disk space, so commands that add data are refused');
    this.isGroupFull = isGroupFull;
  }

  /**
   * True if the only voter has a log entry that is too large for its disk reserve. The node must step down to discard
   * that log entry, so that later deletions can commit.
   */
  private get isBlockedAlone(): boolean {
    const { core, host } = this.region;
    if (this.writer.disk !== 'full' || host.space.reservedBytes === 0 || !core.leadership?.knowsCommit) return false;
    return core.log.stored < core.log.lastIndex && votersOf(core.log.members).length === 1;
  }

  /**
   * True if the disk of the only voter has failed. No write can commit any more, and no other node can become leader.
   */
  get hasFailedAlone(): boolean {
    const { core } = this.region;
    return this.writer.disk === 'failed' && core.leadership !== null && votersOf(core.log.members).length === 1;
  }

  /** Returns true if the leader's disk is full, failed or hanging, and another voter can take over leadership. */
  requiresTransfer(leadership: Leadership, nowMs: number): boolean {
    const isBroken = this.writer.disk !== 'ok';
    if (!isBroken && !this.hangs) return false;
    const successor = leadership.follower(leadership.bestSuccessor(nowMs));
    return successor !== undefined && (isBroken || successor.match > this.region.core.log.stored);
  }

  /**
   * Returns true if a leader that is using its disk reserve should now try to transfer leadership to a voter with free
   * space. Starts the retry delay.
   */
  takeHandOver(leadership: Leadership, nowMs: number): boolean {
    const { space, timing } = this.region.host;
    if (!space.isLow || this.isGroupFull || nowMs < this.handOverAtMs) return false;
    const successor = leadership.follower(leadership.bestSuccessor(nowMs));
    if (successor?.space !== 'ok' || nowMs - successor.caughtUpAtMs > timing.electionMs) return false;
    this.handOverAtMs = nowMs + RETRY_ELECTIONS * timing.electionMs;
    return true;
  }

  /**
   * Returns false for a follower that is low on disk space and would therefore transfer leadership back immediately.
   */
  mayLead(leadership: Leadership, id: NodeId): boolean {
    return this.isGroupFull || leadership.follower(id)?.space === 'ok';
  }
}
