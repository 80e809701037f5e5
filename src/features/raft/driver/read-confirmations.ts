/**
 * Confirms the tickets of reads. One confirmation of each kind is on its way; reads that come meanwhile share the next
 * one.
 */
import type { Leadership } from '../core/leadership.ts';
import { NO_BYTES } from '../core/raft-log.ts';
import type { DriverContext } from './driver-context.ts';

class Tickets {
  confirmed = 0;
  private asked = 0;
  /** The broadcast or log entry that confirms `asked`; Infinity if none is on its way. */
  goal = Infinity;

  needsConfirmation(ticket: number): boolean {
    return this.goal === Infinity && ticket !== this.confirmed;
  }

  ask(ticket: number, goal: number): void {
    this.asked = ticket;
    this.goal = goal;
  }

  /** Confirms the asked tickets if `reached` has reached the goal. Returns true if it did. */
  reach(reached: number): boolean {
    if (reached < this.goal) return false;
    this.confirmed = this.asked;
    this.goal = Infinity;
    return true;
  }
}

/**
 * Turns the read tickets of a region into broadcasts (`byIndex`) and log entries (`byLog`), and tracks which are
 * confirmed.
 */
export class ReadConfirmations {
  readonly byIndex = new Tickets();
  readonly byLog = new Tickets();
  private readonly region: DriverContext;
  private term = 0;

  constructor(region: DriverContext) {
    this.region = region;
  }

  /** Confirms the tickets whose broadcast or log entry a majority has. Returns true if there were any. */
  collect(leadership: Leadership): boolean {
    if (this.term !== leadership.term) this.byIndex.goal = this.byLog.goal = Infinity;
    this.term = leadership.term;
    const hasIndexReads = this.byIndex.reach(leadership.confirmed);
    return this.byLog.reach(this.region.core.log.committed) || hasIndexReads;
  }

  askMajority(leadership: Leadership): void {
    const ticket = this.region.data.readTicket('index');
    if (this.byIndex.needsConfirmation(ticket)) this.byIndex.ask(ticket, leadership.confirmReads());
  }

  /**
   * Ties new `log` tickets to the log entry at `unsentIndex`, which has not left this node. If no write has created
   * that log entry, a no-op does.
   */
  askForEntry(leadership: Leadership, unsentIndex: number): void {
    const ticket = this.region.data.readTicket('log');
    if (!this.byLog.needsConfirmation(ticket)) return;
    if (this.region.core.log.lastIndex < unsentIndex) leadership.propose('noop', NO_BYTES);
    this.byLog.ask(ticket, unsentIndex);
  }
}
