/**
 * How many workers serve connections. A worker with few ready sockets sleeps and wakes for each command, which costs
 * more than the command. So connections stay together until their workers are busy.
 *
 * The number grows quickly and as far as the caller and the cores allow, because a saturated worker does not show how
 * much load waits. It falls slowly.
 */

/** The mean busy share of the serving workers above which more of them serve. */
const BUSY = 0.8;
/** The busy share that each of fewer workers may get. The distance from BUSY keeps the number steady. */
const RELAXED = 0.6;
/**
 * Another worker needs this much of a core, and keeps serving with this much. With less, it and the clients take turns.
 */
const CORE_TO_JOIN = 0.75;
const CORE_TO_STAY = 0.55;
const ROUNDS_TO_GROW = 2;
const ROUNDS_TO_SHRINK = 10;

export interface Demand {
  /** The sum of the busy shares of all workers. */
  readonly busy: number;
  /** Cores that the workers can use without taking them from their own clients; may be Infinity. */
  readonly cores: number;
}

/** Computes `count`, which begins at 1, from the demand of several rounds. It starts no thread and moves nothing. */
export class ServingWorkers {
  count = 1;
  /** The counts that the last rounds have asked for, oldest first. */
  private requests: number[] = [];

  /** Updates `count`, once per round. `max` is the number of workers that are in service or may start. */
  update(demand: Demand, max: number): void {
    this.count = Math.min(this.count, max);
    const requests = [...this.requests, Math.min(this.request(demand), max)].slice(-ROUNDS_TO_SHRINK);
    const more = requests.length >= ROUNDS_TO_GROW ? Math.min(...requests.slice(-ROUNDS_TO_GROW)) : 0;
    const fewer = requests.length === ROUNDS_TO_SHRINK ? Math.max(...requests) : max;
    const count = more > this.count ? more : Math.min(fewer, this.count);
    this.requests = count === this.count ? requests : [];
    this.count = count;
  }

  private request({ busy, cores }: Demand): number {
    const { count } = this;
    const capacity = Math.floor(cores + 1 - CORE_TO_JOIN);
    if (busy >= count * BUSY && capacity > count) return capacity;
    return Math.max(1, Math.min(count, Math.ceil(busy / RELAXED), Math.floor(cores + 1 - CORE_TO_STAY)));
  }
}
