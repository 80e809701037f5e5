/** What the methods of a `Db` are built on (create-db.ts). An implementation decides where and how commands run. */
import type { Request } from './request.ts';

/** Runs one command of an open transaction, like CommandRunner.run. */
export type RunRequest = (request: Request) => unknown;

/** Returns true to commit, and false to roll back. It must not throw. */
export type RunBody = (run: RunRequest) => boolean;

/**
 * Runs requests. The result is the reply to the request's last command, as a value (reply-values.ts); an error reply is
 * thrown. A request is used again when a method has returned, so whatever is needed later must be copied before.
 *
 * Commands that change the state of a connection never arrive here, except WATCH, UNWATCH and whole transactions. `run`
 * gets no command that always waits (command-forms.ts). So all callers can share one connection.
 *
 * Several WATCH requests may precede a transaction, and UNWATCH follows if one of them has succeeded. If the watches
 * are lost before that, the transaction must not run, even after a further WATCH: it gives null, or throws.
 *
 * Requests run in the order of the calls, whichever method they use. Only a request that blocks lets later ones pass.
 */
export interface CommandRunner {
  /** It changes before the first reply of another server, to which the cursors of the last one mean nothing. */
  readonly epoch?: number;
  /** Runs the request now. If its reply would have to wait, throws `mustWait(…)` before anything has changed. */
  run(request: Request): unknown;
  /**
   * Calls `body` once, while the server serves nobody else, and commits or rolls back. Throws before calling `body` if
   * the transaction cannot begin, and afterwards if the commit fails. After `timeoutMs` the transaction is aborted.
   */
  transaction(timeoutMs: number, body: RunBody): void;
  /** Runs the request, however long it takes. ConnectionPool (connection-pool.ts) implements this and `lease`. */
  runAsync(request: Request, signal?: AbortSignal): Promise<unknown>;
  /** Returns a connection to a database that nobody else uses, for WATCH and subscriptions. */
  lease(db: number): LeasedConnection;
}

export interface LeasedConnection {
  runAsync(request: Request, signal?: AbortSignal): Promise<unknown>;
  /** Sends a SUBSCRIBE or the like for `count` names. Resolves when all are confirmed. */
  subscribe(request: Request, count: number, receiver: PushReceiver): Promise<void>;
  close(): void;
}

export interface PushReceiver {
  /** Gets a message: its kind and the other elements of the push. `bytes` is its size. */
  onPush(push: unknown[], bytes: number): void;
  onClosed(error: Error): void;
}
