/** Sync lanes start only on request. Syncs do not wait for the lanes to start. */
import { expect, test } from 'vitest';
import { OPEN } from '../../../../src/env/files.ts';
import { createJournalMemory } from '../../../../src/storage/journal/journal-memory.ts';
import { SyncLanes, takeLaneRequest } from '../../../../src/storage/journal/sync-lanes.ts';
import { MemoryFiles } from './memory-files.ts';

test('files are synced without lanes, and a request for lanes is taken only once', () => {
  const files = new MemoryFiles();
  files.makeDirectory('/');
  const fds = ['/a', '/b', '/c'].map((path) => files.open(path, OPEN.create));
  const memory = createJournalMemory(3, { lanes: 2 });
  const lanes = new SyncLanes(memory, files);
  expect(lanes.sync(fds)).toBe(-1);
  expect(takeLaneRequest(memory)).toBe(false);
  lanes.request();
  expect(lanes.sync(fds)).toBe(-1);
  expect(takeLaneRequest(memory)).toBe(true);
  lanes.request();
  expect(takeLaneRequest(memory)).toBe(false);
});

test('a failed sync is reported with its file index and errno', () => {
  const files = new MemoryFiles();
  files.makeDirectory('/');
  const fds = ['/a', '/b', '/c'].map((path) => files.open(path, OPEN.create));
  const lanes = new SyncLanes(createJournalMemory(3, { lanes: 2 }), files);
  files.failSyncs = 1;
  expect(lanes.sync(fds)).toBe(0);
  expect(lanes.errno).toBeLessThan(0);
  expect(lanes.sync(fds)).toBe(-1);
});
