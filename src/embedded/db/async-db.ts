/** The promise-based API of a database, `db.async`. Its methods are documented in db-api.ts. */
import { atCaller, skeinError } from '../errors.ts';
import { type CallBatch, checkedResults } from './call-batch.ts';
import { mayBlock } from './command-forms.ts';
import type { CommandRunner, LeasedConnection } from './command-runner.ts';
import { type Call, methodCall, resultOf, wordsCall } from './method-call.ts';
import { checkWatchArguments, MULTI_USAGE, QueuedCommands } from './multi.ts';
import { type Request, releaseRequest } from './request.ts';
import { type Scan, Scans } from './scans.ts';
import { Messages } from './subscription.ts';
import { addMethods } from './typed-methods.ts';
import { rejectExtraArguments } from './usage/argument-errors.ts';
import { describe, ownRequest, requestOf, selected, type View } from './view.ts';

/** Implements AsyncDb. `buffers`, `withDatabase` and `withSignal` return new objects that share the runner. */
export class PromiseDb extends Scans<AsyncGenerator<unknown>> {
  readonly #view: View;
  readonly #signal: AbortSignal | undefined;

  constructor(view: View, signal: AbortSignal | undefined) {
    super();
    addMethods(
      PromiseDb,
      (signature) =>
        async function method(...given) {
          let call: Call;
          try {
            call = methodCall(signature, given, this.#view.wantsBuffers);
            return resultOf(call, await this.#run(call));
          } catch (error) {
            if (hasReply(error)) error.result = resultOf(call!, error.result);
            throw atCaller(error, method);
          }
        },
    );
    this.#view = view;
    this.#signal = signal;
  }

  get buffers(): PromiseDb {
    return new PromiseDb({ ...this.#view, wantsBuffers: true }, this.#signal);
  }

  withDatabase(db: number, ...surplus: unknown[]): PromiseDb {
    return new PromiseDb(selected(this.#view, db, surplus), this.#signal);
  }

  withSignal(signal: AbortSignal): PromiseDb {
    return new PromiseDb(this.#view, signal);
  }

  async call(...words: unknown[]): Promise<unknown> {
    try {
      return await this.#run(wordsCall(words, this.#view.wantsBuffers));
    } catch (error) {
      throw atCaller(error, PromiseDb.prototype.call);
    }
  }

  multi(...surplus: unknown[]): QueuedCommands {
    rejectExtraArguments(surplus, 'multi', MULTI_USAGE);
    return this.#multi(this.#view.runner);
  }

  async watch(keys: unknown, body: (multi: QueuedCommands) => unknown, ...surplus: unknown[]): Promise<unknown> {
    checkWatchArguments(body, surplus);
    const endWatch = this.#view.scope.asyncCalls.beginWatch();
    let connection: LeasedConnection | undefined;
    try {
      connection = this.#lease();
      try {
        await this.#send(connection, ownRequest(this.#view, 'WATCH', keys));
      } catch (error) {
        throw atCaller(error, PromiseDb.prototype.watch);
      }
      return await body(this.#multi(connection));
    } finally {
      connection?.close();
      endWatch();
    }
  }

  subscribe(...channels: unknown[]): Promise<Messages> {
    return this.#listen('SUBSCRIBE', channels);
  }

  psubscribe(...patterns: unknown[]): Promise<Messages> {
    return this.#listen('PSUBSCRIBE', patterns);
  }

  ssubscribe(...channels: unknown[]): Promise<Messages> {
    return this.#listen('SSUBSCRIBE', channels);
  }

  async #listen(name: string, [names, ...surplus]: unknown[]): Promise<Messages> {
    const method = name.toLowerCase();
    rejectExtraArguments(
      surplus,
      method,
      `for await (const { channel, message } of await db.async.${method}([name, …]))`,
    );
    this.#signal?.throwIfAborted();
    const request = ownRequest(this.#view, name, names);
    const connection = this.#lease();
    const messages = new Messages(connection, this.#signal);
    try {
      await connection.subscribe(request, request.args.count - 1, messages);
    } catch (error) {
      messages.close();
      this.#signal?.throwIfAborted();
      throw atCaller(error, this.#listen);
    }
    return messages;
  }

  /** Sends the call and returns a promise for its reply. Returns null if the call needs no command, like `del([])`. */
  #run(call: Call): Promise<unknown> | null {
    if (call.words === null) return null;
    const request = requestOf(this.#view, call);
    const result = this.#send(this.#view.runner, request);
    releaseRequest(request);
    return result;
  }

  #send(runner: Pick<CommandRunner, 'runAsync'>, request: Request): Promise<unknown> {
    this.#checkUsable();
    const { asyncCalls } = this.#view.scope;
    if (mayBlock(request)) return asyncCalls.addBlocking(this.#signal, (signal) => runner.runAsync(request, signal));
    return asyncCalls.add(runner.runAsync(request, this.#signal));
  }

  #lease(): LeasedConnection {
    this.#checkUsable();
    return this.#view.runner.lease(this.#view.db);
  }

  #checkUsable(): void {
    const { transaction, asyncCalls } = this.#view.scope;
    if (transaction !== null)
      throw skeinError('SKEIN_INVALID_STATE', 'db.async cannot be part of transaction(). Use the synchronous methods');
    asyncCalls.checkOpen();
  }

  #multi(runner: Pick<CommandRunner, 'runAsync'>): QueuedCommands {
    const exec = async (batch: CallBatch): Promise<unknown> => {
      try {
        return checkedResults(batch.resultsOf(await this.#send(runner, batch.finish(this.#view))));
      } catch (error) {
        if (hasReply(error)) error.result = batch.resultsOf(error.result);
        throw atCaller(error, exec);
      }
    };
    return new QueuedCommands(this.#view.wantsBuffers, exec);
  }

  protected describe(): string {
    return describe('AsyncDb', this.#view);
  }

  protected async *iterate(scan: Scan): AsyncGenerator<unknown> {
    while (!scan.isDone) yield* scan.take(await this.call(scan.words), this.#view.runner.epoch);
  }
}

/**
 * Returns true for an embedded replica's error about a write that the master has executed. Such an error carries the
 * master's reply in `result`.
 */
function hasReply(error: unknown): error is { result: unknown } {
  const { code } = Object(error);
  return (code === 'SKEIN_REPLICA_BEHIND' || code === 'SKEIN_HISTORY_CHANGED') && 'result' in (error as object);
}
