/** Long work of a command, in steps between which other commands run (CommandSpec.steps), and code that is loaded on demand. */
import { isPromise } from 'node:util/types';
import type { CommandContext } from './command-context.ts';

/**
 * Yields the shard whose latch the next step needs, or NO_LATCH. A step should end when its budget needs a pause, and no handle stays valid
 * across a `yield`. A latched step of a write command is an operation of its own, with its own records.
 */
export type Steps<Result = void> = Generator<number, Result, void>;
export const NO_LATCH = -1;

/** Returns the result of the running command's steps. In EXEC and scripts, which hold all latches, it runs them now, in one piece. */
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

/**
 * A module that a thread imports when it first needs it. The argument must be written as `() => import('./code.ts')`: in the library for programs
 * that becomes a `require` (build-library.ts), because a synchronous call cannot wait for a promise.
 */
export class LazyCode<Module> {
  /** It is null until the module has loaded. */
  module: Module | null = null;
  /** Why the last attempt to load it has failed, or null. */
  error: string | null = null;
  private loading: Promise<void> | null = null;
  private readonly importModule: () => Module | Promise<Module>;

  constructor(importModule: () => Module | Promise<Module>) {
    this.importModule = importModule;
  }

  /** If the module needs no promise, it is there when this returns. It never rejects: a failure sets `error`, and a later call tries again. */
  load(): Promise<void> {
    const succeed = (module: Module): void => {
      [this.module, this.error, this.loading] = [module, null, null];
    };
    const fail = (error: unknown): void => {
      [this.error, this.loading] = [String(error), null];
    };
    if (this.loading !== null) return this.loading;
    try {
      const imported = this.importModule();
      if (isPromise(imported)) return (this.loading = imported.then(succeed, fail));
      succeed(imported);
    } catch (error) {
      fail(error);
    }
    return Promise.resolve();
  }
}
