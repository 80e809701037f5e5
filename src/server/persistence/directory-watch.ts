/**
 * Detects that the data files were removed or replaced while the server is running. The OS reports no error in that
 * case: writes and syncs of open files succeed, although a restart will not find the files.
 */

import { join } from 'node:path';
import { ERRNO } from '../../env/files.ts';
import { isSystemError } from '../../env/thrown.ts';
import { makingDirectories, TOP_MANIFEST } from '../../storage/files/data-set.ts';
import { JOURNAL_STATE, JournalWords } from '../../storage/journal/journal-memory.ts';
import { PROCESS, STATE } from '../../storage/shard/shared-memory.ts';
import type { DataFiles, DataFilesDeps } from './data-files.ts';
import { type Claims, claimsOf, isClaimed } from './directory-claim.ts';

export const WATCH_EVERY_MS = 500;

/**
 * Returns a message that says why the data at `path` is lost, or null if it is intact. A system error thrown by
 * `isGone` counts as a loss, because the server must not acknowledge writes to files that it cannot find.
 */
export function describeDataLoss(path: string, isGone: () => boolean): string | null {
  try {
    return isGone() ? `${path} or its lock was removed or replaced while the server was running` : null;
  } catch (error) {
    if (isSystemError(error)) return `${path} cannot be accessed: ${error.message}`;
    throw error;
  }
}

/**
 * Reports the loss of the journal files as a failed fsync, and the loss of the RDB file's directory as a failed save.
 * Runs on the acceptor.
 */
export class DirectoryWatch {
  private readonly dataFiles: DataFiles;
  private readonly deps: DataFilesDeps;
  private readonly claims: Claims;
  private readonly journals: JournalWords[];
  /** The RDB path that the settings specified at the previous check. */
  private wantedSnapshot = '';

  constructor(dataFiles: DataFiles) {
    const { deps } = dataFiles;
    this.dataFiles = dataFiles;
    this.deps = deps;
    this.claims = claimsOf(deps.host);
    this.journals = Array.from({ length: deps.memory.shards }, (_, shard) => new JournalWords(deps.memory, shard));
  }

  check(): void {
    const { dataFiles } = this;
    const { access, memory } = this.deps;
    if (memory.hasDurabilityProvider || (access.stateBits() & STATE.loading) !== 0) return;
    // The other operations may be moving the files, and check the directory themselves.
    if (dataFiles.state !== 'idle' && dataFiles.state !== 'rewriting') return;
    if (dataFiles.isOn) this.checkJournal();
    else this.checkSnapshot();
  }

  private checkJournal(): void {
    const { claims } = this;
    const { control } = this.dataFiles;
    const { host, access, log } = this.deps;
    const { files } = host;
    if (access.process[PROCESS.claimedDirectory] === 0 && (control.state & JOURNAL_STATE.syncFailed) !== 0) return;
    const directory = claims.pathOf('journal');
    const isRemoved = ({ i32, fd }: JournalWords): boolean => i32[fd] >= 0 && files.statusOfOpen(i32[fd]).nlink === 0;
    // A manifest in the `.making` directory also counts, because the next start completes an interrupted move of a new
    // data set.
    const lacksManifest = (): boolean =>
      [directory, ...makingDirectories(directory)].every((one) => files.identity(join(one, TOP_MANIFEST)) === '');
    const loss = describeDataLoss(
      directory,
      () =>
        claims.isLost('journal') ||
        !isClaimed(access.process, { files, directory }) ||
        this.journals.some(isRemoved) ||
        lacksManifest(),
    );
    if (loss === null) return;
    // Drops the claim so that no rewrite or renewal overwrites what is at that path now, which may be a backup or
    // another server's data.
    access.process[PROCESS.claimedDirectory] = 0;
    control.reportSyncFailure(0, ERRNO.ENOENT);
    control.wakeJournalThread();
    log.line(
      'warning',
      `The disk has failed: ${loss}. The data now exists only in memory. Back it up before you restart the server.`,
    );
  }

  private checkSnapshot(): void {
    const { claims } = this;
    const { host, settings, snapshots } = this.deps;
    if (settings.text('save') === '' || snapshots.running) return;
    const path = join(settings.path('dir'), settings.path('dbfilename'));
    // Moves the lock to the new path after CONFIG SET. If locking fails, the next save tries again and reports the
    // error.
    if (path !== this.wantedSnapshot && path !== claims.pathOf('snapshot'))
      claims.attempt('snapshot', settings.path('dir'), settings.path('dbfilename'));
    this.wantedSnapshot = path;
    if (path !== claims.pathOf('snapshot')) return;
    const loss = describeDataLoss(path, () => claims.isLost('snapshot'));
    if (loss === null) return;
    // The next save locks the file again. If that save succeeds, no data is lost.
    claims.release('snapshot');
    host.watch(snapshots.recordFailure(loss, true));
  }
}
