/**
 * Finds the queries whose replies need not follow from the values that their handlers have found. A query in steps
 * reads its keys before its handler runs, each at its own time, and a query by label omits the keys that its user may
 * not read (docs/guide/time-series.md).
 */
import type { Command } from '../../../../src/engine/api/command.ts';
import { NO_LATCH, type Steps } from '../../../../src/engine/api/command-steps.ts';
import type { OperationContext } from '../../../../src/engine/api/operation-context.ts';
import type { Execution } from '../history.ts';
import type { State } from './values.ts';

/** What the steps of one query have seen. */
class Observation {
  hasChanged = false;
  /** True if the user had restrictions when the query began. */
  readonly isRestricted: boolean;
  private readonly ctx: OperationContext;
  private readonly read: () => State;
  private first: { readonly state: State; readonly nowMs: number } | null = null;

  constructor(ctx: OperationContext, read: () => State) {
    this.ctx = ctx;
    this.read = read;
    this.isRestricted = !ctx.session!.user.isUnrestricted;
  }

  /** Compares the keys with those of the first call. A latch must be held, so that the context has a time. */
  observe(): void {
    if (this.hasChanged) return;
    const [state, { nowMs }] = [this.read(), this.ctx];
    const first = (this.first ??= { state, nowMs });
    const isSame = (id: string): boolean => {
      const value = state.get(id)!;
      return value === first.state.get(id) && value.expiresAt < nowMs === value.expiresAt < first.nowMs;
    };
    this.hasChanged = state.size !== first.state.size || !state.keys().every(isSame);
  }
}

/** By the result of the steps. */
const OBSERVATIONS = new WeakMap<object, Observation>();
const EXEMPTIONS = new WeakMap<Execution, string>();

/** Wraps the steps of a query. `read` returns the values of all keys that they may read. */
export function observedSteps(steps: Steps<unknown>, ctx: OperationContext, read: () => State): Steps<unknown> {
  return runObserved(steps, new Observation(ctx, read));
}

function* runObserved(steps: Steps<unknown>, observation: Observation): Steps<unknown> {
  try {
    let step = steps.next();
    for (; !step.done; step = steps.next()) {
      yield step.value;
      if (step.value !== NO_LATCH) observation.observe();
    }
    if (step.value instanceof Object) OBSERVATIONS.set(step.value, observation);
    return step.value;
  } finally {
    steps.return(undefined);
  }
}

/** Decides whether the twin can repeat a command whose handler is about to run. */
export function judgeQuery(execution: Execution, ctx: OperationContext, command: Command, stepsResult: unknown): void {
  const observation = OBSERVATIONS.get(stepsResult as object);
  observation?.observe();
  if (observation?.hasChanged) EXEMPTIONS.set(execution, 'its keys have changed during its steps');
  if (command.fullName.startsWith('ts.query') && (observation?.isRestricted || !ctx.session!.user.isUnrestricted))
    EXEMPTIONS.set(execution, 'it omits the keys that its user may not read');
}

/** Returns the reason that `judgeQuery` has found, if any. */
export function exemptionOfQuery(execution: Execution | undefined): string | undefined {
  return execution && EXEMPTIONS.get(execution);
}
