/**
 * The only place where threads are made. The library in the package has src/embedded/packed-thread.ts in its place,
 * because a program's bundler does not take files along that are named by a path.
 */
import { createRequire } from 'node:module';
import { Worker, type WorkerOptions } from 'node:worker_threads';
import { limitsOfThreads } from './thread-memory.ts';

const require = /* @__PURE__ */ createRequire(import.meta.url);
/**
 * Most servers need no pool for a long time, so piscina is loaded with the first one. It is looked up now, because
 * Node.js remembers a package.json as missing for good if it once had no file descriptor to read it.
 */
const PISCINA = /* @__PURE__ */ require.resolve('piscina');

/** Threads that run tasks, each one task at a time. Idle threads do not keep the process alive. */
export interface ThreadPool<Task, Result> {
  /**
   * Runs a copy of `task` on the next free thread. Rejects with a copy of what the task throws, which lacks fields
   * such as `syscall`, or with the reason why a thread has ended or could not start.
   */
  run(task: Task): Promise<Result>;
  /** Ends the threads wherever they are. Unfinished and later tasks are rejected. */
  close(): Promise<void>;
}

export interface PoolOptions extends Pick<WorkerOptions, 'workerData' | 'resourceLimits'> {
  /** These start at once. One that dies is not replaced until a task waits. */
  minThreads: number;
  /** Further threads start when tasks wait. If the system refuses one of them, the process may end. */
  maxThreads: number;
  /** The ms without a task after which a thread ends. By default threads stay. */
  idleTimeout?: number;
  /** The export that runs a task, if it is not `runTask`. The library knows no other. */
  name?: string;
  /** Gets the error of a thread that fails while it has no task. The pool is closed then. */
  onIdleError?: (error: Error) => void;
}

/**
 * Starts a thread that runs `workers/<name>.ts`. Throws if the system refuses it; later failures are 'error' events of
 * the thread.
 */
export function newThread(name: string, options: WorkerOptions = {}): Worker {
  return new Worker(entryOf(name), { ...options, resourceLimits: limitsOfThreads(1, options.resourceLimits) });
}

/** Starts a pool whose tasks go to the function that `workers/<name>.ts` exports. Throws if the system refuses. */
export function newPool<Task, Result>(
  name: string,
  { onIdleError, ...options }: PoolOptions,
): ThreadPool<Task, Result> {
  const { Piscina } = require(PISCINA) as typeof import('piscina');
  const pool = new Piscina<Task, Result>({
    name: 'runTask',
    idleTimeout: Number.POSITIVE_INFINITY,
    ...options,
    resourceLimits: limitsOfThreads(Math.max(options.minThreads, 1), options.resourceLimits),
    filename: entryOf(name).href,
    // A thread that waits in its event loop collects its garbage meanwhile.
    atomics: 'disabled',
    stricterFIFO: true,
    recordTiming: false,
    trackUnmanagedFds: false,
  });
  // Otherwise piscina replaces a thread that could not start, even after the pool is closed.
  pool.options.minThreads = 0;
  let end: { reason: unknown; done: Promise<void> } | null = null;
  const close = (reason: unknown): Promise<void> => (end ??= { reason, done: pool.destroy() }).done;
  // A thread has failed without a task. Those in the queue would wait for it for ever.
  pool.on('error', (error) => {
    void close(error);
    onIdleError?.(error);
  });
  return {
    async run(task) {
      if (end !== null) throw end.reason;
      return pool.run(task).catch((error) => Promise.reject(end?.reason ?? error));
    },
    close: () => close(new Error('the pool of threads is closed')),
  };
}

function entryOf(name: string): URL {
  // A bundle does not change this URL, so this module lies as deep as its chunks (build.ts).
  const ending = import.meta.filename.endsWith('.ts') ? '.ts' : '.js';
  return new URL(`../../workers/${name}${ending}`, import.meta.url);
}
