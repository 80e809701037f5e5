/**
 * What one connection has run lately: how much, and on which shards. src/server/main moves connections by it.
 */

/** Commands that one estimate needs. */
const SAMPLE_COMMANDS = 32;
/** A shard is the home of a connection if it has this share of its commands, in this many estimates in a row. */
const HOME_SHARE = 0.75;
const HOME_ESTIMATES = 3;
export const NO_HOME = -1;

/**
 * Finds a connection's *home*, the shard that it uses most. Several estimates in a row must agree. It is no worker, so
 * that it is known at once where the connection belongs when a new worker gets that shard.
 */
export class ClientTraffic {
  /** The time that its batches have taken since the last report. */
  busyMs = 0;
  /** The shard that may be the home. Counting for one candidate needs neither a table nor a branch. */
  private candidate = NO_HOME;
  private hits = 0;
  private commands = 0;
  private lastShard = NO_HOME;
  private streak = 0;

  /** Notes that the connection has run `commands` on this shard. */
  record(shard: number, commands: number): void {
    this.hits += commands * +(shard === this.candidate);
    this.commands += commands;
    this.lastShard = shard;
  }

  /** The home by the estimates so far, or NO_HOME. A connection that moves takes it along. */
  get home(): number {
    return this.streak >= HOME_ESTIMATES ? this.candidate : NO_HOME;
  }

  set home(shard: number) {
    this.candidate = shard;
    this.streak = shard === NO_HOME ? 0 : HOME_ESTIMATES;
  }

  /** Makes the next estimate, and returns `home`. It is called periodically. */
  estimateHome(): number {
    if (this.commands >= SAMPLE_COMMANDS) {
      this.streak = this.hits >= this.commands * HOME_SHARE ? this.streak + 1 : 0;
      if (this.streak === 0) this.candidate = this.lastShard;
      this.hits = this.commands = 0;
    }
    return this.home;
  }
}
