/**
 * Computes how many workers serve connections. A worker with few ready sockets sleeps and wakes up for each command,
 * which costs more than the command itself. So connections are concentrated on few workers until those are busy.
 *
 * The number rises quickly, and as far as the caller and the available cores allow, because a saturated worker does not
 * reveal how much load is queued. The number falls slowly.
 */

/** More workers are added when the average utilization of the serving workers reaches this value. */
const BUSY = 0.8;
/** The maximum utilization per worker after scaling down. The gap to BUSY provides hysteresis. */
const RELAXED = 0.6;
/**
 * The fraction of a core that must be available to add a worker, and to keep that worker serving. With less, the worker
 * would compete with the clients for CPU time.
 */
const CORE_TO_JOIN = 0.75;
const CORE_TO_STAY = 0.55;
const ROUNDS_TO_GROW = 2;
const ROUNDS_TO_SHRINK = 10;

export interface Demand {
  /** The sum of the utilizations of all workers. */
  readonly busy: number;
  /** The number of cores that the workers can use without competing with their own clients; may be Infinity. */
  readonly cores: number;
}

/** Computes `count`, initially 1, from the demand in recent rounds. It neither starts threads nor moves connections. */
export class ServingWorkers {
  count = 1;
  /** The worker counts requested in recent rounds, oldest first. */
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
