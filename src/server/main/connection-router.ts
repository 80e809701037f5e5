/**
 * The acceptor's side of `connection-routing slot`: collects the workers' load reports, and instructs workers to move
 * connections.
 */

import type { SettingsStore } from '../../config/settings-store.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import type { CoreUse } from '../../env/available-cpu.ts';
import type { ShardOwners } from '../../storage/shard/shard-owners.ts';
import { ROUND_MS } from '../net/load-meter.ts';
import type { LoadReport, RoutingToWorker } from '../threads/routing-messages.ts';
import { planMoves } from './move-plan.ts';
import { type Demand, ServingWorkers } from './serving-workers.ts';

/**
 * After connections have moved, no further moves are planned for this long, until the load reports reflect the change.
 */
const SETTLE_MS = 3.5 * ROUND_MS;
/** A worker that has stopped running commands counts as idle once its latest report is older than this. */
const REPORT_VALID_MS = 2.5 * ROUND_MS;
/**
 * The report of any other worker stays valid for this long. A worker reports between event loop turns, and with
 * thousands of busy connections a turn takes many rounds. If it counted as idle meanwhile, it would get even more.
 */
const LONGEST_TURN_MS = 5000;
const IDLE: LoadReport = { busy: 0, cpu: 0, maintenance: 0, isContended: false, active: 0, local: 0, movable: [] };
/** Below this total utilization one worker is sufficient, so the machine's idle cores are not measured. */
const LIGHT_LOAD = 0.3;
/** Below this total utilization, clients would hardly notice that a worker has to share its core. */
const NOTICEABLE_LOAD = 0.05;
/** A connection is light if another connection has this many times its load. */
const LIGHT_FACTOR = 10;
const UNLIMITED = Number.POSITIVE_INFINITY;

export interface ConnectionRouterDeps {
  settings: SettingsStore;
  owners: Pick<ShardOwners, 'inService' | 'ofShard'>;
  /** The acceptor's own counters. */
  counters: Float64Array;
  uptimeMs: () => number;
  coreUse: (uptimeMs: number) => CoreUse;
  /** Returns true while other threads of the server write a snapshot. */
  hasBackgroundJob: () => boolean;
  /** See ShardLoads. */
  heldMicros: (shard: number) => number;
  /** See NewConnections.hasAssignedFixed. */
  assignsFixed: () => boolean;
  /** Returns the maximum number of workers that may be in service. */
  workerLimit: () => number;
  isStuck: (worker: number) => boolean;
  send: (worker: number, message: RoutingToWorker) => void;
}

/**
 * Decides how many workers serve connections, and which connections move between workers. Unless `canMove` is set,
 * it only decides how many workers the load needs.
 */
export class ConnectionRouter {
  /** True if open connections can move between threads. Set at startup. */
  canMove = false;
  /** True if the last round found a noticeable load. */
  isServing = false;
  private readonly deps: ConnectionRouterDeps;
  private readonly needed = new ServingWorkers();
  /** The latest report of each worker. */
  private readonly latest = new Map<number, { report: LoadReport; atMs: number; validMs: number }>();
  private settledMs = 0;
  /** The results of `heldMicros` in the last round. */
  private held = { atMs: 0, micros: [] as number[] };

  constructor(deps: ConnectionRouterDeps) {
    this.deps = deps;
    deps.counters[COUNTER.servingWorkers] = deps.owners.inService;
  }

  private get isOn(): boolean {
    return this.deps.settings.text('connection-routing') === 'slot';
  }

  /** The number of serving workers. Movable connections are routed to workers 0 to `serving` - 1. */
  get serving(): number {
    const { settings, owners } = this.deps;
    // With `cross-shard ring`, every shard owner executes commands anyway, so all workers in service also serve
    // connections.
    if (!this.isOn || !this.canMove || settings.text('cross-shard') === 'ring') return owners.inService;
    return Math.min(this.wanted, owners.inService);
  }

  /** The number of workers that the load requires. The worker pool starts any that are missing. */
  get wanted(): number {
    return this.isOn ? this.needed.count : 1;
  }

  /** Records a worker's load, or with null, that the worker has stopped running commands. */
  recordReport(worker: number, report: LoadReport | null): void {
    const latest = this.latest.get(worker);
    if (report !== null) this.latest.set(worker, { report, atMs: this.deps.uptimeMs(), validMs: LONGEST_TURN_MS });
    else if (latest !== undefined) latest.validMs = REPORT_VALID_MS;
  }

  /** Runs one routing round, which may instruct workers to move connections. Called every ROUND_MS. */
  tick(): void {
    if (this.isOn) this.decide(this.deps.uptimeMs());
    this.deps.counters[COUNTER.servingWorkers] = this.serving;
  }

  /** Runs DEBUG SHUFFLE-CLIENTS: each worker moves its connections to the next worker. */
  shuffle(): void {
    const { inService } = this.deps.owners;
    for (let worker = 0; worker < inService; worker++)
      this.deps.send(worker, { kind: 'move-all-clients', to: (worker + 1) % inService });
  }

  private decide(nowMs: number): void {
    const { owners, isStuck, send } = this.deps;
    const reports = Array.from({ length: owners.inService }, (_, worker) => {
      const latest = this.latest.get(worker);
      return latest === undefined || nowMs - latest.atMs > latest.validMs ? IDLE : latest.report;
    });
    const demand = {
      ...this.demandOf(reports, nowMs),
      latch: this.busiestLatch(reports, nowMs),
      inService: reports.length,
    };
    this.isServing = demand.busy >= NOTICEABLE_LOAD;
    this.needed.update(demand, this.ceilingOf(reports));
    if (nowMs < this.settledMs || reports.every((report) => report === IDLE)) return;
    const moves = planMoves(
      reports.map((report, worker) => (isStuck(worker) ? null : report)),
      this.serving,
      owners.ofShard,
    );
    for (const [worker, orders] of Map.groupBy(moves, ({ from }) => from)) {
      send(worker, { kind: 'move-clients', orders });
      // The report may be used again, but each connection moves only once.
      const latest = this.latest.get(worker)!;
      const moved = new Set(orders.map(({ id }) => id));
      latest.report = { ...latest.report, movable: latest.report.movable.filter(({ id }) => !moved.has(id)) };
    }
    if (moves.length > 0) this.settledMs = nowMs + SETTLE_MS;
  }

  /**
   * Returns the maximum number of workers that this round may request. Threads cost memory, so more are started only
   * when all workers in service are already serving. The number at most doubles per round, and each new worker needs a
   * connection that can move to it. If the acceptor assigns connections that cannot move, one worker may start for the
   * next ones.
   */
  private ceilingOf(reports: readonly LoadReport[]): number {
    const inService = reports.length;
    if (this.needed.count < inService) return inService;
    const active = reports.reduce((sum, report) => sum + report.active, 0);
    const separable = reports.reduce((sum, report) => sum + Math.min(report.active, report.movable.length + 1), 0);
    const usable = Math.min(active, separable + (this.deps.assignsFixed() ? 1 : 0));
    return Math.max(inService, Math.min(2 * inService, usable, this.deps.workerLimit()));
  }

  /**
   * Returns the utilization of the busiest latch since the last round. Returns 0 while some connections are light,
   * because more workers let them bypass the clients that keep the latch busy. Also returns 0 if at least half of
   * several serving workers encounter no contention, because they work on other shards.
   */
  private busiestLatch(reports: readonly LoadReport[], nowMs: number): number {
    const last = this.held;
    const micros = Array.from(this.deps.owners.ofShard, (_, shard) => this.deps.heldMicros(shard));
    this.held = { atMs: nowMs, micros };
    const loads = reports.flatMap(({ movable }) => movable.map(({ load }) => load));
    if (nowMs <= last.atMs || Math.min(...loads) * LIGHT_FACTOR < Math.max(...loads)) return 0;
    const { count } = this.needed;
    if (count > 1 && 2 * reports.filter(({ isContended }) => isContended).length <= count) return 0;
    return Math.max(...micros.map((sum, shard) => sum - (last.micros[shard] ?? sum))) / (1000 * (nowMs - last.atMs));
  }

  /**
   * Returns the workers' total utilization and the number of cores available to them. The cores are limited only if
   * most clients run on this machine, because a worker that competes with its own clients for a core lowers throughput.
   * No cores are reserved for unrelated programs. A background job keeps the cores that it uses, wherever the clients
   * run.
   */
  private demandOf(reports: readonly LoadReport[], nowMs: number): Omit<Demand, 'latch' | 'inService'> {
    const sum = (field: 'busy' | 'cpu' | 'active' | 'local'): number =>
      reports.reduce((total, report) => total + report[field], 0);
    const busy = sum('busy');
    const sharesCores = busy > LIGHT_LOAD && sum('local') * 2 > sum('active');
    const hasJob = this.deps.hasBackgroundJob();
    const maintenance = busy === 0 ? 0 : reports.reduce((total, one) => total + one.busy * one.maintenance, 0) / busy;
    const unlimited = { busy, maintenance, cores: UNLIMITED, backgroundCores: 0, spareCores: UNLIMITED };
    if (!sharesCores && !hasJob) return unlimited;
    const { idle, own } = this.deps.coreUse(nowMs);
    if (!sharesCores) return { ...unlimited, spareCores: Math.max(idle, this.deps.workerLimit() - own) };
    // The load reports are older than this CPU reading: when a load ends, they still show busy workers while the cores
    // are already idle. Scale the reported utilization down accordingly.
    const current = own < sum('cpu') ? own / sum('cpu') : 1;
    // The CPU time of this process's other threads counts as available for the workers that serve. Most of it is V8's
    // compiler, which is active for a while when a worker is added.
    const spareCores = hasJob ? idle : UNLIMITED;
    const backgroundCores = Math.max(0, own - sum('cpu'));
    return { busy: busy * current, maintenance, cores: own + idle, backgroundCores, spareCores };
  }
}
