import { expect, test } from 'vitest';
import { QuantumClock } from '../../../../src/server/net/quantum-clock.ts';

test('only quanta of the same event loop turn share a clock reading, and for at most a millisecond', () => {
  let nowMs = 0;
  const clock = new QuantumClock(
    () => nowMs,
    () => nowMs,
  );
  /** Simulates a quantum that takes `ms`, and returns the monotonic time that the quantum observed. */
  const quantum = (ms: number): number => {
    clock.beginQuantum();
    clock.uptimeMs = nowMs += ms;
    return clock.monotonicMs;
  };
  expect([quantum(0.25), quantum(0.25)]).toEqual([0, 0.25]);
  clock.beginTurn();
  expect([quantum(0.5), quantum(0.5), quantum(0.25), quantum(0.25)]).toEqual([0.5, 0.5, 1.5, 1.5]);
  clock.endTurn();
  expect(quantum(0.25)).toBe(2);
  clock.beginTurn();
  expect(quantum(0.25)).toBe(2.25);
});
