/**
 * Decides which worker should own each shard. It reads no clock and no shared memory.
 *
 * A move copies no data, but connections and cluster clients follow it. So shards move only for a load that lasts and a gain that is clear.
 * A load is the share of the time in which commands ran on a shard.
 */

/** The number of measurements for one decision. Their median ignores bursts, and samples during which the system ran another thread. */
export const ROUNDS = 5;
/** Below this load of all shards together nothing moves. */
const MIN_LOAD = 0.01;
/** Moves must be able to take this part of the load off the worker that gives shards. */
const MIN_GAIN = 0.15;
/** A shard is hot if its load is this multiple of a worker's fair share. */
const HOT = 1.3;
/** When workers come or go, each shard counts as this much more load, so that idle shards are spread too. */
const UPKEEP = 0.001;

/** Keeps the recent loads of the shards, and computes new owners from them. */
export class BalancePolicy {
  /** The loads of the last rounds, each indexed by shard. */
  private rounds: (readonly number[])[] = [];
  private roundsSinceMove = 0;

  /** Takes the loads of one more round. Returns new owners, or null if the shards stay. */
  decide(loads: readonly number[], owners: readonly number[], workers: number): number[] | null {
    this.rounds = [...this.rounds.slice(1 - ROUNDS), loads];
    if (++this.roundsSinceMove < ROUNDS) return null;
    const lasting = this.lastingLoads(owners.length);
    if (sum(lasting) < MIN_LOAD) return null;
    const plan = new Plan(owners, lasting, workers);
    plan.isolateHotShards();
    plan.level(MIN_GAIN);
    if (plan.owners.every((owner, shard) => owner === owners[shard])) return null;
    this.roundsSinceMove = 0;
    return plan.owners;
  }

  /** Returns the owners for a new number of workers. */
  resize(owners: readonly number[], workers: number): number[] {
    const weights = this.lastingLoads(owners.length).map((load) => load + UPKEEP);
    const plan = new Plan(owners, weights, workers);
    for (const shard of plan.heaviestFirst) if (owners[shard] >= workers) plan.move(shard, plan.idlest());
    // The min gain is not 0, because rounding errors must not count as a gain.
    plan.level(1e-9);
    this.roundsSinceMove = 0;
    return plan.owners;
  }

  private lastingLoads(shards: number): number[] {
    return Array.from({ length: shards }, (_, shard) => {
      const sorted = this.rounds.map((loads) => loads[shard]).sort((a, b) => a - b);
      return sorted[sorted.length >> 1] ?? 0;
    });
  }
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, one) => total + one, 0);
}

class Plan {
  readonly owners: number[];
  readonly heaviestFirst: number[];
  private readonly loads: readonly number[];
  /** The load of the shards of each worker in service. */
  private readonly totals: number[];

  constructor(owners: readonly number[], loads: readonly number[], workers: number) {
    this.owners = [...owners];
    this.loads = loads;
    this.heaviestFirst = [...loads.keys()].sort((a, b) => loads[b] - loads[a]);
    this.totals = Array.from({ length: workers }, (_, worker) => sum(loads.filter((_, i) => owners[i] === worker)));
  }

  idlest(): number {
    return this.totals.indexOf(Math.min(...this.totals));
  }

  move(shard: number, to: number): void {
    const from = this.owners[shard];
    if (from < this.totals.length) this.totals[from] -= this.loads[shard];
    this.totals[to] += this.loads[shard];
    this.owners[shard] = to;
  }

  /**
   * Moves other shards away from a hot one, which stays with its connections. The idlest worker has at most the fair share, so it has no hot shard.
   */
  isolateHotShards(): void {
    const { owners, loads, heaviestFirst } = this;
    const hotLoad = (HOT * sum(loads)) / this.totals.length;
    for (const hot of heaviestFirst.filter((shard) => loads[shard] >= hotLoad))
      for (const shard of heaviestFirst)
        if (shard !== hot && owners[shard] === owners[hot]) this.move(shard, this.idlest());
  }

  /** Moves shards from the busiest workers to the idlest. Each move lowers the sum of the squared totals, so the loop ends. */
  level(minGain: number): void {
    const { owners, loads, totals } = this;
    const fair = sum(totals) / totals.length;
    for (;;) {
      const to = this.idlest();
      const gains = owners.map((from, shard) => {
        const gain = Math.min(loads[shard], totals[from] - totals[to] - loads[shard]);
        // Many small shards may each gain little; together they close half of the gap.
        const isWorth = (totals[from] - totals[to]) / 2 > minGain * Math.max(totals[from], fair);
        const isClear = gain > minGain * Math.max(2 * loads[shard], fair / owners.length);
        return isWorth && isClear ? gain * totals[from] : 0;
      });
      const best = Math.max(...gains);
      if (best === 0) return;
      this.move(gains.indexOf(best), to);
    }
  }
}
