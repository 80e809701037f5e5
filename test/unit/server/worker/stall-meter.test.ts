/** Tests the attribution of stalls with made-up totals. test/e2e/health/stalls.test.ts causes real stalls. */
import { expect, test } from 'vitest';
import { COUNTER_NAMES } from '../../../../src/engine/stats/server-counters.ts';
import type { StallCause } from '../../../../src/engine/stats/stalls.ts';
import { type KernelTotals, StallMeter, type StallTotals } from '../../../../src/server/worker/stall-meter.ts';

type Totals = StallTotals & KernelTotals;
const ZEROS: Totals = {
  cpuMs: 0,
  gcMs: 0,
  slowCallMs: 0,
  longLatchWaits: 0,
  longLatchWaitMs: 0,
  throttledWrites: 0,
  admittedWrites: 0,
  allSlowCallMs: 0,
  slowDiskWaits: 0,
  snapshots: 0,
  runningCalls: 0,
  throttledMs: 0,
  runQueueMs: 0,
};
const LATCH_WAITS = { longLatchWaits: 3, longLatchWaitMs: 600 };

/** Returns the counters that are not 0. Garbage collection is reported one run late, as by Node.js. */
function countsAfter(lateMs: number, grown: Partial<Totals>, initial: Partial<Totals> = {}) {
  const counters = new Float64Array(COUNTER_NAMES.length);
  let totals = { ...ZEROS, ...initial };
  const meter = new StallMeter(
    counters,
    () => totals,
    () => ({ throttledMs: totals.throttledMs, runQueueMs: totals.runQueueMs }),
  );
  totals = { ...ZEROS, ...grown, gcMs: 0 };
  meter.run(lateMs);
  totals = { ...ZEROS, ...grown };
  meter.run(0);
  meter.run(0);
  return Object.fromEntries(COUNTER_NAMES.flatMap((name, i) => (counters[i] === 0 ? [] : [[name, counters[i]]])));
}

test.each<[StallCause, number, Partial<Totals>]>([
  ['command', 200, { cpuMs: 200, slowCallMs: 200, snapshots: 1, slowDiskWaits: 1 }],
  ['command', 0, { ...LATCH_WAITS, allSlowCallMs: 200 }],
  ['gc', 200, { cpuMs: 200, slowCallMs: 200, gcMs: 150 }],
  ['disk', 200, { slowDiskWaits: 1, snapshots: 1 }],
  ['snapshot', 0, { ...LATCH_WAITS, snapshots: 1 }],
  ['cpu_quota', 200, { throttledMs: 180, runQueueMs: 180, slowCallMs: 200 }],
  ['cpu_contention', 200, { runQueueMs: 180, slowCallMs: 200 }],
  ['suspended', 200, { snapshots: 1 }],
  ['other', 200, { cpuMs: 200, allSlowCallMs: 200 }],
])('counts one stall with the cause %s after a delay of %i ms and %j', (cause, lateMs, grown) => {
  expect(countsAfter(lateMs, grown)).toEqual({ [`stalls_${cause}`]: 1, [`stallMs_${cause}`]: 200 });
});

test('a latch wait is attributed to a call that is still running, unless that call has only just begun', () => {
  const running = { runningCalls: 1 };
  expect(countsAfter(0, { ...LATCH_WAITS, ...running }, running)).toHaveProperty('stalls_command');
  expect(countsAfter(0, { ...LATCH_WAITS, ...running })).toHaveProperty('stalls_other');
});

test('a short delay is no stall', () => {
  expect(countsAfter(99, { slowCallMs: 99 })).toEqual({});
});
