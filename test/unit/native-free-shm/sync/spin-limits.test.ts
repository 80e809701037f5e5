/** The spin limits, which follow the measured duration of short operations. */
import { expect, test } from 'vitest';
import { systemScheduler } from '../../../../native-free-shm/sync/scheduler.ts';
import { SPIN_LIMITS_WORDS, SpinLimits } from '../../../../native-free-shm/sync/spin-limits.ts';

/** Returns SpinLimits that have seen these durations, in microseconds, 500 times each. */
function after(...micros: number[]): SpinLimits {
  const spinLimits = new SpinLimits(systemScheduler);
  for (let round = 0; round < 500; round++) for (const one of micros) spinLimits.addSample(one / 1000);
  return spinLimits;
}

test('before the first sample a thread spins 32 µs for a holder and 256 µs for a queue', () => {
  expect([after().holderMs, after().queueMs]).toEqual([0.032, 0.256]);
});

test.each([0.1, 1, 3])('operations of %f µs give limits of 64 and 512 operations', (micros) => {
  const { holderMs, queueMs } = after(micros);
  expect(Math.abs((holderMs * 1000) / (64 * micros) - 1)).toBeLessThan(0.07);
  expect(queueMs).toBe(8 * holderMs);
});

test('each timeout in a row halves the spin for a queue, down to a sixteenth, and a success restores it', () => {
  const spinLimits = after();
  const shares = [false, false, false, false, false, true].map((hasSucceeded) => {
    spinLimits.recordSpin(hasSucceeded);
    return spinLimits.queueMs / spinLimits.queueSpinMs;
  });
  expect(shares).toEqual([2, 4, 8, 16, 16, 1]);
});

test('a minority of preempted operations hardly changes the limits', () => {
  expect(after(1, 1, 1, 10_000).holderMs / after(1).holderMs).toBeLessThan(1.15);
});

test('the limits stay in their range, and leave its ends again', () => {
  const [fast, slow] = [after(0), after(10_000)];
  expect([fast.holderMs, slow.holderMs]).toEqual([0.002048, 0.256]);
  fast.addSample(1);
  slow.addSample(0);
  expect(fast.holderMs).toBeGreaterThan(0.002048);
  expect(slow.holderMs).toBeLessThan(0.256);
});

test('threads that use the same words share their limits', () => {
  const words = new Int32Array(new SharedArrayBuffer(8 * SPIN_LIMITS_WORDS));
  const [one, same, other] = [SPIN_LIMITS_WORDS, SPIN_LIMITS_WORDS, 0].map(
    (index) => new SpinLimits(systemScheduler, words, index),
  );
  one.addSample(1);
  expect(same.queueMs).toBe(one.queueMs);
  expect(other.queueMs).toBeLessThan(one.queueMs);
});
