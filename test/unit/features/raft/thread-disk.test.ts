import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { processHost } from '../../../../src/env/process-host.ts';
import { ThreadDisk } from '../../../../src/features/raft/node/thread-disk.ts';
import { VoteFile } from '../../../../src/features/raft/store/vote-file.ts';
import { DiskWaits } from '../../../../src/storage/journal/disk-waits.ts';
import { createJournalMemory } from '../../../../src/storage/journal/journal-memory.ts';

test('the sync of a vote counts as a wait for the disk', () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-vote-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  let nowMs = 0;
  const memory = createJournalMemory(1, { blockBytes: 256, chainBytes: 4096 });
  const waits = new DiskWaits(memory, { monotonicMs: () => (nowMs += 500) });
  const { files } = new ThreadDisk(processHost, waits);
  VoteFile.create(files, directory);
  const votes = new VoteFile(files, directory);
  waits.reset();
  votes.save({ term: 1, votedFor: 1 });
  votes.close();
  expect(waits.slowWaits('consensus_log')).toBe(1);
});
