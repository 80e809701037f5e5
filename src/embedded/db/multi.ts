/** Implements `db.multi()`: queues commands, and runs them on `exec`. */
import { atCaller, skeinError } from '../errors.ts';
import { CallBatch } from './call-batch.ts';
import { type Call, methodCall, wordsCall } from './method-call.ts';
import { addMethods } from './typed-methods.ts';
import { rejectExtraArguments, usageError } from './usage/argument-errors.ts';

export const MULTI_USAGE = "const results = db.multi().set('k', 'v').get('k').exec()";

/** Throws SKEIN_INVALID_ARGUMENT unless the arguments of `watch` after its keys are exactly one function. */
export function checkWatchArguments(body: unknown, surplus: readonly unknown[]): void {
  const usage = "watch([key, …], (multi) => multi.set('k', 'v').exec())";
  if (typeof body !== 'function') throw usageError('watch', 'needs a function as its second argument', usage);
  rejectExtraArguments(surplus, 'watch', usage);
}

/** Implements Multi. After `exec`, or after any call has thrown, all methods throw SKEIN_INVALID_STATE. */
export class QueuedCommands {
  readonly #batch = new CallBatch();
  readonly #wantsBuffers: boolean;
  readonly #run: (batch: CallBatch) => unknown;
  /**
   * False after `exec`, and after a command failed to be queued, because the remaining commands must not run without
   * it.
   */
  #isOpen = true;

  /** `run` executes the batch, and its return value is returned by `exec`. */
  constructor(wantsBuffers: boolean, run: (batch: CallBatch) => unknown) {
    addMethods(
      QueuedCommands,
      (signature) =>
        function method(...given) {
          return this.#add(() => methodCall(signature, given, this.#wantsBuffers), method);
        },
    );
    this.#wantsBuffers = wantsBuffers;
    this.#run = run;
  }

  call(...words: unknown[]): this {
    return this.#add(() => wordsCall(words, this.#wantsBuffers), QueuedCommands.prototype.call);
  }

  exec(...surplus: unknown[]): unknown {
    try {
      rejectExtraArguments(surplus, 'exec', MULTI_USAGE);
      this.#close();
      return this.#run(this.#batch);
    } catch (error) {
      throw atCaller(error, QueuedCommands.prototype.exec);
    }
  }

  #add(makeCall: () => Call, method: CallableFunction): this {
    try {
      this.#close();
      this.#batch.add(makeCall());
    } catch (error) {
      throw atCaller(error, method);
    }
    this.#isOpen = true;
    return this;
  }

  #close(): void {
    if (!this.#isOpen)
      throw skeinError('SKEIN_INVALID_STATE', 'This multi() was already executed, or one of its calls failed');
    this.#isOpen = false;
  }
}
