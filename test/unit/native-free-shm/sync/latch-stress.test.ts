/** Latches, tickets and latch priority with real threads: mutual exclusion, no lost wake-up, no starvation. */
import { expect, test } from 'vitest';
import { DOORBELL_WORDS } from '../../../../native-free-shm/sync/doorbell.ts';
import { LATCH_WORDS } from '../../../../native-free-shm/sync/latch.ts';
import { LATCH_PRIORITY_WORDS } from '../../../../native-free-shm/sync/latch-priority.ts';
import { LATCH_QUEUE_WORDS } from '../../../../native-free-shm/sync/latch-queue.ts';
import type { LatchJob, LatchReport } from './latch-stress-thread.ts';
import { LOST_MS, runThreads, STRESS_MS, stressTimeout } from './thread-fleet.ts';

const DATA_WORDS = 16;

type Thread = Partial<
  Pick<LatchJob, 'style' | 'pick' | 'reads' | 'tickets' | 'failuresBeforePriority' | 'spins' | 'holdSpins'>
>;

async function run(latchCount: number, threads: Thread[]): Promise<LatchReport[]> {
  const words = (n: number) => new SharedArrayBuffer(n * 4);
  const latchMemory = words(latchCount * LATCH_WORDS);
  const priorityMemory = words(LATCH_PRIORITY_WORDS);
  const dataMemory = words(latchCount * DATA_WORDS);
  const shared = {
    threads: threads.length,
    latchCount,
    latchMemory,
    doorbellMemory: words((threads.length + 1) * DOORBELL_WORDS),
    priorityMemory,
    queueMemory: words(LATCH_QUEUE_WORDS),
    orderMemory: words(latchCount + 1),
    allPickAll: threads.every(({ pick }) => pick === 'all'),
    dataMemory,
    startMemory: words(1),
    runMs: STRESS_MS,
    lostMs: LOST_MS,
  };
  const jobs = threads.map(
    (thread, i): LatchJob => ({
      style: 'blocking',
      pick: 'one',
      reads: 0,
      tickets: 'none',
      failuresBeforePriority: Number.POSITIVE_INFINITY,
      spins: false,
      holdSpins: 0,
      ...thread,
      ...shared,
      me: i + 1,
    }),
  );
  const reports = await runThreads<LatchJob, LatchReport>('./latch-stress-thread.ts', jobs);
  const data = new Int32Array(dataMemory);
  for (let i = 0; i < latchCount; i++) {
    const sum = reports.reduce((total, report) => total + report.perLatch[i], 0);
    for (let w = 0; w < DATA_WORDS; w++) expect(data[i * DATA_WORDS + w]).toBe(sum);
    const latch = new Int32Array(latchMemory, i * LATCH_WORDS * 4, LATCH_WORDS);
    expect([latch[0], latch[3]], 'latch free, not wanted').toEqual([0, 0]);
  }
  const turn = new Int32Array(priorityMemory);
  expect(turn[0], 'every ticket was served').toBe(turn[1]);
  if (process.env.SKEIN_STRESS_SECONDS) console.log(reports);
  for (const report of reports) {
    expect(report.rounds).toBeGreaterThan(0);
    // A wait normally takes milliseconds. Only a thread that hangs or starves reaches this bound.
    expect(report.longestWaitMs).toBeLessThan(LOST_MS);
  }
  return reports;
}

test('blocking threads on one latch lose no update and no wake-up', { timeout: stressTimeout(1) }, async () => {
  const reports = await run(1, [{}, {}, {}, {}]);
  expect(reports.some((report) => report.sleeps > 0)).toBe(true);
});

test('event loops on one latch lose no update and no wake-up', { timeout: stressTimeout(1) }, async () => {
  await run(1, [{ style: 'events', spins: true }, { style: 'events' }, { style: 'events', holdSpins: 50 }]);
});

test('operations on random sets of latches, with priority, are exclusive and none starves', {
  timeout: stressTimeout(1),
}, async () => {
  const reports = await run(5, [
    { pick: 'some', failuresBeforePriority: 2 },
    { pick: 'some', failuresBeforePriority: 0, style: 'events' },
    { pick: 'all', failuresBeforePriority: 1 },
    { pick: 'one', failuresBeforePriority: 3, style: 'events', spins: true },
  ]);
  expect(reports.some((report) => report.turns > 0)).toBe(true);
});

test('an operation that needs all latches succeeds while other threads keep them busy', {
  timeout: stressTimeout(1),
}, async () => {
  const busy: Thread = { pick: 'one', holdSpins: 100 };
  const reports = await run(4, [busy, busy, busy, { pick: 'all', failuresBeforePriority: 3, holdSpins: 1 }]);
  // The expected number of failed attempts is failuresBeforePriority, plus one for each other thread that requests
  // priority (none here), plus one per latch for each thread that overtakes this thread.
  expect(reports[3].maxFailures).toBeLessThan(100);
});

test('readers see no change under a shared latch, and a writer loses no wake-up and does not starve', {
  timeout: stressTimeout(1),
}, async () => {
  const reader: Thread = { pick: 'some', reads: 1, spins: true, failuresBeforePriority: 3 };
  const reports = await run(2, [
    { ...reader, holdSpins: 2000 },
    { ...reader, holdSpins: 5, style: 'events' },
    { ...reader, reads: 0.5 },
    { pick: 'all', failuresBeforePriority: 3 },
  ]);
  expect(reports.map(({ sharedRounds }) => sharedRounds > 0)).toEqual([true, true, true, false]);
  expect(reports[3].maxFailures).toBeLessThan(100);
});

test('operations with tickets use all latches in one order, and starve no thread without tickets', {
  timeout: stressTimeout(1),
}, async () => {
  const batches: Thread = { pick: 'some', tickets: 'sorted', spins: true, failuresBeforePriority: 3 };
  const reports = await run(4, [
    batches,
    { ...batches, style: 'events', holdSpins: 200 },
    { ...batches, tickets: 'together' },
    { pick: 'some', reads: 0.5, spins: true, failuresBeforePriority: 3 },
    { pick: 'all', failuresBeforePriority: 3 },
  ]);
  expect(reports.map(({ ticketRounds }) => ticketRounds > 0)).toEqual([true, true, true, false, false]);
  expect(reports[4].maxFailures).toBeLessThan(100);
});

test('no thread sees a part of an operation that uses its latches one at a time', {
  timeout: stressTimeout(1),
}, async () => {
  const all: Thread = { pick: 'all', spins: true, failuresBeforePriority: 3 };
  const reports = await run(3, [
    { ...all, tickets: 'sorted' },
    { ...all, tickets: 'sorted', holdSpins: 20 },
    { ...all, tickets: 'together' },
    { ...all, reads: 0.5 },
  ]);
  expect(reports.map(({ ticketRounds }) => ticketRounds > 0)).toEqual([true, true, true, false]);
});
