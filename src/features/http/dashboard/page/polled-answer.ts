/** A Preact hook that polls the server while a view is open. */
import { useCallback, useEffect, useRef, useState } from 'preact/hooks';
import { CommandError, ConnectionError, LoginError } from './server-api.ts';

export interface Polled<T> {
  /** The latest answer, or null before the first. */
  readonly value: T | null;
  /** The server's error reply, or null. Connection errors are not reported here; AppFrame shows them. */
  readonly error: CommandError | null;
  readonly refresh: () => void;
}

/**
 * Calls `ask` at once, and again `everyMs` after each answer, except while the page is hidden. After an error the last
 * value stays.
 */
export function usePolled<T>(everyMs: number, ask: () => Promise<T>): Polled<T> {
  const [state, setState] = useState<{ value: T | null; error: CommandError | null }>({ value: null, error: null });
  const asked = useRef(ask);
  asked.current = ask;
  const poll = useCallback(async () => {
    try {
      const value = await asked.current();
      setState({ value, error: null });
    } catch (error) {
      if (error instanceof CommandError) setState(({ value }) => ({ value, error }));
      else if (!(error instanceof ConnectionError || error instanceof LoginError)) reportError(error);
    }
  }, []);
  useEffect(() => {
    let timer = 0;
    let isOpen = true;
    const next = async () => {
      if (!document.hidden) await poll();
      if (isOpen) timer = setTimeout(next, everyMs);
    };
    void next();
    return () => {
      isOpen = false;
      clearTimeout(timer);
    };
  }, [everyMs, poll]);
  return { ...state, refresh: () => void poll() };
}
