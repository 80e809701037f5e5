/**
 * Tracks and reports the state of a node that cannot apply a committed log entry
 * (rule "a bad log entry costs only a copy").
 *
 *   apply fails ─► data is discarded ─► responses notify the leader ─► leader saves and sends a snapshot ─► data is reloaded
 */

import { FatalAllocationError, OUT_OF_MEMORY } from '../../../env/thrown.ts';
import { BadRecordError } from '../../../storage/files/damage.ts';
import { votersOf } from '../core/members.ts';
import { NOBODY } from '../core/raft-types.ts';
import { ADVICE_FOR_BAD_ENTRIES } from '../data-entry.ts';
import type { ApplyFailure } from '../region-ports.ts';
import type { DriverContext } from './driver-context.ts';

/**
 * After this many election timeouts without a leader that could send a snapshot, the node logs recovery instructions.
 */
const STUCK_ELECTIONS = 5;
const REMINDER_MS = 60_000;

/**
 * The repair state of one region, on the Raft thread. A repair lasts from `begin` until a snapshot covers the failed
 * log entry.
 */
export class DataRepair {
  /** The log entry that cannot be applied, or null while the data is intact. */
  failure: ApplyFailure | null = null;
  /** Counts the failures since the start. */
  count = 0;
  private readonly region: DriverContext;
  private isReported = false;
  private remindAtMs = Infinity;

  constructor(region: DriverContext) {
    this.region = region;
  }

  /** Begins a repair, after the data has been discarded because of `failure`. */
  begin(failure: ApplyFailure): void {
    this.failure = failure;
    this.count++;
    this.isReported = false;
    this.region.core.failedIndex = failure.index;
    this.postponeReminder(this.region.host.nowMs());
  }

  /** Ends the repair if a snapshot at `snapshotIndex` covers the log entry. */
  onSnapshot(snapshotIndex: number): void {
    if (this.failure === null || snapshotIndex < this.failure.index) return;
    if (!this.isReported) this.report(this.failure);
    this.region.report(`the snapshot covers log entry ${this.failure.index}, so the data is repaired`);
    this.failure = null;
    this.region.core.failedIndex = 0;
  }

  /**
   * Logs the failure and periodic reminders. Terminates the node if it is the only voter, because no other node could
   * send a snapshot, or if it has lacked memory and no leader comes, because a restart applies the log entry again.
   */
  step(nowMs: number): void {
    const { failure, region } = this;
    if (failure === null) return;
    const { core } = region;
    const { log } = core;
    // Wait until the log entry is persisted locally: it can commit earlier, and the log message names its file.
    if (log.stored < failure.index && core.canStore) return;
    const isAlone = log.membersIndex <= log.committed && votersOf(log.members).every((id) => id === core.id);
    // Check `mayCampaign`: a node that may not campaign has only a prefix of an inherited log, so its membership is
    // outdated.
    if (isAlone && core.mayCampaign && log.stored >= failure.index) {
      const { path, offset } = region.store.locate(failure.index);
      return region.fail(new BadRecordError(path, offset + failure.offset, failure.message, ADVICE_FOR_BAD_ENTRIES));
    }
    if (!this.isReported) this.report(failure);
    if (core.role === 'follower' && core.leader !== NOBODY) this.postponeReminder(nowMs);
    if (nowMs < this.remindAtMs) return;
    this.remindAtMs = nowMs + REMINDER_MS;
    if (failure.lacksMemory) {
      const cause = `no memory was left for Raft log entry ${failure.index}, and no leader can send a snapshot`;
      return region.fail(
        new FatalAllocationError(`${OUT_OF_MEMORY}${cause}. If this recurs: ${ADVICE_FOR_BAD_ENTRIES}`),
      );
    }
    region.warn(
      `there is no leader that could repair this node, which cannot apply log entry ${failure.index}. ` +
        `Start the members that are down: one may have a snapshot. If that does not help: ${ADVICE_FOR_BAD_ENTRIES}`,
    );
  }

  private postponeReminder(nowMs: number): void {
    this.remindAtMs = nowMs + STUCK_ELECTIONS * this.region.host.timing.electionMs;
  }

  private report({ index, offset, message }: ApplyFailure): void {
    const { core, store } = this.region;
    const file = index >= store.firstIndex && index <= core.log.stored ? store.locate(index) : null;
    const location = file === null ? '' : ` (${file.path}, byte ${file.offset + offset})`;
    this.isReported = true;
    this.region.warn(
      `log entry ${index} cannot be applied${location}: ${message}. This node has discarded its data, and waits for a snapshot of the leader. ` +
        `If no member can apply the log entry: ${ADVICE_FOR_BAD_ENTRIES}`,
    );
  }
}
