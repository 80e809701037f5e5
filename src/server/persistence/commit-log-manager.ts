/**
 * Creates the file of the commit log and the flush log (src/storage/journal) on demand, once either could have been
 * used. Runs on the acceptor.
 */

import { type FileSystem, statusIfExists } from '../../env/file-system.ts';
import { closeQuietly, errnoText, removeQuietly } from '../../env/files.ts';
import { isSystemError } from '../../env/thrown.ts';
import { commitLogPath, createCommitLog } from '../../storage/files/commit-log-file.ts';
import { DamageError } from '../../storage/files/damage.ts';
import { type DataSetLocation, readShardManifest, shardFiles } from '../../storage/files/data-set.ts';
import { JournalWords } from '../../storage/journal/journal-memory.ts';
import type { DataFiles, DataFilesDeps } from './data-files.ts';
import { describeDataLoss } from './directory-watch.ts';

/** How long to wait after a failure before the next attempt or warning. */
const RETRY_MS = 60_000;
/**
 * The free disk space required to create the log. The log must not use up the last space, because client writes would
 * then fail.
 */
const MIN_FREE_BYTES = 16 * 2 ** 20;

interface LogFile {
  readonly fd: number;
  readonly location: DataSetLocation;
  state: 'syncing' | 'ready' | 'in use';
}

/** Creates, closes and removes the file of the commit log. */
export class CommitLogManager {
  private readonly dataFiles: DataFiles;
  private readonly deps: DataFilesDeps;
  private file: LogFile | null = null;
  private quietUntilMs = 0;

  constructor(dataFiles: DataFiles) {
    this.dataFiles = dataFiles;
    this.deps = dataFiles.deps;
    this.deps.host.afterThreads(() => this.close());
  }

  /**
   * Advances the log's life cycle by one step: creates it, puts it into use after its sync, or removes it. Called
   * periodically.
   */
  tick(): void {
    const { control, state } = this.dataFiles;
    if (this.file?.state === 'syncing') return;
    if (this.file?.state === 'in use' && control.hasCommitLog && state === 'idle') this.abandonIfLost(this.file);
    if (this.file?.state === 'in use' && !control.hasCommitLog) {
      this.remove();
      this.close();
    }
    if (this.deps.host.clock.uptimeMs() < this.quietUntilMs) return;
    const errno = control.takeCommitLogErrno();
    if (errno !== 0) return this.warn(errnoText(errno));
    if (!control.wantsCommitLog || state !== 'idle') return;
    try {
      if (this.file?.state === 'ready') this.use(this.file);
      else this.create(this.dataFiles.location);
    } catch (error) {
      this.giveUp(error);
    }
  }

  /**
   * Removes the log file. The caller must have synced all open journals. The file is kept if the journals were closed
   * without a sync, because recovery may need it.
   */
  remove(): void {
    const { file } = this;
    const { control } = this.dataFiles;
    if (file === null || (file.state === 'in use' && !control.hasCommitLog && !control.isCommitLogObsolete)) return;
    removeQuietly(this.deps.host.files, commitLogPath(file.location));
  }

  /** Stops using a file that recovery would not find. The writes to it would still succeed. */
  private abandonIfLost({ fd, location }: LogFile): void {
    const path = commitLogPath(location);
    if (describeDataLoss(path, () => !isFileAt(this.deps.host.files, fd, path)) === null) return;
    this.dataFiles.control.abandonCommitLog();
    this.warn('its file was removed or replaced, or cannot be accessed');
  }

  private create(location: DataSetLocation): void {
    const journalFd = this.journalFd;
    if (journalFd < 0) return;
    // The `dir` setting can change while the journal files stay where they are. Recovery would not find a log in
    // another directory.
    if (!this.hasJournals(location)) return this.warn('the AOF is not in the current dir');
    const { freeBytes } = this.deps.host.files.space(location.directory);
    if (freeBytes < MIN_FREE_BYTES) return this.warn('the disk is nearly full');
    this.close();
    const fd = createCommitLog(location);
    this.file = { fd, location, state: 'syncing' };
    this.deps.host.watch(this.sync(this.file).catch((error) => this.giveUp(error)));
  }

  private async sync(file: LogFile): Promise<void> {
    const { errno } = await this.deps.snapshots.sync({ fds: [file.fd], directories: [file.location.directory] });
    if (errno !== 0) throw Object.assign(new Error(errnoText(errno)), { syscall: 'fsync' });
    file.state = 'ready';
  }

  /**
   * Makes the log available to group commits. Closes it instead if the data set was closed or replaced while the log
   * was being synced.
   */
  private use(file: LogFile): void {
    const { fd, location } = file;
    if (
      this.journalFd < 0 ||
      !isFileAt(this.deps.host.files, fd, commitLogPath(location)) ||
      !this.hasJournals(location)
    )
      return this.close();
    file.state = 'in use';
    this.dataFiles.control.useCommitLog(fd);
  }

  private get journalFd(): number {
    const words = new JournalWords(this.deps.memory, 0);
    return words.i32[words.fd];
  }

  private hasJournals(location: DataSetLocation): boolean {
    const { path } = shardFiles(location, 0, readShardManifest(location, 0)).at(-1)!;
    return isFileAt(this.deps.host.files, this.journalFd, path);
  }

  private giveUp(error: unknown): void {
    if (!(error instanceof DamageError) && !isSystemError(error)) throw error;
    this.remove();
    this.close();
    this.warn(error.message);
  }

  private close(): void {
    if (this.file !== null) closeQuietly(this.deps.host.files, this.file.fd);
    this.file = null;
  }

  private warn(reason: string): void {
    const { host, log } = this.deps;
    this.quietUntilMs = host.clock.uptimeMs() + RETRY_MS;
    log.line(
      'warning',
      `The commit log (skein.commits) cannot be used, so each shard's AOF is written and synced separately, which is slower: ${reason}`,
    );
  }
}

function isFileAt(files: FileSystem, fd: number, path: string): boolean {
  const [open, named] = [files.statusOfOpen(fd), statusIfExists(files, path)];
  return named?.ino === open.ino && named.dev === open.dev;
}
