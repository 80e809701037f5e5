/** The acknowledged requests of a run, in the form in which references other than the twin check them. */
import { COMMANDS } from '../../../../src/features/list.ts';
import { elementsOf } from '../../../e2e/differential/twin-side.ts';
import { type Execution, finalExecution, type History, outcomeOf, type Request } from '../history.ts';
import { exemptionOf } from '../oracles/twin.ts';
import type { Unit } from '../plan.ts';

/** A request with its reply, and the values of its keys before and after it. */
export interface Outcome
  extends Pick<Request, 'id' | 'unit' | 'db' | 'resp'>,
    Pick<Execution, 'accesses' | 'serverMs'> {
  readonly reply: Buffer;
  readonly mayWrite: boolean;
}

/** Returns the outcomes that depend only on the request and on the values that it has found. */
export function outcomesOf(history: History, seesAllKeys: boolean): Outcome[] {
  return history.requests.flatMap((request) => {
    const { id, unit, db, resp, replies } = request;
    const execution = finalExecution(request);
    if (execution === undefined || execution.hasBlocked || outcomeOf(request) !== 'acknowledged') return [];
    const reply = replies![unit.resultAt];
    if (exemptionOf(request, reply.toString('latin1'), history, seesAllKeys) !== null) return [];
    const mayWrite = unit.lines.some(([name]) => !COMMANDS.byName(name)?.spec.flags.includes('readonly'));
    return { id, unit, db, resp, reply, mayWrite, accesses: execution.accesses, serverMs: execution.serverMs };
  });
}

export function formOf({ commands, resultAt, names }: Unit): 'command' | 'transaction' | 'script' {
  return commands[resultAt][0] === 'EXEC' ? 'transaction' : names[0][1] > 0 ? 'script' : 'command';
}

/** Returns the reply to each line, or only the error with which a script has ended. */
export function repliesOf({ unit, reply }: Outcome): Buffer[] {
  return formOf(unit) === 'command' ? [reply] : elementsIn(reply);
}

/** Splits the reply of a transaction or a script, unless it is an error. */
export function elementsIn(reply: Buffer): Buffer[] {
  return String.fromCharCode(reply[0]) === '-' ? [reply] : elementsOf(reply);
}
