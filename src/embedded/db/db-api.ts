/** The types of `server.db`. The package ships them, with all that this file imports. */
import type { BlockingCommands, Commands } from './db-commands.ts';

/** A key, a value or another word of a command. Strings are stored as UTF-8, and numbers as their decimal text. */
export type Value = string | number | bigint | Uint8Array;
export type Integer = number | bigint;
/** A floating-point number. Bounds of ranges can be texts such as `'(5'`. */
export type Double = number | string;
/** One value, or any number of them. */
export type List<T> = T | Iterable<T>;

/** Any reply. `S` is the type of its strings. An integer is a BigInt only if a number would be inexact. */
export type Reply<S = string> =
  | S
  | string
  | number
  | bigint
  | boolean
  | null
  | Reply<S>[]
  | { [name: string]: Reply<S> };

/** A stream's entry: its id, and its fields and values in turn. */
export type StreamEntry<S = string> = [id: S, fields: S[]];

/**
 * How a method gives its result: at once, as a promise, or as an element of a transaction that has the results `Done`
 * so far.
 */
export type Form = 'now' | 'promise' | { done: unknown[]; exec: 'now' | 'promise'; aborted: unknown };
export type Result<S, F extends Form, T> = F extends { done: infer Done extends unknown[] }
  ? F extends { exec: infer Exec extends 'now' | 'promise'; aborted: infer Aborted }
    ? Transaction<S, Exec, [...Done, T], Aborted>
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
  /** The same database with promises, for blocking commands, subscriptions, `appendfsync always` and pauses. */
  readonly async: AsyncDb<S>;
  /** Returns another database. This object keeps its own. */
  select(db: number): Db<S>;
  /** Runs any command that does not concern a connection: `call('INFO', 'memory')`. */
  call(name: string, ...words: Value[]): Reply<S>;
  call(words: readonly Value[]): Reply<S>;
  /** Begins a transaction: `multi().incr('a').get('b').exec()`. */
  multi(): Transaction<S, 'now'>;
  /**
   * Calls `body` with a transaction whose `exec` returns null if one of the keys has changed since now. Returns what
   * `body` returns.
   */
  watch<T>(keys: List<Value>, body: (transaction: Transaction<S, 'now', [], null>) => T): T;
  /** Yields the keys. As with SCAN, one may come twice. */
  scanIterator(options?: IteratorOptions & { type?: string }): IterableIterator<S>;
  hscanIterator(key: Value, options?: IteratorOptions): IterableIterator<[field: S, value: S]>;
  sscanIterator(key: Value, options?: IteratorOptions): IterableIterator<S>;
  zscanIterator(key: Value, options?: IteratorOptions): IterableIterator<[member: S, score: number]>;
}

/** A database whose methods return promises. See Db for them. */
export interface AsyncDb<S = string> extends Commands<S, 'promise'>, BlockingCommands<S, 'promise'> {
  readonly buffers: AsyncDb<Buffer>;
  select(db: number): AsyncDb<S>;
  /**
   * Returns a database whose calls and subscriptions end with the signal's reason when it aborts. A command that still
   * waits does not run.
   */
  withSignal(signal: AbortSignal): AsyncDb<S>;
  call(name: string, ...words: Value[]): Promise<Reply<S>>;
  call(words: readonly Value[]): Promise<Reply<S>>;
  multi(): Transaction<S, 'promise'>;
  watch<T>(keys: List<Value>, body: (transaction: Transaction<S, 'promise', [], null>) => T): Promise<Awaited<T>>;
  /** Resolves when the subscription is in force. */
  subscribe(channels: List<Value>): Promise<Subscription<S>>;
  psubscribe(patterns: List<Value>): Promise<Subscription<S>>;
  ssubscribe(channels: List<Value>): Promise<Subscription<S>>;
  scanIterator(options?: IteratorOptions & { type?: string }): AsyncIterableIterator<S>;
  hscanIterator(key: Value, options?: IteratorOptions): AsyncIterableIterator<[field: S, value: S]>;
  sscanIterator(key: Value, options?: IteratorOptions): AsyncIterableIterator<S>;
  zscanIterator(key: Value, options?: IteratorOptions): AsyncIterableIterator<[member: S, score: number]>;
}

/** Commands that run atomically at `exec`. Each method adds one, and returns the transaction. */
export interface Transaction<
  S = string,
  Exec extends 'now' | 'promise' = 'now',
  Done extends unknown[] = [],
  Aborted = never,
> extends Commands<S, { done: Done; exec: Exec; aborted: Aborted }> {
  call(name: string, ...words: Value[]): Transaction<S, Exec, [...Done, Reply<S>], Aborted>;
  call(words: readonly Value[]): Transaction<S, Exec, [...Done, Reply<S>], Aborted>;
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
