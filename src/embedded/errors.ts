/**
 * The errors of the public API. Applications identify an error by its `code`, because messages may change, and
 * `instanceof` fails across threads and under Jest. For an error reply of a command, `code` is the Redis error code,
 * such as `WRONGTYPE`.
 *
 * To add a code, add a line to CODES and a row to the table in docs/guide/toolchains.md.
 */

/** Maps each error code to its error class. */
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

/**
 * The errors created by this module. Any other error belongs to the application, for example an exception from a getter
 * or the reason of an AbortSignal.
 */
const ownErrors = new WeakSet<object>();

function own<E extends Error>(error: E): E {
  ownErrors.add(error);
  return error;
}

/**
 * Matches the Node.js-internal stack frames that precede the `async` frames when a microtask runs between timers or
 * immediates.
 */
const SCHEDULER_FRAMES = /(?:\n {4}at [^\n(]*\(node:internal\/[^\n]*)+(?=\n {4}at async )/;

/**
 * Returns a copy of a package error whose stack trace starts at the caller of `method`. `method` must be on the call
 * stack; after an `await`, the trace lists the functions that await it. The error is copied because several calls can
 * fail with the same error. Errors not created by this module are returned unchanged.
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

/** Creates an error with this `code`, using the error class that CODES assigns to the code. */
export function skeinError(code: ErrorCode, message: string, options?: ErrorOptions): CodedError {
  return own(Object.assign(new CODES[code](message, options), { code }));
}

/** Returns a new error with the code SKEIN_SERVER_CLOSED. */
export function serverClosed(): Error {
  return skeinError('SKEIN_SERVER_CLOSED', 'The server is closed');
}

/**
 * Creates the error for a RESP error reply. `text` excludes the leading `-` and the CRLF. `code` is the first word of
 * `text` if that word is an upper-case error code, and otherwise ERR.
 */
export function replyError(text: string): CodedError {
  return own(Object.assign(new Error(text), { code: /^[A-Z][A-Z\d_]+(?= |$)/.exec(text)?.[0] ?? 'ERR' }));
}

/**
 * Creates the error that `server.url` throws if the server listens on no port. Returning an empty URL instead would
 * make clients connect to whatever listens on port 6379.
 */
export function noPortError(): CodedError {
  return skeinError(
    'SKEIN_INVALID_STATE',
    'The server has no URL because it does not listen on a port. Use server.db or server.connect(), or pass port: 0',
  );
}

/**
 * An error serialized for another thread. `postMessage` preserves the class, message, stack and cause of an error, but
 * not its `code`.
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
