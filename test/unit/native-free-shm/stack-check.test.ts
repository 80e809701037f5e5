import { expect, test } from 'vitest';
import { hasStack, OPERATION_STACK_BYTES } from '../../../native-free-shm/stack-check.ts';
import { withStackLeft } from '../../support/stack-left.ts';

test('the stack check holds before and after V8 optimizes it', () => {
  for (let round = 0; round < 20; round++) {
    expect(withStackLeft(OPERATION_STACK_BYTES - 4096, hasStack)).toBe(false);
    expect(withStackLeft(2 * OPERATION_STACK_BYTES + 4096, hasStack)).toBe(true);
    for (let i = 0; i < 10_000; i++) hasStack();
  }
});
