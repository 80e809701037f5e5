/**
 * Only the leader emits the `new` keyspace event. Events are forwarded to all members, so a follower's own event would
 * be a duplicate.
 */
import { expect, test } from 'vitest';
import { MODE } from '../../../../src/features/raft/raft-memory.ts';
import { DataRig } from './data-rig.ts';

test.each(['following', 'loading'] as const)('a key replicated to a %s region queues no new-key event', (mode) => {
  const [leader, member] = [new DataRig(MODE.leading), new DataRig(MODE[mode])];
  const { ctx } = member.worker.executor;
  ctx.signalNewKeys(true);
  leader.send('SET', 'key', 1);
  member.apply(leader.cut());
  expect(ctx.spaces.some((ks) => ks.count(0) === 1)).toBe(true);
  expect(ctx.modified.count).toBe(0);
});
