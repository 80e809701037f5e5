/**
 * Workers that overlap must act like one worker that runs their operations in a *serial order*. A batch with tickets
 * has its place in that order from the moment that it takes them, and any other operation when it publishes. So nobody
 * sees a part of a transaction, a script, a command with several keys, or a sorted batch.
 */
import type { Access, Execution, History } from '../history.ts';
import type { Life } from '../server.ts';

/** Gives the accesses of a task between two sequence numbers another place in the serial order. */
export interface Reordering {
  readonly fromSeq: number;
  toSeq: number;
  serialSeq: number;
}

/** The serial order of all accesses. It is the order of their sequence numbers, except around an overlap. */
export class SerialOrder {
  private readonly ofTasks = new Map<number, Reordering[]>();

  get hasOverlaps(): boolean {
    return this.ofTasks.size > 0;
  }

  /** Adds a reordering, which replaces the earlier ones where it covers them. */
  move(task: number, fromSeq: number, toSeq: number, serialSeq: number): Reordering {
    const reordering = { fromSeq, toSeq, serialSeq };
    this.ofTasks.set(task, [reordering, ...(this.ofTasks.get(task) ?? [])]);
    return reordering;
  }

  /** Returns the place of an access. Accesses with the same place are in the order of their sequence numbers. */
  seqOf({ task }: Execution, { seq }: Pick<Access, 'seq'>): number {
    return this.ofTasks.get(task)?.find(({ fromSeq, toSeq }) => fromSeq < seq && seq < toSeq)?.serialSeq ?? seq;
  }
}

interface Use {
  readonly execution: Execution;
  readonly seq: number;
  readonly serialSeq: number;
  readonly writes: boolean;
}

/** Two uses of a key on one server, of which at least one writes, must have happened in the serial order. */
export function checkIsolation(history: History): void {
  const { serialOrder } = history;
  if (!serialOrder.hasOverlaps) return;
  const usesOfLives = new Map<Life, Map<string, Use[]>>();
  for (const execution of history.executions) {
    const uses = usesOfLives.get(execution.life) ?? new Map<string, Use[]>();
    usesOfLives.set(execution.life, uses);
    for (const [id, access] of execution.accesses) {
      const writes = access.before !== access.after;
      if (!writes && !access.isNamed) continue;
      if (!uses.has(id)) uses.set(id, []);
      uses.get(id)!.push({ execution, seq: access.seq, serialSeq: serialOrder.seqOf(execution, access), writes });
    }
  }
  for (const [id, uses] of [...usesOfLives.values()].flatMap((ofKeys) => [...ofKeys])) {
    const conflict = findConflict(uses.sort((a, b) => a.seq - b.seq));
    if (conflict === null) continue;
    const [first, second] = conflict.map(({ execution: { request } }) => (request ? `#${request.id}` : 'maintenance'));
    return history.fail('isolation', `${first} and then ${second} have used ${id} while one was half done`, [id]);
  }
}

function findConflict(uses: readonly Use[]): [Use, Use] | null {
  let latest: Use | undefined;
  let latestWrite: Use | undefined;
  for (const use of uses) {
    const earlier = use.writes ? latest : latestWrite;
    if (earlier !== undefined && earlier.serialSeq > use.serialSeq) return [earlier, use];
    if (latest === undefined || use.serialSeq >= latest.serialSeq) latest = use;
    if (use.writes) latestWrite = use;
  }
  return null;
}
