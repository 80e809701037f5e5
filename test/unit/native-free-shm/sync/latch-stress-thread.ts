/**
 * A thread of the latch stress tests. In every round it takes some latches, checks and changes plain numbers that they
 * protect, and releases them. It fails if it is not woken within lostMs.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { DOORBELL_WORDS, Doorbell } from '../../../../native-free-shm/sync/doorbell.ts';
import {
  acquireAllOrBusy,
  enqueueAll,
  LATCH_WORDS,
  Latch,
  releaseAll,
} from '../../../../native-free-shm/sync/latch.ts';
import { LatchPriority } from '../../../../native-free-shm/sync/latch-priority.ts';
import { LatchQueue, NO_LATCH } from '../../../../native-free-shm/sync/latch-queue.ts';
import { systemScheduler } from '../../../../native-free-shm/sync/scheduler.ts';
import { SpinLimits } from '../../../../native-free-shm/sync/spin-limits.ts';

export interface LatchJob {
  me: number;
  threads: number;
  latchCount: number;
  latchMemory: SharedArrayBuffer;
  doorbellMemory: SharedArrayBuffer;
  priorityMemory: SharedArrayBuffer;
  queueMemory: SharedArrayBuffer;
  /**
   * Non-atomic Int32 values: for each latch the number of the last operation with tickets that used it, and then the
   * number of the last operation that was admitted.
   */
  orderMemory: SharedArrayBuffer;
  /** For each latch, 16 non-atomic Int32 values that must be equal whenever the latch is acquired. */
  dataMemory: SharedArrayBuffer;
  /** Int32: number of threads that are ready. */
  startMemory: SharedArrayBuffer;
  /** blocking: waits in waitSync. events: waits in its event loop. */
  style: 'blocking' | 'events';
  /** Latches of one round: all, one at random, or a random set. */
  pick: 'all' | 'one' | 'some';
  /** The fraction of rounds that try to acquire their latches in shared mode, and then only check the numbers. */
  reads: number;
  /** Whether a round first tries to take tickets, and whether it then uses its latches one at a time or together. */
  tickets: 'none' | 'sorted' | 'together';
  /** The number of failed attempts after which the thread requests latch priority, or Infinity for never. */
  failuresBeforePriority: number;
  /** Whether the first attempt of a round spins. */
  spins: boolean;
  holdSpins: number;
  /** True if every thread picks all latches. */
  allPickAll: boolean;
  runMs: number;
  lostMs: number;
}

export interface LatchReport {
  rounds: number;
  /** For each latch, the number of rounds in which this thread modified the latch's numbers. */
  perLatch: number[];
  sharedRounds: number;
  ticketRounds: number;
  sleeps: number;
  turns: number;
  longestWaitMs: number;
  maxFailures: number;
}

const DATA_WORDS = 16;

const job = workerData as LatchJob;
const doorbells: Doorbell[] = [];
const doorbellWords = new Int32Array(job.doorbellMemory);
for (let t = 0; t <= job.threads; t++) doorbells.push(new Doorbell(doorbellWords, t * DOORBELL_WORDS));
const bell = doorbells[job.me];
const latchWords = new Int32Array(job.latchMemory);
const latches: Latch[] = [];
for (let i = 0; i < job.latchCount; i++)
  latches.push(new Latch(latchWords, i * LATCH_WORDS, job.me, doorbells, new SpinLimits(systemScheduler)));
const latchPriority = new LatchPriority(new Int32Array(job.priorityMemory), 0, job.me, doorbells);
const queue = new LatchQueue(new Int32Array(job.queueMemory), 0, latches, new SpinLimits(systemScheduler));
const data = new Int32Array(job.dataMemory);
const order = new Int32Array(job.orderMemory);

const report: LatchReport = {
  rounds: 0,
  perLatch: latches.map(() => 0),
  sharedRounds: 0,
  ticketRounds: 0,
  sleeps: 0,
  turns: 0,
  longestWaitMs: 0,
  maxFailures: 0,
};
const chosen: Latch[] = [];
const chosenIndexes: number[] = [];
let failures = 0;
let isShared = false;
/** The number of the round's operation if it has tickets, or else 0. */
let admitted = 0;
let waitingSinceMs = 0;

function choose(): void {
  chosen.length = 0;
  chosenIndexes.length = 0;
  const one = Math.floor(Math.random() * latches.length);
  for (let i = 0; i < latches.length; i++) {
    if (job.pick === 'all' || i === one || (job.pick === 'some' && Math.random() < 0.5)) {
      chosen.push(latches[i]);
      chosenIndexes.push(i);
    }
  }
}

/** Refuses some operations, so that tickets are also cancelled. */
function admit(): boolean {
  if (Math.random() < 0.1) return false;
  admitted = ++order[latches.length];
  return true;
}

function takeTickets(): boolean {
  if (!queue.take(Int32Array.from(chosenIndexes), chosen.length, admit)) return false;
  return job.tickets === 'sorted' ? queue.awaitFirst() : queue.awaitAll();
}

/** Returns true if the round can use its latches. Otherwise none is held, and the thread will be woken. */
function acquire(): boolean {
  isShared = false;
  if (failures === 0 && job.tickets !== 'none' && takeTickets()) return true;
  admitted = 0;
  isShared = failures === 0 && Math.random() < job.reads && shareAll();
  if (isShared) return true;
  if (failures === 0 && acquireAllOrBusy(chosen, chosen.length, job.spins) === -1) return true;
  failures++;
  if (failures > job.failuresBeforePriority) {
    if (!latchPriority.request()) return false;
    latchPriority.want(chosen, chosen.length);
  }
  if (!enqueueAll(chosen, chosen.length, bell)) return false;
  if (latchPriority.mine()) {
    latchPriority.end();
    report.turns++;
  }
  return true;
}

function shareAll(): boolean {
  const busy = chosen.findIndex((latch) => !latch.shareSpin());
  releaseAll(chosen, Math.max(busy, 0));
  return busy < 0;
}

function read(index: number): void {
  const before = data[index * DATA_WORDS];
  for (let n = 0; n < job.holdSpins; n++) Atomics.pause();
  if (data.subarray(index * DATA_WORDS, (index + 1) * DATA_WORDS).some((word) => word !== before))
    throw new Error(`latch ${index} has a holder beside a sharer`);
  report.sharedRounds++;
}

function write(index: number): void {
  const base = index * DATA_WORDS;
  const before = data[base];
  for (let w = 0; w < DATA_WORDS; w++) {
    if (data[base + w] !== before)
      throw new Error(`latch ${index} is held by two: word ${w} is ${data[base + w]}, not ${before}`);
    data[base + w] = before + 1;
  }
  for (let n = 0; n < job.holdSpins; n++) Atomics.pause();
  report.perLatch[index]++;
  if (admitted === 0) return;
  if (order[index] >= admitted) throw new Error(`latch ${index} serves operation ${admitted} after ${order[index]}`);
  order[index] = admitted;
}

/** If every writer uses all latches, a thread that holds them all must find equal numbers. */
function checkAtomicity(): void {
  if (chosenIndexes.some((index) => data[index * DATA_WORDS] !== data[0]))
    throw new Error(`thread ${job.me} sees a part of an operation`);
}

function useAndRelease(): void {
  if (admitted !== 0 && job.tickets === 'sorted') {
    for (let index = queue.next(); index !== NO_LATCH; index = queue.next()) {
      write(index);
      latches[index].release();
    }
  } else {
    if (job.allPickAll) checkAtomicity();
    chosenIndexes.forEach(isShared ? read : write);
    releaseAll(chosen, chosen.length);
  }
  if (admitted !== 0) {
    queue.end();
    report.ticketRounds++;
  }
  report.rounds++;
  report.maxFailures = Math.max(report.maxFailures, failures);
  failures = 0;
}

/** Starts measuring the wait at the first sleep of a round. */
function recordWait(): void {
  report.sleeps++;
  if (waitingSinceMs === 0) waitingSinceMs = performance.now();
}
function recordThrough(): void {
  if (waitingSinceMs === 0) return;
  report.longestWaitMs = Math.max(report.longestWaitMs, performance.now() - waitingSinceMs);
  waitingSinceMs = 0;
}

/** All threads start together, or the first one would run alone. */
function startTogether(): number {
  const start = new Int32Array(job.startMemory);
  Atomics.add(start, 0, 1);
  Atomics.notify(start, 0);
  for (let ready = Atomics.load(start, 0); ready < job.threads; ready = Atomics.load(start, 0))
    Atomics.wait(start, 0, ready, 50);
  return performance.now() + job.runMs;
}

function runBlocking(): void {
  const endMs = startTogether();
  for (;;) {
    if ((report.rounds & 63) === 0 && performance.now() >= endMs) break;
    choose();
    while (!acquire()) {
      recordWait();
      if (!bell.waitSync(job.lostMs)) throw new Error(`thread ${job.me}: lost wake-up after ${report.rounds} rounds`);
    }
    recordThrough();
    useAndRelease();
  }
  finish();
}

function runEvents(): void {
  const endMs = startTogether();
  let waiting = false;
  let roundsSeen = -1;
  const watchdog = setInterval(() => {
    if (report.rounds === roundsSeen) throw new Error(`thread ${job.me}: lost wake-up after ${report.rounds} rounds`);
    roundsSeen = report.rounds;
  }, job.lostMs);
  bell.listen(() => {
    for (let n = 0; n < 50; n++) {
      if (!waiting) choose();
      waiting = !acquire();
      if (waiting) {
        recordWait();
        return false;
      }
      recordThrough();
      useAndRelease();
    }
    if (performance.now() < endMs) return true;
    clearInterval(watchdog);
    bell.close();
    finish();
    return false;
  }, systemScheduler);
}

/**
 * Posts the report and leaves the priority queue. A thread must give up its place in the queue, or all threads queued
 * after it would wait forever.
 */
function finish(): void {
  parentPort!.postMessage(report);
  while (latchPriority.requested()) {
    if (latchPriority.request()) latchPriority.end();
    else if (!bell.waitSync(job.lostMs)) throw new Error(`thread ${job.me}: no priority`);
  }
}

if (job.style === 'blocking') runBlocking();
else runEvents();
