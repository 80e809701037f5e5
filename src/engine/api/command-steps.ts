/** Support for long-running commands that execute in steps, between which other commands run (CommandSpec.steps). */
import type { CommandContext } from './command-context.ts';

/**
 * A generator that yields between steps. The yielded value is the shard whose latch the next step needs, or NO_LATCH. A
 * step should yield when `budget.needsPause()` returns true. Handles are invalid after a `yield`. Each latched step of
 * a write command is a separate operation with its own records.
 */
export type Steps<Result = void> = Generator<number, Result, void>;
export const NO_LATCH = -1;

/** The `stepsResult` after a value was copied in steps (CommandSpec.copiesValue). `ctx.build` is the copy. */
export interface SteppedCopy {
  /** The memory that the copy uses. */
  readonly bytes: number;
  /** The number of parts in the destination's journal, or 0 if the value has not been journalled. */
  readonly parts: number;
}

/**
 * Returns the result of the running command's steps. In EXEC and scripts, which already hold all required latches, the
 * steps have not run yet, so this runs them to completion first.
 */
export function resultOfSteps<Result>(ctx: CommandContext, begin: () => Steps<Result>): Result {
  return ctx.stepsResult === undefined ? runToCompletion(ctx, begin()) : (ctx.stepsResult as Result);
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
