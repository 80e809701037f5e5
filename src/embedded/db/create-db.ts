/** The synchronous API of a database, built on any CommandRunner. Its methods are documented in db-api.ts. */
import { FLAG } from '../../engine/api/spec/spec.ts';
import { atCaller, skeinError } from '../errors.ts';
import { AsyncCalls } from './async-calls.ts';
import { PromiseDb } from './async-db.ts';
import { checkedResults } from './call-batch.ts';
import { isAnsweredLater, mayWrite } from './command-forms.ts';
import type { CommandRunner } from './command-runner.ts';
import type { Db } from './db-api.ts';
import { methodCall, wordsCall } from './method-call.ts';
import { checkWatchArguments, MULTI_USAGE, QueuedCommands } from './multi.ts';
import { releaseRequest, takeRequest } from './request.ts';
import { type Scan, Scans } from './scans.ts';
import type { Signature } from './signature.ts';
import { runTransaction } from './transactions/transaction.ts';
import { addMethods } from './typed-methods.ts';
import { rejectExtraArguments } from './usage/argument-errors.ts';
import { addressed, callNow, describe, ownRequest, runNow, selected, syncRunner, type View } from './view.ts';

/**
 * Creates the `Db` for database 0 of a runner, with string results. Call it only once per runner. The caller must close
 * `asyncCalls` before it closes the server.
 */
export function createDb(runner: CommandRunner, asyncCalls = new AsyncCalls()): Db {
  addMethods(SyncDb, SyncDb.methodOf);
  const scope = { isWatching: false, transaction: null, asyncCalls };
  return new SyncDb({ runner, scope, db: 0, wantsBuffers: false }) as unknown as Db;
}

class SyncDb extends Scans<Generator<unknown>> {
  readonly #view: View;
  #buffers: SyncDb | null = null;
  #async: PromiseDb | null = null;

  constructor(view: View) {
    super();
    this.#view = view;
  }

  static methodOf(signature: Signature): (this: SyncDb, ...given: unknown[]) => unknown {
    const general = function (this: SyncDb, ...given: unknown[]): unknown {
      try {
        return callNow(this.#view, methodCall(signature, given, this.#view.wantsBuffers));
      } catch (error) {
        throw atCaller(error, general);
      }
    };
    if (!hasPlainCalls(signature)) return general;
    const { command, parameters, results } = signature;
    const count = parameters.filter(({ isOptional }) => !isOptional).length;
    const name = command.fullName.toUpperCase();
    const writes = mayWrite(command);
    const { shape } = results.at(-1)!;
    // Fast path for the most common calls, which pass one string or number per required parameter and no options. It
    // encodes the arguments directly, without building an intermediate array.
    return function plain(...given) {
      try {
        if (given.length !== count) return general.apply(this, given);
        for (let i = 0; i < count; i++) if (!isPlainWord(given[i])) return general.apply(this, given);
        const view = this.#view;
        const request = takeRequest();
        request.begin(name, count + 1);
        for (let i = 0; i < count; i++) request.add(given[i]);
        request.command = command;
        request.writes = writes;
        const reply = syncRunner(view).run(addressed(request, view, view.wantsBuffers));
        releaseRequest(request);
        return shape(reply as never, view.wantsBuffers);
      } catch (error) {
        throw atCaller(error, plain);
      }
    };
  }

  get buffers(): SyncDb {
    return (this.#buffers ??= new SyncDb({ ...this.#view, wantsBuffers: true }));
  }

  get async(): PromiseDb {
    return (this.#async ??= new PromiseDb(this.#view, undefined));
  }

  withDatabase(db: number, ...surplus: unknown[]): SyncDb {
    return new SyncDb(selected(this.#view, db, surplus));
  }

  call(...words: unknown[]): unknown {
    try {
      return callNow(this.#view, wordsCall(words, this.#view.wantsBuffers));
    } catch (error) {
      throw atCaller(error, SyncDb.prototype.call);
    }
  }

  transaction(body: unknown, options?: unknown): unknown {
    let outcome: ReturnType<typeof runTransaction>;
    try {
      outcome = runTransaction(this.#view, body, options, (view) => new SyncDb(view));
    } catch (error) {
      throw atCaller(error, SyncDb.prototype.transaction);
    }
    if ('thrown' in outcome) throw outcome.thrown;
    return outcome.value;
  }

  multi(...surplus: unknown[]): QueuedCommands {
    rejectExtraArguments(surplus, 'multi', MULTI_USAGE);
    // This transaction must not run inside `watch()`, because any EXEC would clear the watched keys.
    return this.#multi(() => !this.#view.scope.isWatching);
  }

  watch(keys: unknown, body: (multi: QueuedCommands) => unknown, ...surplus: unknown[]): unknown {
    const view = this.#view;
    try {
      checkWatchArguments(body, surplus);
      if (view.scope.isWatching) throw skeinError('SKEIN_INVALID_STATE', 'Calls of watch() cannot be nested');
      runNow(view, ownRequest(view, 'WATCH', keys));
    } catch (error) {
      throw atCaller(error, SyncDb.prototype.watch);
    }
    view.scope.isWatching = true;
    let isWatched = true;
    try {
      return body(this.#multi(() => isWatched));
    } finally {
      isWatched = false;
      view.scope.isWatching = false;
      runNow(view, ownRequest(view, 'UNWATCH'));
    }
  }

  #multi(mayRun: () => boolean): QueuedCommands {
    return new QueuedCommands(this.#view.wantsBuffers, (batch) => {
      const rule =
        'Inside watch(), use only the multi passed to the callback, before it returns. To await, use db.async.watch()';
      if (!mayRun()) throw skeinError('SKEIN_INVALID_STATE', rule);
      return checkedResults(batch.runNow(this.#view));
    });
  }

  protected describe(): string {
    return describe('Db', this.#view);
  }

  protected *iterate(scan: Scan): Generator<unknown> {
    while (!scan.isDone) yield* scan.take(this.call(scan.words), this.#view.runner.epoch);
  }
}

/**
 * Returns true if the method's required parameters map one-to-one to the command's arguments, and the command never has
 * to wait.
 */
function hasPlainCalls({ command, parts, parameters, options, results }: Signature): boolean {
  return (
    parts.slice(1).every(({ kind }) => kind === 'parameter' || kind === 'option') &&
    options.values().every(({ argument }) => argument.defaultValue === undefined) &&
    parameters.every(({ argument }) => argument.encoding === undefined && !(argument.arguments && argument.multiple)) &&
    !results.at(-1)!.isBinary &&
    (command.flagBits & FLAG.blocking) === 0 &&
    !isAnsweredLater(command)
  );
}

function isPlainWord(word: unknown): boolean {
  return typeof word === 'string' || (typeof word === 'number' && Math.abs(word) <= Number.MAX_SAFE_INTEGER);
}
