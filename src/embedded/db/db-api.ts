/** The public types of `server.db`. They are published together with everything that this file imports. */
import type { BlockingCommands, Commands, NonTransactionalMethod } from './db-commands.ts';
import type { Integer, List, Reply, Scored, Value } from './values/value-types.ts';

/**
 * How a command method delivers its result: synchronously (`now`), as a promise, or as the next element of a `Multi`
 * whose earlier results are `done`.
 */
export type Form = 'now' | 'promise' | { done: unknown[]; exec: 'now' | 'promise'; aborted: unknown };
/** The return type of a command method whose result is `T`, in the form `F`. */
export type Result<S, F extends Form, T> = F extends { done: infer Done extends unknown[] }
  ? F extends { exec: infer Exec extends 'now' | 'promise'; aborted: infer Aborted }
    ? Multi<S, Exec, [...Done, T], Aborted>
    : never
  : F extends 'promise'
    ? Promise<T>
    : T;

/** The options of `scanIterator()`, `hscanIterator()`, `sscanIterator()` and `zscanIterator()`. */
export interface IteratorOptions {
  /** Yields only the keys, fields or members that match this glob-style pattern (the MATCH option). */
  match?: Value;
  /**
   * A hint for how many elements each SCAN call examines (the COUNT option). It does not limit the total.
   *
   * @default 10
   */
  count?: Integer;
}

/**
 * The data of a server, with a synchronous method for each command. Get it from `server.db` or `attach()`. `S` is the
 * type of strings in results.
 *
 * An error reply is thrown as an Error whose `code` is the Redis error code, such as `WRONGTYPE`. A call that would
 * have to wait throws `SKEIN_MUST_WAIT` and changes nothing; use `db.async` for such calls. After the server is closed,
 * calls throw `SKEIN_SERVER_CLOSED`.
 *
 * @example
 * const { db } = await createServer();
 * db.set('greeting', 'hello', { ex: 60 });
 * db.hset('user:1', { name: 'Ada' });
 * db.hgetall('user:1'); // { name: 'Ada' }
 */
export interface Db<S = string> extends Commands<S, 'now'> {
  /**
   * A view of the same database that returns Buffers instead of strings, for binary data.
   *
   * @example
   * db.set('bytes', Buffer.from([0xff, 0x00]));
   * db.buffers.get('bytes'); // <Buffer ff 00>
   */
  readonly buffers: Db<Buffer>;
  /**
   * A view of the same database whose methods return promises. Use it for blocking commands, subscriptions, and calls
   * that may have to wait, for example during CLIENT PAUSE.
   *
   * @example
   * const job = await db.async.blpop('jobs', 5);
   */
  readonly async: AsyncDb<S>;
  /**
   * Returns a view of database number `db`. Unlike SELECT, it does not change this object.
   *
   * @throws `SKEIN_INVALID_ARGUMENT` if `db` is not a non-negative integer.
   * @example
   * const sessions = db.withDatabase(1);
   * sessions.set('session:7', 'ada');
   */
  withDatabase(db: number): Db<S>;
  /**
   * Runs a command by name, and returns its decoded RESP3 reply without further conversion. Use it for commands that
   * have no method.
   *
   * @throws `SKEIN_INVALID_ARGUMENT` for commands that use connection state, such as SELECT, MULTI or SUBSCRIBE.
   * @example
   * db.call('INFO', 'memory');
   */
  call(name: string, ...words: Value[]): Reply<S>;
  /** Runs a command given as an array of its name and arguments, such as `['SET', 'k', 'v']`. */
  call(words: readonly Value[]): Reply<S>;
  /**
   * Runs `body` once in a serializable transaction, and returns its return value. Every call in `body` returns its
   * actual result and sees the earlier writes, whether it is made on the callback's argument or on `db`. If `body`
   * throws, all its writes are rolled back and the exception is rethrown. The server serves no other client meanwhile,
   * so keep `body` short.
   *
   * @throws `SKEIN_TRANSACTION_ABORTED` if the transaction exceeds its timeout or size limit, or if the process that
   * owns the directory exits before the commit. Nothing is written in that case.
   * @throws `SKEIN_INVALID_ARGUMENT` if `body` is not a synchronous function.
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
  /**
   * Starts a MULTI/EXEC transaction. Its methods queue commands, and `exec()` runs them atomically.
   *
   * @example
   * const [visits] = db.multi().incr('visits').expire('visits', 60).exec();
   */
  multi(): Multi<S, 'now'>;
  /**
   * Optimistic locking with WATCH. Watches `keys`, calls `body` synchronously, and returns its return value. `exec()`
   * of the `Multi` passed to `body` returns null, without running its commands, if a watched key has changed.
   *
   * @throws `SKEIN_INVALID_STATE` if called inside another `watch()` or inside `transaction()`.
   * @example
   * const results = db.watch('visits', (multi) => {
   *   const visits = Number(db.get('visits'));
   *   return multi.set('visits', visits * 2).exec();
   * });
   */
  watch<T>(keys: List<Value>, body: (multi: Multi<S, 'now', [], null>) => T): T;
  /**
   * Iterates over the keys of the database with SCAN. A key may be yielded more than once. The `type` option selects
   * keys of one type, such as `'hash'`.
   *
   * @example
   * for (const key of db.scanIterator({ match: 'user:*' })) console.log(key);
   */
  scanIterator(options?: IteratorOptions & { type?: string }): IterableIterator<S>;
  /**
   * Iterates over the fields and values of a hash with HSCAN.
   *
   * @example
   * for (const [field, value] of db.hscanIterator('user:1')) console.log(field, value);
   */
  hscanIterator(key: Value, options?: IteratorOptions): IterableIterator<[field: S, value: S]>;
  /**
   * Iterates over the members of a set with SSCAN.
   *
   * @example
   * for (const tag of db.sscanIterator('tags')) console.log(tag);
   */
  sscanIterator(key: Value, options?: IteratorOptions): IterableIterator<S>;
  /**
   * Iterates over the members and scores of a sorted set with ZSCAN.
   *
   * @example
   * for (const { value, score } of db.zscanIterator('scores')) console.log(value, score);
   */
  zscanIterator(key: Value, options?: IteratorOptions): IterableIterator<Scored<S>>;
}

/**
 * A database whose methods return promises: `db.async`. It supports the commands of {@link Db}, and also blocking
 * commands and subscriptions. Calls execute in the order in which they are made, but a blocked call does not delay
 * later calls.
 *
 * @example
 * await db.async.rpush('jobs', 'resize');
 * await db.async.blpop('jobs', 5); // { key: 'jobs', element: 'resize' }
 */
export interface AsyncDb<S = string> extends Commands<S, 'promise'>, BlockingCommands<S, 'promise'> {
  /** A view of the same database that returns Buffers instead of strings. */
  readonly buffers: AsyncDb<Buffer>;
  /** Returns a view of database number `db`. It does not change this object. */
  withDatabase(db: number): AsyncDb<S>;
  /**
   * Returns a view of the same database that can be cancelled. When `signal` aborts, pending calls reject and
   * subscriptions throw with the signal's reason. A write rejects only if it was not executed: if the abort comes too
   * late, the call settles with its result, so a popped element is not lost.
   *
   * @example
   * const job = await db.async.withSignal(AbortSignal.timeout(60_000)).blpop('jobs', 0);
   */
  withSignal(signal: AbortSignal): AsyncDb<S>;
  /**
   * Runs a command by name, like {@link Db.call}. It also supports commands that have to wait.
   *
   * @example
   * await db.async.call('CONFIG', 'SET', 'maxmemory', '100mb');
   */
  call(name: string, ...words: Value[]): Promise<Reply<S>>;
  /** Runs a command given as an array of its name and arguments. */
  call(words: readonly Value[]): Promise<Reply<S>>;
  /**
   * Starts a MULTI/EXEC transaction whose `exec()` returns a promise.
   *
   * @example
   * const [visits] = await db.async.multi().incr('visits').expire('visits', 60).exec();
   */
  multi(): Multi<S, 'promise'>;
  /**
   * Optimistic locking, like {@link Db.watch}, but `body` may be async. The keys are watched until it settles.
   *
   * @example
   * const results = await db.async.watch('visits', async (multi) => {
   *   const visits = Number(await db.async.get('visits'));
   *   return multi.set('visits', visits * 2).exec(); // null if 'visits' has changed
   * });
   */
  watch<T>(keys: List<Value>, body: (multi: Multi<S, 'promise', [], null>) => T): Promise<Awaited<T>>;
  /**
   * Subscribes to one or more channels. Resolves once the server has confirmed the subscription.
   *
   * @example
   * const news = await db.async.subscribe('news');
   * for await (const { channel, message } of news) console.log(channel, message);
   */
  subscribe(channels: List<Value>): Promise<Subscription<S>>;
  /**
   * Subscribes to all channels that match one or more glob-style patterns (PSUBSCRIBE).
   *
   * @example
   * for await (const { channel } of await db.async.psubscribe('news:*')) console.log(channel);
   */
  psubscribe(patterns: List<Value>): Promise<Subscription<S>>;
  /** Subscribes to one or more shard channels, which receive the messages of SPUBLISH (SSUBSCRIBE). */
  ssubscribe(channels: List<Value>): Promise<Subscription<S>>;
  /**
   * Iterates over the keys of the database with SCAN. A key may be yielded more than once.
   *
   * @example
   * for await (const key of db.async.scanIterator({ match: 'user:*' })) console.log(key);
   */
  scanIterator(options?: IteratorOptions & { type?: string }): AsyncIterableIterator<S>;
  /** Iterates over the fields and values of a hash with HSCAN. */
  hscanIterator(key: Value, options?: IteratorOptions): AsyncIterableIterator<[field: S, value: S]>;
  /** Iterates over the members of a set with SSCAN. */
  sscanIterator(key: Value, options?: IteratorOptions): AsyncIterableIterator<S>;
  /** Iterates over the members and scores of a sorted set with ZSCAN. */
  zscanIterator(key: Value, options?: IteratorOptions): AsyncIterableIterator<Scored<S>>;
}

/** The options of {@link Db.transaction}. */
export interface TransactionOptions {
  /**
   * The time limit in milliseconds, a positive integer. A transaction that exceeds it is rolled back.
   *
   * @default 4000
   */
  timeout?: number;
}

/**
 * The database passed to the callback of `transaction()`. Its methods throw `SKEIN_INVALID_STATE` after the transaction
 * has ended. A `Db` is assignable to this type, so a function that takes a `Transaction` works with both.
 *
 * @example
 * const reserve = (tx: Transaction, item: string) => tx.decr(`stock:${item}`);
 * db.transaction((tx) => [reserve(tx, 'tea'), reserve(tx, 'milk')]);
 */
export interface Transaction<S = string>
  extends Omit<Db<S>, NonTransactionalMethod | 'async' | 'multi' | 'watch' | 'buffers' | 'withDatabase'> {
  /** A view of the same transaction that returns Buffers instead of strings. */
  readonly buffers: Transaction<Buffer>;
  /** Returns a view of database number `db` that is part of the same transaction. */
  withDatabase(db: number): Transaction<S>;
}

/**
 * A MULTI/EXEC transaction under construction. Each command method queues one command and returns this object, and
 * `exec()` runs the commands atomically. A `Multi` can be executed only once.
 *
 * @example
 * const [count, name] = db.multi().incr('count').get('name').exec();
 */
export interface Multi<S = string, Exec extends 'now' | 'promise' = 'now', Done extends unknown[] = [], Aborted = never>
  extends Commands<S, { done: Done; exec: Exec; aborted: Aborted }> {
  /** Queues a command by name. Its result is the reply without further conversion, as with {@link Db.call}. */
  call(name: string, ...words: Value[]): Multi<S, Exec, [...Done, Reply<S>], Aborted>;
  /** Queues a command given as an array of its name and arguments. */
  call(words: readonly Value[]): Multi<S, Exec, [...Done, Reply<S>], Aborted>;
  /**
   * Runs the queued commands atomically, and returns their results in order. Inside `watch()`, returns null if a
   * watched key has changed.
   *
   * @throws The error of the first command that failed. As in Redis, the other commands are still executed, and the
   * error's `results` property contains all results.
   * @throws `SKEIN_INVALID_STATE` if `exec()` was already called, or if queuing a command has thrown.
   */
  exec(): Result<S, Exec, (Done extends [] ? Reply<S>[] : Done) | Aborted>;
}

/** A pub/sub message received by a {@link Subscription}. */
export interface Message<S = string> {
  /** The channel to which the message was published. */
  channel: S;
  /** The payload. */
  message: S;
  /** The pattern that matched the channel. Present only with `psubscribe()`. */
  pattern?: S;
}

/**
 * A stream of pub/sub messages, for use with `for await`. Leaving the loop unsubscribes. The loop throws if the server
 * closes the subscription, or with `SKEIN_OUT_OF_RANGE` if more than 32 MiB of messages are unread.
 *
 * @example
 * for await (const { message } of await db.async.subscribe('commands')) {
 *   if (message === 'stop') break;
 * }
 */
export interface Subscription<S = string> extends AsyncIterable<Message<S>>, Disposable {
  /** Unsubscribes, discards unread messages, and ends a running `for await` loop. */
  close(): void;
}
