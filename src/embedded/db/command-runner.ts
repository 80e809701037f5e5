/**
 * The interface that all `Db` methods are built on (create-db.ts). Each implementation decides where and how commands
 * run.
 */
import type { Request } from './request.ts';

/** Runs one command of an open transaction, like CommandRunner.run. */
export type RunRequest = (request: Request) => unknown;

/**
 * The body of a transaction, which executes its commands through `run`. Returns true to commit, and false to roll back.
 * It must not throw.
 */
export type RunBody = (run: RunRequest) => boolean;

/**
 * Executes requests. The result is the reply to the request's last command, decoded as a value (reply-values.ts). An
 * error reply is thrown. The caller reuses the Request after the method returns, so the runner must copy whatever it
 * needs later.
 *
 * A runner never receives commands that change connection state, except WATCH, UNWATCH and complete transactions. `run`
 * never receives a command that always waits (command-forms.ts). All callers can therefore share one connection.
 *
 * Several WATCH requests may precede a transaction, and UNWATCH follows if at least one WATCH succeeded. If the watches
 * are lost before that, the transaction must not run, even after another WATCH: it must return null or throw.
 *
 * Requests execute in call order, across all methods. Only a blocking request may be overtaken by later requests.
 */
export interface CommandRunner {
  /**
   * Changes before the first reply from a different server, as after a takeover. SCAN cursors from an earlier epoch are
   * invalid.
   */
  readonly epoch?: number;
  /**
   * Runs the request synchronously. If the reply would have to wait, throws `mustWait(…)` before anything has changed.
   */
  run(request: Request): unknown;
  /**
   * Calls `body` once, while the server serves no other client, then commits or rolls back. Throws before calling
   * `body` if the transaction cannot begin, and afterwards if the commit fails. The transaction is aborted after
   * `timeoutMs`.
   */
  transaction(timeoutMs: number, body: RunBody): void;
  /**
   * Runs the request asynchronously, without a time limit. ConnectionPool (connection-pool.ts) implements this method
   * and `lease`. If `signal` aborts, a request with side effects rejects with the signal's reason only if it was not
   * executed. Otherwise the request settles with its reply.
   */
  runAsync(request: Request, signal?: AbortSignal): Promise<unknown>;
  /** Returns a dedicated connection to database `db`, for WATCH and subscriptions. The caller must close it. */
  lease(db: number): LeasedConnection;
}

export interface LeasedConnection {
  runAsync(request: Request, signal?: AbortSignal): Promise<unknown>;
  /** Sends SUBSCRIBE, PSUBSCRIBE or SSUBSCRIBE for `count` channels or patterns. Resolves when all are confirmed. */
  subscribe(request: Request, count: number, receiver: PushReceiver): Promise<void>;
  close(): void;
}

export interface PushReceiver {
  /**
   * Called for each pub/sub message. `push` contains the message kind followed by the other elements of the RESP3 push,
   * and `bytes` is its encoded size.
   */
  onPush(push: unknown[], bytes: number): void;
  onClosed(error: Error): void;
}
