/** Which regions WAIT covers. On real servers, a follower cannot be made to lag in only one of them. */
import { expect, test } from 'vitest';
import type { Session } from '../../../../src/engine/api/session/session.ts';
import { waitingForCopies } from '../../../../src/features/raft/commands/quorum-wait.ts';
import { RaftClient, raftClient } from '../../../../src/features/raft/raft-client.ts';
import { MODE, type SharedRegionState } from '../../../../src/features/raft/raft-memory.ts';
import { Args } from '../../../../src/resp/args.ts';
import { ReplyWriter } from '../../../../src/resp/reply-writer.ts';

/** Returns the reply to WAIT after writes in these regions. Region 0 has reached one follower, and region 1 both. */
function waitAfterWritesIn(written: number[], durable = 1): string {
  const regions = [1, 2].map((followers, number) => ({
    number,
    mode: MODE.paused,
    status: new Float64Array(32),
    followersWith: (index: number) => (Number.isFinite(index) ? followers : 0),
  })) as unknown as SharedRegionState[];
  const server = {
    features: { raft: { regions, count: 2, regionOf: (shard: number) => regions[shard] } },
    journals: regions.map((_, shard) => ({ shard, head: () => 1, durable: () => durable })),
    settings: { text: () => '' },
    replication: { changedNow: () => 0, isOpen: false },
  };
  const session = { server, states: { raft: new RaftClient() } } as unknown as Session;
  for (const region of written) raftClient(session).recordWrite(regions[region], region, 1);
  const reply = new ReplyWriter();
  waitingForCopies(() => ({ local: null, replicas: 0, timeoutMs: 0 }))(session, Args.ofList(['WAIT']), reply);
  return reply.buf.toString('latin1', 0, reply.pos);
}

test('WAIT covers the writes in earlier regions, and no other region for a client that uses only one', () => {
  expect([waitAfterWritesIn([1, 1]), waitAfterWritesIn([0, 1]), waitAfterWritesIn([0, 1, 1])]).toEqual([
    ':2\r\n',
    ':1\r\n',
    ':1\r\n',
  ]);
});

test('WAIT counts no follower for writes in several regions that are not committed yet', () => {
  expect(waitAfterWritesIn([0, 1], 0)).toBe(':0\r\n');
});
