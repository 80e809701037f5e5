/** Gives shards to other workers: by their load, when workers come or go, and for DEBUG MOVE-SHARD. It runs on the acceptor. */
import { ShardLoads } from '../../engine/stats/shard-loads.ts';
import { BalancePolicy } from '../../storage/shard/balance-policy.ts';
import type { Acceptor } from './acceptor.ts';

export class ShardBalancer {
  private readonly acceptor: Acceptor;
  private readonly policy = new BalancePolicy();
  private readonly shardLoads: Pick<ShardLoads, 'busyMicros'>;
  /** The last measurement: its time, and the busy time of each shard. */
  private lastMs: number;
  private lastMicros: number[];

  constructor(acceptor: Acceptor) {
    this.acceptor = acceptor;
    this.shardLoads = new ShardLoads(acceptor.memory.shardLoads, 0);
    this.lastMs = acceptor.host.clock.uptimeMs();
    this.lastMicros = this.owners.map(() => 0);
  }

  private get owners(): number[] {
    return Array.from(this.acceptor.access.owners.ofShard);
  }

  /** Measures the load of the shards, and moves some if that helps. Called once a second. */
  tick(): void {
    const { settings, access, log } = this.acceptor;
    const { inService } = access.owners;
    const owners = this.policy.decide(this.measure(), this.owners, inService);
    if (owners === null || !settings.flag('shard-balancing')) return;
    for (const [shard, from] of this.owners.entries())
      if (from !== owners[shard]) log.line('verbose', `Shard ${shard} moves from worker ${from} to ${owners[shard]}`);
    this.change(owners, inService);
  }

  /** Puts workers 0 to `workers` - 1 in service. Their threads must run. */
  resize(workers: number): void {
    this.change(this.policy.resize(this.owners, workers), workers);
  }

  /** Runs DEBUG MOVE-SHARD. Returns the reply. */
  move(shard: number, worker: number): string {
    const { inService, ofShard } = this.acceptor.access.owners;
    if (shard < 0 || shard >= ofShard.length) return `-ERR there is no shard ${shard}\r\n`;
    if (worker < 0 || worker >= inService) return `-ERR worker ${worker} is not in service\r\n`;
    this.change(this.owners.with(shard, worker), inService);
    return '+OK\r\n';
  }

  private measure(): number[] {
    const { lastMs, lastMicros } = this;
    this.lastMs = this.acceptor.host.clock.uptimeMs();
    this.lastMicros = lastMicros.map((_, shard) => this.shardLoads.busyMicros(shard));
    return this.lastMicros.map((micros, shard) => (micros - lastMicros[shard]) / 1000 / (this.lastMs - lastMs));
  }

  private change(owners: readonly number[], inService: number): void {
    const { access, host, listeners } = this.acceptor;
    access.owners.change(owners, inService);
    host.watch(listeners.followOwners());
    // A worker in idle mode has planned its sleep by the expiry times in its old shards.
    access.wakeWorkers();
  }
}
