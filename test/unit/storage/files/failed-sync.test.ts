/**
 * A process that starts after a failed fsync finds bytes that are only in the page cache. It must make them durable
 * before it appends to them. The tests use the simulator's disk, which drops such bytes as Linux does.
 */
import { expect, test, vi } from 'vitest';
import { FileStore, prepareNewDirectory } from '../../../../src/features/raft/store/file-store.ts';
import { blockingDisk } from '../../../../src/features/raft/store/store-disk.ts';
import { createCommitLog } from '../../../../src/storage/files/commit-log-file.ts';
import { POLICY } from '../../../../src/storage/journal/journal-memory.ts';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { Disk } from '../../../simulation/server/world/disk.ts';
import { simulatedFiles } from '../../../simulation/server/world/machine-files.ts';
import { append, DIRECTORY, dataEntry, entriesOf, SALT } from '../../features/raft/store-samples.ts';
import { JournalWorld } from './journal-world.ts';

function newMachine() {
  const faults = { failsSyncs: false };
  const disk = new Disk();
  disk.makeDirectory('/data');
  disk.syncAll();
  const files = simulatedFiles({
    disk,
    descriptors: new Map(),
    readAheadBytes: 4096,
    beforeChange() {},
    beforeSync: () => !faults.failsSyncs,
    inPool: async (call) => call(),
  });
  const start = (shards: number) => new JournalWorld(files as never, shards, POLICY.always);
  return { faults, files, start, losePower: () => disk.losePower(new SeededChoice(1)) };
}

function commit(world: JournalWorld, key: string, bytes: number): void {
  for (const shard of world.journals.keys()) world.unit([shard], key, 'v'.repeat(bytes));
  world.sync();
}

test.each([
  ['one file', 1, 0],
  ['one file with several checkpoints', 1, 20],
  ['the commit log', 3, 20],
])('the AOF: %s', (_, shards, earlier) => {
  const { faults, files, start, losePower } = newMachine();
  const first = start(shards);
  if (shards > 1) first.control.useCommitLog(createCommitLog(first.place));
  for (let i = 0; i < earlier; i++) commit(first, `k${i}`, 10_000);
  faults.failsSyncs = true;
  commit(first, 'failed', shards === 1 ? 70_000 : 100);
  faults.failsSyncs = false;
  const writes = vi.spyOn(files, 'writePartsAt');
  const second = start(shards);
  // Most of what is known to be durable is not written again.
  if (shards === 1) expect(writes.mock.results.reduce((sum, { value }) => sum + value, 0)).toBeLessThan(140_000);
  commit(second, 'after', 1);
  losePower();
  expect(start(shards).replayed).toEqual(second.replayed.map((records) => [...records, '0 SET after v']));
  expect(second.replayed[0]).toHaveLength(earlier + 1);
});

test('the AOF: the previous increment of an interrupted rewrite', () => {
  const { faults, files, start, losePower } = newMachine();
  const first = start(1);
  faults.failsSyncs = true;
  first.unit([0], 'failed', 'v');
  first.journals[0].drain();
  // The sync fails without the knowledge of this journal, which would refuse to switch files.
  const { i32, fd } = first.control['words'][0];
  expect(() => files.syncData(i32[fd])).toThrow('EIO');
  faults.failsSyncs = false;
  first.rotate();
  commit(start(1), 'after', 1);
  losePower();
  expect(start(1).replayed).toEqual([['0 SET failed v', '0 SET after v']]);
});

test('the Raft log, if the process ends before it has undone the write', () => {
  const { faults, files, losePower } = newMachine();
  const disk = blockingDisk(files, files.link);
  const open = () => new FileStore({ disk, directory: DIRECTORY, salt: SALT, segmentBytes: () => 2 ** 20 }, 0);
  prepareNewDirectory(files, DIRECTORY);
  const entries = [1, 2, 3, 4].map((index) => dataEntry(index));
  const first = open();
  append(first, entries[0]);
  faults.failsSyncs = true;
  vi.spyOn(files, 'truncate').mockImplementationOnce(() => {});
  expect(() => append(first, entries[1], entries[2])).toThrow('EIO');
  faults.failsSyncs = false;
  append(open(), entries[3]);
  losePower();
  expect(entriesOf(open())).toEqual(entries);
});
