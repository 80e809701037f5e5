/** Starts requests at a fixed rate, whether or not earlier ones have finished. */
import { randomBytes } from 'node:crypto';
import type { Roll } from '../../checkers/list-append-clients.ts';
import { GroupClients } from './group-clients.ts';
import type { KeySet, KeySets } from './key-sets.ts';
import { ListLoad } from './list-load.ts';
import type { MachineGroup } from './machine-group.ts';
import { QueueLoad } from './queue-load.ts';
import { diceFor, type Pace, type RunPlan } from './run-plan.ts';
import { StringLoad } from './string-load.ts';

/** Requests start in bursts, so that they race with each other and share log entries, which saves CPU time. */
const FULL_PACE: Pace = { burst: 10, burstMs: 30, crowd: Infinity, progress: 150 };
const CROWDED_REQUESTS = 2;
const NOISE = randomBytes(1_200_000);

export interface CheckedLoad {
  readonly sets: KeySets;
  /** The number of operations with a result that the check uses. */
  readonly answered: number;
  step(): Promise<unknown>;
  /** Performs the final read of these keys. Returns false if it must be retried. */
  readAll(set: KeySet): Promise<boolean>;
  /** Checks the recorded history, and throws on a violation. */
  check(): void;
}

export class PacedLoad {
  readonly clients: GroupClients;
  readonly lists: ListLoad;
  private readonly loads: CheckedLoad[];
  private readonly group: MachineGroup;
  private readonly roll: Roll;
  private readonly pace: Pace;
  private readonly timer: NodeJS.Timeout;
  private open = 0;

  constructor(group: MachineGroup, { seed, regions, pace = FULL_PACE }: RunPlan) {
    const roll = (this.roll = diceFor(seed, 'load'));
    const clients = (this.clients = new GroupClients(group.machines, roll));
    this.group = group;
    this.pace = pace;
    this.timer = setInterval(() => this.burst(), pace.burstMs);
    this.lists = new ListLoad(clients, regions, roll);
    this.loads = [new StringLoad(clients, regions, roll), this.lists, new QueueLoad(clients, regions, roll)];
  }

  get answered(): number {
    return this.loads.reduce((sum, load) => sum + load.answered, 0);
  }

  /** Waits until the group has served another `pace.progress` operations. */
  untilProgress(what: string): Promise<void> {
    const goal = this.answered + this.pace.progress;
    return this.group.until(`progress ${what}`, () => this.answered >= goal);
  }

  private burst(): void {
    const requests = this.open > this.pace.crowd ? CROWDED_REQUESTS : this.pace.burst;
    const [strings, lists, queues] = this.loads;
    for (let i = 0; i < requests; i++) {
      const share = this.roll(100);
      const request = share < 4 ? this.writeBallast() : (share < 10 ? queues : share < 45 ? lists : strings).step();
      this.open++;
      request.catch((error) => this.group.fail(error)).finally(() => this.open--);
    }
  }

  /**
   * Writes a large value to grow the log and trigger compaction. These keys are checked only by the digest comparison.
   */
  private writeBallast(): Promise<unknown> {
    const { roll } = this;
    const value = NOISE.subarray(0, roll(100) === 0 ? NOISE.length : roll(30_000));
    const expiry = roll(2) === 0 ? ['PX', 1 + roll(500)] : [];
    return this.clients.use(-1, (send) => send(['SET', `ballast${roll(8)}`, value, ...expiry]));
  }

  /** Reads all keys a last time, and checks the histories. */
  async finish(): Promise<void> {
    clearInterval(this.timer);
    await this.group.until('a reply to each request', () => this.open === 0);
    for (const load of this.loads) {
      for (const set of load.sets.all) await this.group.until(`a read of ${set.keys}`, () => this.readAll(load, set));
      load.check();
    }
  }

  /** Retries immediately, because the first attempts may get MOVED. */
  private async readAll(load: CheckedLoad, set: KeySet): Promise<boolean> {
    return (await load.readAll(set)) || (await load.readAll(set)) || load.readAll(set);
  }

  close(): void {
    clearInterval(this.timer);
    this.clients.close();
  }
}
