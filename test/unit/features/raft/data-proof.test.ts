import { expect, test } from 'vitest';
import { systemFiles } from '../../../../src/env/files.ts';
import { beginProof } from '../../../../src/features/raft/data/data-proof.ts';
import { NO_STATUS } from '../../../../src/features/raft/driver/status-publisher.ts';
import { createRaftMemory, SharedRaftState } from '../../../../src/features/raft/raft-memory.ts';
import { Journal } from '../../../../src/storage/journal/journal.ts';
import { createJournalMemory, JournalWords } from '../../../../src/storage/journal/journal-memory.ts';

test('a snapshot is confirmed only after its writes are committed and a majority has answered a ReadIndex', () => {
  const memory = createJournalMemory(2, { hasDurabilityProvider: true, blockBytes: 4096, chainBytes: 1 << 20 });
  const [region] = new SharedRaftState(createRaftMemory(2)).regions;
  const journal = new Journal(memory, 1, systemFiles);
  const write = (): number => {
    journal.begin(1);
    journal.command(0, 1);
    journal.argText('FLUSHDB');
    journal.publish();
    return journal.head();
  };
  const head = write();
  const first = beginProof(memory, region);
  region.store({ ...NO_STATUS, indexReadsConfirmed: 1 });
  expect(first()).toBe(false);
  const second = beginProof(memory, region);
  write();
  new JournalWords(memory, 1).resetDurable(head);
  expect([first(), second()]).toEqual([true, false]);
  region.store({ ...NO_STATUS, indexReadsConfirmed: 2 });
  expect(second()).toBe(true);
});
