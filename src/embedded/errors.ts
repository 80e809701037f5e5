/**
 * The errors of the package's API. Each has a `code`, by which programs tell them apart: messages may change, and
 * `instanceof` fails across threads and under Jest. An error reply of a command has Redis's code instead, such as
 * `WRONGTYPE`.
 *
 * To add a code, add a line to CODES and a row to the table in docs/guide/toolchains.md.
 */

/** The class of the errors with each code. */
const CODES = {
  SKEIN_INVALID_OPTION: TypeError,
  SKEIN_INVALID_ARGUMENT: TypeError,
  SKEIN_OUT_OF_RANGE: RangeError,
  SKEIN_INVALID_STATE: Error,
  SKEIN_UNSUPPORTED_RUNTIME: Error,
  SKEIN_START_FAILED: Error,
  SKEIN_SERVER_FAILED: Error,
  SKEIN_SERVER_CLOSED: Error,
  SKEIN_SAVE_FAILED: Error,
  SKEIN_TOO_MANY_THREADS: RangeError,
  SKEIN_MUST_WAIT: Error,
  SKEIN_TRANSACTION_ABORTED: Error,
  SKEIN_CONNECTION_CLOSED: Error,
  SKEIN_MASTER_UNREACHABLE: Error,
  SKEIN_MASTER_DENIED: Error,
  SKEIN_NOT_MASTER: Error,
  SKEIN_SYNC_FAILED: Error,
  SKEIN_NOT_SYNCED: Error,
  SKEIN_QUEUE_FULL: Error,
  SKEIN_OUTCOME_UNKNOWN: Error,
  SKEIN_OWNER_TIMEOUT: Error,
  SKEIN_REPLICA_BEHIND: Error,
  SKEIN_HISTORY_CHANGED: Error,
};

export type ErrorCode = keyof typeof CODES;
export type CodedError = Error & { code: string };

export const ERROR_CODES = Object.keys(CODES) as ErrorCode[];

/** The errors that were made here. Others are the program's, such as that of a getter or the reason of a signal. */
const ownErrors = new WeakSet<object>();

function own<E extends Error>(error: E): E {
  ownErrors.add(error);
  return error;
}

/** Matches the frames of Node.js that precede the awaiting callers if a microtask runs between timers or immediates. */
const SCHEDULER_FRAMES = /(?:\n {4}at [^\n(]*\(node:internal\/[^\n]*)+(?=\n {4}at async )/;

/**
 * Returns an error of the package as a copy whose stack begins at the caller of `method`, which must be running. After
 * an `await` these are the functions that await it. It is a copy because one error may end several calls. Anything else
 * is returned as it is.
 */
export function atCaller(error: unknown, method: CallableFunction): unknown {
  if (!ownErrors.has(error as object)) return error;
  const { stack: _, ...properties } = Object.getOwnPropertyDescriptors(error as Error);
  const copy = Object.defineProperties(new ((error as Error).constructor as ErrorConstructor)(), properties as never);
  Error.captureStackTrace(copy, method);
  // A program's `Error.prepareStackTrace` may return any value.
  if (typeof copy.stack === 'string') copy.stack = copy.stack.replace(SCHEDULER_FRAMES, '');
  return own(copy);
}

/** Returns a new error with this `code`, of the class that CODES names for it. */
export function skeinError(code: ErrorCode, message: string, options?: ErrorOptions): CodedError {
  return own(Object.assign(new CODES[code](message, options), { code }));
}

/** Returns a new error with the code SKEIN_SERVER_CLOSED. */
export function serverClosed(): Error {
  return skeinError('SKEIN_SERVER_CLOSED', 'The server has ended');
}

/**
 * Returns the error for an error reply, given without its `-` and its line end. The code is the first word if that is
 * one, and otherwise ERR.
 */
export function replyError(text: string): CodedError {
  return own(Object.assign(new Error(text), { code: /^[A-Z][A-Z\d_]+(?= |$)/.exec(text)?.[0] ?? 'ERR' }));
}

/**
 * Returns the error for the URL of a server without a port. With an empty URL, clients would connect to whatever
 * listens on port 6379.
 */
export function noPortError(): CodedError {
  return skeinError(
    'SKEIN_INVALID_STATE',
    'The server has no URL, because it has no port. Use server.db or server.connect()',
  );
}

/**
 * An error on its way to another thread. `postMessage` keeps the class, message, stack and cause of an error, but not
 * its code.
 */
export interface SentError {
  readonly error: unknown;
  readonly code: string | undefined;
}

/** Prepares an error for `postMessage`, which would drop its `code`. `receivedError` reverses it. */
export function errorToSend(error: unknown): SentError {
  return { error, code: (error as Partial<CodedError> | null)?.code };
}

/** Returns the error that `errorToSend` has packed, with its `code` set again. */
export function receivedError({ error, code }: SentError): unknown {
  return code === undefined ? error : Object.assign(error as Error, { code });
}
