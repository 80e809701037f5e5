/** Checks that the tests run with the engine's assertions, and that each assertion finds a planted violation. */

import { expect, test, vi } from 'vitest';
import { DONE } from '../../../../../src/engine/api/session/verdict.ts';
import type { Executor } from '../../../../../src/engine/dispatch/run/executor.ts';
import { ShardList } from '../../../../../src/storage/shard/shard-list.ts';
import { InProcess } from '../../../commands/in-process.ts';

test.each<[string, (executor: Executor) => unknown]>([
  ['sets the time of shard 0 without its latch', ({ latching }) => vi.spyOn(latching, 'acquire').mockReturnValue(DONE)],
  ['runs without the latch', ({ latched }) => vi.spyOn(latched.latches[1], 'tryAcquire').mockReturnValue(true)],
  ['under the shared latch', shareAlways],
  ['held after a command', ({ latched }) => vi.spyOn(latched, 'release').mockReturnValue()],
  ['held while a command acquires', ({ latched }) => latched.latches[0].tryAcquire()],
  ['session is still set after a command', ({ ctx }) => vi.spyOn(ctx, 'exit').mockReturnValue()],
  ['session is still set when the next client enters', ({ ctx }) => ctx.enter(null)],
  ['shard 0 is latched after shard 1', (executor) => changeRoute(executor, [1, 0])],
  ['writes to shard 1 without its latch', (executor) => changeRoute(executor, [0])],
])('an assertion fails with "%s" if that fault is planted', (text, plant) => {
  const server = new InProcess({ shards: 2 });
  const { executor } = server.parts();
  const violations: string[] = [];
  executor.latched.fail = (error) => {
    violations.push(error.message);
    throw error;
  };
  plant(executor);
  try {
    server.run('MSET', 'a', '1', 'b', '2');
  } catch (error) {
    if (violations.length === 0) throw error;
  }
  expect(violations[0]).toContain(text);
});

function shareAlways({ latching }: Executor): void {
  const acquire = latching.acquireSpinning.bind(latching);
  latching.acquireSpinning = (wanted) => acquire(wanted, true);
}

/** Makes the router select `shards` for every command, whichever shards its keys are in. */
function changeRoute({ router }: Executor, shards: number[]): void {
  const route = router.route.bind(router);
  router.route = (...call) => {
    const outcome = route(...call);
    const list = new ShardList(2);
    for (const shard of shards) list.add(shard);
    router.selectShards(list);
    return outcome;
  };
}
