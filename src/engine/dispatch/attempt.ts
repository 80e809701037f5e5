/** The options of one attempt to run a command: how to acquire its latches, and what earlier attempts have prepared. */
import type { PayloadBuild } from '../../storage/keyspace/rdb/payload-build.ts';

/** A waiting command requests priority for its latches after this number of failed attempts. */
export const ATTEMPTS_BEFORE_PRIORITY = 8;

export interface Attempt {
  /**
   * If true, this thread is woken when the cause of BUSY has gone. If false, the thread spins briefly for a busy latch,
   * and the caller decides how to retry.
   */
  readonly waits: boolean;
  /** Requests priority for the latches (rule "wait without latches"). Only one command per thread may do so. */
  readonly priority: boolean;
  /** A further check under the latches, for a request in an open slot. If it returns false, the result is GATE. */
  readonly confirm: (() => boolean) | null;
  /** The value that was built from a long payload. The handler reads it as `ctx.build`. */
  readonly build: PayloadBuild | null;
  /** The result of the command's steps. The handler reads it as `ctx.stepsResult`. */
  readonly stepsResult: unknown;
}

/** The attempt of a command that has just arrived. It is a constant, so the hot path allocates nothing. */
export const FIRST_ATTEMPT: Attempt = {
  waits: false,
  priority: false,
  confirm: null,
  build: null,
  stepsResult: undefined,
};

/** Returns an attempt after whose failure this thread is woken. */
export function waitingAttempt(
  priority: boolean,
  confirm: Attempt['confirm'] = null,
  build: Attempt['build'] = null,
  stepsResult: unknown = undefined,
): Attempt {
  return { waits: true, priority, confirm, build, stepsResult };
}
