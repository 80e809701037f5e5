/**
 * Each snapshot transfer makes the leader send the whole snapshot, so a transfer that keeps failing must be retried
 * with exponential backoff.
 */
import { expect, test } from 'vitest';
import { Leadership } from '../../../../src/features/raft/core/leadership.ts';
import { RaftLog } from '../../../../src/features/raft/core/raft-log.ts';
import { headAt, memberWithId, STORY_TIMING } from '../../../simulation/raft-transcripts/story-node.ts';

test('the pause doubles with each failed transfer up to a limit, until one succeeds', () => {
  const log = new RaftLog({ read: () => [] });
  log.reset(headAt(5, 1, { nodes: [1, 2].map((id) => memberWithId(id, true)) }));
  const options = { id: 1, timing: STORY_TIMING, messageBytes: 64, random: () => 0 };
  const leadership = new Leadership(options, 2, log, [], 0);
  const pauseAfter = (hasArrived: boolean): number => {
    leadership.snapshotEnded(2, hasArrived, 0);
    return leadership.follower(2)!.snapshotAtMs / STORY_TIMING.electionMs;
  };
  expect(Array.from({ length: 6 }, () => pauseAfter(false))).toEqual([1, 2, 4, 8, 16, 16]);
  expect([pauseAfter(true), pauseAfter(false)]).toEqual([2, 1]);
});
