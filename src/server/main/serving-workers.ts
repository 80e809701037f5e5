/**
 * Computes how many workers serve connections. A worker with few ready sockets sleeps and wakes up for each command,
 * which costs more than the command itself. So connections are concentrated on few workers until those are busy.
 *
 * The number rises quickly, and as far as the caller and the available cores allow, because a saturated worker does not
 * reveal how much load is queued. The number falls slowly.
 *
 * A worker is not added while a latch is the bottleneck: it could only wait for that latch, and the shard's cache lines
 * would move between cores. A saturated latch does not show whether fewer workers would be faster, so the number is
 * lowered until the latch has spare capacity. If that takes one worker too many, the worker returns and stays.
 */

/** More workers are added when the average utilization of the serving workers reaches this value. */
const BUSY = 0.8;
/** The maximum utilization per worker after scaling down. The gap to BUSY provides hysteresis. */
const RELAXED = 0.6;
/**
 * The fraction of a core that must be idle to add a worker, and available to keep that worker serving. With less, the
 * worker would compete with the clients for CPU time. Two workers that got 1.4 cores had 1.19 times the throughput of
 * one, and with 1.2 cores they gained nothing. The core that V8's compiler uses is not idle: a new load is slow until
 * it is compiled, which makes its clients look cheap, and another worker would compile everything again.
 */
const CORE_TO_JOIN = 0.75;
const CORE_TO_STAY = 0.3;
/**
 * A smaller fraction suffices to add a worker if it has been idle, on average over ROUNDS_FOR_IDLE_CORE busy rounds.
 * With half a core a second worker lost throughput, because faster clients need a part of that core too.
 */
const IDLE_CORE_TO_JOIN = 0.6;
const ROUNDS_FOR_IDLE_CORE = 5;
/**
 * The utilization of the busiest latch up to which a worker is added, and from which a worker is removed. With one
 * worker at 67 % and 71 %, a second one gave 1.2 and 1.06 times the throughput. At 78 % and 86 % it gave 0.76 times.
 */
const LATCH_TO_JOIN = 0.75;
const LATCH_TO_LEAVE = 0.85;
/** For how many rounds a worker stays that was removed because of a latch, and had to be added again. */
const ROUNDS_AFTER_RETURN = 600;
/**
 * For this many rounds, workers that are busy only together with maintenance start no further worker. Until V8 has
 * compiled a new worker's code, its clients wait much longer than they do for a mass expiry.
 */
const ROUNDS_OF_BURST = 150;
/** The rounds of a burst that a light round cancels. So bursts add up if they take more than a fifth of the time. */
const BURST_DECAY = 0.25;
const ROUNDS_TO_GROW = 2;
const ROUNDS_TO_SHRINK = 10;

export interface Demand {
  /** The sum of the utilizations of all workers. */
  readonly busy: number;
  /** The fraction of the workers' time that maintenance takes. `busy` refers to the remaining time. */
  readonly maintenance: number;
  /** The number of cores that the workers can use without competing with their own clients; may be Infinity. */
  readonly cores: number;
  /** The part of `cores` that the other threads of this process use. */
  readonly backgroundCores: number;
  /** The cores that a background job leaves for added workers, or Infinity without such a job. */
  readonly spareCores: number;
  /** The utilization of the busiest latch, from 0 to 1. */
  readonly latch: number;
  /** The number of workers that can serve without starting a thread. */
  readonly inService: number;
}

/** Computes `count`, initially 1, from the demand in recent rounds. It neither starts threads nor moves connections. */
export class ServingWorkers {
  count = 1;
  /** The worker counts requested in recent rounds, oldest first. */
  private requests: number[] = [];
  /** `Demand.latch` in the recent rounds with the current count. */
  private latches: number[] = [];
  /** The cores that the workers used or that were idle, in the latest consecutive busy rounds. */
  private freeCores: number[] = [];
  /** True if the last change removed a worker because of a latch. */
  private hasLeftLatch = false;
  /** The number of rounds until a worker may be removed because of a latch again. */
  private roundsToStay = 0;
  /**
   * The rounds that were busy only together with maintenance, minus BURST_DECAY for each that was not busy. It rises
   * to twice ROUNDS_OF_BURST, so that a few light rounds do not restart the delay.
   */
  private burstRounds = 0;

  /** Updates `count`, once per round. `max` is the number of workers that are in service or may start. */
  update(demand: Demand, max: number): void {
    this.count = Math.min(this.count, max);
    // Quiet rounds say nothing about the latches of the next load.
    this.latches = demand.busy < RELAXED ? [0] : [...this.latches, demand.latch].slice(-ROUNDS_TO_SHRINK);
    const free = demand.cores - demand.backgroundCores;
    const isBusy = demand.busy >= this.count * BUSY;
    this.freeCores = isBusy ? [...this.freeCores, free].slice(-ROUNDS_FOR_IDLE_CORE) : [];
    this.roundsToStay = Math.max(0, this.roundsToStay - 1);
    const isDelayed = this.countBurst(demand, isBusy);
    const latch = this.latches.toSorted((a, b) => a - b)[this.latches.length >> 1];
    const isSettled = this.latches.length === ROUNDS_TO_SHRINK;
    if (isSettled && latch >= LATCH_TO_LEAVE && this.count > 1 && this.roundsToStay === 0)
      return this.change(this.count - Math.ceil(this.count / 4), true);
    const mayGrow = isBusy && !isDelayed && latch < LATCH_TO_JOIN && (isSettled || !this.hasLeftLatch);
    const request = Math.min(this.request(demand, mayGrow ? latch : null), max);
    const requests = (this.requests = [...this.requests, request].slice(-ROUNDS_TO_SHRINK));
    const more = requests.length >= ROUNDS_TO_GROW ? Math.min(...requests.slice(-ROUNDS_TO_GROW)) : 0;
    const fewer = requests.length === ROUNDS_TO_SHRINK ? Math.max(...requests) : max;
    if (more > this.count && this.hasLeftLatch) this.roundsToStay = ROUNDS_AFTER_RETURN;
    if (more > this.count || fewer < this.count) this.change(more > this.count ? more : fewer, false);
    else if (demand.busy < RELAXED) this.hasLeftLatch = false;
  }

  /** Counts this round in `burstRounds`. Returns true if the start of a worker must still wait for the burst to end. */
  private countBurst({ busy, maintenance, inService }: Demand, isBusy: boolean): boolean {
    const isBurst = isBusy && busy * (1 - maintenance) < this.count * BUSY;
    if (isBurst) this.burstRounds = Math.min(this.burstRounds + 1, 2 * ROUNDS_OF_BURST);
    else if (!isBusy) this.burstRounds = Math.max(0, this.burstRounds - BURST_DECAY);
    return isBurst && this.burstRounds <= ROUNDS_OF_BURST && this.count >= inService;
  }

  private change(count: number, isForLatch: boolean): void {
    this.count = count;
    this.requests = [];
    this.latches = [];
    this.hasLeftLatch = isForLatch;
  }

  /** Returns the number of workers that this round asks for. `latch` is null if no worker may be added. */
  private request({ busy, cores, backgroundCores, spareCores }: Demand, latch: number | null): number {
    const { count, freeCores } = this;
    const free = freeCores.reduce((sum, one) => sum + one, 0) / ROUNDS_FOR_IDLE_CORE;
    const usable = Math.max(cores - backgroundCores - CORE_TO_JOIN, free - IDLE_CORE_TO_JOIN);
    const capacity = Math.floor(1 + Math.min(usable, count + spareCores - CORE_TO_JOIN));
    // By the utilization law, the latch would be saturated with busy / latch workers.
    if (latch !== null && capacity > count) return Math.min(capacity, Math.max(count + 1, Math.floor(busy / latch)));
    return Math.max(1, Math.min(count, Math.ceil(busy / RELAXED), Math.floor(cores + 1 - CORE_TO_STAY)));
  }
}
