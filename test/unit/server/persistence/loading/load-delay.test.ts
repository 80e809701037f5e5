import { expect, test } from 'vitest';
import { LoadDelay } from '../../../../../src/server/persistence/loading/load-delay.ts';

/** Simulates all pending delays on a fake clock. Returns the total time and the longest single wait. */
function pay(delay: LoadDelay, nowMs: number): { tookMs: number; longestMs: number } {
  let now = nowMs;
  let longestMs = 0;
  while (delay.isDue) {
    const waitMs = delay.beginWait(now);
    longestMs = Math.max(longestMs, waitMs);
    now += waitMs;
    delay.beginSlice(now);
  }
  return { tookMs: now - nowMs, longestMs };
}

test.each([
  [50, 100_000, 5000],
  [1, 3000, 3],
  [-50, 1_000_000, 20],
  [0, 1_000_000, 0],
  [1_000_000, 2, 2000],
])('key-load-delay %i delays %i keys by %i ms in total, in waits of at most 20 ms', (setting, keys, totalMs) => {
  const delay = new LoadDelay(() => setting);
  delay.beginSlice(0);
  for (let key = 0; key < keys; key += 4) delay.loaded(Math.min(4, keys - key));
  const { tookMs, longestMs } = pay(delay, 0);
  expect(tookMs).toBeCloseTo(totalMs, 3);
  expect(longestMs).toBeLessThanOrEqual(20);
});

test('time that a timer oversleeps is credited to the following keys', () => {
  const delay = new LoadDelay(() => 1000);
  delay.beginSlice(0);
  delay.loaded(10);
  expect(delay.beginWait(100)).toBe(10);
  delay.beginSlice(113);
  delay.loaded(3);
  expect(delay.isDue).toBe(false);
  delay.loaded(2);
  expect(delay.beginWait(113)).toBe(2);
});

test('lowering the setting reduces or cancels the pending delay', () => {
  let setting = 1_000_000;
  const delay = new LoadDelay(() => setting);
  delay.beginSlice(0);
  delay.loaded(64);
  expect(delay.isOn).toBe(true);
  setting = 500_000;
  delay.beginSlice(0);
  expect(pay(delay, 0).tookMs).toBeCloseTo(32_000, 3);
  delay.loaded(64);
  setting = 0;
  delay.beginSlice(0);
  expect(delay.isDue).toBe(false);
  expect(delay.isOn).toBe(false);
});
