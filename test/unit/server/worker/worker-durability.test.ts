/** Which threads a group commit on a worker wakes, and how a worker waits for a busy journal. */
import { closeSync, openSync } from 'node:fs';
import { devNull } from 'node:os';
import { expect, onTestFinished, test } from 'vitest';
import { processHost } from '../../../../src/env/process-host.ts';
import { WorkerDurability } from '../../../../src/server/worker/worker-durability.ts';
import {
  createJournalMemory,
  GLOBAL,
  JournalWords,
  openJournal,
  POLICY,
  releaseWord,
  SYNC_STATISTIC,
} from '../../../../src/storage/journal/journal-memory.ts';
import type { ShardAccess } from '../../../../src/storage/shard/shard-access.ts';

test('a registered worker that syncs wakes itself, because no later group commit would release its held replies', () => {
  const memory = createJournalMemory(1, { blockBytes: 256, chainBytes: 256 * 64 });
  new Float64Array(memory.control)[GLOBAL.statistics + SYNC_STATISTIC.lastSyncMs] = 0.1;
  let rings = 0;
  const access = { doorbells: [{ ring: () => rings++ }] } as unknown as ShardAccess;
  const durability = new WorkerDurability(memory, access, 0, processHost);
  durability.syncHere();
  expect(rings).toBe(0);
  durability.awaitDurable();
  durability.syncHere();
  expect(rings).toBe(1);
});

test('drainAllBlocking writes the records after another thread has released the lock', () => {
  const memory = createJournalMemory(1, { blockBytes: 256, chainBytes: 256 * 64 });
  const fd = openSync(devNull, 'w');
  onTestFinished(() => closeSync(fd));
  openJournal(memory, 0, { position: 0, fd, fileBytes: 0, salt: 1, policy: POLICY.no });
  const durability = new WorkerDurability(memory, {} as ShardAccess, 0, processHost);
  const [journal] = durability.journals;
  journal.begin(0);
  journal.command(0, 1);
  journal.argText('PING');
  journal.publish();
  const { i32 } = new JournalWords(memory, 0);
  i32[GLOBAL.flush] = 1;
  durability.control.nap = () => releaseWord(i32, GLOBAL.flush);
  durability.drainAllBlocking();
  expect(journal.undrained()).toBe(false);
});
