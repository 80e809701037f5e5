/** The numbers that the settings `workers` and `max-workers` stand for. */
import { availableParallelism } from 'node:os';

/** Read once: it opens files, and the pool of workers asks ten times a second. */
const CORES = availableParallelism();

/** Latches know 63 threads, and three of them are not workers. */
const WORKER_LIMIT = 60;
const MIN_CAPACITY = 8;

/** The workers for which shared memory has room. Both parameters are the settings at the start. */
export function maxWorkers(setting: number, workers: number): number {
  return Math.max(workers, setting || Math.min(Math.max(MIN_CAPACITY, CORES), WORKER_LIMIT));
}

export function wantedWorkers(workers: number, max: number): number {
  return workers || Math.min(CORES, max);
}
