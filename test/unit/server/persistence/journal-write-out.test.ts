/**
 * Checks that the journals are written to their AOF files at process exit, even if another thread is in the middle of a
 * write.
 */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { OPEN, systemFiles } from '../../../../src/env/files.ts';
import { processHost } from '../../../../src/env/process-host.ts';
import { writeOutJournals } from '../../../../src/server/persistence/journal-write-out.ts';
import { Journal } from '../../../../src/storage/journal/journal.ts';
import {
  createJournalMemory,
  GLOBAL,
  JournalWords,
  openJournal,
  POLICY,
} from '../../../../src/storage/journal/journal-memory.ts';

const directory = mkdtempSync(join(tmpdir(), 'skein-write-out-'));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

function setUp() {
  const memory = createJournalMemory(2, { blockBytes: 4096, chainBytes: 65536 });
  for (let shard = 0; shard < 2; shard++) {
    const fd = systemFiles.open(join(directory, `file-${shard}-${performance.now()}`), OPEN.create);
    openJournal(memory, shard, { position: 0, fd, fileBytes: 0, salt: 1, policy: POLICY.no });
    const journal = new Journal(memory, shard, systemFiles);
    journal.begin(0);
    journal.command(0, 1);
    journal.argText('PING');
    journal.publish();
  }
  return { memory, words: new JournalWords(memory, 0) };
}

test('writeOutJournals writes the pending records of every shard', () => {
  const { memory } = setUp();
  expect(writeOutJournals(processHost, memory)).toBe(true);
  for (let shard = 0; shard < 2; shard++) expect(new Journal(memory, shard, systemFiles).undrained()).toBe(false);
});

test('waits a limited time for a thread that is writing', () => {
  const { memory, words } = setUp();
  Atomics.store(words.i32, GLOBAL.flush, 1);
  const begun = performance.now();
  expect(writeOutJournals(processHost, memory)).toBe(false);
  const tookMs = performance.now() - begun;
  expect(tookMs).toBeGreaterThan(900);
});
