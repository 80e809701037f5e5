/** Adds AbortSignal support to a call on a connection. */

type Settle = (outcome: unknown) => void;

/**
 * Calls `start` like a Promise executor, and returns the promise. If `signal` aborts before the call settles, `onAbort`
 * is called. The abort listener is removed synchronously when the call settles, because one microtask later the
 * connection may already be serving another call.
 */
export function abortable(
  signal: AbortSignal | undefined,
  onAbort: (reason: unknown) => void,
  start: (resolve: Settle, reject: Settle) => void,
): Promise<unknown> {
  if (signal === undefined) return new Promise(start);
  if (signal.aborted) return Promise.reject(signal.reason);
  const abort = (): void => onAbort(signal.reason);
  const detached = (settle: Settle) => (outcome: unknown) => {
    signal.removeEventListener('abort', abort);
    settle(outcome);
  };
  signal.addEventListener('abort', abort);
  return new Promise((resolve, reject) => start(detached(resolve), detached(reject)));
}
