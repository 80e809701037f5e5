/** Tests that workers cannot keep a latch from the thread that writes a snapshot. */

import { expect, test, vi } from 'vitest';
import { createSaveState } from '../../../../src/engine/stats/save-state.ts';
import { processHost, systemPlatform } from '../../../../src/env/process-host.ts';
import { BackgroundPace } from '../../../../src/server/persistence/background-pace.ts';
import type { SaveTask } from '../../../../src/server/threads/background-tasks.ts';
import { ShardAccess } from '../../../../src/storage/shard/shard-access.ts';
import { InProcess } from '../../commands/in-process.ts';

test('the writer acquires a latch that a worker always wants with priority', () => {
  const { shared, access: worker } = new InProcess({ shards: 1 });
  // As in a server, the worker has no doorbell for this thread.
  const thread = worker.doorbells.length;
  const writer = new ShardAccess(shared, thread, thread, systemPlatform);
  const pace = new BackgroundPace(processHost, writer, {
    thread,
    writer: 0,
    shared,
    saves: createSaveState(0),
  } as SaveTask);
  using sleep = vi.spyOn(Atomics, 'wait').mockImplementation(() => {
    if (sleep.mock.calls.length > 1000) throw new Error('the writer starves');
    if (worker.latchPriority.mine()) worker.latchPriority.end();
    if (worker.latchPriority.request()) worker.latchPriority.want(worker.latches, 1);
    return 'timed-out';
  });
  // No time passes in the mocked sleeps, so a wait of several milliseconds can only have been counted in sleeps.
  expect(pace.awaitLatch(writer.latches[0])).toBeCloseTo(0.2 * sleep.mock.calls.length, 0);
  expect([writer.latches[0].held(), worker.latchPriority.mine()]).toEqual([true, true]);
});
