/** Listens to a doorbell; nothing else keeps the thread alive. */
import { parentPort, workerData } from 'node:worker_threads';
import { Doorbell } from '../../../../native-free-shm/sync/doorbell.ts';
import { systemScheduler } from '../../../../native-free-shm/sync/scheduler.ts';

let polls = 0;
new Doorbell(new Int32Array(workerData as SharedArrayBuffer), 0).listen(() => {
  polls++;
  if (polls === 1) parentPort!.postMessage(polls);
  return false;
}, systemScheduler);
