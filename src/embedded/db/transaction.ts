/** `db.multi()`: collects commands, and runs them as one request between MULTI and EXEC. */
import { isNativeError } from 'node:util/types';
import type { Command } from '../../engine/api/command.ts';
import { COMMANDS } from '../../features/list.ts';
import { skeinError } from '../errors.ts';
import { isAnsweredLater, mayWrite } from './command-forms.ts';
import { wordsOf } from './method-words.ts';
import { Request } from './request.ts';
import { addMethods, checkCallable } from './typed-methods.ts';

/** Runs a whole transaction. `isAnsweredLater` is true if one of its commands has no synchronous form. */
export type RunTransaction = (request: Request, isAnsweredLater: boolean) => unknown;

/** One transaction. After `exec`, or after a call that has thrown, all methods throw SKEIN_INVALID_STATE. */
export class QueuedCommands {
  readonly #request = new Request();
  readonly #run: RunTransaction;
  #isAnsweredLater = false;
  /** False after `exec`, and after a command could not be added: the rest must not run without it. */
  #isOpen = true;

  constructor(run: RunTransaction) {
    addMethods(
      QueuedCommands,
      (signature) =>
        function (...given) {
          return this.#add(() => wordsOf(signature, given));
        },
    );
    this.#run = run;
    this.#request.addCommand(['MULTI']);
  }

  call(...words: unknown[]): this {
    return this.#add(() => callWords(words));
  }

  exec(): unknown {
    this.#close();
    this.#request.addCommand(['EXEC']);
    return this.#run(this.#request, this.#isAnsweredLater);
  }

  #add(makeWords: () => unknown[]): this {
    this.#close();
    const request = this.#request;
    request.addCommand(makeWords());
    const command: Command | null = COMMANDS.lookupOwn(request.args);
    checkCallable(command);
    request.writes ||= command !== null && mayWrite(command);
    this.#isAnsweredLater ||= command !== null && isAnsweredLater(command);
    this.#isOpen = true;
    return this;
  }

  #close(): void {
    if (!this.#isOpen)
      throw skeinError('SKEIN_INVALID_STATE', 'This transaction has run, or one of its calls has failed');
    this.#isOpen = false;
  }
}

/** Returns the words of `call(name, …)` or `call([name, …])`. */
export function callWords(given: unknown[]): unknown[] {
  const words = given.length === 1 && Array.isArray(given[0]) ? given[0] : given;
  if (words.length === 0) throw skeinError('SKEIN_INVALID_ARGUMENT', 'call() needs the name of a command');
  return words;
}

/**
 * Returns the reply of EXEC. If a command has failed, throws its error with all `results`, because the others have run.
 */
export function checkedResults(results: unknown): unknown {
  const failure = (results as unknown[] | null)?.find(isNativeError);
  if (failure === undefined) return results;
  throw Object.defineProperty(failure, 'results', { value: results });
}
