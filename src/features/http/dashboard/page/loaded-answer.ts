/** Preact hooks that load data from the server, and recover when it is available again. */
import { useEffect, useState } from 'preact/hooks';
import { ConnectionError } from './server-api.ts';

const RETRY_MS = 1000;
/** The errors of a server that is starting, busy, or waiting for a failover. */
const TEMPORARY = /^(LOADING|BUSY|MASTERDOWN|CLUSTERDOWN|TRYAGAIN)\b/;

/** Calls `retry` a second after each new `error` that can pass by itself. */
export function useRetry(error: Error | null, retry: () => void): void {
  useEffect(() => {
    if (error === null || !(error instanceof ConnectionError || TEMPORARY.test(error.message))) return;
    const timer = setTimeout(retry, RETRY_MS);
    return () => clearTimeout(timer);
  }, [error]);
}

export interface Loaded<T> {
  /** The latest answer. It is null before the first, and after an error, so that no stale value can be edited. */
  readonly value: T | null;
  readonly error: Error | null;
}

/** Calls `load` at once, whenever an element of `inputs` changes, and after a temporary error. Ignores late answers. */
export function useLoaded<T>(load: () => Promise<T>, inputs: readonly unknown[]): Loaded<T> {
  const [state, setState] = useState<Loaded<T>>({ value: null, error: null });
  const [retries, setRetries] = useState(0);
  useEffect(() => {
    let isCurrent = true;
    load().then(
      (value) => isCurrent && setState({ value, error: null }),
      (error) => isCurrent && setState({ value: null, error }),
    );
    return () => {
      isCurrent = false;
    };
  }, [...inputs, retries]);
  useRetry(state.error, () => setRetries((count) => count + 1));
  return state;
}
