/** The numbers that the settings `workers` and `max-workers` stand for. */
import { availableParallelism } from 'node:os';

/** Latches know 63 threads, and three of them are not workers. */
const WORKER_LIMIT = 60;
const LEAST_ROOM = 8;

/** The workers for which shared memory has room. Both parameters are the settings at the start. */
export function mostWorkers(maxWorkers: number, workers: number): number {
  return Math.max(workers, maxWorkers || Math.min(Math.max(LEAST_ROOM, availableParallelism()), WORKER_LIMIT));
}

export function wantedWorkers(workers: number, most: number): number {
  return workers || Math.min(availableParallelism(), most);
}
