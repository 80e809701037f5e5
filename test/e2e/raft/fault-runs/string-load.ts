/** A load of pipelined string commands, including cross-shard commands. Their history must be linearizable. */

import type { Command } from '../../../support/resp-client.ts';
import { groupCommand, singleKeyCommand } from '../../checkers/concurrent-clients.ts';
import { expectLinearizable, History } from '../../checkers/history.ts';
import type { Roll } from '../../checkers/list-append-clients.ts';
import { allOk, type GroupClients, outcomeOf } from './group-clients.ts';
import { type KeySet, KeySets } from './key-sets.ts';
import type { CheckedLoad } from './paced-load.ts';
import { pick } from './run-plan.ts';

export class StringLoad implements CheckedLoad {
  readonly sets: KeySets;
  answered = 0;
  private readonly history = new History();
  private readonly makers = new Map<KeySet, ((roll: Roll, client: number) => Command)[]>();
  private readonly clients: GroupClients;
  private readonly roll: Roll;

  constructor(clients: GroupClients, areas: number, roll: Roll) {
    this.sets = new KeySets('string', areas, roll);
    this.clients = clients;
    this.roll = roll;
  }

  step(): Promise<unknown> {
    const { roll, makers } = this;
    const set = this.sets.next();
    if (roll(3) === 0) return this.readAll(set);
    if (!makers.has(set)) makers.set(set, [singleKeyCommand(set.keys), groupCommand(set.keys)]);
    return this.run(
      set,
      Array.from({ length: 1 + roll(3) }, () => pick(roll, makers.get(set)!)(roll, 0)),
    );
  }

  readAll(set: KeySet): Promise<boolean> {
    return this.run(set, [['MGET', ...set.keys]]);
  }

  private async run(set: KeySet, commands: Command[]): Promise<boolean> {
    const { history } = this;
    const client = history.newClient();
    const callMs = performance.now();
    set.undecided += commands.length;
    const replies = await this.clients.use(set.area, (send) => send(...commands));
    set.undecided -= commands.length;
    if (replies === undefined) return false;
    for (const [i, input] of commands.entries()) {
      const outcome = outcomeOf(replies[i]);
      if (outcome === 'ok') {
        this.answered++;
        history.operations.push({ client, callMs, returnMs: performance.now(), input, output: replies[i] });
      } else if (outcome === 'info') {
        // The command is recorded under a new client, because later commands can run even if this one does not.
        set.undecided++;
        history.operations.push({ client: history.newClient(), callMs, returnMs: Infinity, input, output: undefined });
      }
    }
    return allOk(replies);
  }

  check(): void {
    expectLinearizable(this.history.operations, (command) => String(command[1]).split(':')[0]);
  }
}
