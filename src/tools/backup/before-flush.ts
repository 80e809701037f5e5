/**
 * Loads a stopped server's AOF up to a FLUSHALL or FLUSHDB. Such a command holds all latches and is recorded in every
 * shard, so the records before its transaction in each shard are one state of the server.
 */
import { findForeignLink, systemFiles } from '../../env/files.ts';
import { TOP_MANIFEST } from '../../storage/files/data-set.ts';
import { recordedFlushes } from '../../storage/files/recorded-flushes.ts';
import { checkCommitLog, refuseForeignFiles, replayDataSet } from '../check/data-set-replay.ts';
import { BackupError } from '../transfer/sync-link.ts';
import type { Recovered } from './archive-choice.ts';
import { countKeys } from './archive-replay.ts';
import type { RestoreOptions } from './restore-options.ts';

/**
 * Loads the data set in `directory` without its last flushes and the writes after them. The caller must hold
 * the lock. Throws BackupError, and the errors of `replayDataSet`.
 */
export function replayBeforeFlush(directory: string, options: RestoreOptions): Recovered {
  const { flushes: count } = options;
  if (!systemFiles.exists(`${directory}/${TOP_MANIFEST}`))
    throw new BackupError(`${directory} has no AOF of a single Skein server. Restore a backup or an archive.`);
  const link = findForeignLink(directory, 2);
  if (link !== null) throw new BackupError(`root does not follow the symbolic link ${link}. Run as its owner.`);
  refuseForeignFiles(directory);
  checkCommitLog(directory, true);
  let text = '';
  let total = 0;
  const { data, skipped } = replayDataSet(directory, options, (files) => {
    const flushes = recordedFlushes(systemFiles, files);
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
  if (countKeys(data) === 0)
    throw new BackupError(
      `There were no keys before that flush. To go back one more:\n  ${options.commandFor({ flushes: count + 1 })}`,
    );
  return {
    data,
    notes: [
      `This is the state before ${text}, flush ${total - count + 1} of ${total} in the AOF. All later writes are left out.`,
      'The AOF lacks keys with the durability rule none.',
    ],
  };
}
