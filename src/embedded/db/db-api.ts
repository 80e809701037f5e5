/** The types of `server.db`. The package ships them, with all that this file imports. */
import type { BlockingCommands, Commands, NonTransactionalMethod } from './db-commands.ts';
import type { Integer, List, Reply, Scored, Value } from './values/value-types.ts';

/**
 * How a method gives its result: at once, as a promise, or as an element of a `Multi` that has
 * the results `Done` so far.
 */
export type Form = 'now' | 'promise' | { done: unknown[]; exec: 'now' | 'promise'; aborted: unknown };
export type Result<S, F extends Form, T> = F extends { done: infer Done extends unknown[] }
  ? F extends { exec: infer Exec extends 'now' | 'promise'; aborted: infer Aborted }
    ? Multi<S, Exec, [...Done, T], Aborted>
    : never
  : F extends 'promise'
    ? Promise<T>
    : T;

export interface IteratorOptions {
  /** A glob-style pattern. */
  match?: Value;
  /** How much each step looks at. */
  count?: Integer;
}

/**
 * The data of a server, with a synchronous method for each command. An error reply is thrown as an Error whose `code`
 * is Redis's, such as `WRONGTYPE`. A call whose reply would have to wait throws `SKEIN_MUST_WAIT` and changes nothing:
 * use `async` for it.
 */
export interface Db<S = string> extends Commands<S, 'now'> {
  /** The same database, with Buffers in place of the strings in its results. */
  readonly buffers: Db<Buffer>;
  /** The same database with promises, for blocking commands, subscriptions and pauses. */
  readonly async: AsyncDb<S>;
  /** Returns another database. This object keeps its own. */
  withDatabase(db: number): Db<S>;
  /** Runs any command that does not concern a connection, and returns its reply as it is: `call('INFO', 'memory')`. */
  call(name: string, ...words: Value[]): Reply<S>;
  call(words: readonly Value[]): Reply<S>;
  /**
   * Runs `body` once, in a serializable transaction, and returns what `body` returns. Every call in `body` returns its
   * real result and sees the earlier writes, whether it uses the argument or `db`. If `body` throws, all its writes are
   * rolled back. The server serves nobody else meanwhile, so keep `body` short.
   *
   * @throws `SKEIN_TRANSACTION_ABORTED` if the transaction exceeds its timeout or size limit, or the process that owns
   * the directory ends before the commit. Nothing is written then.
   * @example
   * const id = db.transaction((tx) => {
   *   const id = tx.incr('orders');
   *   tx.hset(`order:${id}`, { item: 'tea' });
   *   if (tx.decr('stock:tea') < 0) throw new Error('sold out');
   *   return id;
   * });
   */
  transaction<T>(
    body: (transaction: Transaction<S>) => T extends PromiseLike<unknown> ? never : T,
    options?: TransactionOptions,
  ): T;
  /** Collects commands that run atomically: `multi().incr('a').get('b').exec()`. */
  multi(): Multi<S, 'now'>;
  /**
   * Calls `body` with a `Multi` whose `exec` returns null if one of the keys has changed since now. Returns what
   * `body` returns.
   */
  watch<T>(keys: List<Value>, body: (multi: Multi<S, 'now', [], null>) => T): T;
  /** Yields the keys. As with SCAN, one may come twice. */
  scanIterator(options?: IteratorOptions & { type?: string }): IterableIterator<S>;
  hscanIterator(key: Value, options?: IteratorOptions): IterableIterator<[field: S, value: S]>;
  sscanIterator(key: Value, options?: IteratorOptions): IterableIterator<S>;
  zscanIterator(key: Value, options?: IteratorOptions): IterableIterator<Scored<S>>;
}

/** A database whose methods return promises. See Db for them. */
export interface AsyncDb<S = string> extends Commands<S, 'promise'>, BlockingCommands<S, 'promise'> {
  readonly buffers: AsyncDb<Buffer>;
  withDatabase(db: number): AsyncDb<S>;
  /**
   * Returns a database whose calls and subscriptions end with the signal's reason when it aborts. A command that still
   * waits does not run.
   */
  withSignal(signal: AbortSignal): AsyncDb<S>;
  call(name: string, ...words: Value[]): Promise<Reply<S>>;
  call(words: readonly Value[]): Promise<Reply<S>>;
  multi(): Multi<S, 'promise'>;
  watch<T>(keys: List<Value>, body: (multi: Multi<S, 'promise', [], null>) => T): Promise<Awaited<T>>;
  /** Resolves when the subscription is in force. */
  subscribe(channels: List<Value>): Promise<Subscription<S>>;
  psubscribe(patterns: List<Value>): Promise<Subscription<S>>;
  ssubscribe(channels: List<Value>): Promise<Subscription<S>>;
  scanIterator(options?: IteratorOptions & { type?: string }): AsyncIterableIterator<S>;
  hscanIterator(key: Value, options?: IteratorOptions): AsyncIterableIterator<[field: S, value: S]>;
  sscanIterator(key: Value, options?: IteratorOptions): AsyncIterableIterator<S>;
  zscanIterator(key: Value, options?: IteratorOptions): AsyncIterableIterator<Scored<S>>;
}

export interface TransactionOptions {
  /** The time in ms after which the transaction is rolled back. The default is 4000. */
  timeout?: number;
}

/**
 * The database inside `transaction()`. Its methods throw `SKEIN_INVALID_STATE` after the transaction has ended. A `Db`
 * is assignable to this type, so a function that takes a `Transaction` works with both.
 */
export interface Transaction<S = string>
  extends Omit<Db<S>, NonTransactionalMethod | 'async' | 'multi' | 'watch' | 'buffers' | 'withDatabase'> {
  readonly buffers: Transaction<Buffer>;
  withDatabase(db: number): Transaction<S>;
}

/** Commands that run atomically at `exec`. Each method adds one, and returns this object. */
export interface Multi<S = string, Exec extends 'now' | 'promise' = 'now', Done extends unknown[] = [], Aborted = never>
  extends Commands<S, { done: Done; exec: Exec; aborted: Aborted }> {
  call(name: string, ...words: Value[]): Multi<S, Exec, [...Done, Reply<S>], Aborted>;
  call(words: readonly Value[]): Multi<S, Exec, [...Done, Reply<S>], Aborted>;
  /**
   * Returns the result of each command. If one fails the others still run, and its error is thrown with all results as
   * `results`.
   */
  exec(): Result<S, Exec, (Done extends [] ? Reply<S>[] : Done) | Aborted>;
}

export interface Message<S = string> {
  channel: S;
  message: S;
  /** The pattern that has matched, after `psubscribe`. */
  pattern?: S;
}

/**
 * Messages, for `for await`. Leaving the loop ends the subscription. The loop throws if the server ends it, or if 32
 * MiB are unread.
 */
export interface Subscription<S = string> extends AsyncIterable<Message<S>>, Disposable {
  close(): void;
}
