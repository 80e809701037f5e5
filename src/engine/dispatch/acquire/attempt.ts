/** The options of one attempt to run a command: how to acquire its latches, and what earlier attempts have prepared. */

import type { Args } from '../../../resp/args.ts';
import type { Command } from '../../api/command.ts';
import type { Prepared } from '../../api/command-steps.ts';
import type { Transaction } from '../../api/session/transaction.ts';

/**
 * A hook that can abort an EXEC after any command and roll back the commands so far. All methods are called under the
 * latches.
 */
export interface TransactionGuard {
  begin(transaction: Transaction): void;
  /**
   * Inspects the command whose reply begins at `replyAt`. Returning false aborts the transaction, and `undo` is called.
   * If all commands are accepted, `keep` is called.
   */
  accepts(command: Command, replyAt: number): boolean;
  keep(): void;
  undo(): void;
}

/** A data command whose shards have been selected. */
export interface RoutedCall {
  readonly command: Command;
  readonly args: Args;
  readonly db: number;
  readonly noTouch: boolean;
}

/** The state that a waiting read keeps between its attempts. */
export interface WaitingRead {
  /**
   * True once the read had shared latches and needed exclusive ones. The read gives up latch priority when it shares,
   * so it could starve if every attempt began that way.
   */
  needsExclusive: boolean;
}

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
  /** Applies only to EXEC. A transaction that the guard rolls back writes no reply. */
  readonly guard: TransactionGuard | null;
  readonly read: WaitingRead | null;
}

/**
 * The options for the first attempt of a newly received command. A constant, so that the hot path allocates nothing.
 */
export const FIRST_ATTEMPT: Attempt = {
  waits: false,
  priority: false,
  confirm: null,
  guard: null,
  read: null,
  build: null,
  stepsResult: undefined,
};

/** Creates the options for a waiting command: if the attempt returns BUSY, this thread is woken to retry it. */
export function waitingAttempt(
  priority: boolean,
  confirm: Attempt['confirm'] = null,
  build: Attempt['build'] = null,
): Attempt {
  return { waits: true, priority, confirm, guard: null, read: null, build, stepsResult: undefined };
}
