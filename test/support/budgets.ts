/** Budgets for tests of code that runs without a command. */
import { HEAP_SHARE } from '../../native-free-shm/heap-budget.ts';
import { Budget, NO_SHARD_LIMITS } from '../../src/engine/api/budget.ts';

/** Returns a budget with `heapBytes` of its heap allowance left. */
export function budgetWith(heapBytes: number = HEAP_SHARE.request): Budget {
  const budget = new Budget('onePiece', NO_SHARD_LIMITS);
  budget.hold(HEAP_SHARE.request - heapBytes);
  return budget;
}

/** Runs all steps as the engine does, and returns the number of pauses between them. */
export function pausesOf(budget: Budget, steps: Iterable<unknown>): number {
  let pauses = 0;
  for (const _ of steps) {
    budget.endStep();
    pauses++;
  }
  return pauses;
}
