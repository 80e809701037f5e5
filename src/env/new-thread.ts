/**
 * The only place where threads are made. The library in the package has src/embedded/packed-thread.ts in its place, because a program's
 * bundler does not take files along that are named by a path.
 */
import { Worker, type WorkerOptions } from 'node:worker_threads';

/** Starts a thread that runs `workers/<name>.ts`. Throws if the system refuses it; later failures are 'error' events of the thread. */
export function newThread(name: string, options: WorkerOptions = {}): Worker {
  // A bundle does not change this URL, so this module lies as deep as its chunks (build.ts).
  const ending = import.meta.filename.endsWith('.ts') ? '.ts' : '.js';
  return new Worker(new URL(`../../workers/${name}${ending}`, import.meta.url), options);
}
