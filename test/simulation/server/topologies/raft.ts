/** A Raft group of three or five members, with one or several regions. No fault may lose an acknowledged write. */
import { leadsAny, ownId } from '../../../../src/features/raft/group-view.ts';
import { POLICY } from '../../../../src/storage/journal/journal-memory.ts';
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import type { Reply } from '../../../support/reply-reader.ts';
import { policyOf } from '../oracles/recovery.ts';
import { isBlocking } from '../oracles/requests.ts';
import type { ClientPlan, Settings } from '../plan.ts';
import type { Run } from '../run.ts';
import type { Life, Server } from '../server.ts';
import { draw } from '../workload/settings.ts';
import type { Topology } from './list.ts';
import { ipOf } from './single.ts';

const GROUP_SETTINGS = {
  'raft-election-timeout': ['300', '600'],
  'raft-snapshot-after': ['4kb', '64kb', '64mb'],
  'raft-log-keep': ['0', '16kb', '64mb'],
  'raft-reserve': ['0', '64kb'],
  'raft-redirect': ['proxy', 'proxy', 'proxy', 'moved'],
  'raft-regions': ['1', '1', '1', '2', '4'],
  'raft-reads': ['index', 'index', 'lease'],
  'raft-wait': ['-1', '-1', '-1', '500'],
  'shutdown-timeout': ['1'],
};

export class RaftGroup implements Topology {
  static readonly usualEvents = [
    'kill',
    'power loss',
    'power loss',
    'partition',
    'failover',
    'replace a member',
    'replace a member',
    'fatal request',
  ] as const;
  readonly seesAllKeys: boolean;
  private readonly run: Run;
  private lastLeader: Server;
  /** True from the loss of a disk until the group has replaced that member. */
  private lacksMember = false;

  constructor(run: Run) {
    const { settings } = run.servers[0];
    this.run = run;
    this.lastLeader = run.servers[0];
    this.seesAllKeys = settings['raft-regions'] === '1';
    // A durability rule exempts keys from the guarantees.
    run.history.allowLoss('a durability rule of a group', (id) => policyOf(settings, id) !== POLICY.always);
  }

  static configure(choice: SeededChoice, drawSettings: () => Settings): Settings[] {
    const members = Array.from({ length: choice.one([3, 3, 3, 3, 5]) }, drawSettings);
    const { shards, 'durability-rule': rule = '' } = members[0];
    const group = draw(choice, GROUP_SETTINGS);
    return members.map((own) => ({
      ...own,
      ...group,
      shards,
      'durability-rule': rule,
      'raft-regions': String(Math.min(Number(group['raft-regions']), Number(shards))),
      'raft-peers': members.map((_, i) => ipOf(i)).join(),
    }));
  }

  /** The group begins with one region and without a leader. */
  async form(): Promise<void> {
    const { run } = this;
    const { 'raft-regions': regions, 'raft-redirect': redirect } = run.servers[0].settings;
    await run.until('the regions and their leaders', () => this.findUnready(regions));
    // These members transfer their leadership at any time.
    if (regions !== '1' && redirect === 'moved') run.history.countEvent('spread the leaders', 1);
  }

  async findUnready(regions?: string): Promise<string | null> {
    for (const server of this.run.servers) {
      const info = await this.run.info(server, 'raft');
      const isReady =
        Number(info['raft_leader_id']) > 0 &&
        info['raft_data_age_ms'] !== '-1' &&
        (regions === undefined || info['raft_regions'] === regions);
      if (!isReady) return `${server.name} has ${JSON.stringify(info)}`;
    }
    return null;
  }

  entryFor({ home }: ClientPlan, failures: number): Server {
    const { servers } = this.run;
    return servers[(home + failures) % servers.length];
  }

  leader(): Server {
    const leads = ({ isServing, life }: Server): boolean => isServing && !life.acceptor!.stream.follows;
    return (this.lastLeader = this.run.servers.find(leads) ?? this.lastLeader);
  }

  onEnd(life: Life): void {
    const { history, scheduler } = this.run;
    if (!this.seesAllKeys || !life.isReady || life.isStopping) return;
    const raft = life.workers[0].server.features.raft!;
    if (leadsAny(raft, ownId(raft))) history.leaderLossesMs.push(scheduler.nowMs);
  }

  async settle(): Promise<string | null> {
    const { run } = this;
    for (const server of run.servers) {
      const info = await run.info(server, 'raft');
      const hasRepaired = Number(info['raft_repairs']) > 0;
      if (hasRepaired && server.life.hadSystemError)
        run.history.reach('a member repairs its data after a system error');
      else if (hasRepaired)
        run.history.fail('log', `${server.name} had to repair its data: ${info['raft_repair_reason']}`);
      if (info['raft_learners'] !== '0' || info['raft_voters'] !== String(run.servers.length))
        return `${server.name} knows ${info['raft_voters']} voters and ${info['raft_learners']} learners`;
    }
    this.lacksMember = false;
    return null;
  }

  copies(): Server[][] {
    return [this.run.servers];
  }

  loseDisk(server: Server): boolean {
    if (this.lacksMember) return false;
    this.lacksMember = true;
    server.loseDisk();
    return true;
  }

  /** Follows "Remove a member" and "Add a member" in raft.md. */
  async replace(server: Server, choice: SeededChoice): Promise<Reply> {
    const { run } = this;
    if (this.lacksMember) return null;
    this.lacksMember = true;
    const { life } = server;
    const id = (await run.info(server, 'raft'))['raft_node_id'];
    const reply = id === undefined ? null : await run.call(choice.one(run.servers), 'CLUSTER', 'FORGET', id);
    await run.sleep(choice.one([20, 1000]));
    // Consumers keep sending further pops, and each of those waits for a leader until `raft-wait` ends.
    const lastId = run.history.requests.length;
    if (reply === 'OK')
      await run.until(`${server.name} to release its clients`, async () => {
        const knows = (await run.info(server, 'raft'))['raft_voters'] === String(run.servers.length - 1);
        const request = run.waitingRequests.find(
          (one) => one.id <= lastId && one.endpoint!.peer.machine === server.ip && isBlocking(one),
        );
        const waits = knows && server.life === life && request !== undefined;
        return waits ? `${request.client} waits for #${request.id}` : null;
      });
    server.loseDisk();
    return reply;
  }

  failOver(choice: SeededChoice): Promise<unknown> {
    return this.run.call(choice.one(this.run.servers), 'CLUSTER', 'FAILOVER');
  }

  /** Splits the regions of a group that has several. */
  async reshape(): Promise<void> {
    const { run } = this;
    const { shards, 'raft-regions': regions } = run.servers[0].settings;
    if (this.seesAllKeys) return;
    const change = { 'raft-regions': String(Math.min(2 * Number(regions), Number(shards), 8)) };
    await Promise.all(run.servers.map((server) => run.configure(server, change)));
  }
}
