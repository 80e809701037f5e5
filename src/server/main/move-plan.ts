/**
 * Decides which connections move in one routing round, as a pure function of the workers' load reports. A connection
 * moves for one of three reasons, in this order:
 *
 *   gather   its worker is no longer a serving worker
 *   relieve  its worker is busy, and another worker has much less load, or far fewer connections
 *   home     most of its commands use a shard of another worker, and its worker encounters latch contention
 *
 * Invariant 1: no move takes a worker above its fair share of the active connections. A worker that has reached its
 *              share gives up one connection in exchange.
 * Invariant 2: a move home never makes a worker so busy that the next round would relieve that worker.
 */
import type { ConnectionLoad, LoadReport, MoveRequest } from '../threads/routing-messages.ts';

/** Connections move off a worker if its utilization is above BUSY, and exceeds another worker's by more than GAP. */
const BUSY = 0.7;
const GAP = 0.3;
/** Connections also move off a busy worker that has this many times its fair share of connections. */
const CROWDED = 1.5;
/** The maximum number of moves per round. Each move costs about 50 µs on each of three threads. */
const MAX_MOVES = 128;

export interface Move extends MoveRequest {
  readonly from: number;
}

/** The projected state of a worker after the moves planned so far. */
interface PlannedWorker {
  readonly worker: number;
  readonly isContended: boolean;
  busy: number;
  active: number;
  /** The connections for which no move is planned yet, in descending order of load. */
  readonly movable: Set<ConnectionLoad>;
}

/**
 * Returns the moves of one round. `reports` is indexed by worker, with null for a stuck worker, which is ignored. Only
 * workers 0 to `serving` - 1 receive connections. `ownerOf` maps each shard to its owning worker.
 */
export function planMoves(
  reports: readonly (LoadReport | null)[],
  serving: number,
  ownerOf: ArrayLike<number>,
): Move[] {
  const workers = reports.flatMap((report, worker) =>
    report === null ? [] : { ...report, worker, movable: new Set(report.movable.toSorted((a, b) => b.load - a.load)) },
  );
  const targets = workers.filter(({ worker }) => worker < serving);
  if (targets.length === 0) return [];
  const active = workers.reduce((sum, planned) => sum + planned.active, 0);
  const plan = new MovePlan(targets, Math.ceil(active / targets.length), ownerOf);
  for (const planned of workers) if (planned.worker >= serving) plan.gather(planned);
  for (const target of targets) if (isOverloaded(target.busy, plan.minBy('busy').busy)) plan.relieve(target);
  for (const target of targets) if (target.busy > BUSY) plan.thinOut(target);
  for (const target of targets) if (target.isContended) plan.sendHome(target);
  return plan.moves;
}

function isOverloaded(busy: number, leastBusy: number): boolean {
  return busy > BUSY && busy - leastBusy > GAP;
}

class MovePlan {
  readonly moves: Move[] = [];
  private readonly targets: readonly PlannedWorker[];
  private readonly fairShare: number;
  private readonly ownerOf: ArrayLike<number>;

  constructor(targets: readonly PlannedWorker[], fairShare: number, ownerOf: ArrayLike<number>) {
    this.ownerOf = ownerOf;
    this.targets = targets;
    this.fairShare = fairShare;
  }

  gather(from: PlannedWorker): void {
    for (const connection of from.movable) this.tryMove(connection, from, this.minBy('active'), () => true);
  }

  relieve(from: PlannedWorker): void {
    const isAtHome = (connection: ConnectionLoad): number => +(this.homeOf(connection) === from);
    for (const connection of [...from.movable].sort((a, b) => isAtHome(a) - isAtHome(b))) {
      const open = this.targets.filter((target) => target.active < this.fairShare || target.movable.size > 0);
      const to = this.minBy('busy', open);
      // Accept a move only if it clearly narrows the utilization gap. Exchanging connections of similar load would
      // change nothing.
      const helps = (shift: number): boolean => shift > connection.load / 2 && shift < (from.busy - to.busy) * 0.75;
      this.tryMove(connection, from, to, helps);
    }
  }

  /**
   * Moves connections off a worker that has far more than its fair share. Saturated workers all report the same
   * utilization, but clients wait longer on the worker with more connections.
   */
  thinOut(from: PlannedWorker): void {
    for (const connection of [...from.movable].reverse())
      if (from.active > this.fairShare * CROWDED + 1) this.tryMove(connection, from, this.minBy('active'), () => true);
  }

  sendHome(from: PlannedWorker): void {
    for (const connection of from.movable) {
      const to = this.homeOf(connection);
      if (to === null || to === from) continue;
      this.tryMove(connection, from, to, (shift) => {
        const loads = this.targets.map(
          (target) => target.busy + (target === to ? shift : target === from ? -shift : 0),
        );
        return !isOverloaded(shift > 0 ? to.busy + shift : from.busy - shift, Math.min(...loads));
      });
    }
  }

  minBy(measure: 'busy' | 'active', among = this.targets): PlannedWorker {
    return among.reduce((min, target) => (target[measure] < min[measure] ? target : min));
  }

  /**
   * Returns the preferred worker of a connection, which is the owner of its home shard, or null if it has no home
   * shard. If that owner is not serving, all connections that use the shard are mapped to the same serving worker.
   */
  private homeOf({ home }: ConnectionLoad): PlannedWorker | null {
    if (home < 0) return null;
    const owner = this.ownerOf[home];
    return this.targets.find(({ worker }) => worker === owner) ?? this.targets[owner % this.targets.length];
  }

  /**
   * Plans a move, or an exchange of two connections if `to` already has its fair share. Plans nothing unless `accepts`
   * returns true for the net load that would shift from `from` to `to`.
   */
  private tryMove(
    connection: ConnectionLoad,
    from: PlannedWorker,
    to: PlannedWorker,
    accepts: (shift: number) => boolean,
  ): void {
    if (this.moves.length >= MAX_MOVES) return;
    if (to.active < this.fairShare) {
      if (accepts(connection.load)) this.move(connection, from, to);
      return;
    }
    const partner = [...to.movable].findLast((other) => this.homeOf(other) !== to);
    if (partner === undefined || !accepts(connection.load - partner.load)) return;
    this.move(connection, from, to);
    this.move(partner, to, from);
  }

  private move(connection: ConnectionLoad, from: PlannedWorker, to: PlannedWorker): void {
    this.moves.push({ id: connection.id, from: from.worker, to: to.worker });
    from.movable.delete(connection);
    from.active--;
    to.active++;
    from.busy -= connection.load;
    to.busy += connection.load;
  }
}
