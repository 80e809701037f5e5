/**
 * Three members with the same `raft-peers` list, managed as an orchestrator would manage them. This class never sends a
 * command that changes the group's membership.
 */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { text } from 'node:stream/consumers';
import { TIMEOUT_MS } from '../../../support/wait-until.ts';
import type { GroupMachine } from '../fault-runs/group-machine.ts';
import { MachineGroup } from '../fault-runs/machine-group.ts';
import type { OperatorPlan } from './operator-plan.ts';

const HTTP_PORT = 8079;
const HOSTS = '/etc/hosts';
/** Matches the line with the group id that a server logs at every start, before it serves a client. */
const START_LINE = /Raft node \d+ of the (?:new )?group (\w+)/g;

export class ListedGroup extends MachineGroup {
  longestWait = { what: '', seconds: 0 };
  protected override pollMs = 200;
  private readonly plan: OperatorPlan;
  private readonly groupIds = new Set<string>();

  constructor(plan: OperatorPlan) {
    super();
    this.plan = plan;
  }

  protected override async found(machines: GroupMachine[]): Promise<void> {
    // Bind-mount a temporary file over /etc/hosts, visible only in this run's mount namespace. The file can be unlinked
    // once it is mounted.
    execFileSync('sh', ['-ec', `file=$(mktemp); mount --bind "$file" ${HOSTS}; rm "$file"`]);
    for (const machine of machines) {
      machine.wipe();
      machine.isMember = true;
      machine.program = this.plan.previous ?? null;
    }
    await Promise.all(machines.map((machine) => this.launch(machine)));
  }

  /**
   * Starts a member without waiting for it. If `raft-peers` lists IP addresses, this member gets the current addresses,
   * while running members keep their old list.
   */
  async launch(machine: GroupMachine): Promise<void> {
    const peers = this.machines.map(({ name, address }) => (this.plan.listsNames ? name : address));
    machine.role = { 'raft-peers': peers.join(), 'http-bind': machine.address, 'http-port': HTTP_PORT };
    await machine.start();
    this.publishNames();
  }

  /** Rewrites the hosts file. As with a Kubernetes pod, a name resolves only while its server is running. */
  publishNames(): void {
    const running = this.machines.filter(({ isUp }) => isUp);
    writeFileSync(HOSTS, running.map(({ name, address }) => `${address} ${name}\n`).join(''));
  }

  /** Returns the status code and body of /readyz, such as `200 ok`, or the message of the connection error. */
  readiness({ address }: GroupMachine): Promise<string> {
    return new Promise<string>((resolve, reject) => {
      const options = {
        host: address,
        port: HTTP_PORT,
        path: '/readyz',
        agent: false,
        signal: AbortSignal.timeout(TIMEOUT_MS),
      };
      get(options, (answer) => resolve(text(answer).then((body) => `${answer.statusCode} ${body}`))).on(
        'error',
        reject,
      );
    }).catch(({ message }: Error) => message);
  }

  untilReady(machine: GroupMachine): Promise<void> {
    return this.until(`host ${machine.host} is ready`, async () => (await this.readiness(machine)).startsWith('200'));
  }

  /** Waits for a condition, and also throws as soon as the logs show that a second group was created. */
  override async until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    const startMs = performance.now();
    await super.until(what, () => {
      for (const machine of this.machines)
        for (const [, id] of machine.log().matchAll(START_LINE)) this.recordGroup(id);
      return condition();
    });
    const seconds = (performance.now() - startMs) / 1000;
    if (seconds > this.longestWait.seconds) this.longestWait = { what, seconds };
  }

  private recordGroup(id: string): void {
    if (this.groupIds.add(id).size > 1) throw new Error(`there are two groups: ${[...this.groupIds]}`);
  }

  /**
   * Waits until the three running servers are the voters of every region, the group has no other member, and all are
   * ready.
   */
  async untilWhole(): Promise<void> {
    await this.until('three voters, and no other member', async () => {
      const views = await this.views();
      const ids = views.map((view) => view[0]?.['node_id']).sort();
      const isWhole = ({ members, voters, learners }: Record<string, string>) =>
        members === ids.join() && voters === '3' && learners === '0';
      if (!views.every((view) => view.length === this.plan.regions && view.every(isWhole))) return false;
      for (const [{ group_id }] of views) this.recordGroup(group_id);
      return true;
    });
    for (const machine of this.machines) await this.untilReady(machine);
    await this.untilLed();
  }

  /**
   * Waits until the running members have a leader, and have stored and committed every entry that was in the leader's
   * log at that time.
   */
  async untilCurrent(): Promise<void> {
    const running = this.machines.filter(({ isUp }) => isUp);
    for (let region = 0; region < this.plan.regions; region++) {
      let goal: Record<string, string> | undefined;
      await this.until(`the running members are current in region ${region}`, async () => {
        const views = await Promise.all(running.map(async (machine) => (await machine.regions())[region] ?? {}));
        goal ??= views.find(({ state }) => state === 'leading');
        // Also require the commit index, because a stored but uncommitted entry may be from an earlier leader.
        const has = (view: Record<string, string>) =>
          ['stored_index', 'commit_index'].every((field) => Number(view[field]) >= Number(goal?.['last_index']));
        return views.every(has);
      });
    }
  }
}
