/** Tests how long a member that has transferred its leadership waits before the save of its shutdown. */
import { expect, test } from 'vitest';
import type { Host } from '../../../../src/env/host.ts';
import { untilComplete } from '../../../../src/features/raft/node/raft-main.ts';
import { createRaftMemory, MODE, SharedRaftState, STATUS } from '../../../../src/features/raft/raft-memory.ts';

/** Returns the duration of the wait of a follower that has applied its whole log, and hears from a leader later. */
async function waitedMs(hasLed: boolean, contactMs: number): Promise<number> {
  const words = new SharedRaftState(createRaftMemory(2));
  const [region] = words.regions;
  region.mode = MODE.following;
  region.status[STATUS.applied] = region.status[STATUS.committed] = 8;
  region.status[STATUS.freshAtMs] = Number.NEGATIVE_INFINITY;
  let nowMs = 0;
  const pause = async (ms: number): Promise<void> => {
    nowMs += ms;
    if (nowMs >= contactMs) region.status[STATUS.freshAtMs] = nowMs;
  };
  await untilComplete(words, hasLed ? [region] : [], { clock: { uptimeMs: () => nowMs }, pause } as unknown as Host);
  return nowMs;
}

test('a former leader waits for its successor, because until then it can fall behind again', async () => {
  expect(await waitedMs(true, 100)).toBe(100);
});

test('a former leader without a successor waits for ten seconds', async () => {
  expect(await waitedMs(true, Number.POSITIVE_INFINITY)).toBe(10_000);
});

test('a member that has not led does not wait for a leader', async () => {
  expect(await waitedMs(false, 100)).toBe(0);
});
