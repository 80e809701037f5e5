/**
 * Stops the background thread of a server that has little data and receives no writes, because the thread takes about
 * 20 MB. Any other server keeps the thread, so that its next snapshot runs code that is already JIT-compiled.
 */
import type { Host } from '../../env/host.ts';
import type { PeriodicTask } from '../threads/periodic-tasks.ts';
import type { BackgroundThread } from './background-thread.ts';

/** From this data size on, the thread is a small share of the process, and a snapshot gains from compiled code. */
const KEEP_FROM_BYTES = 64 * 2 ** 20;
/** The thread stops after this long without a write and without a task. */
const UNUSED_MS = 5000;

export interface UnusedThreadDeps {
  readonly host: Pick<Host, 'trimMemory' | 'watch'>;
  readonly thread: Pick<BackgroundThread, 'uses' | 'stop'>;
  /** Returns true while the thread must keep running, which includes the whole duration of a snapshot. */
  isNeeded(): boolean;
  dataBytes(): number;
  /** Returns the total number of data changes. */
  changes(): number;
}

/** Returns the acceptor's task that stops the background thread. */
export function unusedThreadTask({ host, thread, isNeeded, dataBytes, changes }: UnusedThreadDeps): PeriodicTask {
  let lastEvents = 0;
  let unusedSinceMs = 0;
  const stop = async (): Promise<void> => {
    // Trim the C library's heap, which would retain the memory that the thread has freed.
    if (await thread.stop()) host.trimMemory();
  };
  return {
    name: 'stop the background thread if it is unused',
    everyMs: 1000,
    run(nowMs) {
      const events = changes() + thread.uses;
      if (events !== lastEvents || isNeeded() || dataBytes() >= KEEP_FROM_BYTES) unusedSinceMs = nowMs;
      lastEvents = events;
      if (nowMs - unusedSinceMs >= UNUSED_MS) host.watch(stop());
    },
  };
}
