/** The options of one attempt to run a command: how to acquire its latches, and what earlier attempts have prepared. */
import type { Prepared } from '../api/command-steps.ts';

/** A waiting command requests priority for its latches after this number of failed attempts. */
export const ATTEMPTS_BEFORE_PRIORITY = 8;

export interface Attempt extends Prepared {
  /**
   * If true, a BUSY result registers this thread to be woken when the command can be retried. If false, the thread
   * spins briefly on a busy latch, and the caller decides how to retry.
   */
  readonly waits: boolean;
  /** Requests priority for the latches (rule "wait without latches"). Only one command per thread may do so. */
  readonly priority: boolean;
  /**
   * An additional check that runs under the latches, for a request whose slot is being moved between nodes (an open
   * slot). If the check returns false, the result is GATE.
   */
  readonly confirm: (() => boolean) | null;
}

/**
 * The options for the first attempt of a newly received command. A constant, so that the hot path allocates nothing.
 */
export const FIRST_ATTEMPT: Attempt = {
  waits: false,
  priority: false,
  confirm: null,
  build: null,
  stepsResult: undefined,
};

/** Creates the options for a waiting command: if the attempt returns BUSY, this thread is woken to retry it. */
export function waitingAttempt(
  priority: boolean,
  confirm: Attempt['confirm'] = null,
  build: Attempt['build'] = null,
  stepsResult: unknown = undefined,
): Attempt {
  return { waits: true, priority, confirm, build, stepsResult };
}
