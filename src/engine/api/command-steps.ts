/** Long work of a command, in steps between which other commands run (CommandSpec.steps), and code that is loaded on demand. */
import type { CommandContext } from './command-context.ts';

/**
 * Yields the shard whose latch the next step needs, or NO_LATCH. A step should take well under a millisecond, and no handle stays valid
 * across a `yield`. A latched step of a write command is an operation of its own, with its own records.
 */
export type Steps<Result = void> = Generator<number, Result, void>;
export const NO_LATCH = -1;

/** Returns the result of the running command's steps. In EXEC and scripts, which hold all latches, it runs them now, in one piece. */
export function resultOfSteps<Result>(ctx: CommandContext, begin: () => Steps<Result>): Result {
  return ctx.stepsResult === undefined ? inOnePiece(begin()) : (ctx.stepsResult as Result);
}

/** Runs all steps now, and returns their result. The latches that they need must be held. */
export function inOnePiece<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** A module that a thread imports when it first needs it. */
export class LazyCode<Module> {
  /** It is null until the module has loaded. */
  module: Module | null = null;
  private loading: Promise<void> | null = null;
  private readonly importModule: () => Promise<Module>;

  constructor(importModule: () => Promise<Module>) {
    this.importModule = importModule;
  }

  load(): Promise<void> {
    return (this.loading ??= this.importModule().then((module) => {
      this.module = module;
    }));
  }
}
