/** Increments its own counters as fast as possible, and reports them. */
import { parentPort, workerData } from 'node:worker_threads';
import { Counters } from '../../../../native-free-shm/sync/counters.ts';

export interface CountersJob {
  memory: SharedArrayBuffer;
  names: string[];
  threads: number;
  me: number;
  increments: number;
}

const job = workerData as CountersJob;
const row = new Counters(job.memory, job.names, job.threads).own(job.me);
for (let n = 0; n < job.increments; n++) {
  row[n % job.names.length]++;
  row[0] += 0.5;
}
parentPort!.postMessage(job.me);
