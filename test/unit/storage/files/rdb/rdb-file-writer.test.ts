/** The syncs of an RDB file while it is being written. */
import { expect, test } from 'vitest';
import { RdbFileWriter } from '../../../../../src/storage/files/rdb/rdb-file-writer.ts';
import { MemoryFiles } from '../../journal/memory-files.ts';

const MIB = Buffer.alloc(2 ** 20);

test.each([
  [0, [4, 8]],
  [5, [5, 9]],
  [11, []],
])('if syncs are allowed from %i MiB on, the file is synced after %j of its 10 MiB', (first, expected) => {
  const files = new MemoryFiles();
  const file: RdbFileWriter = new RdbFileWriter(
    files,
    '/data/temp.rdb',
    undefined,
    () => file.bytes >= first * MIB.length,
  );
  const synced: number[] = [];
  files.onSync = () => void synced.push(file.bytes / MIB.length);
  for (let i = 0; i < 10; i++) file.write(MIB);
  expect(synced).toEqual(expected);
});

test('a failed incremental sync fails the write, because the final sync would not report the error again', () => {
  const files = new MemoryFiles();
  const file = new RdbFileWriter(files, '/data/temp.rdb', undefined, () => true);
  files.failSyncs = 1;
  expect(() => file.write(Buffer.alloc(4 * MIB.length))).toThrow('EIO');
});
