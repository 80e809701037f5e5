/**
 * Statistics on a connection's recent load: how much time it used, and on which shards. src/server/main uses them to
 * move connections between workers.
 */

/** The minimum number of commands for one estimate. */
const SAMPLE_COMMANDS = 32;
/**
 * A shard becomes a connection's home if it receives at least HOME_SHARE of the connection's commands in HOME_ESTIMATES
 * consecutive estimates.
 */
const HOME_SHARE = 0.75;
const HOME_ESTIMATES = 3;
export const NO_HOME = -1;

/**
 * Determines a connection's *home*, the shard that it uses most. Several consecutive estimates must agree. The home is
 * a shard rather than a worker, so that the right worker for the connection is known immediately when that shard
 * changes owner.
 */
export class ClientTraffic {
  /** The time spent on the connection's quanta since the last report, in ms. */
  busyMs = 0;
  /**
   * The current candidate for the home shard. Counting hits for a single candidate needs neither a table nor a branch.
   */
  private candidate = NO_HOME;
  private hits = 0;
  private commands = 0;
  private lastShard = NO_HOME;
  private streak = 0;

  /** Records that the connection ran `commands` commands on this shard. */
  record(shard: number, commands: number): void {
    this.hits += commands * +(shard === this.candidate);
    this.commands += commands;
    this.lastShard = shard;
  }

  /**
   * The home shard according to the estimates so far, or NO_HOME. It is carried over when the connection moves to
   * another worker.
   */
  get home(): number {
    return this.streak >= HOME_ESTIMATES ? this.candidate : NO_HOME;
  }

  set home(shard: number) {
    this.candidate = shard;
    this.streak = shard === NO_HOME ? 0 : HOME_ESTIMATES;
  }

  /** Updates the estimate if enough commands have run, and returns `home`. Called periodically. */
  estimateHome(): number {
    if (this.commands >= SAMPLE_COMMANDS) {
      this.streak = this.hits >= this.commands * HOME_SHARE ? this.streak + 1 : 0;
      if (this.streak === 0) this.candidate = this.lastShard;
      this.hits = this.commands = 0;
    }
    return this.home;
  }
}
