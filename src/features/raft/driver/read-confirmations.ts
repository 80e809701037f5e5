/**
 * Confirms read tickets (ReadIndex, dissertation, section 6.4). At most one confirmation of each kind is in flight;
 * reads that arrive meanwhile share the next confirmation.
 */
import type { Leadership } from '../core/leadership.ts';
import { NO_BYTES } from '../core/raft-log.ts';
import type { DriverContext } from './driver-context.ts';

class Tickets {
  confirmed = 0;
  private asked = 0;
  /** The broadcast number or log index that confirms the ticket `asked`. Infinity if no confirmation is in flight. */
  goal = Infinity;

  needsConfirmation(ticket: number): boolean {
    return this.goal === Infinity && ticket !== this.confirmed;
  }

  ask(ticket: number, goal: number): void {
    this.asked = ticket;
    this.goal = goal;
  }

  /** Confirms the requested tickets if `reached` is at least `goal`. Returns true if it confirmed them. */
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

  /** Confirms the tickets whose broadcast or log entry a majority has acknowledged. Returns true if there were any. */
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
   * Binds new `log` tickets to the log entry at `unsentIndex`, which has not been sent yet. Proposes a no-op if no
   * write has created that log entry.
   */
  askForEntry(leadership: Leadership, unsentIndex: number): void {
    const ticket = this.region.data.readTicket('log');
    if (!this.byLog.needsConfirmation(ticket)) return;
    if (this.region.core.log.lastIndex < unsentIndex) leadership.propose('noop', NO_BYTES);
    this.byLog.ask(ticket, unsentIndex);
  }
}
