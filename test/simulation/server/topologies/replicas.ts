/** A master with one or two replicas, which may form a chain. The operator does the work of Sentinel. */
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import type { LossWindow } from '../history.ts';
import type { ClientPlan, Settings } from '../plan.ts';
import type { Run } from '../run.ts';
import { type Life, PORT, type Server } from '../server.ts';
import { draw } from '../workload/settings.ts';
import type { Topology } from './list.ts';
import { allowLossOf, ipOf } from './single.ts';

export const REPLICATION_SETTINGS = {
  'repl-backlog-size': ['16kb', '1mb'],
  'repl-diskless-sync': ['yes', 'no'],
  'repl-diskless-sync-delay': ['0'],
  'repl-diskless-load': ['disabled', 'on-empty-db', 'swapdb'],
  'repl-timeout': ['3', '10'],
  'repl-ping-replica-period': ['1'],
  'repl-sync-max-backoff': ['1'],
  'shutdown-timeout': ['1'],
  'client-output-buffer-limit': ['replica 256mb 0 0', 'replica 256mb 0 0', 'replica 200kb 0 0'],
};

export class Replicas implements Topology {
  static readonly usualEvents = ['failover', 'forced failover', 'lost disk', 'reset connections'] as const;
  readonly seesAllKeys = true;
  private readonly run: Run;
  private master: Server;
  private isChangingRoles = false;
  /** The master and the target of a FAILOVER, until both have their new roles in their configuration. */
  private changing: readonly Server[] = [];
  /** Open while two servers may be masters, or a master may lack acknowledged writes. */
  private window: LossWindow | null = null;

  constructor(run: Run) {
    this.run = run;
    this.master = run.servers[0];
  }

  static configure(choice: SeededChoice, drawSettings: () => Settings): Settings[] {
    return Array.from({ length: choice.between(2, 3) }, (_, i) => ({
      ...drawSettings(),
      ...draw(choice, REPLICATION_SETTINGS),
      replicaof: i === 0 ? '' : `${ipOf(choice.between(0, i - 1))} ${PORT}`,
    }));
  }

  entryFor({ prefersReplica, home }: ClientPlan): Server {
    const { replicas } = this;
    return prefersReplica ? replicas[home % replicas.length] : this.master;
  }

  leader(): Server {
    return this.master;
  }

  onEnd(life: Life): void {
    if (this.changing.includes(life.server)) this.window ??= this.run.history.allowLoss('an unfinished failover');
    if (life.server === this.master) allowLossOf(life, this.run.history);
  }

  async settle(): Promise<string | null> {
    for (const server of [this.master, ...this.replicas]) {
      const info = await this.run.info(server, 'replication');
      const source = info['role'] === 'slave' ? `${info['master_host']} ${PORT}` : '';
      if (source !== server.settings['replicaof']) await this.follow(server, server.settings['replicaof']);
      if (server === this.master ? info['role'] !== 'master' : info['master_link_status'] !== 'up')
        return `${server.name} is a ${info['role']} whose link is ${info['master_link_status']}`;
    }
    if (this.window !== null) this.window.toSeq = this.run.history.nextSeq();
    this.window = null;
    return null;
  }

  /** A new replication ID reaches the end of a chain last, and breaks each link on its way. */
  async findUnready(): Promise<string | null> {
    const infos = await Promise.all(this.run.servers.map((server) => this.run.info(server, 'replication')));
    return new Set(infos.map((info) => info['master_replid'])).size === 1 ? null : 'the replication IDs differ';
  }

  copies(): Server[][] {
    return [[this.master, ...this.replicas]];
  }

  loseDisk(server: Server): boolean {
    if (this.isChangingRoles) return false;
    (server === this.master ? this.replicas[0] : server).loseDisk();
    return true;
  }

  /** FAILOVER loses nothing. If its outcome stays unknown, the old master is reinstated, which may. */
  failOver(choice: SeededChoice): Promise<void> {
    return this.changeRoles(async () => {
      const { run, master } = this;
      const target = choice.one(this.replicas);
      this.changing = [master, target];
      const failover = ['FAILOVER', 'TO', target.ip, String(PORT), 'TIMEOUT', '500'];
      const fromSeq = run.history.nextSeq();
      const reply = await run.callPatiently(master, ...failover);
      if (reply !== null && reply !== 'OK') return;
      for (let polls = 0; polls < 100 && reply !== null; polls++, await run.loop.pause(20)) {
        const info = await run.info(master, 'replication');
        if (info['master_failover_state'] !== 'no-failover') continue;
        return info['role'] === 'slave' ? this.promote(target) : undefined;
      }
      // FAILOVER ABORT leaves two masters if the target has been promoted.
      const window = run.history.allowLoss('an unfinished failover', undefined, fromSeq);
      if (this.window === null) this.window = window;
      else window.toSeq = run.history.nextSeq();
      await run.call(master, 'FAILOVER', 'ABORT');
    });
  }

  forceFailOver(choice: SeededChoice): Promise<void> {
    return this.changeRoles(async () => {
      this.window ??= this.run.history.allowLoss('a forced failover');
      await this.promote(choice.one(this.replicas));
    });
  }

  /** Points a replica at the master or at the other replica. */
  reshape(choice: SeededChoice): Promise<void> {
    return this.changeRoles(async () => {
      const replica = choice.one(this.replicas);
      const sources = this.run.servers.filter(({ settings }) => settings['replicaof'] !== `${replica.ip} ${PORT}`);
      await this.follow(replica, `${choice.one(sources.filter((source) => source !== replica)).ip} ${PORT}`);
    });
  }

  private get replicas(): Server[] {
    return this.run.servers.filter((server) => server !== this.master);
  }

  private async changeRoles(change: () => Promise<void>): Promise<void> {
    if (this.isChangingRoles) return;
    this.isChangingRoles = true;
    await change();
    this.isChangingRoles = false;
    this.changing = [];
  }

  /** Points all other servers at a new master. */
  async promote(target: Server): Promise<void> {
    this.master = target;
    await Promise.all(
      this.run.servers.map((server) => this.follow(server, server === target ? '' : `${target.ip} ${PORT}`)),
    );
  }

  /** Changes the configuration file too, so that the role survives a restart. */
  private async follow(server: Server, source: string): Promise<void> {
    server.settings = { ...server.settings, replicaof: source };
    await this.run.call(server, 'REPLICAOF', ...(source || 'NO ONE').split(' '));
  }
}
