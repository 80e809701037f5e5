/** Combines the calls of `multi()` into one request, enclosed in MULTI and EXEC. */
import { COMMANDS } from '../../features/list.ts';
import { isAnsweredLater, mayWrite, mustWait } from './command-forms.ts';
import { type Call, resultOf } from './method-call.ts';
import { Request } from './request.ts';
import { checkCallable } from './typed-methods.ts';
import { addressed, syncRunner, type View } from './view.ts';

/** The queued calls of one `multi()`. A batch can run only once, and must not run after `add` has thrown. */
export class CallBatch {
  private readonly request = new Request();
  private readonly calls: Call[] = [];
  /** True if any queued command is answered by another thread, so that the batch cannot run synchronously. */
  private isAnsweredLater = false;

  constructor() {
    this.request.addCommand(['MULTI']);
  }

  add(call: Call): void {
    const { request } = this;
    this.calls.push(call);
    if (call.words === null) return;
    request.addCommand(call.words);
    const command = COMMANDS.lookupOwn(request.args);
    checkCallable(command);
    request.writes ||= command !== null && mayWrite(command);
    request.wantsBuffers ||= call.wantsBuffers;
    this.isAnsweredLater ||= command !== null && isAnsweredLater(command);
  }

  /** Appends EXEC, and returns the complete request. */
  finish(view: View): Request {
    this.request.addCommand(['EXEC']);
    return addressed(this.request, view, this.request.wantsBuffers);
  }

  /** Runs the calls synchronously. See `resultsOf`. */
  runNow(view: View): unknown[] | null {
    if (this.isAnsweredLater) throw mustWait('one of its commands runs on another thread');
    return this.resultsOf(syncRunner(view).run(this.finish(view)));
  }

  /**
   * Converts the reply of EXEC into one result or Error per call. Returns null if the transaction was aborted by WATCH.
   */
  resultsOf(reply: unknown): unknown[] | null {
    if (reply === null) return null;
    let next = 0;
    return this.calls.map((call) => {
      const own = call.words === null ? null : (reply as unknown[])[next++];
      if (Error.isError(own)) return own;
      try {
        const result = resultOf(call, own);
        return this.request.wantsBuffers && !call.wantsBuffers ? withText(result) : result;
      } catch (error) {
        return error;
      }
    });
  }
}

/** Replaces the Buffers in a result by strings. */
function withText(result: unknown): unknown {
  if (Buffer.isBuffer(result)) return result.toString();
  if (typeof result !== 'object' || result === null) return result;
  const parts = result as Record<string, unknown>;
  for (const name of Object.keys(parts)) parts[name] = withText(parts[name]);
  return result;
}

/**
 * Returns `results` if no command failed. Otherwise throws the first error, with all results in its `results` property,
 * because the other commands were executed.
 */
export function checkedResults(results: unknown[] | null): unknown[] | null {
  const failure = results?.find(Error.isError);
  if (failure === undefined) return results;
  throw Object.defineProperty(failure, 'results', { value: results });
}
