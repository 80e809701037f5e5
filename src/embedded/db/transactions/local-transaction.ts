/** The body of one `db.transaction()` on the thread of the server. */

import { checkStack } from '../../../../native-free-shm/stack-check.ts';
import type { Command } from '../../../engine/api/command.ts';
import type { OpenTransaction, TransactionBody } from '../../../engine/api/session/open-transaction.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import type { EmbeddedHost } from '../../embedded-host.ts';
import { serverClosed } from '../../errors.ts';
import { realUptime } from '../../shared-clock.ts';
import type { RunBody } from '../command-runner.ts';
import { replyValue } from '../reply-values.ts';
import type { Request } from '../request.ts';
import { checkSize, SMALL_BYTES } from '../request-size.ts';
import { timeoutReason, transactionAborted } from './transaction.ts';

export interface LocalTransactionDeps {
  readonly worker: WorkerThread;
  readonly host: EmbeddedHost;
  /** Returns the command of a request if its name need not be looked up, and otherwise null. */
  knownCommand(command: Command | null): Command | null;
  /** Stops the server after an internal error, and returns the error to throw to the caller. */
  fail(error: unknown): Error;
}

/**
 * Runs the application's transaction callback as the engine's TransactionBody. The callback runs inside EXEC and cannot
 * be interrupted, so the deadline is checked at each call and before the commit.
 */
export class LocalTransaction {
  private readonly deps: LocalTransactionDeps;
  private readonly timeoutMs: number;
  private readonly body: RunBody;
  private deadlineMs = 0;
  /** The error for the caller after an abort, or null. */
  abortError: Error | null = null;

  constructor(deps: LocalTransactionDeps, timeoutMs: number, body: RunBody) {
    this.deps = deps;
    this.timeoutMs = timeoutMs;
    this.body = body;
  }

  readonly run: TransactionBody = (open) => {
    this.deadlineMs = realUptime() + this.timeoutMs;
    const commits = this.body((request) => this.call(open, request));
    // The callback may have caught and ignored a server failure. The half-modified shards must not be committed.
    if (this.deps.host.hasEnded) throw serverClosed();
    if (commits) this.checkAbort(open);
    return commits;
  };

  private call(open: OpenTransaction, request: Request): unknown {
    checkStack();
    if (this.deps.host.hasEnded) throw serverClosed();
    if (request.end > SMALL_BYTES) checkSize(request, this.deps.worker.settings);
    try {
      open.call(request.args, request.db, this.deps.knownCommand(request.command));
    } catch (error) {
      throw this.deps.fail(error);
    }
    this.checkAbort(open);
    if (this.abortError !== null) throw this.abortError;
    return replyValue(open.reply.buf, 0, request.wantsBuffers);
  }

  private checkAbort(open: OpenTransaction): void {
    if (realUptime() > this.deadlineMs) open.abort(timeoutReason(this.timeoutMs));
    if (open.abortReason !== null) this.abortError ??= transactionAborted(open.abortReason);
  }
}
