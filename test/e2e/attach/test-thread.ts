/**
 * Attached threads for tests. Their entry module is bundled once, because a thread that loads the TypeScript sources
 * takes ten times as long to start.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Worker, type WorkerOptions } from 'node:worker_threads';
import { rolldown } from 'rolldown';
import type { Db } from '../../../src/embedded/db/db-api.ts';
import { receivedError, type SentError } from '../../../src/embedded/errors.ts';
import type { SharedServer } from '../../../src/embedded/program-api.ts';

const directory = mkdtempSync(join(tmpdir(), 'skein-threads-'));
export const THREAD_FILE = join(directory, 'thread.cjs');

const build = await rolldown({ input: join(import.meta.dirname, 'thread-main.ts'), platform: 'node' });
await build.write({ file: THREAD_FILE, format: 'cjs', codeSplitting: false, minify: true });
await build.close();

const running = new Set<Worker>();

export async function endThreads(): Promise<void> {
  await Promise.all([...running].map((worker) => worker.terminate()));
}

export function removeThreadFile(): void {
  rmSync(directory, { recursive: true, force: true });
}

export class TestThread {
  readonly worker: Worker;
  /** Resolves when the thread has exited, with its uncaught error or null. */
  readonly ended: Promise<unknown>;
  private readonly waiting: PromiseWithResolvers<unknown>[] = [];

  constructor(shared: SharedServer, options: WorkerOptions = {}) {
    const worker = (this.worker = new Worker(THREAD_FILE, { workerData: shared, execArgv: [], ...options }));
    running.add(worker);
    let uncaught: unknown = null;
    worker.on('error', (error) => (uncaught = error));
    worker.on('message', ({ value, failure }: { value: unknown; failure?: SentError }) => {
      if (failure === undefined) this.waiting.shift()!.resolve(value);
      else this.waiting.shift()!.reject(receivedError(failure));
    });
    this.ended = new Promise((resolve) =>
      worker.on('exit', () => {
        running.delete(worker);
        for (const one of this.waiting.splice(0)) one.reject(uncaught ?? new Error('the thread has ended'));
        resolve(uncaught);
      }),
    );
  }

  /**
   * Runs `task` in the thread. Run only one task at a time. The task is sent as source code, so it can use only its
   * parameters and globals.
   */
  run<A extends unknown[], R>(task: (db: Db, ...args: A) => R, ...args: A): Promise<Awaited<R>> {
    const answer = Promise.withResolvers<unknown>();
    // Prevents an unhandled rejection: a test may await the result later, or never if it terminates the thread.
    answer.promise.catch(() => {});
    this.waiting.push(answer);
    this.worker.postMessage({ source: String(task), args });
    return answer.promise as Promise<Awaited<R>>;
  }
}

/** Allocates `count` 32-bit words of shared memory for communication between a test and its threads. */
export function sharedWords(count: number): Int32Array {
  return new Int32Array(new SharedArrayBuffer(count * 4));
}
