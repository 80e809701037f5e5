/** Timeouts in real time. They do not follow `server.clock`, because the master does not. */
import { clearTimeout, setImmediate, setTimeout } from '../../env/real-time.ts';

/** Calls `run` after `ms`, unless the returned function is called first. The timer keeps the thread alive. */
export function afterTimeout(ms: number, run: () => void): () => void {
  let isCancelled = false;
  // If the program has blocked its event loop, the awaited input may be there. It is read before the immediate runs.
  const timer = setTimeout(() => setImmediate(() => isCancelled || run()), ms);
  return () => {
    isCancelled = true;
    clearTimeout(timer);
  };
}

/** Settles like `work`, or rejects with the signal's reason as soon as it aborts. The work goes on. */
export function untilAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return work;
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason);
    signal.addEventListener('abort', abort);
    work.then(resolve, reject).finally(() => signal.removeEventListener('abort', abort));
    if (signal.aborted) abort();
  });
}
