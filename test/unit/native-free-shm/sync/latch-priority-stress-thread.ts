/**
 * Repeatedly requests and releases latch priority, as fast as possible. While this thread has priority, it modifies
 * non-atomic counters that no other thread may modify.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { DOORBELL_WORDS, Doorbell } from '../../../../native-free-shm/sync/doorbell.ts';
import { LatchPriority } from '../../../../native-free-shm/sync/latch-priority.ts';

export interface PriorityJob {
  me: number;
  threads: number;
  priorityMemory: SharedArrayBuffer;
  doorbellMemory: SharedArrayBuffer;
  /** Two non-atomic Int32 counters. Each counts how often any thread has had priority. */
  dataMemory: SharedArrayBuffer;
  runMs: number;
  lostMs: number;
}

const job = workerData as PriorityJob;
const bells = new Int32Array(job.doorbellMemory);
const doorbells = Array.from({ length: job.threads + 1 }, (_, t) => new Doorbell(bells, t * DOORBELL_WORDS));
const bell = doorbells[job.me];
const latchPriority = new LatchPriority(new Int32Array(job.priorityMemory), 0, job.me, doorbells);
const data = new Int32Array(job.dataMemory);

let turns = 0;
const endMs = performance.now() + job.runMs;
while (performance.now() < endMs) {
  while (!latchPriority.request()) {
    if (!bell.waitSync(job.lostMs)) throw new Error(`thread ${job.me}: no priority after ${turns} times`);
  }
  if (data[0] !== data[1]) throw new Error(`two threads have priority: ${data[0]} and ${data[1]}`);
  data[0]++;
  data[1]++;
  turns++;
  latchPriority.end();
  // The random delay catches the other threads in every phase of queueing.
  for (let n = Math.floor(Math.random() * 40); n > 0; n--) Atomics.pause();
}
parentPort!.postMessage(turns);
