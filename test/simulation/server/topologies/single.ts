/** One server. */
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import type { History } from '../history.ts';
import { mayLose } from '../oracles/recovery.ts';
import type { Settings } from '../plan.ts';
import type { Run } from '../run.ts';
import type { Life, Server } from '../server.ts';
import type { Topology } from './list.ts';

/** Returns the address of a server. The addresses are those that RFC 5737 reserves for documentation. */
export function ipOf(server: number): string {
  return `192.0.2.${server + 1}`;
}

/** Allows the loss of the keys that the files of an ended process need not contain. */
export function allowLossOf(life: Life, history: History): void {
  const window = history.allowLoss('a crash', (id) => mayLose(life, id));
  window.toSeq = window.fromSeq;
}

export class SingleServer implements Topology {
  static readonly usualEvents = [
    'power loss',
    'crash in file I/O',
    'refused buffers',
    'busy latches',
    'CLIENT PAUSE',
    'toggle the AOF',
  ] as const;
  readonly seesAllKeys = true;
  private readonly run: Run;

  constructor(run: Run) {
    this.run = run;
  }

  static configure(_: SeededChoice, drawSettings: () => Settings): Settings[] {
    return [drawSettings()];
  }

  entryFor(): Server {
    return this.run.servers[0];
  }

  leader(): Server {
    return this.run.servers[0];
  }

  onEnd(life: Life): void {
    allowLossOf(life, this.run.history);
  }

  async settle(): Promise<null> {
    return null;
  }

  copies(): Server[][] {
    return [this.run.servers];
  }
}
