/** Which threads a group commit on a worker wakes. */
import { expect, test } from 'vitest';
import { WorkerDurability } from '../../../../src/server/worker/worker-durability.ts';
import { createJournalMemory, GLOBAL, SYNC_STATISTIC } from '../../../../src/storage/journal/journal-memory.ts';
import type { ShardAccess } from '../../../../src/storage/shard/shard-access.ts';

test('a registered worker that syncs wakes itself, because no later group commit would release its held replies', () => {
  const memory = createJournalMemory(1, { blockBytes: 256, chainBytes: 256 * 64 });
  new Float64Array(memory.control)[GLOBAL.statistics + SYNC_STATISTIC.lastSyncMs] = 0.1;
  let rings = 0;
  const access = { doorbells: [{ ring: () => rings++ }] } as unknown as ShardAccess;
  const durability = new WorkerDurability(memory, access, 0);
  durability.syncHere();
  expect(rings).toBe(0);
  durability.awaitDurable();
  durability.syncHere();
  expect(rings).toBe(1);
});
