/**
 * The runner-independent part of `db.transaction(body)`: validates the call, routes the body's commands to the open
 * transaction, and decides between commit and rollback.
 *
 * Invariant 1: the body runs at most once.
 * Invariant 2: `transaction()` returns only if the transaction has committed.
 */
import { isAsyncFunction, isGeneratorFunction } from 'node:util/types';
import { checkStack } from '../../../../native-free-shm/stack-check.ts';
import { skeinError } from '../../errors.ts';
import type { RunRequest } from '../command-runner.ts';
import type { Request } from '../request.ts';
import type { View } from '../view.ts';

/**
 * Lower than the default `ownerTimeout`, so that one slow transaction does not make the calls of other processes time
 * out.
 */
const DEFAULT_TIMEOUT_MS = 4000;

type Outcome = { value: unknown } | { thrown: unknown };

/** Returns the error for a transaction that the server has rolled back. `reason` completes "… because". */
export function transactionAborted(reason: string): Error {
  return skeinError('SKEIN_TRANSACTION_ABORTED', `The transaction was rolled back, because ${reason}`);
}

/** Returns the abort reason of a transaction that has passed its deadline. */
export function timeoutReason(timeoutMs: number): string {
  return `it ran for more than ${timeoutMs} ms. Make it shorter, or pass a larger { timeout } to transaction()`;
}

/** Runs the synchronous calls of a `Db` while a transaction is open. */
export class ActiveTransaction {
  /**
   * Set if a nested transaction has thrown. There are no savepoints, so the outermost transaction must then roll back.
   */
  nestedFailure: { cause: unknown } | null = null;
  private runRequest: RunRequest | null;

  constructor(runRequest: RunRequest) {
    this.runRequest = runRequest;
  }

  /** Works like CommandRunner.run for a single command. */
  run(request: Request): unknown {
    this.checkOpen();
    if (request.frames > 1 || request.command?.spec.group === 'transactions')
      throw skeinError(
        'SKEIN_INVALID_STATE',
        'multi() and watch() cannot run in transaction(), which is already atomic',
      );
    return this.runRequest!(request);
  }

  checkOpen(): void {
    if (this.runRequest === null) throw skeinError('SKEIN_INVALID_STATE', 'This transaction has ended');
  }

  end(): void {
    this.runRequest = null;
  }
}

/**
 * Runs `body` in a transaction, and returns what `body` has returned or thrown. `dbOf` creates the argument of `body`.
 * Throws if the transaction cannot begin or commit.
 */
export function runTransaction(view: View, body: unknown, options: unknown, dbOf: (view: View) => unknown): Outcome {
  const { scope } = view;
  if (typeof body !== 'function' || isAsyncFunction(body) || isGeneratorFunction(body)) throw notSynchronous();
  const timeoutMs = timeoutOf(options);
  // Give the callback's argument its own scope, so that it still refers to this transaction after the transaction has
  // ended, and throws if it is used then.
  const runBody = (transaction: ActiveTransaction): Outcome =>
    outcomeOf(() => body(dbOf({ ...view, scope: { ...scope, transaction } })));
  if (scope.transaction !== null) return runNested(scope.transaction, runBody);
  if (scope.isWatching) throw skeinError('SKEIN_INVALID_STATE', 'transaction() cannot run in watch()');
  scope.asyncCalls.checkOpen();
  // A stack overflow between the start and the end of a transaction would leave the transaction open in the server.
  checkStack();
  let outcome = null as Outcome | null;
  try {
    view.runner.transaction(timeoutMs, (runRequest) => {
      const transaction = (scope.transaction = new ActiveTransaction(runRequest));
      outcome = runBody(transaction);
      scope.transaction = null;
      transaction.end();
      if ('value' in outcome && transaction.nestedFailure !== null)
        outcome = {
          thrown: Object.assign(transactionAborted('a nested transaction has thrown'), transaction.nestedFailure),
        };
      return 'value' in outcome;
    });
  } catch (error) {
    // If the body threw, report the body's error instead of the runner's. It is more specific, and nothing was written
    // in either case.
    if (outcome === null || 'value' in outcome) throw error;
  }
  return outcome!;
}

function runNested(transaction: ActiveTransaction, runBody: (transaction: ActiveTransaction) => Outcome): Outcome {
  transaction.checkOpen();
  const outcome = runBody(transaction);
  if ('thrown' in outcome) transaction.nestedFailure ??= { cause: outcome.thrown };
  return outcome;
}

function outcomeOf(run: () => unknown): Outcome {
  try {
    const value = run();
    if (typeof (value as PromiseLike<unknown> | null)?.then === 'function') throw notSynchronous();
    return { value };
  } catch (thrown) {
    return { thrown };
  }
}

function timeoutOf(options: unknown): number {
  if (options === undefined) return DEFAULT_TIMEOUT_MS;
  const { timeout = DEFAULT_TIMEOUT_MS, ...others } = Object(options);
  const isValid = typeof options === 'object' && Object.keys(others).length === 0;
  if (isValid && Number.isSafeInteger(timeout) && timeout > 0) return timeout;
  throw skeinError(
    'SKEIN_INVALID_ARGUMENT',
    'The only option of transaction() is { timeout }, a positive integer in ms',
  );
}

function notSynchronous(): Error {
  const advice = 'Await what you need before the transaction, or use db.async.watch()';
  return skeinError('SKEIN_INVALID_ARGUMENT', `transaction() needs a synchronous function. ${advice}`);
}
