/** Tests when the acceptor stops the background thread. */
import { expect, test } from 'vitest';
import { unusedThreadTask } from '../../../../src/server/persistence/unused-thread.ts';

function simulate() {
  const state = { isNeeded: false, dataBytes: 0, changes: 0, uses: 1, stops: 0 };
  const task = unusedThreadTask({
    host: { trimMemory() {}, watch() {} },
    thread: {
      get uses() {
        return state.uses;
      },
      stop: async () => ++state.stops > 0,
    },
    isNeeded: () => state.isNeeded,
    dataBytes: () => state.dataBytes,
    changes: () => state.changes,
  });
  let nowMs = 0;
  /** Runs the task once a second, each time after `before`. Returns true if the task has stopped the thread. */
  const advance = (seconds: number, before = (): unknown => null): boolean => {
    for (let second = 0; second < seconds; second++) {
      before();
      task.run((nowMs += 1000));
    }
    return state.stops > 0;
  };
  return { state, advance };
}

type State = ReturnType<typeof simulate>['state'];

test.each<[string, (state: State) => unknown]>([
  ['clients write', (state) => state.changes++],
  ['the thread gets tasks', (state) => state.uses++],
  ['a snapshot is running', (state) => (state.isNeeded = true)],
  ['the data set is large', (state) => (state.dataBytes = 64 * 2 ** 20)],
])('the thread keeps running while %s, and stops five seconds later', (_, keepsThread) => {
  const { state, advance } = simulate();
  expect(advance(20, () => keepsThread(state))).toBe(false);
  Object.assign(state, { isNeeded: false, dataBytes: 0 });
  expect(advance(4)).toBe(false);
  expect(advance(1)).toBe(true);
});
