/** The numbers that the settings `workers` and `max-workers` stand for. */
import { availableParallelism } from 'node:os';

/** This is read once, because reading opens files, and the pool of workers asks ten times a second. */
const CORES = availableParallelism();

/** Latches know 63 threads, and three of them are not workers. */
const WORKER_LIMIT = 60;
const MIN_CAPACITY = 8;

/** Returns the number of workers that shared memory is sized for, from the setting `max-workers` and the number of workers at the start. */
export function maxWorkers(setting: number, workers: number): number {
  return Math.max(workers, setting || Math.min(Math.max(MIN_CAPACITY, CORES), WORKER_LIMIT));
}

/** Returns the number that the setting `workers` stands for. 0 means one worker per core, up to `max`. */
export function wantedWorkers(workers: number, max: number): number {
  return workers || Math.min(CORES, max);
}
