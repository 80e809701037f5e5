/** Log entries are cut without latches, and must still contain pipelines in their order (pipeline-order.ts). */
import { afterEach, test } from 'vitest';
import { commandReaders } from '../checkers/order-readers.ts';
import { expectOrder, MANY_WORKERS } from '../checkers/pipeline-order.ts';
import { RaftGroup } from './raft-group.ts';

/** The follower is always fresh enough for this mode, so it reads its own data instead of asking the leader. */
const LOCAL_READS = ['CLIENT', 'CONSISTENCY', 'STALE', 600_000];

const group = new RaftGroup();
afterEach(() => group.removeAll());

// Raft excludes `cross-shard ring`.
test('neither a follower nor the leader shows a flag before its data', async () => {
  await group.start(2, { ...MANY_WORKERS, 'raft-election-timeout': 15_000, 'raft-wait': 45_000 });
  const leader = await group.leader();
  await group.untilApplied();
  const kinds = ['MGET', 'a pipeline of reads'] as const;
  const readers = [
    ...(await commandReaders(group.others(leader)[0], kinds, LOCAL_READS)),
    ...(await commandReaders(leader, kinds)),
  ];
  await expectOrder(leader.port, readers, 'in_order_consensus');
});
