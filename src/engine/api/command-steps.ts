/** Support for long-running commands that execute in steps, between which other commands run (CommandSpec.steps). */
import type { PayloadBuild } from '../../storage/keyspace/rdb/payload-build.ts';
import type { CommandContext } from './command-context.ts';

/**
 * A generator that yields between steps. The yielded value is the shard whose latch the next step needs, or NO_LATCH. A
 * step should yield when `budget.needsPause()` returns true. Handles are invalid after a `yield`. Each latched step of
 * a write command is a separate operation with its own records.
 */
export type Steps<Result = void> = Generator<number, Result, void>;
export const NO_LATCH = -1;

/** The work that was done in steps before a command's handler runs. The handler receives it as a parameter. */
export interface Prepared {
  /** The value that was built from a long payload (CommandSpec.payloadArg) or copied (CommandSpec.copiesValue). */
  readonly build: PayloadBuild | null;
  /** The result of CommandSpec.steps, or the SteppedCopy. It is undefined if no steps have run. */
  readonly stepsResult: unknown;
}

export const NOTHING_PREPARED: Prepared = { build: null, stepsResult: undefined };

/** The `stepsResult` after a value was copied in steps. */
export interface SteppedCopy {
  /** The memory that the copy would use without compression. */
  readonly bytes: number;
  /** The number of parts in the destination's journal, or 0 if the value has not been journalled. */
  readonly parts: number;
}

/**
 * Returns the result of the running command's steps. In EXEC and scripts, which already hold all required latches, the
 * steps have not run yet, so this runs them to completion first.
 */
export function resultOfSteps<Result>(ctx: CommandContext, prepared: Prepared, begin: () => Steps<Result>): Result {
  return prepared.stepsResult === undefined ? runToCompletion(ctx, begin()) : (prepared.stepsResult as Result);
}

/**
 * Runs all steps without yielding to other commands, and returns their result. The caller must hold all latches that
 * the steps need.
 */
export function runToCompletion<Result>({ budget }: CommandContext, steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    budget.endStep();
  }
}
