/** The form of a database that returns promises: `db.async`. db-api.ts describes its methods. */
import type { Command } from '../../engine/api/command.ts';
import type { CommandRunner } from './command-runner.ts';
import { wordsOf } from './method-words.ts';
import { releaseRequest } from './request.ts';
import { type Scan, Scans } from './scans.ts';
import { Messages } from './subscription.ts';
import { callWords, checkedResults, QueuedCommands } from './transaction.ts';
import { addMethods } from './typed-methods.ts';
import { addressed, ownRequest, requestOf, selected, type View } from './view.ts';

/** The class behind AsyncDb. `buffers`, `select` and `withSignal` return new objects that share the runner. */
export class PromiseDb extends Scans<AsyncGenerator<unknown>> {
  readonly #view: View;
  readonly #signal: AbortSignal | undefined;

  constructor(view: View, signal: AbortSignal | undefined) {
    super();
    addMethods(
      PromiseDb,
      (signature) =>
        async function (...given) {
          return this.#run(wordsOf(signature, given), signature.command);
        },
    );
    this.#view = view;
    this.#signal = signal;
  }

  get buffers(): PromiseDb {
    return new PromiseDb({ ...this.#view, wantsBuffers: true }, this.#signal);
  }

  select(db: number): PromiseDb {
    return new PromiseDb(selected(this.#view, db), this.#signal);
  }

  withSignal(signal: AbortSignal): PromiseDb {
    return new PromiseDb(this.#view, signal);
  }

  async call(...words: unknown[]): Promise<unknown> {
    return this.#run(callWords(words));
  }

  multi(): QueuedCommands {
    return this.#transaction(this.#view.runner);
  }

  async watch(keys: unknown, body: (transaction: QueuedCommands) => unknown): Promise<unknown> {
    const connection = this.#view.runner.lease(this.#view.db);
    try {
      await connection.runAsync(ownRequest(this.#view, 'WATCH', keys), this.#signal);
      return await body(this.#transaction(connection));
    } finally {
      connection.close();
    }
  }

  subscribe(channels: unknown): Promise<Messages> {
    return this.#listen('SUBSCRIBE', channels);
  }

  psubscribe(patterns: unknown): Promise<Messages> {
    return this.#listen('PSUBSCRIBE', patterns);
  }

  ssubscribe(channels: unknown): Promise<Messages> {
    return this.#listen('SSUBSCRIBE', channels);
  }

  async #listen(name: string, names: unknown): Promise<Messages> {
    this.#signal?.throwIfAborted();
    const request = ownRequest(this.#view, name, names);
    const connection = this.#view.runner.lease(this.#view.db);
    const messages = new Messages(connection, this.#signal);
    try {
      await connection.subscribe(request, request.args.count - 1, messages);
    } catch (error) {
      messages.close();
      this.#signal?.throwIfAborted();
      throw error;
    }
    return messages;
  }

  #run(words: unknown[], command?: Command): Promise<unknown> {
    const request = requestOf(this.#view, words, command);
    const result = this.#view.runner.runAsync(request, this.#signal);
    releaseRequest(request);
    return result;
  }

  #transaction(runner: Pick<CommandRunner, 'runAsync'>): QueuedCommands {
    return new QueuedCommands(async (request) =>
      checkedResults(await runner.runAsync(addressed(request, this.#view), this.#signal)),
    );
  }

  protected async *iterate(scan: Scan): AsyncGenerator<unknown> {
    while (!scan.isDone) yield* scan.take(await this.call(scan.words));
  }
}
