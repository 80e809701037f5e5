/**
 * What one connection has run lately: how much, and on which worker's shards. src/server/main moves connections by it.
 */

/** Commands that one estimate needs. */
const SAMPLE_COMMANDS = 32;
/**
 * A worker is the home of a connection if it owns the shards of this share of its commands, in this many estimates in a
 * row.
 */
const HOME_SHARE = 0.75;
const HOME_ESTIMATES = 3;
export const NO_HOME = -1;

/** Finds a connection's *home*, the worker that owns most of what it uses. Several estimates in a row must agree. */
export class ClientTraffic {
  /** The time that its batches have taken since the last report. */
  busyMs = 0;
  /** The worker that may be the home. Counting for one candidate needs neither a table nor a branch. */
  private candidate = NO_HOME;
  private hits = 0;
  private commands = 0;
  private lastOwner = NO_HOME;
  private streak = 0;

  /** Notes that the connection has run `commands` on a shard of `owner`. */
  record(owner: number, commands: number): void {
    this.hits += commands * +(owner === this.candidate);
    this.commands += commands;
    this.lastOwner = owner;
  }

  /** Returns the worker that owns most of what the connection uses, or NO_HOME. It is called periodically. */
  estimateHome(): number {
    if (this.commands >= SAMPLE_COMMANDS) {
      this.streak = this.hits >= this.commands * HOME_SHARE ? this.streak + 1 : 0;
      if (this.streak === 0) this.candidate = this.lastOwner;
      this.hits = this.commands = 0;
    }
    return this.streak >= HOME_ESTIMATES ? this.candidate : NO_HOME;
  }
}
