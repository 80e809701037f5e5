/** `connection-routing slot`, on the acceptor: collects the workers' reports, and orders moves. */

import type { SettingsStore } from '../../config/settings-store.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import type { CoreUse } from '../../env/idle-cores.ts';
import type { ShardOwners } from '../../storage/shard/shard-owners.ts';
import { ROUND_MS } from '../net/load-meter.ts';
import type { LoadReport, RoutingToWorker } from '../threads/routing-messages.ts';
import { planMoves } from './move-plan.ts';
import { type Demand, ServingWorkers } from './serving-workers.ts';

/** At least one worker serves for each 128 connections. Moving more of them after a sudden load would take too long. */
const CONNECTIONS_PER_WORKER = 128;
/** After moves, the reports need this long to show their effect. */
const SETTLE_MS = 3.5 * ROUND_MS;
/** A worker without commands does not report. */
const REPORT_VALID_MS = 2.5 * ROUND_MS;
const IDLE: LoadReport = { busy: 0, cpu: 0, isContended: false, active: 0, local: 0, movable: [] };
/** Below this busy share one worker is enough, so the idle cores need not be read. */
const LIGHT_LOAD = 0.3;

export interface ConnectionRouterDeps {
  settings: SettingsStore;
  owners: Pick<ShardOwners, 'inService' | 'ofShard'>;
  /** The acceptor's own counters. */
  counters: Float64Array;
  uptimeMs: () => number;
  coreUse: (uptimeMs: number) => CoreUse;
  openConnections: () => number;
  /** Returns the most workers that may be in service. */
  workerLimit: () => number;
  isStuck: (worker: number) => boolean;
  send: (worker: number, message: RoutingToWorker) => void;
}

/** Decides how many workers serve, and which connections move. It is off until `canMove` is set. */
export class ConnectionRouter {
  /** True if this version of Node.js can move open connections. It is set at the start. */
  canMove = false;
  private readonly deps: ConnectionRouterDeps;
  private readonly needed = new ServingWorkers();
  /** The latest report of each worker. */
  private readonly latest = new Map<number, { report: LoadReport; atMs: number }>();
  private settledMs = 0;

  constructor(deps: ConnectionRouterDeps) {
    this.deps = deps;
    deps.counters[COUNTER.servingWorkers] = deps.owners.inService;
  }

  private get isOn(): boolean {
    return this.canMove && this.deps.settings.text('connection-routing') === 'slot';
  }

  /** The number of serving workers. Workers 0 to `serving` - 1 get the connections that can move. */
  get serving(): number {
    const { settings, owners } = this.deps;
    // With rings, every owner runs commands anyway.
    if (!this.isOn || settings.text('cross-shard') === 'ring') return owners.inService;
    return Math.min(this.wanted, owners.inService);
  }

  /**
   * The number of workers that the load and the number of connections ask for. The pool starts those that are missing.
   */
  get wanted(): number {
    const min = Math.ceil(this.deps.openConnections() / CONNECTIONS_PER_WORKER);
    return Math.max(this.isOn ? this.needed.count : 1, min);
  }

  recordReport(worker: number, report: LoadReport): void {
    this.latest.set(worker, { report, atMs: this.deps.uptimeMs() });
  }

  /** Orders moves if they are needed. Called every ROUND_MS. */
  tick(): void {
    if (this.isOn) this.decide(this.deps.uptimeMs());
    this.deps.counters[COUNTER.servingWorkers] = this.serving;
  }

  /** Runs DEBUG SHUFFLE-CLIENTS: each worker passes its connections to the next one. */
  shuffle(): void {
    const { inService } = this.deps.owners;
    for (let worker = 0; worker < inService; worker++)
      this.deps.send(worker, { kind: 'move-all-clients', to: (worker + 1) % inService });
  }

  private decide(nowMs: number): void {
    const { owners, isStuck, send } = this.deps;
    const reports = Array.from({ length: owners.inService }, (_, worker) => {
      const latest = this.latest.get(worker);
      return latest === undefined || nowMs - latest.atMs > REPORT_VALID_MS ? IDLE : latest.report;
    });
    this.needed.update(this.demandOf(reports, nowMs), this.ceilingOf(reports));
    if (nowMs < this.settledMs || reports.every((report) => report === IDLE)) return;
    const moves = planMoves(
      reports.map((report, worker) => (isStuck(worker) ? null : report)),
      this.serving,
      owners.ofShard,
    );
    for (const [worker, orders] of Map.groupBy(moves, ({ from }) => from))
      send(worker, { kind: 'move-clients', orders });
    if (moves.length > 0) this.settledMs = nowMs + SETTLE_MS;
  }

  /**
   * Returns the most workers that this round may ask for. Threads cost memory, so more start only when all in service
   * serve. Their number at most doubles, and each needs a connection that can come to it.
   */
  private ceilingOf(reports: readonly LoadReport[]): number {
    const inService = reports.length;
    if (this.needed.count < inService) return inService;
    const usable = reports.reduce((sum, { active, movable }) => sum + Math.min(active, movable.length + 1), 0);
    return Math.max(inService, Math.min(2 * inService, usable, this.deps.workerLimit()));
  }

  /**
   * Returns the total load and the cores that workers may use. Clients on this machine need cores too, so a worker that
   * takes theirs lowers the throughput. Other programs get no such regard.
   */
  private demandOf(reports: readonly LoadReport[], nowMs: number): Demand {
    const sum = (field: 'busy' | 'cpu' | 'active' | 'local'): number =>
      reports.reduce((total, report) => total + report[field], 0);
    const busy = sum('busy');
    const sharesCores = busy > LIGHT_LOAD && sum('local') * 2 > sum('active');
    if (!sharesCores) return { busy, cores: Number.POSITIVE_INFINITY };
    const { idle, own } = this.deps.coreUse(nowMs);
    // Reports are older than this reading. When a load ends they still show busy workers, beside the cores that it has
    // left idle.
    const current = own < sum('cpu') ? own / sum('cpu') : 1;
    // What the other threads of this process use counts, too: most is V8's compiler, which has work when a load begins
    // and when a worker joins.
    return { busy: busy * current, cores: own + idle };
  }
}
