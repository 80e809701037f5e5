import { performance } from 'node:perf_hooks';
import { expect, onTestFinished, test, vi } from 'vitest';
import { SleepMeter } from '../../../../src/server/net/uring/sleep-meter.ts';

/** Returns a meter, and a function that adds active time of the event loop and CPU time, both in ms. */
function setUp() {
  let [active, user] = [0, 0];
  vi.spyOn(performance, 'eventLoopUtilization').mockImplementation(() => ({ active, idle: 0, utilization: 1 }));
  vi.spyOn(process, 'threadCpuUsage').mockImplementation(() => ({ user, system: 0 }));
  onTestFinished(() => void vi.restoreAllMocks());
  const pass = (activeMs: number, cpuMs: number): void => {
    active += activeMs;
    user += 1000 * cpuMs;
  };
  return { meter: new SleepMeter(), pass };
}

test('only the time of a sleep that used no CPU counts as idle', () => {
  const { meter, pass } = setUp();
  pass(100, 1);
  meter.sleep();
  pass(10, 3);
  meter.wake();
  expect(meter.read()).toBe(7);
});

test('time that has been reported as active is never corrected afterwards', () => {
  const { meter, pass } = setUp();
  meter.sleep();
  pass(100, 0);
  expect(meter.read()).toBe(0);
  pass(10, 0);
  meter.wake();
  expect(meter.read()).toBe(10);
});
