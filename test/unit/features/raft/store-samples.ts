/** Creates stores on in-memory files, and sample data for them. */
import { writeSynced } from '../../../../src/env/files.ts';
import type { LogEntry } from '../../../../src/features/raft/core/raft-types.ts';
import { FileStore, prepareNewDirectory } from '../../../../src/features/raft/store/file-store.ts';
import { blockingDisk } from '../../../../src/features/raft/store/store-disk.ts';
import { ReorderingFiles } from './reordering-files.ts';

export const DIRECTORY = '/raft';
export const REGION = '/raft/region-0';
export const SALT = 0x1234;

export function newFiles(): ReorderingFiles {
  const files = new ReorderingFiles();
  prepareNewDirectory(files, DIRECTORY);
  return files;
}

export function openStore(files: ReorderingFiles, region = 0, segmentBytes = 200): FileStore {
  const disk = blockingDisk(files, (from, to) => files.link(from, to));
  return new FileStore({ disk, directory: DIRECTORY, salt: SALT, segmentBytes: () => segmentBytes }, region);
}

export function dataEntry(index: number, term = 1, length = 10): LogEntry {
  return { index, term, kind: 'data', bytes: Buffer.alloc(length, `${index}/${term} `) };
}

export function append(store: FileStore, ...entries: LogEntry[]): void {
  store.append(entries, (error) => {
    if (error !== null) throw error;
  });
}

export function entriesOf(store: FileStore, first = store.firstIndex): LogEntry[] {
  const entries: LogEntry[] = [];
  while (first + entries.length <= store.lastIndex)
    entries.push(...store.read(first + entries.length, store.lastIndex, 100));
  return entries;
}

export function adopt(files: ReorderingFiles, store: FileStore, index: number, term: number): void {
  const path = store.newSnapshotPath();
  writeSynced(files, path, Buffer.from(`data at ${index}`));
  store.adoptSnapshot(path, { index, term, members: { nodes: [] }, shards: { first: 0, end: 2 } });
}
