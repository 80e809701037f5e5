/** Distinguishes the loss of a leader from a leadership transfer, which interrupts the heartbeats only briefly. */
import { votersOf } from '../core/members.ts';
import type { RaftThread } from './raft-thread.ts';

/** Counts the *outages*: periods in which some region has had no AppendEntries traffic for an election timeout. */
export class LeaderContact {
  /** See RaftNodeInfo. */
  outageCounter = 0;
  private readonly thread: RaftThread;
  /** By region: the uptime in ms of the last AppendEntries request or response. */
  private readonly contactMs: number[] = [];

  constructor(thread: RaftThread) {
    this.thread = thread;
  }

  get isInOutage(): boolean {
    return this.outageCounter % 2 === 1;
  }

  /** Must run before the region handles the message, so that no worker sees a new leader before the outage. */
  record(region: number): void {
    const { nowMs, timing } = this.thread;
    const atMs = nowMs();
    if (atMs - this.contactMs[region] >= timing.electionMs) this.check();
    this.contactMs[region] = atMs;
    if (this.isInOutage) this.check();
  }

  /** Begins or ends an outage. Call it on each tick. */
  check(): void {
    const { nowMs, timing, regions } = this.thread;
    let isSilent = false;
    for (const { number, status } of regions.all) {
      const leadsAlone = status.role === 'leader' && votersOf(status.members).length === 1;
      if (leadsAlone || this.contactMs[number] === undefined) this.contactMs[number] = nowMs();
      isSilent ||= nowMs() - this.contactMs[number] >= timing.electionMs;
    }
    if (isSilent === this.isInOutage) return;
    this.outageCounter++;
    this.thread.publishNode();
  }
}
