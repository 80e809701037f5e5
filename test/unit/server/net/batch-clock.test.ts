import { expect, test } from 'vitest';
import { BatchClock } from '../../../../src/server/net/batch-clock.ts';

test('only batches of the same event loop turn share a clock reading, and for at most a millisecond', () => {
  let nowMs = 0;
  const clock = new BatchClock(
    () => nowMs,
    () => nowMs,
  );
  /** Simulates a batch that takes `ms`, and returns the monotonic time that the batch observed. */
  const batch = (ms: number): number => {
    clock.beginBatch();
    clock.uptimeMs = nowMs += ms;
    return clock.monotonicMs;
  };
  expect([batch(0.25), batch(0.25)]).toEqual([0, 0.25]);
  clock.beginTurn();
  expect([batch(0.5), batch(0.5), batch(0.25), batch(0.25)]).toEqual([0.5, 0.5, 1.5, 1.5]);
  clock.endTurn();
  expect(batch(0.25)).toBe(2);
  clock.beginTurn();
  expect(batch(0.25)).toBe(2.25);
});
