/** Long work of a command, in steps between which other commands run (CommandSpec.steps). */
import type { CommandContext } from './command-context.ts';

/**
 * Yields the shard whose latch the next step needs, or NO_LATCH. A step should end when its budget needs a pause, and
 * no handle stays valid across a `yield`. A latched step of a write command is an operation of its own, with its own
 * records.
 */
export type Steps<Result = void> = Generator<number, Result, void>;
export const NO_LATCH = -1;

/**
 * Returns the result of the running command's steps. In EXEC and scripts, which hold all latches, it runs them now, in
 * one piece.
 */
export function resultOfSteps<Result>(ctx: CommandContext, begin: () => Steps<Result>): Result {
  return ctx.stepsResult === undefined ? inOnePiece(ctx, begin()) : (ctx.stepsResult as Result);
}

/** Runs all steps now, and returns their result. The latches that they need must be held. */
export function inOnePiece<Result>({ budget }: CommandContext, steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    budget.endStep();
  }
}
