/**
 * Loads a stopped server's AOF up to a FLUSHALL or FLUSHDB. Such a command holds all latches and is recorded in every
 * shard, so the records before it in each shard are one state of the server.
 */
import { findForeignLink, systemFiles } from '../../env/files.ts';
import { runToEnd } from '../../env/pauses.ts';
import type { Args } from '../../resp/args.ts';
import { TOP_MANIFEST } from '../../storage/files/data-set.ts';
import { isRdbFile } from '../../storage/files/rdb/rdb-file-reader.ts';
import { type FileRange, replaySteps } from '../../storage/files/replay.ts';
import { checkCommitLog, refuseForeignFiles, replayDataSet } from '../check/data-set-replay.ts';
import { BackupError } from '../transfer/sync-link.ts';
import type { Recovered } from './archive-replay.ts';

interface RecordedFlush {
  /** The index of the file, and the offset of the record or of its MULTI. */
  readonly file: number;
  readonly offset: number;
  readonly text: string;
}

/**
 * Loads the data set in `directory` without its last `count` flushes and the writes after them. The caller must hold
 * the lock. Throws BackupError, and the errors of `replayDataSet`.
 */
export function replayBeforeFlush(directory: string, count: number, databases: number | null): Recovered {
  if (!systemFiles.exists(`${directory}/${TOP_MANIFEST}`))
    throw new BackupError(`${directory} has no AOF of a single Skein server. Restore a backup or an archive.`);
  const link = findForeignLink(directory, 2);
  if (link !== null) throw new BackupError(`root does not follow the symbolic link ${link}. Run as its owner.`);
  refuseForeignFiles(directory);
  checkCommitLog(directory, true);
  let text = '';
  let total = 0;
  const { data, skipped } = replayDataSet(directory, databases, (files) => {
    const flushes = flushesIn(files);
    const flush = flushes.at(-count);
    total = flushes.length;
    if (flush === undefined)
      throw new BackupError(
        `The AOF does not contain ${count === 1 ? 'a flush' : `${count} flushes`}. It may have been rewritten since. Restore a backup or an archive.`,
      );
    text = flush.text;
    return [...files.slice(0, flush.file), { ...files[flush.file], end: flush.offset }];
  });
  if (skipped.length > 0)
    throw new BackupError(`${skipped.length} records cannot be applied. See: skein check --replay ${directory}`);
  return {
    data,
    notes: [
      `This is the state before ${text}, flush ${total - count + 1} of ${total} in the AOF. All later writes are left out.`,
      'The AOF lacks keys with the durability rule none. If the flush was in a transaction or a script, its earlier writes may be included.',
    ],
  };
}

function flushesIn(files: readonly FileRange[]): RecordedFlush[] {
  const flushes: RecordedFlush[] = [];
  for (const [file, range] of files.entries()) {
    if (isRdbFile(systemFiles, range.path)) continue;
    let multiAt = -1;
    const bracket = (opens: boolean, offset: number): void => {
      multiAt = opens ? offset : -1;
    };
    const apply = (db: number, args: Args, at: number): boolean => {
      const offset = multiAt < 0 ? at : multiAt;
      if (args.equalsIgnoreCase(0, 'flushall')) flushes.push({ file, offset, text: 'FLUSHALL' });
      if (args.equalsIgnoreCase(0, 'flushdb')) flushes.push({ file, offset, text: `FLUSHDB of database ${db}` });
      return true;
    };
    runToEnd(replaySteps(systemFiles, [range], { apply, bracket, progress() {} }));
  }
  return flushes;
}
