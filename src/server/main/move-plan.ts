/**
 * Decides which connections move in one round. A pure function of the workers' reports. Three reasons, in this order:
 *
 *   gather   its worker does not serve any more
 *   relieve  its worker is busy, and another one has much less to do, or far fewer connections
 *   home     most of its commands use a shard of another worker, and its worker meets busy latches
 *
 * Invariant 1: no move takes a worker past its fair share of the active connections. A full worker gives one connection
 *              in exchange.
 * Invariant 2: a move home never makes a worker so busy that the next round would relieve it.
 */
import type { ConnectionLoad, LoadReport, MoveRequest } from '../threads/routing-messages.ts';

/** A worker is relieved if its busy share is above BUSY, and GAP above that of another one. */
const BUSY = 0.7;
const GAP = 0.3;
/** A worker is also relieved if it has this many times its fair share of connections. */
const CROWDED = 1.5;
/** The maximum number of moves per round. A move costs three threads some 50 µs each. */
const MAX_MOVES = 128;

export interface Move extends MoveRequest {
  readonly from: number;
}

/** A worker as it will be after the moves that are planned so far. */
interface PlannedWorker {
  readonly worker: number;
  readonly isContended: boolean;
  busy: number;
  active: number;
  /** Connections that are not planned to move yet, heaviest first. */
  readonly movable: Set<ConnectionLoad>;
}

/**
 * Returns the moves of one round. `reports` is indexed by worker, with null for a stuck worker, which takes no part.
 * Only workers 0 to `serving` - 1 get connections. `ownerOf` has the worker of each shard.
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
      // The gap must shrink clearly, and an exchange of equals changes nothing.
      const helps = (shift: number): boolean => shift > connection.load / 2 && shift < (from.busy - to.busy) * 0.75;
      this.tryMove(connection, from, to, helps);
    }
  }

  /**
   * Moves connections away from a crowded worker. Saturated workers all look equally busy, but the clients of a crowded
   * one wait longer.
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
   * Returns the worker where a connection belongs, or null. If the owner of its shard does not serve, all connections
   * that use that shard still meet at one worker.
   */
  private homeOf({ home }: ConnectionLoad): PlannedWorker | null {
    if (home < 0) return null;
    const owner = this.ownerOf[home];
    return this.targets.find(({ worker }) => worker === owner) ?? this.targets[owner % this.targets.length];
  }

  /**
   * Plans a move, or an exchange if `to` is full, provided that `accepts` agrees to the load that would go from `from`
   * to `to`.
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
