/** What the disks of the members mean for a region: who should lead, and whether the group may take more data. */
import type { Leadership } from '../core/leadership.ts';
import { votersOf } from '../core/members.ts';
import type { NodeId, Space } from '../core/raft-types.ts';
import type { RegionStatus } from '../region-ports.ts';
import type { DriverContext } from './driver-context.ts';
import type { LogWriter } from './log-writer.ts';

/** The version of the group from which answers may name the space of a disk. */
const SPACE_VERSION = 2;
/** A hand-over pauses writes, so one that fails is repeated only after this many election timeouts. */
const RETRY_ELECTIONS = 6;

/** Serves one region on the Raft thread. `isGroupFull`, and whether the disk hangs, are as of the last `tick`. */
export class DiskWatch {
  /** True if this node leads, and no majority has space. */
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

  /** Counts the disk as failed for a reason that no write reports. */
  fail(reason: string): void {
    this.writer.giveUp(reason);
  }

  tick(nowMs: number): void {
    const { region, space } = this;
    const { core } = region;
    core.space = space !== 'ok' && region.allUnderstand(SPACE_VERSION) ? space : 'ok';
    const hangs = this.writer.hangs(nowMs);
    if (hangs && !this.hangs) region.warn('the disk hangs: a write of the log has not ended');
    this.hangs = hangs;
    if (this.isBlockedAlone) core.stepDown(nowMs);
    const isGroupFull = core.leadership?.isGroupFull(space === 'ok', nowMs) === true;
    if (isGroupFull && !this.isGroupFull)
      region.warn('no majority has disk space, so commands that add data are refused');
    this.isGroupFull = isGroupFull;
  }

  /**
   * True if the only voter has a log entry that is too large for its reserve. It must end its term to drop it, so that
   * deletions can follow.
   */
  private get isBlockedAlone(): boolean {
    const { core, host } = this.region;
    if (this.writer.disk !== 'full' || host.space.reservedBytes === 0 || !core.leadership?.knowsCommit) return false;
    return core.log.stored < core.log.lastIndex && votersOf(core.log.members).length === 1;
  }

  /** True if the disk of the only voter has failed. No write can be committed any more, and nobody can take over. */
  get hasFailedAlone(): boolean {
    const { core } = this.region;
    return this.writer.disk === 'failed' && core.leadership !== null && votersOf(core.log.members).length === 1;
  }

  /** Returns true if the leader's disk takes no writes, and another voter can take over. */
  isWorse(leadership: Leadership, nowMs: number): boolean {
    const isBroken = this.writer.disk !== 'ok';
    if (!isBroken && !this.hangs) return false;
    const successor = leadership.follower(leadership.bestSuccessor(nowMs));
    return successor !== undefined && (isBroken || successor.match > this.region.core.log.stored);
  }

  /** Returns true if a leader that lives on its reserve should try now to hand over to a voter with space. */
  takeHandOver(leadership: Leadership, nowMs: number): boolean {
    const { space, timing } = this.region.host;
    if (!space.isLow || this.isGroupFull || nowMs < this.handOverAtMs) return false;
    const successor = leadership.follower(leadership.bestSuccessor(nowMs));
    if (successor?.space !== 'ok' || nowMs - successor.caughtUpAtMs > timing.electionMs) return false;
    this.handOverAtMs = nowMs + RETRY_ELECTIONS * timing.electionMs;
    return true;
  }

  /** Returns false for a follower that would hand the leadership back at once. */
  mayLead(leadership: Leadership, id: NodeId): boolean {
    return this.isGroupFull || leadership.follower(id)?.space === 'ok';
  }
}
