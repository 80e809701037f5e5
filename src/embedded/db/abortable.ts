/** Connects the call of a connection to an AbortSignal. */

type Settle = (outcome: unknown) => void;

/**
 * Returns the promise of the call that `start` begins. An abort calls `onAbort` until the call settles. The listener is
 * removed at that very moment and not in a microtask, because the connection may serve another call by then.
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
