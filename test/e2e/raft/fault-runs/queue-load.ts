/**
 * A load of producers and blocking consumers. Each job must be delivered exactly once, except that a BLPOP with an
 * unknown outcome may lose one job.
 */
import type { Outcome } from '../../checkers/list-append.ts';
import type { Roll } from '../../checkers/list-append-clients.ts';
import { type GroupClients, outcomeOf } from './group-clients.ts';
import { type KeySet, KeySets } from './key-sets.ts';
import type { CheckedLoad } from './paced-load.ts';

export class QueueLoad implements CheckedLoad {
  readonly sets: KeySets;
  answered = 0;
  private readonly jobs: { set: KeySet; outcome: Outcome; arrivals: number }[] = [];
  private readonly clients: GroupClients;

  constructor(clients: GroupClients, areas: number, roll: Roll) {
    this.sets = new KeySets('queue', areas, roll);
    this.clients = clients;
  }

  step(): Promise<unknown> {
    const set = this.sets.next();
    const consumer = this.clients.use(set.area, async (send) => {
      const [reply] = await send(['BLPOP', ...set.keys, 0.1]);
      if (Array.isArray(reply)) this.jobs[Number(reply[1])].arrivals++;
      else if (outcomeOf(reply) === 'info') set.undecided++;
    });
    const producer = this.clients.use(set.area, async (send) => {
      const job = this.jobs.push({ set, outcome: 'info', arrivals: 0 }) - 1;
      const [reply] = await send(['RPUSH', set.keys[1], job]);
      this.jobs[job].outcome = outcomeOf(reply);
      if (typeof reply === 'number') this.answered++;
    });
    return Promise.all([consumer, producer]);
  }

  async readAll(set: KeySet): Promise<boolean> {
    const [rest] = (await this.clients.use(set.area, (send) => send(['LRANGE', set.keys[1], 0, -1]))) ?? [];
    if (!Array.isArray(rest)) return false;
    for (const job of rest) this.jobs[Number(job)].arrivals++;
    return true;
  }

  check(): void {
    for (const [{ keys, undecided }, jobs] of Map.groupBy(this.jobs, ({ set }) => set)) {
      const lost = jobs.filter(({ outcome, arrivals }) => outcome === 'ok' && arrivals === 0);
      if (lost.length > undecided) throw new Error(`${keys[1]} has lost ${lost.length - undecided} jobs`);
      const extra = jobs.find(({ outcome, arrivals }) => arrivals > (outcome === 'fail' ? 0 : 1));
      if (extra) throw new Error(`a job has arrived too often: ${JSON.stringify(extra)}`);
    }
  }
}
