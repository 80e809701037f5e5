/** The machines of a fault run, with methods that wait for conditions on the whole group. */
import { TIMEOUT_MS, waitUntil } from '../../../support/wait-until.ts';
import { GroupMachine } from './group-machine.ts';
import type { RunPlan } from './run-plan.ts';
import { SwitchedNetwork } from './switched-network.ts';

export class MachineGroup {
  readonly network = new SwitchedNetwork();
  readonly machines: GroupMachine[] = [];
  /** Lists what the run did, with timestamps in the format of the server logs. */
  readonly events: string[] = [];
  /** The leader of each region, as `untilLed` last saw it. */
  leaders: GroupMachine[] = [];
  leaderChanges = 0;
  protected pollMs = 100;
  private failure: Error | null = null;

  async start(plan: RunPlan): Promise<void> {
    await this.network.open(plan.machines);
    for (let host = 0; host < plan.machines; host++) this.machines.push(new GroupMachine(host, this.network, plan));
    await this.found(this.machines.slice(0, plan.members));
    await this.untilAllVote();
    await this.untilLed();
  }

  protected async found([founder, ...others]: GroupMachine[]): Promise<void> {
    await founder.join();
    for (const machine of others) await machine.join(founder);
  }

  get members(): GroupMachine[] {
    return this.machines.filter(({ isMember }) => isMember);
  }

  note(text: string): void {
    this.events.push(`${new Date().toISOString().slice(11, 23)} [${performance.now().toFixed(0)}] ${text}`);
  }

  /** Records a failure, which the current or next call of `until` throws. Only the first failure is kept. */
  fail(error: Error): void {
    this.failure ??= error;
  }

  until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    const look = () => {
      const dead = this.machines.find(({ hasDied }) => hasDied);
      if (dead) throw new Error(`the server of host ${dead.host} has died:\n${dead.log().slice(-2000)}`);
      if (this.failure) throw this.failure;
      return condition();
    };
    return waitUntil(what, look, TIMEOUT_MS, this.pollMs);
  }

  protected views(): Promise<Record<string, string>[][]> {
    return Promise.all(this.members.map((member) => member.regions()));
  }

  /** Waits until all members reply and each region has one leader. */
  untilLed(): Promise<void> {
    return this.until('a leader for each region', async () => {
      const views = await this.views();
      if (views.some((view) => view.length === 0)) return false;
      const leaders = views[0].map((_, region) =>
        this.members.filter((_member, i) => views[i][region]?.['state'] === 'leading'),
      );
      if (leaders.some(({ length }) => length !== 1)) return false;
      if (this.leaders.some((former, region) => leaders[region]?.includes(former) === false)) this.leaderChanges++;
      this.leaders = leaders.flat();
      return true;
    });
  }

  /** Returns whether every member sees as many voters in each region as there are members. */
  async allVote(): Promise<boolean> {
    const count = String(this.members.length);
    return (await this.views()).every((view) => view.length > 0 && view.every(({ voters }) => voters === count));
  }

  untilAllVote(): Promise<void> {
    return this.until('all members vote', () => this.allVote());
  }

  untilSameData(): Promise<void> {
    return this.until('equal digests', async () => {
      const digests = await Promise.all(this.members.map((member) => member.ask('DEBUG', 'DIGEST')));
      return digests.every((digest) => digest === digests[0] && /[1-9a-f]/.test(String(digest)));
    });
  }

  /** Returns the events, states and logs for the report of a failed run. */
  async describe(): Promise<string> {
    const parts = this.machines.map(async (machine) => {
      machine.signal('SIGCONT');
      const regions = (await machine.regions()).map((region) => JSON.stringify(region));
      return [`--- host ${machine.host}`, ...regions, machine.log()].join('\n');
    });
    return [...this.events, ...(await Promise.all(parts))].join('\n');
  }

  async remove(): Promise<void> {
    for (const machine of this.machines) await machine.remove();
    this.network.close();
  }
}
