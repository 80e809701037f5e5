/** Tests taking all latches for a server-wide change while another thread competes for them. */
import { expect, test } from 'vitest';
import { DOORBELL_WORDS, Doorbell } from '../../../../native-free-shm/sync/doorbell.ts';
import { LATCH_WORDS, Latch, MAX_THREAD } from '../../../../native-free-shm/sync/latch.ts';
import { LATCH_PRIORITY_WORDS, LatchPriority } from '../../../../native-free-shm/sync/latch-priority.ts';
import { systemScheduler } from '../../../../native-free-shm/sync/scheduler.ts';
import { SpinLimits } from '../../../../native-free-shm/sync/spin-limits.ts';
import { systemPlatform } from '../../../../src/env/process-host.ts';
import { type LatchAccess, underAllLatches, underAllLatchesSoon } from '../../../../src/server/threads/all-latches.ts';
import { waitUntil } from '../../../support/wait-until.ts';

const words = (n: number): Int32Array => new Int32Array(new SharedArrayBuffer(n * 4));

/** Two threads' views of the same latches and priority. */
function twoThreads(latchCount: number): { ours: LatchAccess; theirs: LatchAccess } {
  const bells = words((MAX_THREAD + 1) * DOORBELL_WORDS);
  const doorbells = Array.from({ length: MAX_THREAD + 1 }, (_, t) => new Doorbell(bells, t * DOORBELL_WORDS));
  const latchWords = words(latchCount * LATCH_WORDS);
  const priorityWords = words(LATCH_PRIORITY_WORDS);
  const of = (me: number): LatchAccess => ({
    scheduler: systemPlatform,
    latches: Array.from(
      { length: latchCount },
      (_, l) => new Latch(latchWords, l * LATCH_WORDS, me, doorbells, new SpinLimits(systemScheduler)),
    ),
    latchPriority: new LatchPriority(priorityWords, 0, me, doorbells),
  });
  return { ours: of(1), theirs: of(2) };
}

const holders = ({ latches }: LatchAccess) => latches.map((latch) => latch.holder());

test('underAllLatches holds every latch during its callback, and releases latches and priority afterwards', () => {
  const { ours, theirs } = twoThreads(3);
  let during: number[] = [];
  underAllLatches(ours, () => {
    during = holders(theirs);
  });
  expect(during).toEqual([1, 1, 1]);
  expect(holders(theirs)).toEqual([0, 0, 0]);
  expect(theirs.latchPriority.request()).toBe(true);
});

test('a thread that waits for the last latch holds none, and its event loop continues', async () => {
  const { ours, theirs } = twoThreads(3);
  expect(theirs.latches[2].tryAcquire()).toBe(true);
  let changed = false;
  const done = underAllLatchesSoon(ours, () => {
    changed = true;
  });
  await waitUntil('priority is requested', () => ours.latchPriority.mine());
  expect(holders(theirs)).toEqual([0, 0, 2]);
  expect(changed).toBe(false);
  theirs.latches[2].release();
  await done;
  expect(changed).toBe(true);
  expect(holders(theirs)).toEqual([0, 0, 0]);
  expect(theirs.latchPriority.request()).toBe(true);
});

test('a thread that needs all latches is not starved by another that always holds one of them', async () => {
  const { ours, theirs } = twoThreads(2);
  let held = 0;
  let refused = false;
  expect(theirs.latches[0].tryAcquire()).toBe(true);
  const done = underAllLatchesSoon(ours, () => {});
  // The other thread uses hand-over-hand locking: it acquires the next latch before it releases the current latch.
  await waitUntil('newcomers give way', () => {
    const next = 1 - held;
    refused = !theirs.latches[next].tryAcquire();
    theirs.latches[held].release();
    held = next;
    return refused;
  });
  await done;
  expect(refused).toBe(true);
});

test('a thread that needs all latches holds none while another thread has priority', async () => {
  const { ours, theirs } = twoThreads(2);
  expect(theirs.latchPriority.request()).toBe(true);
  theirs.latchPriority.want(theirs.latches, 2);
  const done = underAllLatchesSoon(ours, () => {});
  await waitUntil('a place in the line', () => ours.latchPriority.requested());
  expect(theirs.latches[0].tryAcquire() && theirs.latches[1].tryAcquire()).toBe(true);
  theirs.latchPriority.end();
  for (const latch of theirs.latches) latch.release();
  await done;
});
