/** The synchronous form of a database, over any CommandRunner. db-api.ts describes its methods. */
import { FLAG } from '../../engine/api/spec/spec.ts';
import { skeinError } from '../errors.ts';
import { PromiseDb } from './async-db.ts';
import { blocks, isAnsweredLater, mayWrite, mustWait } from './command-forms.ts';
import type { CommandRunner } from './command-runner.ts';
import type { Db } from './db-api.ts';
import { wordsOf } from './method-words.ts';
import { type Request, releaseRequest, takeRequest } from './request.ts';
import { type Scan, Scans } from './scans.ts';
import type { Signature } from './signature.ts';
import { callWords, checkedResults, QueuedCommands } from './transaction.ts';
import { addMethods } from './typed-methods.ts';
import { addressed, ownRequest, requestOf, selected, type View } from './view.ts';

/** The runners that are inside `watch`. Any EXEC would end their watch. */
const watching = new WeakSet<CommandRunner>();

/** Returns database 0 of a runner, with strings as results. */
export function createDb(runner: CommandRunner): Db {
  addMethods(SyncDb, SyncDb.methodOf);
  return new SyncDb({ runner, db: 0, wantsBuffers: false }) as unknown as Db;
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
    const { command, parts, parameters } = signature;
    const general = function (this: SyncDb, ...given: unknown[]): unknown {
      return runNow(this.#view, requestOf(this.#view, wordsOf(signature, given), command));
    };
    const count = parameters.filter(({ isOptional }) => !isOptional).length;
    const isPlain = parts.slice(1).every(({ kind }) => kind === 'parameter' || kind === 'option');
    const hasTuples = parameters.some(({ argument }) => argument.arguments !== undefined && argument.multiple === true);
    if (!isPlain || hasTuples || (command.flagBits & FLAG.blocking) !== 0 || isAnsweredLater(command)) return general;
    const name = command.fullName.toUpperCase();
    const writes = mayWrite(command);
    // The most frequent calls have a word for each parameter and nothing else. They need no list of words.
    return function (...given) {
      if (given.length !== count) return general.apply(this, given);
      for (let i = 0; i < count; i++)
        if (typeof given[i] !== 'string' && typeof given[i] !== 'number') return general.apply(this, given);
      const view = this.#view;
      const request = takeRequest();
      request.begin(name, count + 1);
      for (let i = 0; i < count; i++) request.add(given[i]);
      request.command = command;
      request.writes = writes;
      const result = view.runner.run(addressed(request, view));
      releaseRequest(request);
      return result;
    };
  }

  get buffers(): SyncDb {
    return (this.#buffers ??= new SyncDb({ ...this.#view, wantsBuffers: true }));
  }

  get async(): PromiseDb {
    return (this.#async ??= new PromiseDb(this.#view, undefined));
  }

  select(db: number): SyncDb {
    return new SyncDb(selected(this.#view, db));
  }

  call(...words: unknown[]): unknown {
    return runNow(this.#view, requestOf(this.#view, callWords(words)));
  }

  multi(): QueuedCommands {
    return this.#transaction(() => !watching.has(this.#view.runner));
  }

  watch(keys: unknown, body: (transaction: QueuedCommands) => unknown): unknown {
    const view = this.#view;
    if (watching.has(view.runner)) throw skeinError('SKEIN_INVALID_STATE', 'Calls of watch() cannot be nested');
    runNow(view, ownRequest(view, 'WATCH', keys));
    watching.add(view.runner);
    let isWatched = true;
    try {
      return body(this.#transaction(() => isWatched));
    } finally {
      isWatched = false;
      watching.delete(view.runner);
      runNow(view, ownRequest(view, 'UNWATCH'));
    }
  }

  #transaction(mayRun: () => boolean): QueuedCommands {
    return new QueuedCommands((request, isLater) => {
      const rule =
        'While watch() runs only its own transaction can, and only then. To await something, use db.async.watch()';
      if (!mayRun()) throw skeinError('SKEIN_INVALID_STATE', rule);
      if (isLater) throw mustWait('another thread answers one of its commands');
      return checkedResults(this.#view.runner.run(addressed(request, this.#view)));
    });
  }

  protected *iterate(scan: Scan): Generator<unknown> {
    while (!scan.isDone) yield* scan.take(this.call(scan.words));
  }
}

function runNow({ runner }: View, request: Request): unknown {
  const { command } = request;
  if (command !== null && (blocks(command, request.args) || isAnsweredLater(command)))
    throw mustWait(`${command.fullName.replace('|', ' ').toUpperCase()} may have to wait for its reply`);
  const result = runner.run(request);
  releaseRequest(request);
  return result;
}
