/**
 * The only module that creates threads. The library bundle replaces it with src/embedded/packed-thread.ts, because an
 * application's bundler does not include files that are referenced only by path.
 */
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { Worker, type WorkerOptions } from 'node:worker_threads';
import { limitsOfThreads } from './thread-memory.ts';

const require = /* @__PURE__ */ createRequire(import.meta.url);
/**
 * The path of piscina, which is loaded with the first pool because most servers need none for a long time. The path is
 * resolved now, because Node.js permanently caches a package.json as missing if it once had no free file descriptor to
 * read it.
 */
const PISCINA = /* @__PURE__ */ require.resolve('piscina');

/** A pool of threads, each of which runs one task at a time. Idle threads do not keep the process alive. */
export interface ThreadPool<Task, Result> {
  /**
   * Runs a structured clone of `task` on the next free thread. Rejects with a clone of the error that the task throws,
   * which lacks properties such as `syscall`, or with the reason why a thread exited or failed to start.
   */
  run(task: Task): Promise<Result>;
  /** Terminates the threads immediately. Unfinished and later tasks are rejected. */
  close(): Promise<void>;
}

export interface PoolOptions extends Pick<WorkerOptions, 'workerData' | 'resourceLimits'> {
  /** The number of threads to start immediately. A thread that dies is not replaced until a task is waiting. */
  minThreads: number;
  /**
   * The maximum number of threads. Additional threads start when tasks are waiting; if the OS cannot create one, the
   * process may terminate.
   */
  maxThreads: number;
  /** The idle time in ms after which a thread exits. By default, threads never exit. */
  idleTimeout?: number;
  /**
   * The name of the exported task function. The default is `runTask`, the only name that the library bundle supports.
   */
  name?: string;
  /** Called with the error of a thread that fails while it is idle. The pool is then closed. */
  onIdleError?: (error: Error) => void;
}

/**
 * Starts a thread that runs `workers/<name>.ts`. Throws if the thread cannot be created; later failures are emitted as
 * the thread's 'error' event.
 */
export function newThread(name: string, options: WorkerOptions = {}): Worker {
  return new Worker(entryOf(name), { ...options, resourceLimits: limitsOfThreads(1, options.resourceLimits) });
}

/**
 * Starts a pool whose tasks are run by a function exported from `workers/<name>.ts`. Throws if the threads cannot be
 * created.
 */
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
    // Make idle threads wait in their event loop instead of in Atomics.wait, so that they can collect garbage.
    atomics: 'disabled',
    stricterFIFO: true,
    recordTiming: false,
    trackUnmanagedFds: false,
  });
  // Otherwise piscina replaces a thread that could not start, even after the pool is closed.
  pool.options.minThreads = 0;
  let end: { reason: unknown; done: Promise<void> } | null = null;
  const close = (reason: unknown): Promise<void> => (end ??= { reason, done: pool.destroy() }).done;
  // A thread has failed while idle. Close the pool, because queued tasks would otherwise wait for that thread forever.
  pool.on('error', (error) => {
    void close(error);
    onIdleError?.(error);
  });
  return {
    async run(task) {
      if (end !== null) throw end.reason;
      return pool.run(task).catch((error) => Promise.reject(end?.reason ?? error));
    },
    close: () => close(new Error('the thread pool is closed')),
  };
}

/** How Node.js runs an entry point as a process. It needs `code` on descriptor 4, if that is not null. */
export interface ProcessEntry {
  readonly args: readonly string[];
  readonly code: string | null;
}

/** Returns how to run `workers/<name>.ts` as a process. */
export function processEntry(name: string): ProcessEntry {
  return { args: [fileURLToPath(entryOf(name))], code: null };
}

function entryOf(name: string): URL {
  // The bundler does not rewrite this relative URL, so this module must be at the same directory depth as the bundle's
  // chunks (build.ts).
  const ending = import.meta.filename.endsWith('.ts') ? '.ts' : '.js';
  return new URL(`../../workers/${name}${ending}`, import.meta.url);
}
