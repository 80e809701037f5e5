/** Timeouts in real time. They ignore `server.clock`, because the master is not affected by it. */
import { clearTimeout, setImmediate, setTimeout } from '../../env/real-time.ts';

/** Calls `run` after `ms`, unless the returned function is called first. The timer keeps the thread alive. */
export function afterTimeout(ms: number, run: () => void): () => void {
  let isCancelled = false;
  // If the application blocked the event loop, the awaited input may already have arrived. setImmediate lets the poll
  // phase read it before the timeout is reported.
  const timer = setTimeout(() => setImmediate(() => isCancelled || run()), ms);
  return () => {
    isCancelled = true;
    clearTimeout(timer);
  };
}

/**
 * Settles like `work`, or rejects with the signal's reason as soon as the signal aborts. `work` itself is not
 * cancelled. The abort is ignored if `mayAbort` returns false.
 */
export function untilAborted<T>(work: Promise<T>, signal: AbortSignal | undefined, mayAbort = () => true): Promise<T> {
  if (signal === undefined) return work;
  return new Promise((resolve, reject) => {
    const abort = (): void => {
      if (mayAbort()) reject(signal.reason);
    };
    signal.addEventListener('abort', abort);
    work.then(resolve, reject).finally(() => signal.removeEventListener('abort', abort));
    if (signal.aborted) abort();
  });
}
