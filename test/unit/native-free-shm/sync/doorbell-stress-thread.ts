/**
 * A ringer or the owner in the doorbell stress test. A ringer increments its number, wakes the owner, and blocks until
 * the owner echoes that number, so a single lost wake-up blocks the ringer.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { Doorbell } from '../../../../native-free-shm/sync/doorbell.ts';
import { systemScheduler } from '../../../../native-free-shm/sync/scheduler.ts';

export interface DoorbellJob {
  /** Ringer 0, 1, …, or -1 for the owner. */
  ringer: number;
  ringers: number;
  bell: SharedArrayBuffer;
  /**
   * Holds one Int32 per ringer (LINE words apart) for its number, then the owner's replies, then the count of finished
   * ringers.
   */
  numbers: SharedArrayBuffer;
  style: 'blocking' | 'events' | 'busy';
  runMs: number;
  lostMs: number;
}

export interface DoorbellReport {
  rings: number;
  polls: number;
}

const LINE = 16;

const job = workerData as DoorbellJob;
const bell = new Doorbell(new Int32Array(job.bell), 0);
const numbers = new Int32Array(job.numbers);
const answersAt = job.ringers * LINE;
const throughAt = 2 * job.ringers * LINE;
const report: DoorbellReport = { rings: 0, polls: 0 };

function wakeAndWait(): void {
  const at = job.ringer * LINE;
  const endMs = performance.now() + job.runMs;
  while (performance.now() < endMs) {
    report.rings++;
    Atomics.store(numbers, at, report.rings);
    bell.ring();
    for (;;) {
      const answer = Atomics.load(numbers, answersAt + at);
      if (answer === report.rings) break;
      if (Atomics.wait(numbers, answersAt + at, answer, job.lostMs) === 'timed-out') {
        throw new Error(`ringer ${job.ringer}: ring ${report.rings} was lost`);
      }
    }
    // The random delay catches the owner in every phase of going to sleep.
    for (let n = Math.floor(Math.random() * 400); n > 0; n--) Atomics.pause();
  }
  Atomics.add(numbers, throughAt, 1);
  bell.ring();
  parentPort!.postMessage(report);
}

/** Echoes the ringers' new numbers. Returns true once all ringers have finished. */
function answer(): boolean {
  report.polls++;
  for (let r = 0; r < job.ringers; r++) {
    const number = Atomics.load(numbers, r * LINE);
    if (numbers[answersAt + r * LINE] === number) continue;
    Atomics.store(numbers, answersAt + r * LINE, number);
    Atomics.notify(numbers, answersAt + r * LINE);
  }
  return Atomics.load(numbers, throughAt) === job.ringers;
}

function own(): void {
  if (job.style === 'blocking') {
    while (!answer()) bell.waitSync(job.lostMs);
    parentPort!.postMessage(report);
    return;
  }
  // This timer keeps the event loop alive and busy, as sockets do in a server.
  const other = setInterval(() => {
    if (job.style !== 'busy') return;
    for (let n = Math.floor(Math.random() * 2000); n > 0; n--) Atomics.pause();
  }, 1);
  bell.listen(() => {
    if (!answer()) return false;
    clearInterval(other);
    bell.close();
    parentPort!.postMessage(report);
    return false;
  }, systemScheduler);
}

if (job.ringer >= 0) wakeAndWait();
else own();
